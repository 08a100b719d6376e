//! Queries that stop early or read only a few keys. The corpus checks the results of such queries.

use crate::support::{self, in_runtime, run, session};

/// Its statements create the tables.
const CORPUS: &str = include_str!("../corpus/provided-order.slt");

/// Each query, and the most rows that it may read.
const QUERIES: &[(&str, u64)] = &[
    ("SELECT * FROM o WHERE c = 7 ORDER BY id DESC LIMIT 3", 10),
    ("SELECT * FROM o WHERE c = 7 ORDER BY day LIMIT 3", 10),
    ("SELECT * FROM o WHERE kind = 1 ORDER BY day LIMIT 3", 20),
    ("SELECT * FROM o WHERE day > 5 ORDER BY id LIMIT 3", 20),
    ("SELECT * FROM o ORDER BY day, amount LIMIT 3", 10),
    ("SELECT o.id FROM o JOIN c ON c.id = o.c ORDER BY o.id, c.name LIMIT 3", 20),
    ("SELECT DISTINCT o.id, c.name FROM o JOIN c ON c.id = o.c LIMIT 3", 20),
    ("SELECT * FROM c JOIN o ON o.c = c.id ORDER BY c.id, o.amount LIMIT 3", 50),
    ("SELECT * FROM p ORDER BY name LIMIT 3", 10),
    ("SELECT id FROM o UNION ALL SELECT id FROM c ORDER BY 1 DESC LIMIT 3", 10),
    ("SELECT max(name), min(v) FROM p", 10),
    ("SELECT day, sum(amount) FROM o GROUP BY day ORDER BY day DESC LIMIT 3", 20),
    ("SELECT DISTINCT day FROM o LIMIT 3", 20),
    ("SELECT id, sum(amount) OVER (PARTITION BY day) FROM o ORDER BY day LIMIT 3", 10),
    ("SELECT * FROM (SELECT day FROM o EXCEPT SELECT id FROM c) s WHERE day = 7", 10),
    ("SELECT id, sum(amount) OVER (ORDER BY day) FROM o ORDER BY day LIMIT 3", 10),
    ("SELECT * FROM o ORDER BY day LIMIT (SELECT 3)", 10),
    ("SELECT * FROM o WHERE day > 3 ORDER BY day DESC NULLS LAST LIMIT 3", 10),
    ("SELECT max(x) FROM sparse", 1),
    ("SELECT * FROM r ORDER BY id DESC LIMIT 1", 1),
];

#[test]
fn queries_read_few_rows() {
    in_runtime(async {
        let node = support::nodes(1, 31, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        for statement in CORPUS.split("statement ok\n").skip(1).filter_map(|record| record.lines().next()) {
            run(&mut session, statement).await.expect(statement);
        }

        for (query, rows_max) in QUERIES {
            let plan = run(&mut session, &format!("EXPLAIN ANALYZE {query}")).await.expect(query);
            let lines = Vec::from_iter(plan.iter().filter_map(|row| row[0].as_str()));
            let counts = lines.iter().filter_map(|line| line.trim().strip_prefix("Rows Read: ")?.parse::<u64>().ok());
            assert!((1..=*rows_max).contains(&counts.sum()), "{query}\n{}", lines.join("\n"));
        }
    });
}

/// Subqueries with an error that no outer row reaches, and the results. PostgreSQL raises these errors.
const UNREACHED_ERRORS: &[(&str, &[i64])] = &[
    (
        "SELECT id FROM u WHERE EXISTS (SELECT FROM t WHERE t.u = u.id AND tag = 9 AND n::int > 0) ORDER BY id",
        &[1, 9, 259, 509],
    ),
    (
        "SELECT id FROM u WHERE EXISTS (SELECT FROM t WHERE t.u = u.id AND tag = 9 AND n::int > 0) ORDER BY id DESC LIMIT 2",
        &[509, 259],
    ),
    (
        "SELECT id FROM u WHERE team % 2 = 5 AND
            EXISTS (SELECT FROM t WHERE t.u = u.id AND tag = current_setting('app.bad')::int)",
        &[],
    ),
    (
        "SELECT id FROM u WHERE team % 2 = 5 AND
            EXISTS (SELECT FROM (SELECT u FROM t LIMIT -1) s WHERE s.u = u.id)",
        &[],
    ),
    (
        "SELECT id FROM u WHERE team % 2 = 5 AND
            EXISTS (SELECT FROM (SELECT u, sum(f) FROM t WHERE tag = 9 GROUP BY u) s WHERE s.u = u.id AND sum > 0)",
        &[],
    ),
    (
        "SELECT id FROM u WHERE team % 2 = 5 AND
            EXISTS (SELECT FROM (SELECT u, ntile(0) OVER () FROM t WHERE tag = 9) s WHERE s.u = u.id AND ntile > 0)",
        &[],
    ),
    (
        "SELECT id FROM t WHERE tag % 2 = 5 AND
            EXISTS (SELECT FROM u WHERE t.u = u.id AND u.id = 3 AND seen < now() + interval '300000 years')",
        &[],
    ),
];

/// Unlike EXPLAIN, the statistics also count the rows that are read ahead.
#[test]
fn narrow_queries_read_few_rows_and_raise_no_unreached_errors() {
    const RECORDS: &str = include_str!("../corpus/narrow-reads.slt");
    const COUNTER: &str = "SELECT tup_returned FROM pg_stat_database WHERE datname = current_database()";

    in_runtime(async {
        let node = support::nodes(1, 33, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        let mut rows_read = async |statement: &str| {
            let before = run(&mut session, COUNTER).await.expect("counted")[0][0].as_i64().expect("a count");
            run(&mut session, statement).await.expect(statement);
            run(&mut session, COUNTER).await.expect("counted")[0][0].as_i64().expect("a count") - before
        };

        let mut total = 0;
        for record in RECORDS.split("\n\n") {
            match Vec::from_iter(record.lines())[..] {
                ["statement ok", statement] => _ = rows_read(statement).await,
                [comment, _, query, ..] if let Some(most) = comment.strip_prefix("# Most rows read: ") => {
                    let rows = rows_read(query).await;
                    assert!(rows <= most.parse::<i64>().expect("a count"), "{rows} rows: {query}");
                    total += rows;
                }
                _ => {}
            }
        }
        assert!(total > 0, "reads are counted");

        for (query, expected) in UNREACHED_ERRORS {
            let rows = run(&mut session, query).await.expect(query);
            assert_eq!(Vec::from_iter(rows.iter().filter_map(|row| row[0].as_i64())), *expected, "{query}");
        }
    });
}

#[test]
fn an_extreme_locks_all_its_input_rows() {
    in_runtime(async {
        let node = support::nodes(1, 32, support::without_sweeps()).await.remove(0);
        let (mut one, mut other) = (session(&node).await, session(&node).await);
        for statement in [
            "CREATE TABLE t (id int PRIMARY KEY)",
            "INSERT INTO t SELECT generate_series(1, 21)",
            "BEGIN",
            "SELECT max(id) FROM t, LATERAL (SELECT FROM t l WHERE l.id = t.id FOR UPDATE) l WHERE id <= 20",
        ] {
            run(&mut one, statement).await.expect(statement);
        }

        let free = run(&mut other, "SELECT id FROM t FOR UPDATE SKIP LOCKED").await.expect("skipped");
        assert_eq!(Vec::from_iter(free.iter().map(|row| row[0].as_i64())), [Some(21)]);
    });
}

//! Queries that an index's order lets stop early. The corpus checks the results of such queries.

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

//! The rows that logical rewrites and the join search save, and the guards that they keep although PostgreSQL does not.

use sql::types::Datum;

use crate::support::{self, in_runtime, run, session};

/// Their statements create the tables, and their comments limit the rows that queries read.
const CORPUS: &str = concat!(include_str!("../corpus/rewrites.slt"), include_str!("../corpus/join-search.slt"));

/// Each returns one row, and fails if a condition is tested for a row that an earlier one rejects.
const GUARDED: &[&str] = &[
    "SELECT id FROM l WHERE length(upper(lower(s))) = 1 AND 1 / a = id",
    "SELECT l.id FROM l JOIN r USING (id) WHERE NOT (kind <> 'number' OR s::int < 0)",
    "SELECT id FROM l WHERE f AND EXISTS (SELECT FROM r WHERE r.id = l.id AND 1 / r.a > 0)",
    "SELECT id FROM l WHERE EXISTS (SELECT FROM r WHERE r.id = l.id AND kind = 'number' AND s::int > 0)",
    "SELECT id FROM l WHERE id IN (SELECT id FROM r WHERE kind = 'number') AND EXISTS (SELECT FROM c WHERE id = s::int)",
    "SELECT id FROM (SELECT l.id, lower(s) AS s FROM l JOIN r USING (id) WHERE kind = 'number') v WHERE s::int > 0",
    "SELECT count(*)::int + 1 FROM o WHERE n < 0 AND EXISTS (SELECT FROM c WHERE id = o.c AND code = (SELECT id FROM c))",
    "SELECT l.id FROM l JOIN r q ON q.id = l.a WHERE EXISTS (SELECT FROM r WHERE r.id = s::int)",
    "SELECT l.id FROM l JOIN r q ON q.id = l.a WHERE EXISTS (SELECT FROM r WHERE r.id = l.id AND 1 / r.a > 0)",
];

/// Each has no rows, and a part that fails if it is evaluated at all.
const UNREACHED: &[&str] = &[
    "l WHERE a = 9 AND EXISTS (SELECT FROM r WHERE r.a = l.id AND kind = current_setting('no.such'))",
    "l WHERE a = 9 AND EXISTS (SELECT FROM r WHERE r.a = l.id AND kind ~ '(')",
    "l WHERE a = 9 AND EXISTS (SELECT FROM r WHERE r.a = l.id AND r.id = (SELECT max(kind::int) FROM r))",
    "l WHERE a = 9 AND EXISTS (SELECT FROM generate_series(1, 2, 0) g WHERE g = l.id)",
    "l WHERE a = 9 AND EXISTS (WITH w AS MATERIALIZED (SELECT kind::int k FROM r) SELECT FROM w WHERE k = l.id)",
    "l WHERE a + 1 + 1 = 9 AND s = current_setting('no.such')",
    "l WHERE lower(s) = 'none' AND s ~ '('",
    "o WHERE CASE WHEN n < 0 AND id = current_setting('no.such')::int THEN true ELSE false END",
    "l WHERE EXISTS (SELECT FROM r WHERE r.a = l.a AND r.id = 9) AND a IN (SELECT kind::int FROM r)",
    "l WHERE EXISTS (SELECT FROM r WHERE r.a = l.a AND r.id = 9) AND a = (SELECT id FROM r WHERE r.a = l.a)",
    "(SELECT * FROM l WHERE EXISTS (SELECT FROM r WHERE r.a = l.a AND r.id = 9)) v WHERE a IN (SELECT kind::int FROM r)",
    "(SELECT s || current_setting('no.such') AS z FROM l JOIN r ON l.a = r.a + 9) v WHERE z = 'a'",
];

#[test]
fn rewrites_save_reads_and_keep_guards() {
    in_runtime(async {
        let node = support::nodes(1, 32, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        for statement in CORPUS.split("statement ok\n").skip(1).filter_map(|record| record.lines().next()) {
            run(&mut session, statement).await.expect(statement);
        }

        for record in CORPUS.split("# rows read at most: ").skip(1) {
            let [rows_max, _, query] = Vec::from_iter(record.lines().take(3))[..] else { panic!("{record}") };
            let rows_max: u64 = rows_max.parse().expect(rows_max);

            let plan = run(&mut session, &format!("EXPLAIN ANALYZE {query}")).await.expect(query);
            let lines = Vec::from_iter(plan.iter().filter_map(|row| row[0].as_str()));
            let counts = lines.iter().filter_map(|line| line.trim().strip_prefix("Rows Read: ")?.parse::<u64>().ok());
            assert!((1..=rows_max).contains(&counts.sum()), "{query}\n{}", lines.join("\n"));
        }

        for source in UNREACHED {
            let rows = run(&mut session, &format!("SELECT 1 FROM {source}")).await.expect(source);
            assert!(rows.is_empty(), "{source}");
        }

        for query in GUARDED {
            assert_eq!(run(&mut session, query).await.expect(query), [[Datum::Int4(1)]], "{query}");
        }
    });
}

/// SQL does not promise this order, and forced shortcuts change it, so the corpus cannot test it.
#[test]
fn in_keeps_the_order_of_a_sorted_subquery_beside_a_left_join() {
    in_runtime(async {
        let node = support::nodes(1, 33, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        for statement in [
            "CREATE TABLE ranked (id int PRIMARY KEY, score int)",
            "INSERT INTO ranked SELECT g, -g FROM generate_series(1, 300) g",
            "ANALYZE ranked",
        ] {
            run(&mut session, statement).await.expect(statement);
        }

        let query = "SELECT s.id FROM (SELECT * FROM ranked ORDER BY score) s LEFT JOIN ranked b ON b.id = s.score
            WHERE s.id IN (SELECT id FROM ranked WHERE id < 4) AND coalesce(b.score, 1) > 0";
        assert_eq!(run(&mut session, query).await.expect(query), [3, 2, 1].map(|id| [Datum::Int4(id)]));
    });
}

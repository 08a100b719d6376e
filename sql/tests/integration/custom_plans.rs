//! Which executions get a plan for their values, and what that plan reads.

use sql::types::Datum;

use crate::support::{self, in_runtime, run, session};

const SETUP: &[&str] = &[
    "CREATE TABLE t (id int PRIMARY KEY, kind text, ref text, n int)",
    "INSERT INTO t SELECT g, CASE WHEN g > 3 THEN 'done' ELSE 'open' END, 'r' || g, g % 2 FROM generate_series(1, 1000) g",
    "CREATE INDEX ON t (ref)",
    "CREATE INDEX open_rows ON t (n) WHERE kind = 'open'",
    "ANALYZE t",
    "CREATE TABLE p (id int PRIMARY KEY) PARTITION BY LIST (id)",
    "CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)",
    "CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2)",
    "CREATE FUNCTION id_of(text) RETURNS int STABLE LANGUAGE sql AS 'SELECT id FROM t WHERE ref = $1'",
];

/// A statement, the values of its first eight executions and of its ninth, a part of the ninth plan, and how many of the
/// nine are custom plans.
const CASES: &[(&str, &str, &str, &str, i64)] = &[
    ("SELECT ref FROM t WHERE id = $1 AND kind = $2", "1, 'done'", "2, 'open'", "$2", 0),
    ("SELECT id FROM t WHERE ref = $1", "'r1'", "'r2'", "$1", 0),
    ("SELECT id_of($1)", "'r1'", "'r2'", "t_ref_idx", 0),
    ("SELECT kind FROM t WHERE $1::text IS NULL OR ref = $1", "NULL", "'r7'", "t_ref_idx", 6),
    ("SELECT ref FROM t WHERE kind = $1 AND n = 1", "'done'", "'open'", "open_rows", 6),
    ("DELETE FROM t WHERE ref = coalesce($1, ref)", "NULL", "'r7'", "t_ref_idx", 6),
    ("SELECT id FROM t WHERE id > $1 ORDER BY id LIMIT $2", "5, 10", "6, 10", "$1", 5),
    ("SELECT t.kind FROM p2 LEFT JOIN t ON true WHERE starts_with(ref, $1)", "'r77'", "'r78'", "t_ref_idx", 9),
    ("SELECT p.id FROM t LEFT JOIN p ON p.id = t.id WHERE t.id = $1", "1", "2", "p2", 9),
    ("SELECT id FROM p WHERE id = $1", "1", "2", "p2", 9),
];

#[test]
fn a_generic_plan_serves_only_the_values_that_it_suits() {
    in_runtime(async {
        let node = support::nodes(1, 33, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        for statement in SETUP {
            run(&mut session, statement).await.expect(statement);
        }

        for (statement, usual, last, expected, custom) in CASES {
            run(&mut session, &format!("PREPARE s AS {statement}")).await.expect(statement);
            for _ in 0..8 {
                run(&mut session, &format!("EXPLAIN EXECUTE s({usual})")).await.expect(statement);
            }

            let plan = run(&mut session, &format!("EXPLAIN EXECUTE s({last})")).await.expect(statement);
            let plan = Vec::from_iter(plan.iter().filter_map(|row| row[0].as_str())).join("\n");
            assert!(plan.contains(expected) && !plan.contains("p1"), "{statement}\n{plan}");

            let counts = run(&mut session, "SELECT generic_plans, custom_plans FROM pg_prepared_statements").await;
            assert_eq!(counts.expect(statement), [[Datum::Int8(9 - custom), Datum::Int8(*custom)]], "{statement}");
            run(&mut session, "DEALLOCATE s").await.expect(statement);
        }
    });
}

#[test]
fn each_execution_reads_the_time_in_a_text_again() {
    in_runtime(async {
        let node = support::nodes(1, 33, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        for statement in [
            "CREATE FUNCTION inlined() RETURNS timestamptz LANGUAGE sql AS $$SELECT 'now'::timestamptz$$",
            "SET plan_cache_mode = force_custom_plan",
            "PREPARE literal AS SELECT 'NOW'::timestamptz = now()",
            "PREPARE in_function AS SELECT inlined() = now()",
            "PREPARE in_value(text) AS SELECT true WHERE now() = ANY ($1::timestamptz[])",
        ] {
            run(&mut session, statement).await.expect(statement);
        }

        for statement in ["EXECUTE literal", "EXECUTE in_function", "EXECUTE in_value('{now}')"].repeat(2) {
            assert_eq!(run(&mut session, statement).await.expect(statement), [[Datum::Bool(true)]], "{statement}");
        }
    });
}

#[test]
fn only_the_selected_partitions_are_locked() {
    in_runtime(async {
        let node = support::nodes(1, 33, support::without_sweeps()).await.remove(0);
        let mut session = session(&node).await;
        let partitions =
            String::from_iter((0..20).map(|n| format!("CREATE TABLE p{n} PARTITION OF p FOR VALUES IN ({n});")));
        for statement in [
            &format!("CREATE TABLE p (a int) PARTITION BY LIST (a); {partitions}"),
            "PREPARE put AS INSERT INTO p VALUES ($1)",
            "BEGIN; SELECT a FROM p WHERE a = 3; EXECUTE put(4)",
        ] {
            run(&mut session, statement).await.expect(statement);
        }

        let locked = "SELECT DISTINCT relname::text FROM pg_locks JOIN pg_class ON oid = relation WHERE relispartition ORDER BY 1";
        assert_eq!(run(&mut session, locked).await.expect(locked), [[Datum::from("p3")], [Datum::from("p4")]]);
    });
}

//! Execution modes are chosen before a query starts, and a wrong estimate repeats no work.

use sql::{Session, SqlSettings};
use tokio::runtime::Handle;

use crate::support::{self, in_runtime, run, session};

const TABLE: &str = "
    CREATE TABLE t (id int PRIMARY KEY, k int) WITH (autovacuum_enabled = false);
    INSERT INTO t SELECT g, g % 7 FROM generate_series(1, 10) g";
const GROW: &str = "INSERT INTO t SELECT g, g % 7 FROM generate_series(11, 12000) g";

fn with_session(test: impl AsyncFnOnce(Session)) {
    in_runtime(async {
        let (inline, threads) = (clock::Tasks::deterministic(Handle::current()), clock::Tasks::on(Handle::current()));
        let nodes = support::nodes_on(1, 33, SqlSettings::default(), inline, threads).await;
        let mut session = session(&nodes[0]).await;
        run(&mut session, TABLE).await.expect("created");
        test(session).await;
    });
}

/// The values of a field in the output of `EXPLAIN {statement}`.
async fn explained(session: &mut Session, statement: &str, label: &str) -> Vec<String> {
    let plan = run(session, &format!("EXPLAIN {statement}")).await.expect(statement);
    let prefix = format!("{label}: ");
    plan.iter().filter_map(|row| Some(row[0].as_str()?.trim().strip_prefix(&prefix)?.to_owned())).collect()
}

#[test]
fn explain_shows_the_engine_that_runs_for_the_given_parameters() {
    with_session(async |mut session| {
        for statement in [GROW, "ANALYZE t", "PREPARE above(int) AS SELECT sum(k) FROM t WHERE id > $1"] {
            run(&mut session, statement).await.expect(statement);
        }

        assert_eq!(explained(&mut session, "SELECT sum(k) FROM t", "Engine").await, ["DataFusion"]);
        assert!(explained(&mut session, "(COSTS OFF) SELECT sum(k) FROM t", "Engine").await.is_empty());

        for (query, engines) in [
            ("SELECT k FROM t WHERE id = 5", &["Point Read"][..]),
            ("SELECT json_build_object('k', concat(k, id)) FROM t WHERE id = 5", &["Point Read"]),
            ("SELECT repeat('x', k) FROM t WHERE id = 5", &[]),
            ("SELECT k FROM t LIMIT 5", &[]),
            ("SELECT k, count(*) FROM t GROUP BY k ORDER BY k", &["DataFusion", "DataFusion"]),
            ("SELECT (SELECT sum(k) FROM t)", &["DataFusion"]),
            ("EXECUTE above(11990)", &[]),
            ("EXECUTE above(10)", &["DataFusion"]),
        ] {
            for options in ["(VERBOSE)", "(VERBOSE, ANALYZE)"] {
                let statement = format!("{options} {query}");
                assert_eq!(explained(&mut session, &statement, "Engine").await, engines, "{statement}");
            }
        }
    });
}

#[test]
fn constant_and_repeated_calls_are_evaluated_once() {
    with_session(async |mut session| {
        let query = "SELECT FROM t WHERE k = strpos('abc', 'c')";
        assert_eq!(explained(&mut session, query, "Filter").await, ["(t.k = 3)"]);

        let function = "CREATE FUNCTION k_of(int) RETURNS int STABLE LANGUAGE plpgsql
            AS 'BEGIN RETURN (SELECT k FROM t WHERE id = $1); END'";
        run(&mut session, function).await.expect(function);
        let query = "ANALYZE SELECT k_of(g % 3) FROM generate_series(1, 300) g";
        assert_eq!(explained(&mut session, query, "Rounds").await, ["4"], "all calls but the first are cached");
    });
}

#[test]
fn a_join_reads_a_row_with_a_constant_key_once() {
    with_session(async |mut session| {
        let query = "ANALYZE SELECT k FROM generate_series(1, 5) g LEFT JOIN t ON id = 3 LIMIT 4";
        assert_eq!(explained(&mut session, query, "Rounds").await, ["1"]);
    });
}

#[test]
fn a_query_that_leaves_its_sessions_thread_does_not_read_again() {
    with_session(async |mut session| {
        let query = "ANALYZE SELECT count(*) FROM generate_series((SELECT k FROM t WHERE id = 1), 30000)";
        assert_eq!(explained(&mut session, query, "Rounds").await, ["1"]);
    });
}

#[test]
fn stale_statistics_overflow_into_batches_and_the_column_cache() {
    with_session(async |mut session| {
        for statement in ["ANALYZE t", GROW] {
            run(&mut session, statement).await.expect(statement);
        }

        for query in [
            "SELECT k, count(*), sum(id) FROM t GROUP BY k ORDER BY k",
            "SELECT id FROM t ORDER BY k, -id",
            "SELECT id / 2, count(*) FROM t GROUP BY 1 ORDER BY 2, 1",
            "SELECT a.k, sum(b.id) FROM t a LEFT JOIN t b ON a.id * 2 = b.id + 0 GROUP BY 1 ORDER BY 1",
        ] {
            let expected = run(&mut session, &format!("SET vectorize = off; {query}")).await.expect(query);
            assert_eq!(
                run(&mut session, &format!("RESET vectorize; {query}")).await.expect(query),
                expected,
                "{query}"
            );
            let overflows = explained(&mut session, &format!("ANALYZE {query}"), "Rows Before Overflow").await;
            assert!(!overflows.is_empty(), "{query}");
        }

        let query = "ANALYZE SELECT sum(k) FROM t";
        assert_eq!(explained(&mut session, query, "Rows Read").await, ["12000"]);
        assert_eq!(explained(&mut session, query, "Rows From Column Cache").await.len(), 1);
    });
}

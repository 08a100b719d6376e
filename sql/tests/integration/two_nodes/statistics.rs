//! Cumulative statistics add up over the nodes, respect privileges, and never omit a node silently.

use sql::Session;
use sql::types::Datum;

use crate::support::{CLOSED_GATE, in_runtime, run, session, two_nodes};

const SETUP: &str = "CREATE EXTENSION pg_stat_statements; CREATE TABLE t (k int PRIMARY KEY, v text); \
                     INSERT INTO t VALUES (1, 'a'), (2, 'b'); CREATE ROLE ann";

async fn numbers(session: &mut Session, query: &str) -> Vec<i64> {
    run(session, query).await.expect(query).iter().flatten().filter_map(Datum::as_i64).collect()
}

#[test]
fn both_nodes_are_counted_and_reset() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, SETUP).await.unwrap();
        run(&mut a, "SELECT 777 / (k - 0) FROM t WHERE k = 1").await.unwrap();
        run(&mut b, "select 777 / (k - 0) from t where k = 3").await.unwrap();
        run(&mut b, "SELECT 777 / (k - 2) FROM t WHERE k = 2").await.unwrap_err();

        let statement = "SELECT calls, rows, errors, round_trips FROM pg_stat_statements \
                         WHERE query = 'SELECT $1 / (k - $2) FROM t WHERE k = $3' AND plan LIKE '%t_pkey%(k = \\_)%'";
        let counters = "SELECT idx_scan, n_tup_ins, n_live_tup, xact_rollback \
                        FROM pg_stat_user_tables, pg_stat_database WHERE datname = current_database()";
        assert_eq!(numbers(&mut b, statement).await, [2, 1, 1, 2]);
        assert_eq!(numbers(&mut b, counters).await, [3, 2, 2, 1]);

        run(&mut a, "SELECT pg_stat_statements_reset(), pg_stat_reset()").await.unwrap();
        assert!(numbers(&mut b, statement).await.is_empty());
        assert_eq!(numbers(&mut b, counters).await, [0, 0, 2, 0]);
    });
}

#[test]
fn a_retry_is_counted_and_is_no_rollback() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, SETUP).await.unwrap();
        run(&mut a, "SELECT pg_advisory_lock(1)").await.unwrap();

        // The block reads a row, which changes while it waits for the lock.
        let update =
            run(&mut b, "DO 'BEGIN PERFORM FROM t WHERE k = 1; PERFORM pg_advisory_xact_lock(1); DELETE FROM t; END'");
        let interfere = async {
            while numbers(&mut a, "SELECT idx_scan FROM pg_stat_user_indexes").await == [0] {
                tokio::task::yield_now().await;
            }
            run(&mut a, "UPDATE t SET v = 'c'").await?;
            run(&mut a, "SELECT pg_advisory_unlock(1)").await
        };
        tokio::try_join!(update, interfere).unwrap();

        let query = "SELECT calls, least(retries, 1), xact_rollback FROM pg_stat_statements, pg_stat_database \
                     WHERE query LIKE 'DO%' AND datid = dbid";
        assert_eq!(numbers(&mut a, query).await, [1, 1, 0]);
    });
}

#[test]
fn secrets_and_other_roles_statements_are_hidden() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, SETUP).await.unwrap();
        run(&mut b, "ALTER ROLE ann PASSWORD 'hunter2'").await.unwrap();
        for query in ["SHOW SESSIONS", "TABLE pg_stat_activity", "TABLE pg_stat_statements"] {
            let shown = format!("{:?}", run(&mut a, query).await.unwrap());
            assert!(shown.contains("<redacted>") && !shown.contains("hunter2"), "{shown}");
        }

        run(&mut b, "SET ROLE ann").await.unwrap();
        let visible = "SELECT count(queryid), count(plan), count(DISTINCT query) FROM pg_stat_statements";
        assert_eq!(numbers(&mut b, visible).await, [0, 0, 1]);
        for denied in
            ["SELECT pg_stat_statements_reset()", "SELECT pg_stat_reset()", "SET pg_stat_statements.track = none"]
        {
            assert_eq!(run(&mut b, denied).await.unwrap_err().code, "42501", "{denied}");
        }
    });
}

#[test]
fn a_missing_node_is_named_in_a_warning() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let mut a = session(&one).await;
        drop(two);
        for source in ["pg_statement_statistics", "pg_stat_database", "pg_stat_user_tables", "pg_stat_reset()"] {
            run(&mut a, &format!("SELECT * FROM {source}")).await.unwrap();
            let warnings = Vec::from_iter(a.take_notices().into_iter().map(|notice| notice.error.message.clone()));
            assert_eq!(warnings, ["node 2 does not answer: it has stopped"], "{source}");
        }
    });
}

#[test]
fn the_extension_waits_for_finalization() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        CLOSED_GATE.set(Some((1, "pg_stat_statements")));
        assert_eq!(run(&mut a, SETUP).await.unwrap_err().code, "0A000");
        assert_eq!(run(&mut a, "TABLE pg_stat_statements").await.unwrap_err().code, "42P01");
    });
}

#[test]
fn tracked_calls_are_counted_once_on_all_nodes() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let functions = "CREATE FUNCTION leaf(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 6 / n; END';
            CREATE FUNCTION twice(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN leaf(n) + leaf(n); END';
            CREATE FUNCTION wrap() RETURNS int LANGUAGE sql AS 'SELECT 0; SELECT leaf(1)'";
        run(&mut a, functions).await.unwrap();

        let calls = "SELECT calls FROM pg_stat_user_functions WHERE self_time <= total_time ORDER BY funcname";
        run(&mut a, "SELECT twice(1)").await.unwrap();
        assert!(numbers(&mut a, calls).await.is_empty());

        run(&mut a, "SET track_functions = pl; SELECT wrap(), twice(n) FROM generate_series(1, 5) n").await.unwrap();
        run(&mut b, "SET track_functions = 'all'; SELECT wrap()").await.unwrap();
        run(&mut b, "SELECT leaf(0)").await.unwrap_err();
        assert_eq!(numbers(&mut a, calls).await, [16, 5, 1]);

        run(&mut a, "SELECT pg_stat_reset_single_function_counters('leaf'::regproc); DROP FUNCTION wrap")
            .await
            .unwrap();
        assert_eq!(numbers(&mut b, calls).await, [0, 5]);

        let by_oid = "SELECT pg_stat_get_function_calls('twice'::regproc), pg_stat_get_function_calls(1)";
        assert_eq!(run(&mut b, by_oid).await.unwrap(), [[Datum::Int8(5), Datum::Null]]);
    });
}

#[test]
fn functions_read_the_counters_of_tables_and_indexes() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, SETUP).await.unwrap();
        run(&mut b, "TABLE t; TABLE t; DELETE FROM t WHERE k = 1").await.unwrap();

        let counters =
            "SELECT pg_stat_get_numscans(oid), pg_stat_get_tuples_returned(oid), pg_stat_get_live_tuples(oid)
            FROM pg_class WHERE relname IN ('t', 't_pkey') ORDER BY relname";
        assert_eq!(numbers(&mut a, counters).await, [2, 4, 1, 1, 1, 0]);
    });
}

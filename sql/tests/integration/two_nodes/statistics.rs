//! Cumulative statistics add up over the nodes, respect privileges, and never omit a node silently.

use sql::types::Datum;
use sql::{Session, SqlSettings};

use crate::support::{CLOSED_GATE, in_runtime, nodes, run, session, two_nodes};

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

#[test]
fn only_committed_changes_affect_row_estimates() {
    in_runtime(async {
        // `two_nodes` collects a truncated table at once, which can fail an open transaction.
        let cluster = nodes(2, 11, SqlSettings { dropped_poll_ms: 3_600_000, ..SqlSettings::default() }).await;
        let (mut a, mut b) = (session(&cluster[0]).await, session(&cluster[1]).await);
        run(&mut a, SETUP).await.unwrap();

        let estimates = "SELECT n_tup_ins, n_live_tup, n_dead_tup FROM pg_stat_user_tables";
        for (script, expected) in [
            ("BEGIN; INSERT INTO t VALUES (3); ROLLBACK", [3, 2, 0]),
            ("BEGIN; INSERT INTO t VALUES (3); SAVEPOINT s; DELETE FROM t; ROLLBACK TO s", [4, 2, 0]),
            ("UPDATE t SET v = 'c' WHERE k = 1; COMMIT", [4, 3, 1]),
            ("DO 'BEGIN DELETE FROM t; RAISE division_by_zero; EXCEPTION WHEN OTHERS THEN END'", [4, 3, 1]),
            ("BEGIN; TRUNCATE t; INSERT INTO t VALUES (1); ROLLBACK", [5, 3, 1]),
            ("BEGIN; DELETE FROM t; TRUNCATE t; INSERT INTO t VALUES (1); COMMIT", [6, 1, 0]),
            ("BEGIN; DELETE FROM t; PREPARE TRANSACTION 'undone'", [6, 1, 0]),
            ("ROLLBACK PREPARED 'undone'", [6, 1, 0]),
            ("BEGIN; DELETE FROM t; PREPARE TRANSACTION 'kept'", [6, 1, 0]),
        ] {
            run(&mut a, script).await.expect(script);
            assert_eq!(numbers(&mut b, estimates).await, expected, "{script}");
        }

        run(&mut b, "COMMIT PREPARED 'kept'").await.unwrap();
        assert_eq!(numbers(&mut a, estimates).await, [6, 0, 1]);
    });
}

#[test]
fn a_transaction_sees_its_own_work() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        run(&mut a, SETUP).await.unwrap();
        run(&mut a, "CREATE FUNCTION f() RETURNS void LANGUAGE plpgsql AS 'BEGIN DELETE FROM t; END'").await.unwrap();

        let work = "SELECT n_tup_ins, n_tup_del, (SELECT count(*) FROM pg_stat_xact_user_functions),
            (SELECT count(*) FROM pg_stat_user_functions) FROM pg_stat_xact_user_tables";
        run(&mut a, "BEGIN; SET track_functions = pl; SELECT f()").await.unwrap();
        assert_eq!(numbers(&mut a, work).await, [0, 2, 1, 0]);

        run(&mut a, "ROLLBACK").await.unwrap();
        assert_eq!(numbers(&mut a, work).await, [0, 0, 0, 1]);
    });
}

#[test]
fn fetch_consistency_decides_which_values_stay() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (k int); CREATE TABLE u (k int)").await.unwrap();

        let inserted = "SELECT n_tup_ins, tup_inserted FROM pg_stat_user_tables, pg_stat_database
            WHERE datname = current_database() ORDER BY relname";
        for (mode, expected) in [("DEFAULT", [1, 2, 1, 2]), ("'cache'", [0, 2, 1, 2]), ("'snapshot'", [0, 0, 0, 0])] {
            run(&mut a, &format!("SELECT pg_stat_reset(); SET stats_fetch_consistency = {mode}")).await.unwrap();
            run(&mut a, "BEGIN; SELECT pg_stat_get_numscans('t'::regclass)").await.unwrap();
            run(&mut b, "INSERT INTO t VALUES (1); INSERT INTO u VALUES (1)").await.unwrap();
            assert_eq!(numbers(&mut a, inserted).await, expected, "{mode}");

            run(&mut a, "SELECT pg_stat_clear_snapshot()").await.unwrap();
            assert_eq!(numbers(&mut a, inserted).await, [1, 2, 1, 2], "{mode}");
            run(&mut a, "COMMIT").await.unwrap();
        }
    });
}

#[test]
fn activity_shows_the_text_that_the_client_sent() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let others = "SELECT query FROM pg_stat_activity WHERE pid <> pg_backend_pid()";

        let text = "SELECT 1; SELECT 2; /* controller='orders' */";
        run(&mut b, text).await.unwrap();
        assert_eq!(run(&mut a, others).await.unwrap(), [[Datum::from(text)]]);

        run(&mut b, "CREATE ROLE ann PASSWORD 'hunter2'; SELECT 1").await.unwrap();
        let shown = format!("{:?}", run(&mut a, others).await.unwrap());
        assert!(shown.contains("<redacted>") && !shown.contains("hunter2"), "{shown}");
    });
}

#[test]
fn queue_usage_is_the_backlog_of_a_listener_on_any_node() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let is_used = "SELECT ceil(pg_notification_queue_usage())::int";
        run(&mut b, "LISTEN orders").await.unwrap();
        assert_eq!(numbers(&mut a, is_used).await, [0]);

        run(&mut a, "NOTIFY orders").await.unwrap();
        assert_eq!(numbers(&mut a, is_used).await, [1]);

        assert!(b.take_notification().is_some());
        assert_eq!(numbers(&mut a, is_used).await, [0]);
    });
}

//! The SQL functions on replication slots and origins, and copies at an imported snapshot, on two nodes.

use sql::Session;
use sql::types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

const OPTIONS: &str =
    "'format-version', '2', 'include-transaction', 'off', 'include-types', 'off', 'include-schemas', 'off'";

async fn run_all(session: &mut Session, statements: &[&str]) {
    for statement in statements {
        run(session, statement).await.expect(statement);
    }
}

async fn assert_holds(session: &mut Session, query: &str) {
    assert_eq!(run(session, query).await.expect(query), [[Datum::Bool(true)]], "{query}");
}

async fn assert_fails(session: &mut Session, statement: &str, code: &str) {
    assert_eq!(run(session, statement).await.expect_err(statement).code, code, "{statement}");
}

/// The wal2json messages of the slot `feed`. `verb` is `peek` or `get`.
async fn changes(session: &mut Session, verb: &str, limit: &str) -> Vec<String> {
    let query = format!("SELECT data FROM pg_logical_slot_{verb}_changes('feed', NULL, {limit}, {OPTIONS})");
    let rows = run(session, &query).await.expect(&query);
    rows.iter().map(|row| row[0].as_str().expect("text").to_owned()).collect()
}

fn insert(id: i32) -> String {
    format!(r#"{{"action":"I","table":"t","columns":[{{"name":"id","value":{id}}}]}}"#)
}

#[test]
fn another_node_gets_whole_transactions_once() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let create = "SELECT pg_create_logical_replication_slot('feed', 'wal2json')";
        run_all(&mut a, &["CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (0)", create]).await;
        run_all(&mut a, &["INSERT INTO t VALUES (1), (2)", "INSERT INTO t VALUES (3)"]).await;

        assert_eq!(changes(&mut b, "peek", "NULL").await, [1, 2, 3].map(insert));
        assert_eq!(changes(&mut b, "get", "1").await, [1, 2].map(insert));
        assert_eq!(changes(&mut a, "get", "NULL").await, [3].map(insert));
        let counted = "SELECT total_txns = 4 AND total_bytes > 0 AND spill_txns = 0 FROM pg_stat_replication_slots";
        assert_holds(&mut b, counted).await;

        run_all(&mut a, &["DELETE FROM t", "SELECT pg_replication_slot_advance('feed', pg_current_wal_lsn())"]).await;
        assert!(changes(&mut b, "peek", "NULL").await.is_empty());
        assert_fails(&mut b, "SELECT pg_replication_slot_advance('feed', '0/1')", "55000").await;
    });
}

#[test]
fn a_statement_that_fails_or_is_retried_consumes_nothing() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let create = "SELECT pg_create_logical_replication_slot('feed', 'wal2json')";
        let tables = "CREATE TABLE t (id int PRIMARY KEY); CREATE UNLOGGED TABLE sink (id int PRIMARY KEY, n bigint)";
        run_all(&mut a, &[tables, "INSERT INTO sink VALUES (1, 0)", create, "INSERT INTO t VALUES (1), (2)"]).await;

        let count = format!("(SELECT count(*) FROM pg_logical_slot_get_changes('feed', NULL, NULL, {OPTIONS}))");
        assert_fails(&mut a, &format!("INSERT INTO sink VALUES (1, {count})"), "23505").await;
        assert_eq!(changes(&mut b, "peek", "NULL").await, [1, 2].map(insert));

        // The row changes after the statement has read the slot, and before it writes.
        run_all(&mut b, &["SELECT pg_advisory_lock(1)"]).await;
        let consume = format!(
            "DO $$ DECLARE seen bigint := (SELECT n FROM sink) + {count}; BEGIN
             PERFORM pg_advisory_xact_lock(2); PERFORM pg_advisory_xact_lock(1); UPDATE sink SET n = seen + {count}; END $$"
        );
        let overtake = async {
            let has_read = "SELECT WHERE NOT pg_try_advisory_xact_lock(2)";
            while run(&mut b, has_read).await.expect(has_read).is_empty() {
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
            run_all(&mut b, &["UPDATE sink SET n = 10", "SELECT pg_advisory_unlock(1)"]).await;
        };
        tokio::join!(async { run(&mut a, &consume).await.expect("the statement is retried") }, overtake);

        assert_holds(&mut b, "SELECT n = 12 FROM sink").await;
        assert!(changes(&mut b, "peek", "NULL").await.is_empty());
    });
}

#[test]
fn a_subquery_shows_the_same_changes_to_every_outer_row() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        let create = "SELECT pg_create_logical_replication_slot('feed', 'wal2json')";
        run_all(&mut a, &["CREATE TABLE t (id int PRIMARY KEY)", create, "INSERT INTO t VALUES (1), (2), (3)"]).await;

        let changes = format!("pg_logical_slot_get_changes('feed', NULL, NULL, {OPTIONS})");
        let is_changed = format!("EXISTS (SELECT FROM {changes} WHERE strpos(data, ':' || id) > 0)");
        assert_holds(&mut a, &format!("SELECT count(*) = 3 FROM t WHERE {is_changed}")).await;
    });
}

#[test]
fn a_temporary_slot_ends_with_an_error() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &["SELECT pg_create_logical_replication_slot('feed', 'wal2json', true)", "DISCARD ALL"]).await;
        assert_holds(&mut b, "SELECT temporary AND active FROM pg_replication_slots").await;

        assert_fails(&mut a, "SELECT 1 / 0", "22012").await;
        assert_holds(&mut b, "SELECT count(*) = 0 FROM pg_replication_slots").await;
    });
}

#[test]
fn creating_a_slot_needs_the_privilege_and_a_transaction_without_writes() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        let create = "SELECT pg_create_logical_replication_slot('feed', 'wal2json')";
        run_all(&mut a, &["CREATE TABLE t (id int)", "CREATE ROLE plain", "BEGIN", "INSERT INTO t VALUES (1)"]).await;
        assert_fails(&mut a, create, "25001").await;

        run_all(&mut a, &["ROLLBACK", "CREATE SEQUENCE s", "BEGIN", "SELECT nextval('s')"]).await;
        assert_fails(&mut a, create, "25001").await;

        run_all(&mut a, &["ROLLBACK", "SET ROLE plain"]).await;
        assert_fails(&mut a, create, "42501").await;
    });
}

#[test]
fn the_progress_of_an_origin_commits_with_the_rows() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let set_up = "SELECT pg_replication_origin_session_setup('source')";
        run_all(&mut a, &["CREATE TABLE t (id int)", "SELECT pg_replication_origin_create('source')", set_up]).await;
        assert_fails(&mut b, set_up, "55006").await;

        for (lsn, end) in [("0/10", "COMMIT"), ("0/20", "ROLLBACK")] {
            let mark = format!("SELECT pg_replication_origin_xact_setup('{lsn}', now())");
            run_all(&mut a, &["BEGIN", &mark, "INSERT INTO t VALUES (1)", end]).await;
            assert_holds(&mut b, "SELECT pg_replication_origin_progress('source', true) = '0/10'").await;
        }

        run_all(&mut a, &["SELECT pg_replication_origin_session_reset()"]).await;
        run_all(&mut b, &[set_up]).await;
    });
}

#[test]
fn create_table_as_copies_the_rows_of_an_imported_snapshot() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &["CREATE TABLE t (id int)", "INSERT INTO t VALUES (1)"]).await;
        let exported = run(&mut a, "SELECT pg_export_snapshot()").await.expect("exported");
        let import = format!("SET TRANSACTION SNAPSHOT '{}'", exported[0][0].as_str().expect("text"));
        run_all(&mut a, &["INSERT INTO t VALUES (2)"]).await;

        let (begin, copy) = ("BEGIN ISOLATION LEVEL REPEATABLE READ", "CREATE TABLE copy AS SELECT * FROM t");
        run_all(&mut b, &[begin, &import, copy]).await;
        assert_fails(&mut b, "SELECT * FROM t", "0A000").await;

        run_all(&mut b, &["ROLLBACK", begin, &import, copy, "COMMIT"]).await;
        assert_holds(&mut a, "SELECT sum(id) = 1 FROM copy").await;
    });
}

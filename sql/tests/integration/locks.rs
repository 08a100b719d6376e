//! Locks on tables and advisory locks: a request that is refused, or given up, leaves its session with nothing.

use crate::support::{in_runtime, remote_node, run, session, two_nodes};
use sql::Session;
use sql::types::Datum;

async fn refusal(session: &mut Session, text: &str) -> &'static str {
    run(session, text).await.expect_err(text).code
}

#[test]
fn an_advisory_lock_that_is_granted_after_its_wait_was_given_up_is_released() {
    in_runtime(async {
        let node = remote_node(3).await;
        let (mut a, mut b, mut c) = (session(&node).await, session(&node).await, session(&node).await);
        run(&mut a, "SELECT pg_advisory_lock(1)").await.expect("locked");
        run(&mut b, "SELECT pg_advisory_lock(2)").await.expect("locked");
        run(&mut b, "SET statement_timeout = '200ms'").await.expect("set");
        assert_eq!(refusal(&mut b, "SELECT pg_advisory_lock(1)").await, "57014");
        run(&mut b, "RESET statement_timeout").await.expect("reset");
        run(&mut a, "SELECT pg_advisory_unlock(1)").await.expect("unlocked");
        run(&mut c, "SET statement_timeout = '30s'").await.expect("set");
        run(&mut c, "SELECT pg_advisory_xact_lock(1)").await.expect("nobody keeps it");

        run(&mut b, "SELECT pg_advisory_lock(1)").await.expect("locked after all");
        let tried = "SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(2) FROM pg_sleep(0.3)";
        let rows = run(&mut c, tried).await.expect("tried");
        assert_eq!(rows, [[Datum::Bool(false), Datum::Bool(false)]], "what the session knows of stays");
    });
}

#[test]
fn nowait_is_refused_on_any_node_and_again_after_a_savepoint() {
    in_runtime(async {
        let [one, other] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&other).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (id int PRIMARY KEY)").await.expect("made");
        run(&mut a, "BEGIN; LOCK t NOWAIT").await.expect("nobody has it");
        assert_eq!(refusal(&mut b, "BEGIN; LOCK t IN ROW SHARE MODE NOWAIT").await, "55P03");
        run(&mut b, "ROLLBACK").await.expect("ended");
        run(&mut b, "BEGIN; SAVEPOINT s").await.expect("begun");
        for text in ["LOCK t NOWAIT", "LOCK t IN ROW SHARE MODE NOWAIT", "LOCK t IN ROW SHARE MODE NOWAIT"] {
            assert_eq!(refusal(&mut b, text).await, "55P03", "{text}");
            run(&mut b, "ROLLBACK TO s").await.expect("it goes on");
        }
        run(&mut b, "LOCK u NOWAIT; ROLLBACK").await.expect("another table is free");
        run(&mut a, "COMMIT").await.expect("unlocked");

        run(&mut b, "BEGIN; LOCK t IN ROW SHARE MODE NOWAIT").await.expect("nobody has it any more");
        assert_eq!(refusal(&mut a, "BEGIN; LOCK t NOWAIT").await, "55P03");
        run(&mut b, "INSERT INTO t VALUES (1); COMMIT").await.expect("its holder is not disturbed");
        run(&mut a, "ROLLBACK").await.expect("ended");
        let rows = run(&mut a, "BEGIN; LOCK t, u NOWAIT; SELECT id FROM t").await.expect("nobody has them");
        assert_eq!(rows, [[Datum::Int4(1)]], "it sees what the last holder wrote");
    });
}

#[test]
fn deleting_a_row_after_updating_it_takes_the_stronger_lock() {
    const KEY_SHARE: &str = "SELECT * FROM t WHERE id = 1 FOR KEY SHARE NOWAIT";
    in_runtime(async {
        let [one, other] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&other).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)").await.expect("made");

        run(&mut a, "BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = 2 WHERE id = 1").await.expect("updated");
        run(&mut b, KEY_SHARE).await.expect("the key stays");
        let deleted = run(&mut a, "DELETE FROM t WHERE id = 1 RETURNING n").await.expect("deleted");
        assert_eq!(deleted, [[Datum::Int4(2)]]);
        assert_eq!(refusal(&mut b, KEY_SHARE).await, "55P03");
    });
}

#[test]
fn read_committed_sees_the_previous_holder_of_a_lock_even_after_ddl() {
    for lock in ["SELECT pg_advisory_xact_lock(1)", "SELECT * FROM gate FOR UPDATE"] {
        in_runtime(async {
            let [one, other] = two_nodes().await;
            let (mut a, mut b) = (session(&one).await, session(&other).await);
            run(&mut a, "CREATE TABLE gate AS SELECT 1 AS id; CREATE TABLE t (n int)").await.expect("made");

            run(&mut a, "BEGIN ISOLATION LEVEL READ COMMITTED; CREATE TEMP TABLE z (n int)").await.expect("begun");
            run(&mut b, &format!("BEGIN; {lock}; INSERT INTO t VALUES (1); COMMIT")).await.expect("committed");
            assert_eq!(run(&mut a, &format!("{lock}; SELECT n FROM t")).await.expect("read"), [[Datum::Int4(1)]]);
        });
    }
}

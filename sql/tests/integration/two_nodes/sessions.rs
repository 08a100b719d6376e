//! Each sees the sessions of the other, and can stop them.

use std::time::Duration;

use sql::types::Datum;
use sql::{Session, SqlError};

use crate::support::two_nodes;
use crate::support::{in_runtime, run, run_until, session};

/// Runs statements as a connection does, so that others can stop them.
async fn run_cancellable(session: &mut Session, text: &str) -> Result<(), SqlError> {
    let cancel = session.begin_cancellable();
    let result = run_until(session, text, &cancel).await;
    session.end_cancellable();
    result.map(drop)
}

/// Waits until a session is seen to run its statement, and then runs one about it.
async fn once_active(asker: &mut Session, pid: u32, text: &str) {
    let active = format!("SELECT 1 FROM pg_stat_activity WHERE pid = {pid} AND state = 'active'");
    while run(asker, &active).await.expect("read").is_empty() {
        tokio::task::yield_now().await;
    }
    run(asker, text).await.expect("it is told");
}

fn warnings(session: &mut Session) -> Vec<String> {
    session.take_notices().into_iter().map(|notice| format!("{}: {}", notice.severity, notice.error.message)).collect()
}

#[test]
fn sessions_and_transactions_of_both_are_shown() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let pids = [&a, &b].map(|session| Datum::Int4(session.cancel_key().0 as i32));
        assert_ne!(pids[0], pids[1]);
        run(&mut b, "BEGIN; SELECT 7").await.expect("begun");
        let rows = run(&mut a, "SELECT pid, state FROM pg_stat_activity").await.expect("read");
        assert_eq!(rows, [[pids[0].clone(), "active".into()], [pids[1].clone(), "idle in transaction".into()]]);
        let rows = run(&mut a, "SHOW SESSIONS").await.expect("shown");
        assert_eq!(rows.iter().map(|row| row[0].clone()).collect::<Vec<_>>(), [Datum::Int8(1), Datum::Int8(2)]);
        let rows = run(&mut a, "SHOW TRANSACTIONS").await.expect("shown");
        let [row] = &rows[..] else { panic!("one transaction is open: {rows:?}") };
        assert_eq!(row[..3], [Datum::Int8(2), pids[1].clone(), "postgres".into()]);
        assert!(matches!(row[3..5], [Datum::Text(_), Datum::Interval(_)]), "{row:?}");
        assert_eq!(row[5..], ["idle in transaction".into(), "SELECT 7".into()]);
        assert_eq!(warnings(&mut a), [""; 0]);
    });
}

#[test]
fn a_node_that_does_not_answer_is_warned_of() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, pid) = (session(&one).await, session(&two).await.cancel_key().0);
        drop(two);
        let silence = ["WARNING: node 2 does not answer: it has stopped"];
        for text in ["SELECT pid FROM pg_stat_activity", "SHOW SESSIONS"] {
            assert_eq!(run(&mut a, text).await.expect("read").len(), 1);
            assert_eq!(warnings(&mut a), silence);
        }
        let rows = run(&mut a, &format!("SELECT pg_terminate_backend({pid})")).await.expect("asked");
        assert_eq!(rows, [[Datum::Bool(false)]]);
        assert_eq!(warnings(&mut a), silence);
        assert_eq!(run(&mut a, &format!("CANCEL SESSION {pid}")).await.expect_err("not known").code, "58000");
    });
}

#[test]
fn a_statement_that_waits_for_a_lock_is_stopped_from_the_other_node() {
    for (stop, ends) in [
        ("SELECT pg_cancel_backend(PID)", false),
        ("CANCEL QUERY PID", false),
        ("SELECT pg_terminate_backend(PID)", true),
        ("CANCEL SESSION PID", true),
    ] {
        in_runtime(async {
            let [one, two] = two_nodes().await;
            let (mut a, mut b) = (session(&one).await, session(&two).await);
            run(&mut a, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)").await.expect("created");
            run(&mut a, "BEGIN; DELETE FROM t").await.expect("locked");
            let pid = b.cancel_key().0;
            let stop = stop.replace("PID", &pid.to_string());
            let (waited, ()) = tokio::join!(run_cancellable(&mut b, "DELETE FROM t"), once_active(&mut a, pid, &stop));
            assert_eq!(waited.expect_err("it is stopped").code, "57014");
            assert_eq!(b.termination_reason().map(|reason| reason.code), ends.then_some("57P01"));
            assert_eq!(run_cancellable(&mut b, "SELECT 1").await.is_err(), ends);
        });
    }
}

#[test]
fn a_session_shows_what_it_waits_for() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b, mut asker) = (session(&one).await, session(&two).await, session(&one).await);
        run(&mut a, "CREATE TABLE t (id int)").await.expect("created");
        run(&mut a, "BEGIN; LOCK TABLE t").await.expect("locked");
        let watching = async {
            let waits =
                "SELECT wait_event_type, wait_event FROM pg_stat_activity WHERE wait_event IS NOT NULL ORDER BY 1";
            let expected = [["Client", "ClientRead"], ["Lock", "relation"]].map(|row| row.map(Datum::from));
            while run(&mut asker, waits).await.expect("read") != expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            run(&mut a, "COMMIT").await
        };
        tokio::try_join!(run(&mut b, "BEGIN; LOCK TABLE t"), watching).expect("it is seen to wait before it gives up");
    });
}

#[test]
fn a_request_to_cancel_needs_the_secret_on_whichever_node_it_arrives() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let b = session(&two).await;
        let (token, (pid, secret)) = (b.begin_cancellable(), b.cancel_key());
        one.cancel(pid, secret ^ 1).await.expect("it arrives");
        assert!(!token.is_cancelled());
        one.cancel(pid, secret).await.expect("it arrives");
        assert!(token.is_cancelled());
    });
}

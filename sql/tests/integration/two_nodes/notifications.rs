//! What is notified through one, the listeners of both hear: once, in order, and only if it has committed.

use std::time::Duration;

use futures::future::join_all;
use sql::types::Datum;
use sql::{Session, SessionParams, SqlNode, SqlSettings};

use crate::support::{self, in_runtime, run, session};

/// Far more than any machine needs.
const PATIENCE: Duration = Duration::from_secs(60);

/// Nodes that learn of notifications by nudges alone.
async fn nodes() -> (SqlNode, SqlNode) {
    let settings = SqlSettings { notification_poll_ms: 3_600_000, ..SqlSettings::default() };
    let mut nodes = support::nodes(2, 13, settings).await;
    (nodes.remove(0), nodes.remove(0))
}

async fn listener(node: &SqlNode) -> Session {
    let mut session = session(node).await;
    run(&mut session, "LISTEN c").await.expect("it listens");
    session
}

/// The payloads that a session hears before `end`.
async fn heard(session: &Session) -> Vec<String> {
    let mut payloads = Vec::new();
    loop {
        tokio::time::timeout(PATIENCE, session.notification_arrived()).await.expect("the end is heard");
        match session.take_notification().map(|notification| notification.message.payload.clone()) {
            Some(payload) if payload == "end" => return payloads,
            payload => payloads.extend(payload),
        }
    }
}

#[test]
fn only_what_has_committed_is_heard_and_once_for_each_transaction() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let mut a = session(&one).await;
        run(&mut a, "NOTIFY c, 'before'").await.expect("sent");
        let (near, far) = (listener(&one).await, listener(&two).await);
        for text in [
            "BEGIN; NOTIFY c, 'rolled back'; ROLLBACK",
            "BEGIN; NOTIFY c, 'a'; NOTIFY c, 'b'; NOTIFY c, 'a'; NOTIFY other; SAVEPOINT s; NOTIFY c, 'a'",
            "NOTIFY c, 'undone'; NOTIFY c, 'again'; ROLLBACK TO s; NOTIFY c, 'again'; COMMIT",
            "SELECT pg_notify('c', (n % 2)::text) FROM generate_series(1, 4) n",
            "BEGIN READ ONLY; NOTIFY c, 'a'; COMMIT",
        ] {
            run(&mut a, text).await.expect(text);
        }
        run(&mut a, "NOTIFY c, 'failed'; SELECT 1 / 0").await.expect_err("it fails");
        let params = SessionParams { user: "postgres".into(), database: "defaultdb".into(), ..Default::default() };
        run(&mut two.open_session(params).await.expect("opened"), "NOTIFY c, 'elsewhere'").await.expect("sent");
        run(&mut a, "NOTIFY c, 'end'").await.expect("sent");
        for listener in [near, far] {
            assert_eq!(heard(&listener).await, ["a", "b", "again", "1", "0", "a"]);
        }
    });
}

#[test]
fn listening_begins_and_ends_with_commits_and_nothing_is_heard_within_a_transaction() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut b, "BEGIN; LISTEN c; ROLLBACK").await.expect("not listening");
        run(&mut a, "NOTIFY c, 'unheard'").await.expect("sent");
        run(&mut b, "NOTIFY c, 'own'; LISTEN c").await.expect("listening");
        assert_eq!(b.notifications_waiting(), 1, "its own is there when the commit returns");
        run(&mut b, "BEGIN; UNLISTEN c").await.expect("still listening");
        run(&mut a, "NOTIFY c, 'end'").await.expect("sent");
        assert_eq!(b.take_notification(), None);
        run(&mut b, "ROLLBACK").await.expect("still listening");
        assert_eq!(heard(&b).await, ["own"]);
        run(&mut b, "LISTEN other; NOTIFY c, 'given up'").await.expect("sent");
        run(&mut b, "UNLISTEN c").await.expect("not listening");
        run(&mut b, "LISTEN c; NOTIFY c, 'end'").await.expect("listening");
        assert_eq!(heard(&b).await, [""; 0]);
    });
}

#[test]
fn notifications_keep_order() {
    const NOTIFIERS: usize = 12;
    const ROUNDS: usize = 10;
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut near, far) = (listener(&one).await, listener(&two).await);
        run(&mut near, "CREATE TABLE t (id int PRIMARY KEY, n int)").await.expect("created");
        run(&mut near, "INSERT INTO t SELECT n, 0 FROM generate_series(0, 99) n").await.expect("filled");
        let committed = parking_lot::Mutex::new(Vec::new());
        let notify = async |id: usize| {
            let mut own = session([&one, &two][id % 2]).await;
            for round in 0..ROUNDS {
                let before = committed.lock().clone();
                let level = ["SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED"][id % 3];
                run(&mut own, &format!("BEGIN ISOLATION LEVEL {level}")).await.expect("begun");
                let text = format!("UPDATE t SET n = n + 1 WHERE id = {id}; NOTIFY c, '{id} {round}'; COMMIT");
                run(&mut own, &text).await.expect("nobody fails for the others");
                let follows: Vec<String> = before.into_iter().map(|(payload, _)| payload).collect();
                committed.lock().push((format!("{id} {round}"), follows));
            }
        };
        join_all((0..NOTIFIERS).map(notify)).await;
        run(&mut near, "NOTIFY c, 'end'").await.expect("sent");
        let order = heard(&near).await;
        assert_eq!((order.len(), &order), (NOTIFIERS * ROUNDS, &heard(&far).await));
        let place = |payload: &String| order.iter().position(|heard| heard == payload).expect("it is heard");
        for (payload, follows) in committed.into_inner() {
            assert!(follows.iter().all(|earlier| place(earlier) < place(&payload)), "{payload} in {order:?}");
        }
    });
}

#[test]
fn a_statement_that_is_executed_again_notifies_only_of_its_last_time() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut a, mut b, far) = (session(&one).await, session(&one).await, listener(&two).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int)").await.expect("created");
        run(&mut a, "INSERT INTO t VALUES (1, 0)").await.expect("filled");
        run(&mut b, "BEGIN; NOTIFY c, 'first'").await.expect("begun");
        run(&mut a, "UPDATE t SET n = 1").await.expect("changed behind its snapshot");
        let text = "UPDATE t SET n = 2 WHERE id = (SELECT id FROM t WHERE pg_notify('c', n::text) IS NOT NULL)";
        run(&mut b, &format!("{text}; NOTIFY c, 'end'; COMMIT")).await.expect("committed");
        assert_eq!(heard(&far).await, ["first", "1"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_listener_that_takes_nothing_is_ended_and_the_others_go_on() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut a, slow, quick) = (session(&one).await, listener(&two).await, listener(&two).await);
        let many =
            |count| format!("SELECT count(pg_notify('c', rpad(n::text, 7990))) FROM generate_series(1, {count}) n");
        assert_eq!(run(&mut a, &many(5_000)).await.expect_err("too much for one transaction").code, "54000");
        for _ in 0..3 {
            let rows = run(&mut a, &many(3_000)).await.expect("sent");
            assert_eq!(rows, [[Datum::Int8(3_000)]]);
            run(&mut a, "NOTIFY c, 'end'").await.expect("sent");
            assert_eq!(heard(&quick).await.len(), 3_000);
        }
        assert_eq!(slow.termination_reason().map(|reason| reason.code), Some("54000"));
        slow.close().await;
        assert_eq!(two.held_bytes(), 0);
    });
}

#[test]
fn a_notifier_at_repeatable_read_conflicts_over_rows_and_not_over_the_queue() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut a, mut b, far) = (session(&one).await, session(&two).await, listener(&two).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int)").await.expect("created");
        run(&mut a, "INSERT INTO t VALUES (1, 0), (2, 0)").await.expect("filled");
        for (id, outcome) in [(2, Ok(())), (1, Err("40001"))] {
            run(&mut b, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM t").await.expect("begun");
            run(&mut a, "UPDATE t SET n = n + 1 WHERE id = 1; NOTIFY c, 'other'").await.expect("changed");
            let text = format!("UPDATE t SET n = 9 WHERE id = {id}; NOTIFY c, '{id}'; COMMIT");
            assert_eq!(run(&mut b, &text).await.map(drop).map_err(|error| error.code), outcome);
        }
        run(&mut a, "NOTIFY c, 'end'").await.expect("sent");
        assert_eq!(heard(&far).await, ["other", "2", "other"]);
    });
}

#[test]
fn pending_entries_come_before_later_listeners_and_direct_appends() {
    in_runtime(async {
        let [near, far] = support::near_and_far().await;
        let (mut a, mut b) = (session(&near).await, session(&far).await);
        run(&mut b, "NOTIFY c, 'before'").await.expect("sent");
        let listener = listener(&near).await;

        // The near node has not heard of the finalization yet.
        support::CLOSED_GATE.set(Some((1, kv::version::Feature::CONCURRENT_NOTIFY.name)));
        run(&mut b, "NOTIFY c, '1'").await.expect("sent");
        run(&mut a, "NOTIFY c, '2'").await.expect("sent");

        support::CLOSED_GATE.set(None);
        run(&mut b, "NOTIFY c, '3'").await.expect("sent");
        run(&mut a, "NOTIFY c, 'end'").await.expect("sent");
        assert_eq!(heard(&listener).await, ["1", "2", "3"]);
    });
}

#[test]
fn an_entry_is_delivered_though_its_sender_stops_after_the_commit() {
    in_runtime(async {
        let [near, far] = support::near_and_far().await;
        let (listener, mut sender) = (listener(&near).await, session(&far).await);

        let commit =
            tokio::time::timeout(support::ROUND_TRIP * 3 / 4, run(&mut sender, "NOTIFY c, '1'; NOTIFY c, 'end'"));
        commit.await.expect_err("the commit's answer is still on its way");
        assert_eq!(heard(&listener).await, ["1"]);
    });
}

#[test]
fn a_node_without_listeners_is_not_nudged_until_it_has_one() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut sender, near) = (session(&one).await, listener(&one).await);
        let mut notify = async |payload: &str| {
            for payload in [payload, "end"] {
                run(&mut sender, &format!("NOTIFY c, '{payload}'")).await.expect("sent");
                assert!(payload != "end" || heard(&near).await.len() == 1);
            }
        };
        notify("declined").await;

        // Any question to the second node would now show.
        support::LOST_AFTER_ANSWER.set(Some(2));
        notify("unheard").await;
        assert_eq!(support::UNREACHABLE_PEER.take().is_none(), shortcuts::Shortcut::QuietNodes.is_enabled());
        support::LOST_AFTER_ANSWER.set(None);

        let far = listener(&two).await;
        notify("heard").await;
        assert_eq!(heard(&far).await, ["heard"]);
    });
}

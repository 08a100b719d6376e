//! The ranges do not answer: a statement keeps to its time all the same, and what needs no range is answered.

mod sequences;
mod temporary;

use std::sync::Arc;
use std::time::Duration;

use crate::support::{Distant, counting_trips, in_runtime, nodes_behind, run, session};
use async_methods::async_methods;
use clock::Tasks;
use futures::future::{join_all, try_join_all};
use kv::api::{BatchRequest, BatchResponse, KvError, RequestKind, Sender};
use sql::{Session, SqlError, SqlNode, SqlSettings};
use tokio::sync::watch;

/// Far less than a statement that minds no timeout waits, far more than any of these needs.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long notifications are kept.
const RETENTION: Duration = Duration::from_millis(20);

/// Keeps whatever a node sends until it is to be heard.
struct Silence {
    range: Arc<dyn Sender>,
    silent: watch::Receiver<bool>,
}

#[async_methods]
impl Sender for Silence {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.range.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        // When the test is over, nobody hears anything any more.
        if self.silent.clone().wait_for(|silent| !silent).await.is_err() {
            std::future::pending::<()>().await;
        }
        self.range.send(batch).await
    }
}

async fn node() -> (SqlNode, watch::Sender<bool>) {
    let (mut nodes, silence) = nodes(1).await;
    (nodes.remove(0), silence)
}

async fn nodes(count: u64) -> (Vec<SqlNode>, watch::Sender<bool>) {
    let (silence, silent) = watch::channel(false);
    let settings = SqlSettings {
        catalog_lease_ms: 400,
        catalog_poll_ms: 20,
        notification_retention_ms: RETENTION.as_millis() as u64,
        ..SqlSettings::default()
    };
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    let between = |node, range| -> Arc<dyn Sender> {
        if node == 1 { Arc::new(Silence { range, silent: silent.clone() }) } else { range }
    };
    (nodes_behind(count, 41, settings, tasks.clone(), tasks, between).await, silence)
}

async fn in_time(session: &mut Session, text: &str) -> Result<(), SqlError> {
    let answer = tokio::time::timeout(PATIENCE, run(session, text)).await;
    answer.unwrap_or_else(|_| panic!("{text}: not answered within {PATIENCE:?}")).map(|_| ())
}

/// Nothing is heard any more, and the node's lease on the catalog has run out.
async fn fall_silent(silence: &watch::Sender<bool>, session: &mut Session) {
    silence.send_replace(true);
    while in_time(session, "SELECT 1").await.is_ok() {
        tokio::task::yield_now().await;
    }
}

#[test]
fn a_statement_keeps_to_its_time_though_nothing_answers() {
    in_runtime(async {
        let (node, silence) = node().await;
        let mut a = session(&node).await;
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY); SET statement_timeout = '100ms'").await.expect("made");
        fall_silent(&silence, &mut a).await;
        for text in
            ["SELECT * FROM t", "INSERT INTO t VALUES (1)", "DROP TABLE t", "SHOW TABLES", "PREPARE p AS SELECT 1"]
        {
            let error = in_time(&mut a, text).await.expect_err(text);
            assert_eq!((error.code, error.message.contains("statement timeout")), ("57014", true), "{text}: {error}");
        }
        run(&mut a, "BEGIN").await.expect("begun");
        let error =
            in_time(&mut a, "SAVEPOINT s").await.expect_err("the first statement of a block begins a transaction");
        assert_eq!(error.code, "57014", "{error}");
        in_time(&mut a, "ROLLBACK").await.expect("it ends");
    });
}

#[test]
fn what_is_about_the_session_is_answered_though_nothing_else_is() {
    in_runtime(async {
        let (node, silence) = node().await;
        let mut a = session(&node).await;
        run(&mut a, "SET statement_timeout = '100ms'").await.expect("set");
        fall_silent(&silence, &mut a).await;
        for text in [
            "SHOW search_path",
            "SHOW ALL",
            "SHOW NODES",
            "SHOW CLUSTER SETTINGS",
            "SET application_name = 'x'",
            "RESET application_name",
            "DEALLOCATE ALL",
            "DISCARD PLANS",
            "CHECKPOINT",
            "BEGIN; SET LOCAL TimeZone = 'UTC'; SHOW TimeZone; COMMIT",
            "BEGIN AS OF SYSTEM TIME '-1s'; ROLLBACK",
        ] {
            in_time(&mut a, text).await.unwrap_or_else(|error| panic!("{text}: {error:?}"));
        }
    });
}

#[test]
fn a_rollback_does_not_wait_for_those_that_do_not_answer() {
    in_runtime(async {
        let (node, silence) = node().await;
        let (mut a, mut b, mut c) = (session(&node).await, session(&node).await, session(&node).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2)")
            .await
            .expect("made");
        run(&mut a, "CREATE TABLE u (id int PRIMARY KEY)").await.expect("made");
        run(&mut a, "BEGIN; ALTER TABLE u ADD COLUMN n int").await.expect("altered");
        for session in [&mut a, &mut b, &mut c] {
            run(session, "SET statement_timeout = '200ms'").await.expect("set");
        }
        run(&mut b, "BEGIN; SAVEPOINT s; UPDATE t SET n = 2 WHERE id = 1").await.expect("locked");
        fall_silent(&silence, &mut c).await;
        in_time(&mut b, "ROLLBACK TO s").await.expect("back at the savepoint");
        in_time(&mut a, "ROLLBACK").await.expect("it ends");
        silence.send_replace(false);
        for session in [&mut a, &mut b, &mut c] {
            run(session, "SET statement_timeout = 0").await.expect("set");
        }
        run(&mut b, "UPDATE t SET n = 3 WHERE id = 2; COMMIT").await.expect("the transaction goes on");
        in_time(&mut c, "UPDATE t SET n = 4 WHERE id = 1").await.expect("nothing of it stays locked");
        in_time(&mut c, "INSERT INTO u VALUES (1)").await.expect("nor does the table");
    });
}

/// What becomes of an insert into `t` whose node is cut off while another one runs a statement that waits for it.
async fn commit_beyond_the_lease(waiting: &str, is_on_its_way: bool) -> Result<(), &'static str> {
    let (nodes, silence) = nodes(2).await;
    let (mut a, mut b) = (session(&nodes[0]).await, session(&nodes[1]).await);
    // Without a primary key an insert reads nothing, so that the range may move its commit.
    run(&mut a, "CREATE TABLE t (n int); CREATE TABLE u (n int)").await.expect("made");
    run(&mut a, "BEGIN; INSERT INTO t VALUES (1)").await.expect("inserted");
    silence.send_replace(true);
    let index = async {
        run(&mut b, waiting).await.expect("the lease runs out");
        run(&mut b, "SELECT * FROM t").await.expect("read");
        silence.send_replace(false);
    };
    let committed = if is_on_its_way {
        tokio::join!(run(&mut a, "COMMIT"), index).0
    } else {
        index.await;
        run(&mut session(&nodes[0]).await, "SELECT 1").await.expect("the node has a lease again");
        run(&mut a, "COMMIT").await
    };
    assert_eq!(run(&mut b, "CHECK TABLE t").await.expect("checked").len(), 0);
    assert_eq!(run(&mut b, "SELECT * FROM t").await.expect("read").len(), usize::from(committed.is_ok()));
    committed.map(drop).map_err(|error| error.code)
}

#[test]
fn a_transaction_outlives_the_lease_of_its_node_only_if_its_tables_are_unchanged() {
    for is_on_its_way in [false, true] {
        in_runtime(async {
            assert_eq!(commit_beyond_the_lease("CREATE INDEX ON t (n)", is_on_its_way).await, Err("40001"));
            assert_eq!(commit_beyond_the_lease("BEGIN; LOCK t IN SHARE MODE", is_on_its_way).await, Err("40001"));
            assert_eq!(commit_beyond_the_lease("CREATE INDEX ON u (n)", is_on_its_way).await, Ok(()));
        });
    }
}

#[test]
fn a_listener_is_told_when_its_node_was_cut_off_for_longer_than_notifications_are_kept() {
    in_runtime(async {
        let (nodes, silence) = nodes(2).await;
        let (mut listener, mut notifier) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut listener, "LISTEN c").await.expect("it listens");
        silence.send_replace(true);
        for _ in 0..4 {
            run(&mut notifier, "NOTIFY c").await.expect("sent");
            // Timers of one runtime fire in order: the one that deletes comes first.
            tokio::time::sleep(3 * RETENTION).await;
        }
        silence.send_replace(false);
        tokio::time::timeout(PATIENCE, listener.termination().cancelled()).await.expect("it is ended");
        assert_eq!(listener.termination_reason().map(|reason| reason.code), Some("58000"));
    });
}

#[test]
fn a_commit_that_was_delayed_until_a_rival_had_its_advisory_lock_fails() {
    const SPEND: &str = "INSERT INTO spent SELECT pg_backend_pid() WHERE NOT EXISTS (SELECT FROM spent)";
    for lock in ["pg_advisory_xact_lock", "pg_advisory_lock"] {
        in_runtime(async {
            let (nodes, silence) = nodes(2).await;
            let (mut stalled, mut rival) = (session(&nodes[0]).await, session(&nodes[1]).await);
            let spend = format!("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT {lock}(1); {SPEND}");
            run(&mut stalled, "CREATE TABLE spent (who int PRIMARY KEY)").await.expect("made");
            run(&mut stalled, &spend).await.expect("spent");

            silence.send_replace(true);
            let overtake = async {
                run(&mut rival, &format!("{spend}; COMMIT")).await.expect("the lock is taken over");
                silence.send_replace(false);
            };
            let (committed, ()) = tokio::join!(run(&mut stalled, "COMMIT"), overtake);
            assert_eq!(committed.expect_err(lock).code, "40001");
            assert_eq!(run(&mut rival, "SELECT * FROM spent").await.expect("read").len(), 1);
        });
    }
}

#[test]
fn a_transaction_without_writes_fails_if_it_lost_its_row_lock() {
    const LOCK: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT * FROM t FOR UPDATE";
    in_runtime(async {
        let (nodes, silence) = nodes(2).await;
        let (mut stalled, mut rival) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut stalled, "CREATE TABLE t AS SELECT 1 AS id").await.expect("made");
        run(&mut stalled, LOCK).await.expect("locked");

        silence.send_replace(true);
        run(&mut rival, LOCK).await.expect("the lock is taken over");
        silence.send_replace(false);
        assert_eq!(run(&mut stalled, "COMMIT").await.expect_err("the lock is lost").code, "40001");
    });
}

#[test]
fn a_stalled_block_does_not_read_rows_from_before_a_truncate() {
    in_runtime(async {
        let (nodes, silence) = nodes(2).await;
        let (mut stalled, mut other) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut stalled, "CREATE TABLE t AS SELECT 1 AS id").await.expect("made");
        run(&mut stalled, "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT * FROM t").await.expect("read");

        silence.send_replace(true);
        run(&mut other, "TRUNCATE t").await.expect("the silent node's lease runs out");
        silence.send_replace(false);
        assert_eq!(run(&mut stalled, "SELECT * FROM t").await.expect_err("its rows are gone").code, "40001");
    });
}

#[test]
fn a_prepare_that_fails_at_its_end_leaves_its_name_free() {
    in_runtime(async {
        let (nodes, silence) = nodes(2).await;
        let (mut stalled, mut other) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut stalled, "CREATE TABLE t AS SELECT 1 AS id").await.expect("made");
        run(&mut stalled, "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT * FROM t").await.expect("read");

        silence.send_replace(true);
        run(&mut other, "TRUNCATE t").await.expect("the silent node's lease runs out");
        silence.send_replace(false);
        assert_eq!(run(&mut stalled, "PREPARE p AS SELECT 1").await.expect_err("t has changed").code, "40001");
        run(&mut stalled, "ROLLBACK").await.expect("it ends");
        run(&mut stalled, "PREPARE p AS SELECT 1").await.expect("the name is free");
    });
}

#[test]
fn statements_that_wait_for_the_catalog_lease_share_one_renewal() {
    in_runtime(async {
        tokio::time::pause();
        let (silence, silent) = watch::channel(false);
        let (settings, tasks) = (SqlSettings::default(), Tasks::deterministic(tokio::runtime::Handle::current()));
        let lease = Duration::from_millis(settings.catalog_lease_ms);
        let between = |_, range| -> Arc<dyn Sender> {
            Arc::new(Silence { range: Arc::new(Distant(range)), silent: silent.clone() })
        };
        let node = nodes_behind(1, 42, settings, tasks.clone(), tasks, between).await.remove(0);
        let mut sessions = join_all((0..100).map(|_| session(&node))).await;

        silence.send_replace(true);
        tokio::time::sleep(lease * 2).await;
        silence.send_replace(false);

        let statements = try_join_all(sessions.iter_mut().map(|session| run(session, "SELECT 1")));
        let (answers, trips) = counting_trips(statements).await;
        answers.expect("the lease is renewed");
        assert!((1..10).contains(&trips), "{trips} round trips");
    });
}

/// Aborts every transaction that writes, while it is told to.
struct Aborting {
    range: Arc<dyn Sender>,
    aborts: watch::Receiver<bool>,
}

#[async_methods]
impl Sender for Aborting {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.range.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let writes = batch.requests.iter().any(|request| matches!(request.kind, Some(RequestKind::Put(_))));
        if writes && *self.aborts.borrow() {
            return Err(KvError::TxnAborted(Default::default()));
        }
        self.range.send(batch).await
    }
}

#[test]
fn an_aborted_renewal_of_the_catalog_lease_fails_no_statement() {
    in_runtime(async {
        tokio::time::pause();
        let (abort, aborts) = watch::channel(false);
        let (settings, tasks) = (SqlSettings::default(), Tasks::deterministic(tokio::runtime::Handle::current()));
        let lease = Duration::from_millis(settings.catalog_lease_ms);
        let between = |_, range| -> Arc<dyn Sender> { Arc::new(Aborting { range, aborts: aborts.clone() }) };
        let node = nodes_behind(1, 43, settings, tasks.clone(), tasks, between).await.remove(0);
        let mut reader = session(&node).await;
        run(&mut reader, "BEGIN; SELECT 1").await.expect("begun");

        abort.send_replace(true);
        tokio::time::sleep(lease * 2).await;
        let recover = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            abort.send_replace(false);
        };
        let (answer, ()) = tokio::join!(run(&mut reader, "SELECT 2"), recover);
        answer.expect("the lease is renewed");
    });
}

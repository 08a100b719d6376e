//! Locks on tables and advisory locks: a request that is refused, or given up, leaves its session with nothing.
#![allow(missing_docs)]

mod support;

use std::sync::Arc;

use async_trait::async_trait;
use clock::Tasks;
use kv::api::{BatchRequest, BatchResponse, KvError, Sender};
use sql::types::Datum;
use sql::{Session, SqlSettings};
use support::{in_runtime, nodes_behind, run, session};

/// A range on another node: it goes on with a request whose sender has given up.
struct Remote(Arc<dyn Sender>, Tasks);

#[async_trait]
impl Sender for Remote {
    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let range = self.0.clone();
        self.1.spawn("remote request", async move { range.send(batch).await }).await.expect("it is answered")
    }
}

async fn refusal(session: &mut Session, text: &str) -> &'static str {
    run(session, text).await.expect_err(text).code
}

#[test]
fn an_advisory_lock_that_is_granted_after_its_wait_was_given_up_is_released() {
    in_runtime(async {
        let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
        let remote = |_, range| -> Arc<dyn Sender> { Arc::new(Remote(range, tasks.clone())) };
        let node = nodes_behind(1, 3, SqlSettings::default(), tasks.clone(), tasks.clone(), remote).await.remove(0);
        let (mut a, mut b, mut c) = (session(&node).await, session(&node).await, session(&node).await);
        run(&mut a, "SELECT pg_advisory_lock(1)").await.expect("locked");
        run(&mut b, "SELECT pg_advisory_lock(2)").await.expect("locked");
        run(&mut b, "SET statement_timeout = '200ms'").await.expect("set");
        assert_eq!(refusal(&mut b, "SELECT pg_advisory_lock(1)").await, "57014");
        run(&mut b, "RESET statement_timeout").await.expect("reset");
        run(&mut a, "SELECT pg_advisory_unlock(1)").await.expect("unlocked");
        run(&mut c, "SELECT pg_advisory_xact_lock(1)").await.expect("nobody keeps it");

        run(&mut b, "SELECT pg_advisory_lock(1)").await.expect("locked after all");
        let tried = "SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(2) FROM pg_sleep(0.3)";
        let rows = run(&mut c, tried).await.expect("tried");
        assert_eq!(rows, [[Datum::Bool(false), Datum::Bool(false)]], "what the session knows of stays");
    });
}

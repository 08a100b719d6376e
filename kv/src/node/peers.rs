//! Questions from the SQL layer of one node to that of another: which sessions it has, that one of them is to stop, and their like.
//!
//! Knows nothing of what is asked: questions and answers are bytes that the layer above makes and reads.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::Shared;
use crate::api::LockInfo;
use crate::message::{NodeAnswerKind, NodeRequestKind};

/// How many locks a node lists, beyond those at keys where somebody waits.
pub const LISTED_LOCKS_MAX: usize = 10_000;

/// Answers what the SQL layer of another node asks, or says why it cannot. It must not block.
pub type PeerHandler = Box<dyn Fn(Bytes) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

impl Shared {
    /// See [`super::Admin::locks`].
    pub(super) async fn list_locks(&self) -> Vec<LockInfo> {
        let mut leased = self.store.awake();
        leased.retain(|(_, held)| held.replica.is_leaseholder());
        // A client that was told of a release must not see the lock.
        futures::future::join_all(leased.iter().map(|(_, held)| held.replica.apply_acknowledged())).await;

        let mut locks = Vec::new();
        for (_, held) in leased {
            locks.extend(held.replica.locks(LISTED_LOCKS_MAX.saturating_sub(locks.len())));
        }
        locks
    }

    /// What this node's SQL layer answers.
    pub(super) async fn answer_peer(&self, question: Bytes) -> Result<Bytes, String> {
        self.peer_handler.get().ok_or("it does not serve SQL yet")?(question).await
    }

    /// What another node's SQL layer answers, or why it does not.
    pub(super) async fn call_peer(&self, node: u64, question: Bytes, timeout: Duration) -> Result<Bytes, String> {
        match self.ask_node(node, NodeRequestKind::Peer(question), timeout).await? {
            NodeAnswerKind::Peer(answer) => Ok(answer),
            _ => Err("it answered something else".to_owned()),
        }
    }
}

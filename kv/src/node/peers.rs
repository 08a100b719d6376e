//! Questions from the SQL layer of one node to that of another: which sessions it has, that one of them is to stop, and their like.
//!
//! Knows nothing of what is asked: questions and answers are bytes that the layer above makes and reads.

use std::time::Duration;

use bytes::Bytes;

use super::Shared;
use crate::message::{NodeAnswerKind, NodeRequestKind};

/// Answers what the SQL layer of another node asks, or says why it cannot. It must not block.
pub type PeerHandler = Box<dyn Fn(Bytes) -> Result<Bytes, String> + Send + Sync>;

impl Shared {
    /// What this node's SQL layer answers.
    pub(super) fn answer_peer(&self, question: Bytes) -> Result<Bytes, String> {
        self.peer_handler.get().ok_or("it does not serve SQL yet")?(question)
    }

    /// What another node's SQL layer answers, or why it does not.
    pub(super) async fn call_peer(&self, node: u64, question: Bytes, timeout: Duration) -> Result<Bytes, String> {
        match self.ask_node(node, NodeRequestKind::Peer(question), timeout).await? {
            NodeAnswerKind::Peer(answer) => Ok(answer),
            _ => Err("it answered something else".to_owned()),
        }
    }
}

//! Which session runs a transaction, on whatever node: what an error about a conflict wants to name.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::Shared;
use crate::api::TxnId;
use crate::message::{NodeAnswerKind, NodeRequestKind};

/// How long an error waits for a node's word.
const FIND_TIMEOUT: Duration = Duration::from_millis(250);

/// Says in words for people which session of its own node runs a transaction, if one does. It must not block.
pub type SessionLookup = Box<dyn Fn(TxnId) -> Option<String> + Send + Sync>;

impl Shared {
    /// What another node is told that asks for a transaction's session; nothing where it is not here.
    pub(super) fn own_session(&self, txn: TxnId) -> String {
        self.sessions.get().and_then(|lookup| lookup(txn)).unwrap_or_default()
    }

    /// Asks the other nodes that live, until one knows.
    pub(super) async fn ask_for_session(&self, txn: TxnId) -> Option<(u64, String)> {
        let is_asked = |node: &u64| *node != self.identity.node_id && self.registry.is_live(*node);
        let ask =
            |node| async move { (node, self.ask_node(node, NodeRequestKind::FindSession(txn), FIND_TIMEOUT).await) };
        let mut answers: FuturesUnordered<_> = self.registry.nodes().into_iter().filter(is_asked).map(ask).collect();
        loop {
            match answers.next().await? {
                (node, Ok(NodeAnswerKind::Session(words))) if !words.is_empty() => return Some((node, words)),
                _ => {}
            }
        }
    }
}

//! A store that has lost synced writes casts no vote and acknowledges no entry.

use std::collections::BTreeSet;

use raft_groups::{Class, NodeId, Passage, describe_message};

use super::Invariant;

/// See the module.
#[derive(Debug, Default)]
pub struct StoreRemembers {
    stale: BTreeSet<NodeId>,
}

impl Invariant for StoreRemembers {
    fn name(&self) -> &'static str {
        "store_remembers"
    }

    fn store_lost_writes(&mut self, node: NodeId) {
        self.stale.insert(node);
    }

    fn sent(&mut self, message: &Passage<'_>, _true_ns: u64) -> Result<(), String> {
        if !message.is_answer || message.class.index() != Class::Raft.index() || !self.stale.contains(&message.from) {
            return Ok(());
        }

        let answer = describe_message(message.body, true, false);
        let refusal = describe_message(&[], true, false);
        if answer == refusal {
            return Ok(());
        }
        Err(format!("{} has lost synced writes, but answers {}: {answer}", message.from, message.to))
    }
}

//! Inspects and revokes the sequence values that nodes have cached. See [`sql_catalog::sequence_cache`].

use std::time::Duration;

use futures::future::join_all;
use sql_catalog::mutation::{self, Mutant};
use sql_catalog::peer_message::{Answer, Question};
use sql_error::SqlError;

use super::Peers;

/// Longer than a round trip between regions. A later answer costs only a gap in the sequence.
const BLOCK_TIMEOUT: Duration = Duration::from_millis(500);

impl Peers {
    /// Returns once no node can use the values that it has reserved from a counter so far.
    pub async fn revoke_sequence_blocks(&self, counter: u32) -> Result<(), SqlError> {
        self.manager.sequence_cache.unused(counter, true);
        if mutation::is(Mutant::SetvalStaysLocal) {
            return Ok(());
        }

        // The leases say who may have a block. This node's view of the membership may be out of date.
        let others = self.manager.leased_nodes().await?.into_iter().filter(|node| *node != self.node_id);
        let question = Question::SequenceBlock { counter, revoke: true };
        let answers = join_all(others.map(|node| self.ask_within(node, &question, BLOCK_TIMEOUT))).await;
        if answers.iter().all(Result::is_ok) { Ok(()) } else { self.manager.raise_sequence_epoch().await }
    }

    /// The first unused position of the block that ends at `end`. If its node does not answer, it counts as used up.
    pub async fn first_unused_position(&self, counter: u32, end: i64, revoke: bool) -> i64 {
        self.first_unused_among(counter, end, revoke, self.unused_blocks(counter, revoke)).await
    }

    /// The same, given the [blocks of other nodes](Peers::unused_blocks). Waits for those only if this node lacks the block.
    pub async fn first_unused_among(
        &self,
        counter: u32,
        end: i64,
        revoke: bool,
        others: impl Future<Output = Vec<(i64, i64)>>,
    ) -> i64 {
        let start_of = |block: (i64, i64)| (block.1 == end).then_some(block.0);
        match self.manager.sequence_cache.unused(counter, revoke).and_then(start_of) {
            Some(start) => start,
            None => others.await.into_iter().filter_map(start_of).max().unwrap_or(end),
        }
    }

    /// The first unused position and the end of each other node's last block.
    pub async fn unused_blocks(&self, counter: u32, revoke: bool) -> Vec<(i64, i64)> {
        let question = Question::SequenceBlock { counter, revoke };
        let live = self.others().filter(|peer| peer.is_live);
        let answers = join_all(live.map(|peer| self.ask_within(peer.node_id, &question, BLOCK_TIMEOUT))).await;
        let blocks = answers.into_iter().filter_map(|answer| match answer {
            Ok(Answer::SequenceBlock(block)) => block,
            _ => None,
        });
        blocks.collect()
    }
}

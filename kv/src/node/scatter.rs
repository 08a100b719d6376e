//! Spreads the leases of ranges that are about to be filled. Lease balancing would wait until they have load.

use std::collections::BTreeMap;

use futures::StreamExt;

use super::Shared;
use crate::api::{KvError, RequestKind, Span, TransferLease};
use crate::placement::NodeHealth;
use crate::zone::Zones;

const TRANSFERS_AT_ONCE: usize = 16;

impl Shared {
    /// See [`super::Admin::scatter`].
    pub(super) async fn scatter_leases(&self, span: Span) -> Result<(), KvError> {
        let Some(zones) = self.zones.get() else { return Ok(()) };
        let ranges = self.measured_ranges(span.clone()).await?;

        let transfers = futures::stream::iter(self.lease_targets(&span, &ranges, &zones));
        let done = transfers.for_each_concurrent(TRANSFERS_AT_ONCE, |transfer| async move {
            if let Err(error) = self.send_one(RequestKind::TransferLease(transfer)).await {
                tracing::debug!(%error, "failed to scatter a lease");
            }
        });
        done.await;
        Ok(())
    }

    /// Gives each range to the voter that has got the fewest so far, among those that its zone prefers.
    fn lease_targets(&self, span: &Span, ranges: &[super::RangeInfo], zones: &Zones) -> Vec<TransferLease> {
        let cluster = self.registry.view();
        let mut assigned = BTreeMap::<u64, usize>::new();
        let mut transfers = Vec::new();
        for info in ranges {
            let range = &info.descriptor;
            if range.start < span.start || range.end.is_empty() || range.end > span.end {
                continue;
            }

            let zone = zones.at(&range.start);
            let target = range
                .voters()
                .filter_map(|voter| cluster.node(voter.node_id))
                .filter(|node| node.health == NodeHealth::Live && !node.is_leaving && !node.disk_full)
                .min_by_key(|node| {
                    let count = assigned.get(&node.node_id).copied().unwrap_or(0);
                    (zone.lease_preferences.rank(&node.locality), count, info.leader == Some(node.node_id))
                });
            if let Some(node) = target {
                *assigned.entry(node.node_id).or_default() += 1;
                transfers.push(TransferLease { key: range.start.clone(), target_node: node.node_id });
            }
        }
        transfers
    }
}

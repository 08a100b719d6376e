//! `CHECK REPLICAS`: has each range of a span checked by its leader, while ranges split, merge and move.

use std::collections::VecDeque;
use std::time::Duration;

use super::CheckInfo;
use crate::api::{KvError, Span};
use crate::consistency::CheckStatus;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::message::{CheckRange, NodeAnswerKind, NodeRequestKind, RangeChecked};
use crate::node::{RangeInfo, Shared};

/// How long a range that had no leader is left to elect one.
const ELECTION_PAUSE: Duration = Duration::from_millis(500);

/// How often keys are checked again because their range has changed.
const REPEATS_MAX: usize = 4;

impl Shared {
    /// Compares the replicas of every range that overlaps a span, one range after the other.
    ///
    /// A leader checks the keys that its range has at that moment. If the range has changed since it was listed, the
    /// ranges that now hold its keys are checked in its place.
    pub(in crate::node) async fn check_span(&self, span: Span) -> Result<Vec<CheckInfo>, KvError> {
        let mut pending = VecDeque::from_iter(self.measured_ranges(span.clone()).await?.into_iter().map(|r| (r, 0)));
        let mut checked: Vec<CheckInfo> = Vec::new();

        while let Some((range, repeats)) = pending.pop_front() {
            let mut result = self.check_listed(range).await;
            let successors = match result.status {
                CheckStatus::Inconsistent => Vec::new(),
                _ => self.successors(&result, &span).await,
            };
            if successors.is_empty() {
                checked.push(result);
            } else if repeats == REPEATS_MAX {
                (result.status, result.detail) = (CheckStatus::Indeterminate, "the range keeps changing".to_owned());
                checked.push(result);
            } else {
                let is_replaced = |old: &RangeDescriptor| successors.iter().any(|new| includes(&new.descriptor, old));
                checked.retain(|old| old.status == CheckStatus::Inconsistent || !is_replaced(&old.descriptor));
                pending.retain(|(old, _)| !is_replaced(&old.descriptor));
                successors.into_iter().rev().for_each(|range| pending.push_front((range, repeats + 1)));
            }
        }
        Ok(checked)
    }

    async fn check_listed(&self, range: RangeInfo) -> CheckInfo {
        let time = self.time_to_check(range.bytes.unwrap_or(0)) * 2;
        let (status, detail) = match self.check_anywhere(&range.descriptor, range.leaseholder, time).await {
            Ok(checked) => (checked.status(), checked.detail),
            Err(reason) => (CheckStatus::Indeterminate, reason),
        };
        CheckInfo { descriptor: range.descriptor, status, detail }
    }

    /// The ranges that now hold the checked range's part of `span`, if a change makes its result unreliable. A move
    /// only matters if the check did not succeed. Without the directory, the result stands.
    async fn successors(&self, result: &CheckInfo, span: &Span) -> Vec<RangeInfo> {
        let (old, (start, end)) = (&result.descriptor, keys::bounds(span));
        let part = Span {
            start: start.max(old.start.clone()),
            end: if old.end.is_empty() { end } else { end.min(old.end.clone()) },
        };
        let matters = |new: &RangeDescriptor| {
            new.generation > old.generation && (result.status != CheckStatus::Consistent || new.end != old.end)
        };
        match self.descriptors(&part).await {
            Ok(listed) if listed.iter().any(matters) => self.measured_ranges(part).await.unwrap_or_default(),
            _ => Vec::new(),
        }
    }

    /// Has the range's leader check it. One that was being elected meanwhile is asked in a second pass.
    async fn check_anywhere(
        &self,
        range: &RangeDescriptor,
        holder: Option<u64>,
        time: Duration,
    ) -> Result<RangeChecked, String> {
        let live = range.voters().filter(|voter| self.registry.is_live(voter.node_id)).count();
        match self.check_at_leader(range, holder, time).await {
            Err(_) if live > range.voters().count() / 2 => {
                tokio::time::sleep(ELECTION_PAUSE).await;
                self.check_at_leader(range, holder, time).await
            }
            checked => checked,
        }
    }

    /// Asks one node after the other, until one leads the range.
    async fn check_at_leader(
        &self,
        range: &RangeDescriptor,
        holder: Option<u64>,
        time: Duration,
    ) -> Result<RangeChecked, String> {
        let mut nodes: Vec<u64> = range.replicas.iter().map(|replica| replica.node_id).collect();
        nodes.sort_by_key(|node| (holder != Some(*node), !self.registry.is_live(*node), *node));
        let mut words = "the range has no replicas".to_owned();
        for node in nodes {
            let own = node == self.identity.node_id;
            let checked = match own {
                true => self.check_range(range.range_id).await.map_err(|error| error.to_string()),
                false => match self
                    .ask_node(node, NodeRequestKind::CheckRange(CheckRange { range_id: range.range_id }), time)
                    .await
                {
                    Ok(NodeAnswerKind::RangeChecked(checked)) => Ok(checked),
                    Ok(NodeAnswerKind::Error(error)) => {
                        Err(error.kind.map_or_else(|| "refused".to_owned(), |error| error.to_string()))
                    }
                    Ok(_) => Err("it answered with something else".to_owned()),
                    Err(words) => Err(words),
                },
            };
            match checked {
                Ok(checked) => return Ok(checked),
                Err(why) => words = format!("n{node}: {why}"),
            }
        }
        Err(words)
    }
}

fn includes(outer: &RangeDescriptor, inner: &RangeDescriptor) -> bool {
    outer.start <= inner.start && (outer.end.is_empty() || !inner.end.is_empty() && inner.end <= outer.end)
}

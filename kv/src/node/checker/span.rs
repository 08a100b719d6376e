//! `CHECK REPLICAS`: has each range of a span checked by its leader, while ranges split, merge and move.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

use super::CheckInfo;
use crate::api::{KvError, Span};
use crate::consistency::CheckStatus;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::message::{CheckRange, NodeAnswerKind, NodeRequestKind, RangeChecked};
use crate::node::range_info::{MEASURE_TIMEOUT, covers};
use crate::node::{RangeInfo, Shared};

/// How long a range that had no leader is left to elect one.
const ELECTION_PAUSE: Duration = Duration::from_millis(500);

/// How often keys are checked again because their range has changed.
const REPEATS_MAX: usize = 4;

impl Shared {
    /// Compares the replicas of every range that overlaps a span, one range after the other.
    ///
    /// A leader checks the keys that its range has at that moment. If the range has changed since it was listed, the
    /// ranges that now hold its keys are checked in its place. Results can therefore overlap.
    pub(in crate::node) async fn check_span(&self, span: Span) -> Result<Vec<CheckInfo>, KvError> {
        let mut pending = VecDeque::from_iter(self.measured_ranges(span.clone()).await?.into_iter().map(|r| (r, 0)));
        let mut checked: Vec<CheckInfo> = Vec::new();

        while let Some((range, repeats)) = pending.pop_front() {
            let result = self.check_listed(range).await;
            let part = part_of(&span, &result.descriptor);
            if !self.is_outdated(&result, &part).await {
                checked.push(result);
                continue;
            }

            let mut successors = self.measured_ranges(part.clone()).await.unwrap_or_default();
            let is_lost = repeats == REPEATS_MAX || !covers(&successors, &part);
            if result.status == CheckStatus::Inconsistent {
                successors.retain(|new| new.descriptor.range_id != result.descriptor.range_id);
                checked.push(result.clone());
            }
            if is_lost {
                let detail = "the range has changed, and not all of its keys were checked".to_owned();
                checked.push(CheckInfo { status: CheckStatus::Indeterminate, detail, ..result });
                continue;
            }

            let is_replaced = |old: &RangeDescriptor| successors.iter().any(|new| includes(&new.descriptor, old));
            checked.retain(|old| old.status == CheckStatus::Inconsistent || !is_replaced(&old.descriptor));
            pending.retain(|(old, _)| !is_replaced(&old.descriptor));
            successors.into_iter().rev().for_each(|range| pending.push_front((range, repeats + 1)));
        }
        checked.sort_by(|one, other| one.descriptor.start.cmp(&other.descriptor.start));
        Ok(with_gaps(checked, &span))
    }

    async fn check_listed(&self, range: RangeInfo) -> CheckInfo {
        let time = self.time_to_check(range.bytes.unwrap_or(0)) * 2;
        let (status, detail) = match self.check_anywhere(&range.descriptor, range.leaseholder, time).await {
            Ok(checked) => (checked.status(), checked.detail),
            Err(reason) => (CheckStatus::Indeterminate, reason),
        };
        CheckInfo { descriptor: range.descriptor, status, detail }
    }

    /// Whether the range has changed in a way that matters to its result. Its replicas know of a split before the
    /// directory does, but only the directory knows of a range that has merged or moved away.
    async fn is_outdated(&self, result: &CheckInfo, part: &Span) -> bool {
        let old = &result.descriptor;
        // Only a leader's descriptor proves that the check covered all of the listed keys, so a distant one is awaited.
        let needs_proof = result.status == CheckStatus::Consistent;
        let timeout = if needs_proof { self.answers_within() } else { MEASURE_TIMEOUT };
        let measured = self.measure_range(old.clone(), timeout).await;
        if measured.descriptor.end != old.end || (needs_proof && measured.leader.is_none()) {
            return true;
        }
        let is_newer = |new: &RangeDescriptor| new.generation > old.generation;
        result.status == CheckStatus::Indeterminate
            && self.descriptors(part).await.is_ok_and(|listed| listed.iter().any(is_newer))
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

/// Adds an indeterminate result for each part of the span that the directory did not list.
///
/// REQUIRES: the results are sorted by their start keys.
fn with_gaps(checked: Vec<CheckInfo>, span: &Span) -> Vec<CheckInfo> {
    let gap = |start: &Bytes, end: &Bytes| {
        (start < end).then(|| CheckInfo {
            descriptor: RangeDescriptor { start: start.clone(), end: end.clone(), ..RangeDescriptor::default() },
            status: CheckStatus::Indeterminate,
            detail: "the directory does not list the range of these keys yet".to_owned(),
        })
    };

    let (mut reached, end) = keys::bounds(span);
    let mut all = Vec::new();
    for result in checked {
        let part = part_of(span, &result.descriptor);
        all.extend(gap(&reached, &part.start));
        all.push(result);
        reached = reached.max(part.end);
    }
    all.extend(gap(&reached, &end));
    all
}

/// The keys of `span` that a range holds.
fn part_of(span: &Span, range: &RangeDescriptor) -> Span {
    let (start, end) = keys::bounds(span);
    Span {
        start: start.max(range.start.clone()),
        end: if range.end.is_empty() { end } else { end.min(range.end.clone()) },
    }
}

fn includes(outer: &RangeDescriptor, inner: &RangeDescriptor) -> bool {
    outer.start <= inner.start && (outer.end.is_empty() || !inner.end.is_empty() && inner.end <= outer.end)
}

#[cfg(test)]
mod tests;

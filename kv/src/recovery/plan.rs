//! Which replicas go on alone: a pure function of what the surviving stores have.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::Timestamp;

use crate::api::Span;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::store::StoreIdentity;

/// What one store has.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Survey {
    /// Whose it is.
    #[prost(message, required, tag = "1")]
    pub identity: StoreIdentity,
    /// The nodes that it has heard of, apart from decommissioned ones.
    #[prost(uint64, repeated, tag = "2")]
    pub known_nodes: Vec<u64>,
    /// Its replicas that have data.
    #[prost(message, repeated, tag = "3")]
    pub replicas: Vec<SurveyedReplica>,
}

/// A replica on a surviving store.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SurveyedReplica {
    /// Where it is.
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// Which it is.
    #[prost(uint64, tag = "2")]
    pub replica_id: u64,
    /// Its range, as of what it has applied.
    #[prost(message, required, tag = "3")]
    pub descriptor: RangeDescriptor,
    /// The term of its newest entry.
    #[prost(uint64, tag = "4")]
    pub last_term: u64,
    /// The index of that entry.
    #[prost(uint64, tag = "5")]
    pub last_index: u64,
    /// A quorum is a majority of each.
    #[prost(message, repeated, tag = "6")]
    pub voters: Vec<Voters>,
    /// The end of the newest lease that it has applied: it had all writes up to some seconds before.
    #[prost(message, required, tag = "7")]
    pub lease_expiration: Timestamp,
}

/// One set of voters.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Voters {
    /// Their nodes.
    #[prost(uint64, repeated, tag = "1")]
    pub nodes: Vec<u64>,
}

/// What is to be done on the surviving stores.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Plan {
    /// The cluster as it was; the node is 0.
    #[prost(message, required, tag = "1")]
    pub cluster: StoreIdentity,
    /// The same afterwards.
    #[prost(message, required, tag = "2")]
    pub new_cluster: StoreIdentity,
    /// The nodes that were surveyed.
    #[prost(uint64, repeated, tag = "3")]
    pub survivors: Vec<u64>,
    /// All others, which can never return.
    #[prost(uint64, repeated, tag = "4")]
    pub lost_nodes: Vec<u64>,
    /// The replicas that become the only voters of their ranges, in key order.
    #[prost(message, repeated, tag = "5")]
    pub recovered: Vec<SurveyedReplica>,
    /// Keys of which no usable replica is left: they stay unavailable.
    #[prost(message, repeated, tag = "6")]
    pub missing: Vec<Span>,
    /// The highest generation of any descriptor.
    #[prost(uint64, tag = "7")]
    pub newest_generation: u64,
}

/// Why there is no plan.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The surveys do not belong together.
    #[error("the collect-info files are from different clusters")]
    DifferentClusters,
    /// A node was surveyed twice.
    #[error("there are two collect-info files for n{0}")]
    Twice(u64),
    /// Nothing can be found without it.
    #[error("no surveyed node has a replica of a range that holds the directory or the catalog")]
    NoSystemRange,
}

impl Plan {
    /// The plan for a cluster of which all nodes are lost but those surveyed. It is to go on under a new ID, which is not 0.
    ///
    /// # Errors
    /// [`PlanError`].
    pub fn make(surveys: &[Survey], new_cluster_id: u128) -> Result<Plan, PlanError> {
        let cluster_id = surveys.first().ok_or(PlanError::NoSystemRange)?.identity.cluster_id();
        let mut survivors = BTreeSet::new();
        for Survey { identity, .. } in surveys {
            if identity.cluster_id() != cluster_id {
                return Err(PlanError::DifferentClusters);
            } else if !survivors.insert(identity.node_id) {
                return Err(PlanError::Twice(identity.node_id));
            }
        }
        let ranges = newest_replicas(surveys, &survivors);
        let missing = gaps(&ranges);
        if missing.iter().any(|gap| gap.start[..] < [keys::TABLE][..]) {
            return Err(PlanError::NoSystemRange);
        }
        let holders = ranges.iter().flat_map(|range| &range.descriptor.replicas).map(|replica| replica.node_id);
        let known: BTreeSet<u64> =
            surveys.iter().flat_map(|survey| survey.known_nodes.clone()).chain(holders).collect();
        Ok(Plan {
            cluster: StoreIdentity::new(cluster_id, 0, 0),
            new_cluster: StoreIdentity::new(new_cluster_id, 0, 0),
            lost_nodes: known.difference(&survivors).copied().collect(),
            missing,
            newest_generation: ranges.iter().map(|range| range.descriptor.generation).max().unwrap_or(0),
            recovered: ranges.into_iter().filter(|range| !range.has_quorum(&survivors)).cloned().collect(),
            survivors: survivors.into_iter().collect(),
        })
    }

    /// Whether the directory, the catalog and the counters are among what may have lost writes.
    pub fn recovers_system(&self) -> bool {
        self.recovered.first().is_some_and(|first| keys::is_system(&first.descriptor.start))
    }
}

impl SurveyedReplica {
    fn has_quorum(&self, survivors: &BTreeSet<u64>) -> bool {
        let left = |voters: &Voters| voters.nodes.iter().filter(|node| survivors.contains(node)).count();
        self.voters.iter().all(|voters| 2 * left(voters) > voters.nodes.len())
    }
}

/// Of each range the replica that knows most, in key order. One that shares keys with a newer range has missed a split or a merge, and is
/// of no use unless it has a quorum to catch up by.
fn newest_replicas<'a>(surveys: &'a [Survey], survivors: &BTreeSet<u64>) -> Vec<&'a SurveyedReplica> {
    let mut replicas: Vec<_> = surveys.iter().flat_map(|survey| &survey.replicas).collect();
    replicas.sort_by_key(|one| (Reverse((one.descriptor.generation, one.last_term, one.last_index)), one.node_id));
    let (mut seen, mut by_start) = (BTreeSet::new(), BTreeMap::<&Bytes, &SurveyedReplica>::new());
    for replica in replicas.into_iter().filter(|replica| seen.insert(replica.descriptor.range_id)) {
        let range = &replica.descriptor;
        let overlaps = |(_, newer): (_, &&SurveyedReplica)| newer.descriptor.overlaps(range);
        let is_merged = by_start.range::<&Bytes, _>(..=&range.start).next_back().is_some_and(overlaps);
        let is_split = by_start.range::<&Bytes, _>(&range.start..).next().is_some_and(overlaps);
        if !is_merged && (!is_split || replica.has_quorum(survivors)) {
            by_start.insert(&range.start, replica);
        }
    }
    by_start.into_values().collect()
}

/// The keys that none of the ranges has.
fn gaps(ranges: &[&SurveyedReplica]) -> Vec<Span> {
    let (mut gaps, mut covered, max) = (Vec::new(), Bytes::from_static(keys::MIN), Bytes::from_static(keys::MAX));
    for RangeDescriptor { start, end, .. } in ranges.iter().map(|range| &range.descriptor) {
        gaps.push(Span { start: covered.clone(), end: start.clone() });
        covered = covered.max(if end.is_empty() { max.clone() } else { end.clone() });
    }
    gaps.push(Span { start: covered, end: max });
    gaps.retain(|gap| gap.start < gap.end);
    gaps
}

#[cfg(test)]
mod tests;

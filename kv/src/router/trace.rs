//! Describes one attempt at a batch, for statement traces and for [`crate::api::RegionTrace`].

use std::collections::BTreeMap;

use super::span_of;
use crate::api::{BatchRequest, Cost, RegionTrips, RequestKind};
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::liveness::{Registry, missing_quorum};

/// The way from `gateway` to `node`, and its rounds of consensus unless a live quorum is in its own region.
pub(super) fn trips(registry: &Registry, gateway: u64, node: u64, range: &RangeDescriptor, cost: Cost) -> RegionTrips {
    let regions = &registry.regions;
    let mut trips = RegionTrips { rounds: regions.are_apart(gateway, node).into(), ..RegionTrips::default() };
    trips.regions.extend(regions.of(node));

    let consensus_rounds = cost.consensus_rounds + cost.lease_waits;
    let is_remote = |voter| regions.are_apart(node, voter);
    if consensus_rounds > 0
        && range.voters().any(|voter| is_remote(voter.node_id))
        && missing_quorum(range, |voter| is_remote(voter) || !registry.is_live(voter)).is_some()
    {
        trips.rounds += consensus_rounds;
        trips.quorum_regions.extend(range.voters().filter_map(|voter| regions.of(voter.node_id)));
    }
    trips
}

/// The span of an attempt. It names the table of the first key, but not the key.
#[inline]
pub(super) fn span(node: u64, batch: &BatchRequest) -> traces::Span {
    let range = batch.header.range_id;
    traces::span!("range request", range, node, table_id = table_id(batch), requests = request_counts(batch))
}

fn table_id(batch: &BatchRequest) -> Option<u64> {
    let key = span_of(&batch.header, batch.requests.first()?).ok()?.start;
    keys::decode_index_prefix(&key).map(|(table_id, ..)| table_id)
}

/// For example, `Commit,Put*3`.
fn request_counts(batch: &BatchRequest) -> String {
    let mut counts = BTreeMap::<&str, usize>::new();
    for kind in batch.requests.iter().filter_map(|request| request.kind.as_ref()) {
        *counts.entry(request_name(kind)).or_default() += 1;
    }
    let describe = |(name, count): (&str, usize)| if count == 1 { name.to_owned() } else { format!("{name}*{count}") };
    Vec::from_iter(counts.into_iter().map(describe)).join(",")
}

fn request_name(kind: &RequestKind) -> &'static str {
    match kind {
        RequestKind::EndTxn(end) if end.commit => "Commit",
        RequestKind::EndTxn(_) => "Rollback",
        RequestKind::Get(_) => "Get",
        RequestKind::Scan(_) => "Scan",
        RequestKind::Put(_) => "Put",
        RequestKind::Delete(_) => "Delete",
        RequestKind::Refresh(_) => "Refresh",
        RequestKind::HeartbeatTxn(_) => "HeartbeatTxn",
        RequestKind::PushTxn(_) => "PushTxn",
        RequestKind::QueryTxn(_) => "QueryTxn",
        RequestKind::ResolveIntents(_) => "ResolveIntents",
        RequestKind::QueryIntent(_) => "QueryIntent",
        RequestKind::RecoverTxn(_) => "RecoverTxn",
        RequestKind::ReleaseLocks(_) => "ReleaseLocks",
        RequestKind::ClearSpan(_) => "ClearSpan",
        RequestKind::CollectGarbage(_) => "CollectGarbage",
        RequestKind::SplitRange(_) => "SplitRange",
        RequestKind::TransferLease(_) => "TransferLease",
        RequestKind::Increment(_) => "Increment",
        RequestKind::EnterRange(_) => "EnterRange",
        RequestKind::DecideMerge(_) => "DecideMerge",
        RequestKind::UnsplitRange(_) => "UnsplitRange",
        RequestKind::AcquireLock(_) => "AcquireLock",
        RequestKind::MarkCommitted(_) => "MarkCommitted",
        RequestKind::Ingest(_) => "Ingest",
        RequestKind::PutRun(_) => "PutRun",
        RequestKind::UpdatePrepared(_) => "UpdatePrepared",
    }
}

//! The zone configurations as this node knows them, and which ranges are not as theirs says.
//!
//! They are read apart from the heartbeats: transactions write them, and an intent on one must not keep a node from seeing who lives.
//! Until it has read them once a node places nothing and collects no garbage, since the defaults may destroy what a zone keeps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::RwLock;

use super::{RangeInfo, Shared};
use crate::api::{BatchRequest, KvError, RequestKind, ResponseKind, Scan, Sender, Span};
use crate::descriptor::{RangeDescriptor, ReplicaDescriptor, ReplicaRole};
use crate::keys;
use crate::locality::Locality;
use crate::protection::ProtectionRecord;
use crate::zone::{SpanConfigs, Zone, Zones};

/// The rows that were read last, and what follows from them.
#[derive(Default)]
pub(super) struct KnownZones(RwLock<Option<(Vec<Bytes>, Arc<Zones>)>>);

impl KnownZones {
    /// `None` before they were read.
    pub fn get(&self) -> Option<Arc<Zones>> {
        self.0.read().as_ref().map(|(_, zones)| zones.clone())
    }
}

/// How a range stands with its zone, and what it depends on.
#[derive(Clone, Debug, PartialEq)]
pub struct Conformance {
    /// The range.
    pub descriptor: RangeDescriptor,
    /// What is not as its zone says, a sentence each.
    pub violations: Vec<String>,
    /// The localities without any one of which it has no quorum, given the nodes that live now.
    pub critical_localities: Vec<Locality>,
}

impl Shared {
    /// Reads the zone configurations and, in the same batch, the protected timestamps.
    async fn read_zones(&self) -> Result<Arc<Zones>, KvError> {
        let scan = |Span { start, end }| RequestKind::Scan(Scan { start, end, ..Scan::default() }).into();
        let requests = vec![scan(keys::system_span(b'p')), scan(keys::system_span(b'z'))];
        let read_at = Timestamp::new(self.hlc.interval().earliest_ns, 0);
        let mut responses =
            self.router.send(BatchRequest { requests, ..BatchRequest::default() }).await?.responses.into_iter();
        let mut next_values = || match responses.next().and_then(|response| response.kind) {
            Some(ResponseKind::Rows(rows)) => Ok(Vec::from_iter(rows.rows.into_iter().map(|row| row.value))),
            _ => Err(KvError::invalid("a scan was answered with something else")),
        };

        let records = next_values()?.into_iter().map(ProtectionRecord::from_value).collect::<Option<_>>();
        let records = records.ok_or_else(|| KvError::invalid("a protected timestamp record is malformed"))?;
        self.store.protections.write().update(read_at, records);

        let values = next_values()?;
        if let Some((_, zones)) = self.zones.0.read().as_ref().filter(|(known, _)| *known == values) {
            return Ok(zones.clone());
        }
        let configs = values.iter().cloned().map(SpanConfigs::from_value).collect::<Option<Vec<_>>>();
        let configs = configs.ok_or_else(|| KvError::invalid("a zone configuration cannot be read"))?;
        let spans = configs.into_iter().flat_map(|configs| configs.spans).collect();
        let zones = Arc::new(Zones::new(Zone::of(&self.settings), spans));
        *self.zones.0.write() = Some((values, zones.clone()));
        self.store.changed.notify_one();
        Ok(zones)
    }

    /// How many voters a range's zone asks for.
    pub(super) fn replication_factor(&self, range: &RangeDescriptor) -> usize {
        let factor = self.registry.cluster().get().replication_factor;
        self.zones.get().map_or(factor, |zones| zones.at(&range.start).voters(factor))
    }

    /// How many replicas it asks for beside the range's voters.
    pub(super) fn non_voters_wanted(&self, range: &RangeDescriptor) -> usize {
        let of_zone = self.zones.get().and_then(|zones| zones.at(&range.start).num_replicas);
        let replicas = of_zone.unwrap_or_else(|| self.registry.cluster().get().replication_factor);
        replicas.saturating_sub(self.settings.voters_of(range, self.replication_factor(range)))
    }

    /// How many voters a range lacks something without, given the nodes that are to stay.
    pub(super) fn voters_wanted(&self, range: &RangeDescriptor) -> usize {
        self.settings.voters_wanted(range, self.replication_factor(range), self.registry.active())
    }

    /// How the ranges that overlap a span stand with their zones.
    pub(super) async fn conformance_of(&self, span: Span) -> Result<Vec<Conformance>, KvError> {
        let zones = self.read_zones().await?;
        let conformance = |range: RangeInfo| Conformance {
            violations: self.violations(&zones, &range),
            critical_localities: self.critical_localities(&range.descriptor),
            descriptor: range.descriptor,
        };
        Ok(self.measured_ranges(span).await?.into_iter().map(conformance).collect())
    }

    fn violations(&self, zones: &Zones, range: &RangeInfo) -> Vec<String> {
        let (descriptor, zone) = (&range.descriptor, zones.at(&range.descriptor.start));
        if zones.boundary_in(descriptor).is_some() {
            return vec!["it lies in several zones, and is not split yet".to_owned()];
        }
        let (live, wanted) = (self.live_places(descriptor.voters()), self.voters_wanted(descriptor));
        let mut found = Vec::new();
        if live.len() != wanted {
            found.push(format!("it has {} live voters, and should have {wanted}", live.len()));
        }
        let (live, wanted) = (self.live_places(descriptor.non_voters()).len(), self.non_voters_wanted(descriptor));
        if live != wanted {
            found.push(format!("it has {live} live non-voters, and should have {wanted}"));
        }
        let voters: Vec<_> = descriptor.voters().copied().collect();
        for (kind, constraints, replicas) in
            [("replica", &zone.constraints, &descriptor.replicas), ("voter", &zone.voter_constraints, &voters)]
        {
            for node in replicas.iter().map(|replica| replica.node_id) {
                if let Some(place) = self.registry.locality(node).filter(|place| !constraints.allows(place)) {
                    found.push(format!("its {kind} on n{node} ({place}) is outside {constraints}"));
                }
            }
            let live = self.live_places(replicas.iter().filter(|replica| replica.role() != ReplicaRole::Learner));
            let shortfalls = constraints.shortfalls(live.iter());
            found.extend(
                shortfalls.map(|(filter, lacking)| format!("it lacks {lacking} of its live {kind}s in {filter}")),
            );
        }
        if let Some(node) = range.leaseholder
            && let Some(place) = self.registry.locality(node).filter(|place| zone.lease_preferences.rank(place) > 0)
        {
            found.push(format!("its lease is on n{node} ({place}), not in the first of {}", zone.lease_preferences));
        }
        found
    }

    fn critical_localities(&self, range: &RangeDescriptor) -> Vec<Locality> {
        let (live, quorum) = (self.live_places(range.voters()), range.voters().count() / 2 + 1);
        let mut within: BTreeMap<Locality, usize> = BTreeMap::new();
        for Locality { tiers } in &live {
            for depth in 1..=tiers.len() {
                *within.entry(Locality { tiers: tiers[..depth].to_vec() }).or_default() += 1;
            }
        }
        within.into_iter().filter(|(_, voters)| live.len() - voters < quorum).map(|(place, _)| place).collect()
    }

    /// Where those of these replicas stand whose nodes live.
    fn live_places<'r>(&self, replicas: impl Iterator<Item = &'r ReplicaDescriptor>) -> Vec<Locality> {
        let live = replicas.filter(|replica| self.registry.is_live(replica.node_id));
        live.filter_map(|replica| self.registry.locality(replica.node_id)).collect()
    }
}

/// The loop: reads them as often as heartbeats.
pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        if let Err(error) = shared.read_zones().await {
            tracing::debug!(%error, "the zone configurations were not read");
        }
        tokio::time::sleep(Duration::from_millis(shared.settings.liveness_interval_ms)).await;
    }
}

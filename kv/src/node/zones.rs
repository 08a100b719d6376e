//! The zone configurations as this node knows them, fitted to the nodes that exist.
//!
//! They are read apart from the heartbeats: transactions write them, and an intent on one must not keep a node from seeing who lives.
//! Until it has read them once a node places nothing and collects no garbage, since the defaults may destroy what a zone keeps.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::RwLock;
use tokio::time::Instant;

use super::Shared;
use crate::api::{BatchRequest, KvError, RequestKind, ResponseKind, Scan, Sender, Span};
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::liveness::Membership;
use crate::placement::regions::Topology;
use crate::protection::ProtectionRecord;
use crate::zone::{SpanConfigs, Zone, Zones};

/// How long [`Shared::refresh_zones`] waits.
pub(super) const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Round trips are rounded down to this many milliseconds, so that jitter rarely makes the zones be fitted anew.
const ROUND_TRIP_STEP_MS: u32 = 5;

/// The zones that were read last.
#[derive(Default)]
pub(super) struct KnownZones {
    newest: RwLock<Option<Reading>>,
    /// Held during a refresh, so that the ranges which wait for one share the next.
    refreshing: tokio::sync::Mutex<()>,
}

/// Zones, with what they were made from.
struct Reading {
    begun: Instant,
    rows: Vec<Bytes>,
    /// `None` if no zone has a survival goal.
    topology: Option<Topology>,
    zones: Arc<Zones>,
}

impl KnownZones {
    /// `None` before they were read.
    pub fn get(&self) -> Option<Arc<Zones>> {
        self.newest.read().as_ref().map(|reading| reading.zones.clone())
    }
}

impl Shared {
    /// Reads the zone configurations and, in the same batch, the protected timestamps.
    pub(super) async fn read_zones(&self) -> Result<Arc<Zones>, KvError> {
        let begun = Instant::now();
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

        self.adopt_zones(begun, next_values()?)
    }

    fn adopt_zones(&self, begun: Instant, rows: Vec<Bytes>) -> Result<Arc<Zones>, KvError> {
        let topology = self.topology();
        if let Some(known) = &mut *self.zones.newest.write()
            && known.rows == rows
            && known.topology.as_ref().is_none_or(|known| *known == topology)
        {
            known.begun = known.begun.max(begun);
            return Ok(known.zones.clone());
        }

        let configs = rows.iter().cloned().map(SpanConfigs::from_value).collect::<Option<Vec<_>>>();
        let configs = configs.ok_or_else(|| KvError::invalid("a zone configuration cannot be read"))?;
        let zones =
            Zones::new(Zone::of(&self.settings), configs.into_iter().flat_map(|configs| configs.spans).collect());
        let has_goal = zones.at(keys::MIN).survival_goal.is_some();
        if has_goal && !self.registry.was_read() {
            // Zones that are fitted to too few nodes would cost ranges their replicas.
            return Err(KvError::unavailable(0, "this node has not read the list of nodes yet".to_owned(), Vec::new()));
        }
        let zones = Arc::new(zones.map(|zone| topology.fit(zone)));

        let mut newest = self.zones.newest.write();
        if newest.as_ref().is_none_or(|known| known.begun <= begun) {
            *newest = Some(Reading { begun, rows, topology: has_goal.then_some(topology), zones: zones.clone() });
            self.store.changed.notify_one();
        }
        Ok(zones)
    }

    /// Learns of all zones that were committed before the call. Returns whether that succeeded in time.
    pub(super) async fn refresh_zones(&self) -> bool {
        let asked = Instant::now();
        let refresh = async {
            let _turn = self.zones.refreshing.lock().await;
            let is_fresh = self.zones.newest.read().as_ref().is_some_and(|known| known.begun > asked);
            is_fresh || self.read_zones().await.is_ok()
        };
        tokio::time::timeout(REFRESH_TIMEOUT, Box::pin(refresh)).await.unwrap_or(false)
    }

    fn topology(&self) -> Topology {
        let mut topology = Topology {
            own_region: self.descriptor.locality.tier("region").map(str::to_owned),
            system_voters: self
                .settings
                .system_replication_target
                .max(self.registry.cluster().get().replication_factor),
            ..Topology::default()
        };
        let step = Duration::from_millis(ROUND_TRIP_STEP_MS.into());
        for member in self.registry.members() {
            let node = member.descriptor;
            if let Some((region, time)) = node.locality.tier("region").zip(self.registry.round_trip(node.node_id)) {
                let time = step * time.div_duration_f64(step) as u32;
                let shortest = topology.round_trips.entry(region.to_owned()).or_insert(time);
                *shortest = time.min(*shortest);
            }
            match member.membership {
                Membership::Active => topology.staying.push(node.locality),
                Membership::Decommissioning => topology.leaving.push(node.locality),
                Membership::Decommissioned => {}
            }
        }
        topology
    }

    /// The number of voters of a range with a survival goal. It already allows for the size of the cluster.
    pub(super) fn fitted_voters(&self, range: &RangeDescriptor) -> Option<usize> {
        let zones = self.zones.get()?;
        let zone = zones.at(&range.start);
        zone.survival_goal.and(zone.num_voters)
    }

    /// How many voters a range's zone asks for.
    pub(super) fn replication_factor(&self, range: &RangeDescriptor) -> usize {
        let factor = self.registry.cluster().get().replication_factor;
        match self.fitted_voters(range) {
            // That number follows the size of the cluster, so it says nothing about how small the cluster may become.
            Some(_) => factor,
            None => self.zones.get().map_or(factor, |zones| zones.at(&range.start).voters(factor)),
        }
    }

    /// How many replicas it asks for beside the range's voters.
    pub(super) fn non_voters_wanted(&self, range: &RangeDescriptor) -> usize {
        let of_zone = self.zones.get().and_then(|zones| zones.at(&range.start).num_replicas);
        let replicas = of_zone.unwrap_or_else(|| self.registry.cluster().get().replication_factor);
        replicas.saturating_sub(
            self.fitted_voters(range).unwrap_or_else(|| self.settings.voters_of(range, self.replication_factor(range))),
        )
    }

    /// How many voters a range lacks something without, given the nodes that are to stay.
    pub(super) fn voters_wanted(&self, range: &RangeDescriptor) -> usize {
        self.fitted_voters(range).unwrap_or_else(|| {
            self.settings.voters_wanted(range, self.replication_factor(range), self.registry.active())
        })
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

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
use crate::api::{BatchRequest, KvError, RequestKind, ResponseKind, Rows, Scan, Sender, Span, Validator};
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::liveness::Membership;
use crate::placement::regions::Topology;
use crate::zone::{SpanConfigs, Zone, Zones};

/// How long [`Shared::refresh_zones`] waits.
pub(super) const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Round trips are rounded down to this many milliseconds, so that jitter rarely makes the zones be fitted anew.
const ROUND_TRIP_STEP_MS: u32 = 5;

/// Zone rows of this size are sent again only if they have changed. Each regional table adds to them.
const CONDITIONAL_BYTES_MIN: usize = 4 << 10;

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
    validator: Option<Validator>,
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
    /// Reads the zone configurations and the protected timestamps.
    pub(super) async fn read_zones(&self) -> Result<Arc<Zones>, KvError> {
        let begun = Instant::now();
        let read_at = Timestamp::new(self.hlc.interval().earliest_ns, 0);
        let readers = self.protected_timestamp();
        let known = self.zones.newest.read().as_ref().map(|known| (known.rows.clone(), known.validator));
        let (known_rows, validator) = known.unwrap_or_default();

        let (protections, zones) = if known_rows.iter().map(Bytes::len).sum::<usize>() < CONDITIONAL_BYTES_MIN {
            let [protections, zones] = self.scan_all([system_scan(b'p'), system_scan(b'z')]).await?;
            (protections, zones)
        } else {
            // A conditional scan must be alone in its batch.
            let conditional = Scan { wants_validator: true, cached: validator.map(Box::new), ..system_scan(b'z') };
            let ([protections], [mut zones]) =
                futures::try_join!(self.scan_all([system_scan(b'p')]), self.scan_all([conditional]))?;
            if zones.resume.is_some() {
                [zones] = self.scan_all([system_scan(b'z')]).await?;
            }
            (protections, zones)
        };

        let records = protections.rows.into_iter().map(|row| self.protection_record(row)).collect::<Option<_>>();
        let records = records.ok_or_else(|| KvError::invalid("a protected timestamp record is malformed"))?;
        self.store.protections.write().update(read_at, readers, records);

        if zones.is_unchanged {
            return self.adopt_zones(begun, known_rows, validator);
        }
        self.adopt_zones(begun, zones.rows.into_iter().map(|row| row.value).collect(), zones.validator.map(|new| *new))
    }

    async fn scan_all<const N: usize>(&self, scans: [Scan; N]) -> Result<[Rows; N], KvError> {
        let requests = scans.into_iter().map(|scan| RequestKind::Scan(scan).into()).collect();
        let responses = self.router.send(BatchRequest { requests, ..BatchRequest::default() }).await?.responses;
        let pages = responses.into_iter().filter_map(|response| match response.kind {
            Some(ResponseKind::Rows(rows)) => Some(rows),
            _ => None,
        });
        <[Rows; N]>::try_from(Vec::from_iter(pages))
            .map_err(|_| KvError::invalid("a scan was answered with something else"))
    }

    fn adopt_zones(
        &self,
        begun: Instant,
        rows: Vec<Bytes>,
        validator: Option<Validator>,
    ) -> Result<Arc<Zones>, KvError> {
        let topology = self.topology();
        if let Some(known) = &mut *self.zones.newest.write()
            && known.rows == rows
            && known.topology.as_ref().is_none_or(|known| *known == topology)
        {
            known.begun = known.begun.max(begun);
            known.validator = validator;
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
        let zones = Arc::new(if has_goal { zones.map(|zone| topology.fit(zone)) } else { zones });

        let mut newest = self.zones.newest.write();
        if newest.as_ref().is_none_or(|known| known.begun <= begun) {
            *newest =
                Some(Reading { begun, rows, validator, topology: has_goal.then_some(topology), zones: zones.clone() });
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

fn system_scan(kind: u8) -> Scan {
    let Span { start, end } = keys::system_span(kind);
    Scan { start, end, ..Scan::default() }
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

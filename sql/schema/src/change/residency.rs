//! Places the ranges of new indexes before they take rows.
//!
//! A new span starts out in its neighbour's range, wherever that is. Usually the range follows its zone in the background.
//! If the zone forbids some nodes, that would be too late: so DDL commits [provisional zones](provisional_zones) and waits.
//!
//! Invariant (`domicile_holds`): no row of a new span is written while the span has a replica outside its constraints.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use kv_types::locality::Locality;
use kv_types::version::Feature;
use kv_types::zone::{SpanConfig, Zone, Zones};
use sql_catalog::mutation::{self, Mutant};
use sql_catalog::provisional_zones::{self, IndexZones};
use sql_catalog::{Catalog, DatabaseDescriptor, IndexDescriptor, NamedZone, TableDescriptor, TableZones};
use sql_error::{SqlError, code};
use tokio::time::Instant;
use txn::{Database, TxnOptions};

use crate::cluster::{ClusterView, RangeView};
use crate::context::Ddl;

/// How long one empty range may take to move.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The zones of some indexes, if their table is confined.
pub(crate) fn confined_zones<'i>(
    catalog: &Catalog,
    table: &TableDescriptor,
    indexes: impl IntoIterator<Item = &'i IndexDescriptor>,
) -> IndexZones {
    let is_replicated = table.kind().has_storage() && !catalog.is_temporary(table.schema_id);
    let Some(zones) = catalog.zones_of(table).filter(|zones| is_replicated && zones.is_confined()) else {
        return IndexZones::new();
    };
    indexes.into_iter().map(|index| (index.index_id, zones.of_index(index))).collect()
}

/// Places the uncommitted indexes of a table, except those that already had the same zones in `former`.
pub(crate) async fn place_new_indexes(
    ddl: &mut Ddl<'_>,
    table_id: u32,
    former: Option<&TableDescriptor>,
) -> Result<(), SqlError> {
    let (catalog, committed) = (ddl.catalog(), ddl.node.manager.current());
    let Some(table) = catalog.table(table_id) else { return Ok(()) };

    let mut indexes = confined_zones(&catalog, table, table.all_indexes());
    let placed = former.map(|former| confined_zones(&catalog, former, former.all_indexes())).unwrap_or_default();
    indexes.retain(|id, spans| {
        placed.get(id) != Some(spans) && committed.table(table_id).is_none_or(|old| !old.has_index_at(*id))
    });
    place_in_transaction(ddl, vec![(table_id, indexes)]).await
}

/// Places the spans of the regions that the transaction has added to a database's REGIONAL BY ROW tables and change records.
pub(crate) async fn place_new_regions(ddl: &mut Ddl<'_>, database: &DatabaseDescriptor) -> Result<(), SqlError> {
    let (catalog, committed) = (ddl.catalog(), ddl.node.manager.current());
    let mut tables = Vec::new();
    for table in catalog.tables_of(database.id).filter(|table| table.region_column().is_some()) {
        let zones = TableZones { catalog: &catalog, database, table };
        let of_index = |index: &IndexDescriptor| {
            let Some(old) = committed.table(table.id).filter(|old| old.has_index_at(index.index_id)) else {
                return zones.of_index(index);
            };
            let added = table.row_regions().into_iter().filter(|region| !old.row_regions().contains(region));
            added.flat_map(|(region, _)| zones.of_region(index, region)).collect()
        };
        if zones.is_confined() {
            let indexes = table.all_indexes().map(|index| (index.index_id, of_index(index)));
            tables.push((table.id, indexes.filter(|(_, spans)| !spans.is_empty()).collect()));
        }
    }

    let old = committed.database_by_id(database.id).and_then(|old| old.confined_record_zones()).unwrap_or_default();
    let mut records = database.confined_record_zones().unwrap_or_default();
    records.retain(|zone| old.iter().all(|old| old.start != zone.start));
    if database.has_change_records && !records.is_empty() {
        tables.push((sql_catalog::CHANGE_RECORDS_TABLE, [(database.id, records)].into()));
    }
    place_in_transaction(ddl, tables).await
}

async fn place_in_transaction(ddl: &mut Ddl<'_>, mut tables: Vec<(u32, IndexZones)>) -> Result<(), SqlError> {
    // The previous release obeys provisional zones but never removes them, so a leftover would override its table's zone.
    if ddl.node.cluster.require(Feature::REGIONS).is_err() {
        return Ok(());
    }

    tables.retain(|(_, indexes)| !indexes.is_empty());
    let (transaction, node) = (ddl.host.transaction(), ddl.node.clone());
    for (table_id, indexes) in &tables {
        provisional_zones::lock(&transaction, *table_id, indexes).await?;
    }
    if let Some(warning) = place(&node.database, &*node.cluster, &tables).await? {
        ddl.warning(warning);
    }
    Ok(())
}

/// Commits the zones of some tables' indexes, and waits until no replica of them is on a forbidden node.
///
/// Returns a warning if a zone that was configured by hand allows too few nodes. Such a zone keeps its number of replicas.
pub(crate) async fn place(
    database: &Database,
    cluster: &dyn ClusterView,
    tables: &[(u32, IndexZones)],
) -> Result<Option<SqlError>, SqlError> {
    if tables.iter().all(|(_, indexes)| indexes.is_empty()) || mutation::is(Mutant::LoadBeforeZone) {
        return Ok(None);
    }
    for (table_id, indexes) in tables {
        provisional_zones::write(database, *table_id, indexes).await?;
    }
    wait_for_placement(database, cluster, tables).await
}

/// Waits until no replica of some indexes is on a node that their committed zones forbid. May return a warning.
///
/// # Errors
/// 55000 if the ranges do not move within a minute.
pub async fn wait_for_placement(
    database: &Database,
    cluster: &dyn ClusterView,
    tables: &[(u32, IndexZones)],
) -> Result<Option<SqlError>, SqlError> {
    let _wait = sql_jobs::waiting_for("new ranges to move to the nodes that their constraints allow");
    let mut base = cluster.base_zone()?;
    for (name, value) in NamedZone::Default.read(&*database.begin(TxnOptions::default())?).await? {
        base.set(&name, &value)?;
    }
    let mut warning = None;
    for (_, indexes) in tables {
        // Other indexes may lie between the entries of a primary index and its large values.
        let index_of = |span: &SpanConfig| kv_types::keys::decode_index_prefix(&span.start).map(|(_, index, _)| index);
        let parts = indexes.values().flat_map(|spans| spans.chunk_by(|one, next| index_of(one) == index_of(next)));
        for spans in Vec::from_iter(parts) {
            let start = spans.iter().map(|span| span.start.clone()).min().unwrap_or_default();
            let end = spans.iter().map(|span| span.end.clone()).max().unwrap_or_default();
            let zones = Zones::new(Zone { constraints: Default::default(), ..base.clone() }, spans.to_vec());
            warning = NewSpan { cluster, start, end, zones }.wait().await?.or(warning);
        }
    }
    Ok(warning)
}

/// An empty span that is being moved.
struct NewSpan<'a> {
    cluster: &'a dyn ClusterView,
    start: Bytes,
    end: Bytes,
    zones: Zones,
}

impl NewSpan<'_> {
    async fn wait(self) -> Result<Option<SqlError>, SqlError> {
        // This has all nodes read the new zones.
        self.cluster.conformance(self.start.clone(), self.end.clone()).await?;

        let mut deadline = Instant::now() + PLACEMENT_TIMEOUT;
        let mut reached = self.start.clone();
        while let Some((key, obstacle)) =
            self.obstacle(&self.cluster.ranges(self.start.clone(), self.end.clone()).await?)
        {
            if key > reached {
                reached = key;
                deadline = Instant::now() + PLACEMENT_TIMEOUT;
            }
            if Instant::now() >= deadline {
                return Err(SqlError::new(
                    code::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    "could not place new ranges within their constraints",
                )
                .detail(obstacle)
                .hint("No row was written. Check with SHOW NODES that the nodes in the required region are live."));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        let short = self.zones.overlapping(&self.start, &self.end).find(|(_, zone)| self.lacks_nodes(zone));
        Ok(short.map(|(_, zone)| {
            SqlError::new("01000", format!("rows may be stored outside {}", zone.constraints))
                .detail("Fewer live nodes meet the constraints than the zone has voters.")
        }))
    }

    /// The first key that cannot take rows yet, and the reason.
    fn obstacle(&self, ranges: &[RangeView]) -> Option<(Bytes, String)> {
        let nodes = self.cluster.nodes();
        let localities: BTreeMap<u64, Locality> = nodes.iter().map(|node| (node.node_id, node.place())).collect();
        let has_quorum = |range: &RangeView| {
            nodes.iter().filter(|node| node.live && range.voters.contains(&node.node_id)).count()
                > range.voters.len() / 2
        };

        let mut covered = &self.start;
        for range in ranges {
            if range.start > *covered {
                break;
            }
            for (_, zone) in self.zones.overlapping(&range.start, &range.end) {
                if !zone.constraints.is_confining() || self.lacks_nodes(zone) {
                    continue;
                }
                let is_outside = |node: &&u64| localities.get(node).is_none_or(|place| !zone.constraints.allows(place));
                if let Some(node) = range.replicas.iter().find(is_outside) {
                    let reason =
                        format!("Range {} has a replica on node {node}, outside {}.", range.range_id, zone.constraints);
                    return Some((covered.clone(), reason));
                }
                // Only the leader is certain to know all replicas. If there can be none, the directory must do for a zone that
                // was configured by hand: DDL on such tables has never needed their ranges to be available.
                if range.live_voters.is_none() && (zone.home_region.is_some() || has_quorum(range)) {
                    return Some((covered.clone(), format!("Range {} has no leader.", range.range_id)));
                }
            }
            covered = if range.end.is_empty() { &self.end } else { &range.end };
        }
        (*covered < self.end).then(|| (covered.clone(), "The range directory does not list all ranges.".to_owned()))
    }

    fn lacks_nodes(&self, zone: &Zone) -> bool {
        if zone.home_region.is_some() || !zone.constraints.is_confining() {
            return false;
        }
        let nodes = self.cluster.nodes();
        let usable = nodes.iter().filter(|node| node.live && node.is_active() && zone.allows_voter(&node.place()));
        usable.count() < zone.voters(nodes.len()).min(nodes.len())
    }
}

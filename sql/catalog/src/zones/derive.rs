//! The zones of a table, as a pure function of its descriptor, its database's, and those of the partitioned tables above it.
//!
//! Invariant (`zones_follow_locality`): in a multi-region database, the number and the places of replicas and leases
//! depend only on the regions, the survival goal, the placement and the table's locality.

use bytes::Bytes;
use kv_types::keys::prefix_end;
use kv_types::zone::{
    CONSTRAINTS, Constraints, GC_TTL_SECONDS, GLOBAL_READS, HOME_REGION, LEASE_PREFERENCES, NUM_REPLICAS, NUM_VOTERS,
    SURVIVAL_GOAL, SpanConfig, Survival, VOTER_CONSTRAINTS, ZoneOptions,
};
use sql_storage::{KeyColumn, encode_key};

use crate::{
    Catalog, DatabaseDescriptor, DatabaseRegions, IndexDescriptor, IndexKeys, Placement, SurvivalGoal, TableDescriptor,
    TableLocality, change_records_prefix,
};

impl DatabaseRegions {
    /// The survival goal, as ranges know it.
    pub fn goal(&self) -> Survival {
        match self.survival {
            SurvivalGoal::Zone => Survival::Zone,
            SurvivalGoal::Region => Survival::Region,
        }
    }

    /// The zone of a table. Each region's rows of a REGIONAL BY ROW table have the zone of a table in that region.
    pub fn zone(&self, locality: &TableLocality) -> ZoneOptions {
        let home = if let TableLocality::Region(home) = locality { home } else { &self.primary };
        let is_global = *locality == TableLocality::Global;
        let at_home = format!("[+region={home}]");

        let (voters, home_voters, voter_constraints): (usize, usize, _) = match self.survival {
            SurvivalGoal::Zone => (3, 3, at_home.clone()),
            SurvivalGoal::Region => (5, 2, format!("{{+region={home}: 2}}")),
        };
        let (replicas, constraints) = if self.placement == Placement::Restricted && !is_global {
            (voters, at_home.clone())
        } else {
            let each = Vec::from_iter(self.names.iter().map(|region| format!("+region={region}: 1")));
            (voters.max(home_voters + self.names.len() - 1), format!("{{{}}}", each.join(", ")))
        };

        let options = [
            (NUM_REPLICAS, replicas.to_string()),
            (NUM_VOTERS, voters.to_string()),
            (CONSTRAINTS, constraints),
            (VOTER_CONSTRAINTS, voter_constraints),
            (LEASE_PREFERENCES, format!("[{at_home}]")),
            (GLOBAL_READS, is_global.to_string()),
            (SURVIVAL_GOAL, self.goal().name().to_owned()),
            (HOME_REGION, home.clone()),
        ];
        options.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// The zones of a database's change records: they are placed like its rows, but keep their own short history.
pub(super) fn of_change_records(database: &DatabaseDescriptor) -> Vec<SpanConfig> {
    let config = |region: Option<&String>| {
        let start = change_records_prefix(database.id, region.map(String::as_str));
        let derived = database
            .regions
            .iter()
            .flat_map(|regions| regions.zone(&TableLocality::Region(region.unwrap_or(&regions.primary).clone())));
        let inherited = database.zone.clone().into_iter().filter(|(name, _)| name != GC_TTL_SECONDS);
        SpanConfig { end: prefix_end(&start), start: start.into(), options: inherited.chain(derived).collect() }
    };
    let regions = database.regions.iter().flat_map(|regions| &regions.names);
    std::iter::once(None).chain(regions.map(Some)).map(config).collect()
}

impl DatabaseDescriptor {
    /// The zones of its change records, if they forbid some nodes.
    pub fn confined_record_zones(&self) -> Option<Vec<SpanConfig>> {
        let zones = of_change_records(self);
        let is_confined = zones.iter().any(|zone| confines(&zone.options));
        is_confined.then_some(zones)
    }
}

fn confines(zone: &ZoneOptions) -> bool {
    zone.get(CONSTRAINTS)
        .and_then(|text| Constraints::parse(text))
        .is_some_and(|constraints| constraints.is_confining())
}

/// A table with the database that it inherits from.
#[derive(Clone, Copy, Debug)]
pub struct TableZones<'a> {
    /// The catalog that has the table's ancestors, if it is a partition.
    pub catalog: &'a Catalog,
    /// The database.
    pub database: &'a DatabaseDescriptor,
    /// The table, in any version.
    pub table: &'a TableDescriptor,
}

impl<'a> TableZones<'a> {
    /// The zones of the database, of the partitioned tables above the table, and of the table, outermost first.
    fn levels(self) -> impl Iterator<Item = &'a ZoneOptions> {
        let ancestors = self.catalog.partition_ancestors(self.table).into_iter().rev().map(|table| &table.zone);
        std::iter::once(&self.database.zone).chain(ancestors).chain([&self.table.zone])
    }

    /// Whether the table or its database sets any variable.
    pub(super) fn is_configured(self) -> bool {
        let mut indexes = self.table.all_indexes().chain(self.table.shadow_indexes());
        self.database.regions.is_some()
            || self.levels().any(|zone| !zone.is_empty())
            || indexes.any(|index| !index.zone.is_empty() || !index.partitions.is_empty())
    }

    /// Whether some of the table's data is forbidden on some nodes.
    pub fn is_confined(self) -> bool {
        if let Some(regions) = &self.database.regions {
            return regions.placement == Placement::Restricted && self.table.locality != TableLocality::Global;
        }
        let indexes = self.table.all_indexes().chain(self.table.shadow_indexes());
        let own = indexes.flat_map(|index| index.partitions.iter().map(|part| &part.zone).chain([&index.zone]));
        own.chain(self.levels()).any(confines)
    }

    /// What the table sets, with what it inherits from its database.
    pub(super) fn options(self) -> ZoneOptions {
        let derived = self.database.regions.iter().flat_map(|regions| regions.zone(&self.table.locality));
        self.levels().flat_map(ZoneOptions::clone).chain(derived).collect()
    }

    /// The span of the table, and within it those of its public indexes.
    pub fn of_table(self) -> Vec<SpanConfig> {
        let [start, end] = [0, 1].map(|next| kv_types::keys::table_prefix(u64::from(self.table.id) + next).into());
        let indexes = self.table.all_indexes().flat_map(|index| self.index_spans(index, ZoneOptions::new()));
        std::iter::once(SpanConfig { start, end, options: self.options() }).chain(indexes).collect()
    }

    /// The spans of an index, complete without the table's.
    pub fn of_index(self, index: &IndexDescriptor) -> Vec<SpanConfig> {
        self.index_spans(index, self.options())
    }

    /// The spans that hold exactly one region's entries of an index.
    pub fn of_region(self, index: &IndexDescriptor, region: &str) -> Vec<SpanConfig> {
        let prefixes = IndexKeys::all_of(self.table.id, index).flat_map(|keys| self.region_prefixes(index, keys));
        let own = prefixes.filter(|(_, options)| options.get(HOME_REGION).is_some_and(|home| home == region));
        own.map(|(start, options)| SpanConfig { end: prefix_end(&start), start, options }).collect()
    }

    /// The spans of an index's entries, and the same for its large values, which are placed like their rows.
    pub(super) fn index_spans(self, index: &IndexDescriptor, mut options: ZoneOptions) -> Vec<SpanConfig> {
        options.extend(index.zone.clone());
        IndexKeys::all_of(self.table.id, index).flat_map(|keys| self.key_spans(index, keys, options.clone())).collect()
    }

    /// The span of some keys, and within it those of the index's regions and partitions in each bucket.
    fn key_spans(self, index: &IndexDescriptor, keys: IndexKeys, options: ZoneOptions) -> Vec<SpanConfig> {
        let (index_start, mut end) = keys.span();
        let mut spans = vec![SpanConfig { start: index_start.clone(), end: end.clone(), options }];

        // The regions tile the index, because each gap between them would become an empty range.
        for (at, (prefix, options)) in self.region_prefixes(index, keys).into_iter().enumerate().rev() {
            let start = if at == 0 { index_start.clone() } else { prefix };
            spans.push(SpanConfig { end: std::mem::replace(&mut end, start.clone()), start, options });
        }

        for partition in &index.partitions {
            for prefix in keys.bucket_prefixes() {
                let key = |behind: &[u8]| Bytes::from([&prefix, behind].concat());
                spans.extend(partition.spans.iter().map(|(from, to)| SpanConfig {
                    start: key(from),
                    end: if to.is_empty() { prefix_end(&prefix) } else { key(to) },
                    options: partition.zone.clone(),
                }));
            }
        }
        spans
    }

    /// The key prefix and the zone of each region in each bucket, in key order.
    fn region_prefixes(self, index: &IndexDescriptor, keys: IndexKeys) -> Vec<(Bytes, ZoneOptions)> {
        let (Some(regions), Some(column)) = (&self.database.regions, self.table.region_column()) else {
            return Vec::new();
        };
        // Within a statement that changes the locality, the indexes may not have the column yet.
        let Some(first) = index.columns.first().filter(|first| first.column_id == column.id) else { return Vec::new() };
        let key_column = KeyColumn { ty: column.ty, descending: first.descending, nulls_first: first.nulls_first };

        let mut prefixes = Vec::new();
        for (region, value) in self.table.row_regions() {
            let options = regions.zone(&TableLocality::Region(region.to_owned()));
            for mut prefix in keys.bucket_prefixes() {
                encode_key(&mut prefix, &value, &key_column);
                prefixes.push((Bytes::from(prefix), options.clone()));
            }
        }
        prefixes.sort();
        prefixes
    }
}

//! Checks that restored regions and zones fit their database and this cluster's nodes.

use kv_types::locality::Locality;
use kv_types::zone::{CONSTRAINTS, Zone, ZoneOptions};
use sql_bind::oid_dependence::holds_object_ids;
use sql_catalog::{Catalog, Descriptor, TableDescriptor, TableLocality};
use sql_error::{SqlError, code};
use sql_schema::cluster::ClusterView;
use sql_schema::copied_partition::routing_warning;

use super::draft::{Draft, describe};
use crate::request::{REMOVE_REGIONS, SKIP_LOCALITIES};

/// Applies `remove_regions` to a translated object, and checks a table against the regions of its database.
pub(super) fn adjust(draft: &mut Draft<'_>, catalog: &Catalog, object: &mut Descriptor) -> Result<(), SqlError> {
    let removes_regions = draft.request.has(REMOVE_REGIONS);
    match object {
        Descriptor::Database(database) if removes_regions => database.regions = None,
        Descriptor::Table(table) => {
            if removes_regions {
                if table.region_column().is_some() {
                    let what = format!("{REMOVE_REGIONS} with REGIONAL BY ROW table \"{}\"", table.name);
                    return Err(SqlError::unsupported(what)
                        .hint(format!("Use the option {SKIP_LOCALITIES}, and then ALTER TABLE ... SET LOCALITY.")));
                }
                table.locality = TableLocality::default();
            }
            if let Some(obstacle) = locality_obstacle(catalog, table) {
                let message = format!("cannot restore table \"{}\" into this database: {obstacle}", table.name);
                return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .hint("Restore it into a database with the same regions as its own."));
            }
            remove_stale_partitions(draft, catalog, table);
            draft.notices.extend(routing_warning(catalog, table));
        }
        _ => {}
    }
    Ok(())
}

/// A table takes the placement of the database that it is restored into. Says so if its own database confined it.
pub(super) fn report_lost_confinement(draft: &mut Draft<'_>, catalog: &Catalog, old_id: u32, object: &Descriptor) {
    let (Some(old), Descriptor::Table(new)) = (draft.source.table(old_id), object) else { return };
    let Some((before, after)) = draft.source.zones_of(old).zip(catalog.zones_of(new)) else { return };

    let [from, to] = [before.database, after.database].map(|database| match &database.regions {
        Some(regions) => regions.zone(&old.locality).remove(CONSTRAINTS),
        None => database.zone.get(CONSTRAINTS).cloned(),
    });
    let has_own = old.zone.contains_key(CONSTRAINTS) || draft.request.has(REMOVE_REGIONS);
    if before.is_confined()
        && !has_own
        && from != to
        && let Some(from) = from
    {
        draft.notices.push(format!("table \"{}\" loses the constraints {from} of its former database", new.name));
    }
}

fn locality_obstacle(catalog: &Catalog, table: &TableDescriptor) -> Option<String> {
    let Some(regions) = catalog.regions_of(table) else {
        return (!table.locality.is_default()).then(|| "it has a locality, and the database has no regions".to_owned());
    };
    if let TableLocality::Region(home) = &table.locality
        && !regions.contains(home)
    {
        return Some(format!("the database lacks region \"{home}\""));
    }
    if table.region_column().is_some_and(|column| column.ty.user_oid() != Some(regions.type_id)) {
        return Some("the database has its region type in another schema".to_owned());
    }

    let derived = regions.zone(&table.locality);
    let name = zones_of(table).into_iter().flat_map(|zone| zone.keys()).find(|name| derived.contains_key(*name))?;
    Some(format!("its zone sets {name}, which the database's regions decide"))
}

/// Partition bounds are encoded keys, in which OIDs cannot be translated.
fn remove_stale_partitions(draft: &mut Draft<'_>, catalog: &Catalog, table: &mut TableDescriptor) {
    let columns = &table.columns;
    for index in
        std::iter::once(&mut table.primary).chain(&mut table.indexes).filter(|index| !index.partitions.is_empty())
    {
        if columns.iter().any(|column| index.needs_column(column.id) && holds_object_ids(catalog, column.ty)) {
            index.partitions.clear();
            draft.notices.push(format!("skipping the partitions of index \"{}\", whose keys contain OIDs", index.name));
        }
    }
}

fn zones_of(table: &TableDescriptor) -> Vec<&ZoneOptions> {
    let of_indexes =
        table.all_indexes().flat_map(|index| index.partitions.iter().map(|part| &part.zone).chain([&index.zone]));
    of_indexes.chain([&table.zone]).collect()
}

/// Refuses invalid zones and, if it `checks_localities`, the regions and constraints that no node matches.
pub(crate) fn check_cluster(
    cluster: &dyn ClusterView,
    objects: &[Descriptor],
    named_zones: &[&ZoneOptions],
    checks_localities: bool,
) -> Result<(), SqlError> {
    let mut zones =
        Vec::from_iter(named_zones.iter().map(|zone| ("the cluster's zones".to_owned(), ZoneOptions::clone(zone))));
    for object in objects {
        let own = match object {
            Descriptor::Database(database) => {
                // A GLOBAL table needs every region.
                let derived = database.regions.iter().map(|regions| regions.zone(&TableLocality::Global));
                derived.chain([database.zone.clone()]).collect()
            }
            Descriptor::Table(table) => zones_of(table).into_iter().cloned().collect(),
            _ => Vec::new(),
        };
        zones.extend(own.into_iter().filter(|zone| !zone.is_empty()).map(|zone| (describe(object), zone)));
    }

    let members = cluster.nodes().into_iter().filter(|node| node.membership != "decommissioned");
    let localities: Vec<Locality> = members.map(|node| node.locality.parse().unwrap_or_default()).collect();
    for (owner, options) in zones {
        let mut zone: Zone = cluster.base_zone()?;
        for (name, value) in &options {
            zone.set(name, value)?;
        }

        let mut filters =
            zone.constraints.filters().chain(zone.voter_constraints.filters()).chain(zone.lease_preferences.filters());
        if let Some(filter) =
            filters.find(|filter| checks_localities && !localities.iter().any(|node| filter.matches(node)))
        {
            let message = format!("cannot restore {owner}: no node matches \"{filter}\"");
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint(format!("Start nodes with that locality, or use the option {SKIP_LOCALITIES}.")));
        }
    }
    Ok(())
}

//! CONFIGURE ZONE and SHOW ZONE CONFIGURATION. A change commits with its transaction; ranges follow it in the background.

use std::sync::Arc;

use kv_types::version::Feature;
use kv_types::zone::{
    Constraints, GLOBAL_READS, HOME_REGION, InvalidZone, NUM_REPLICAS, NUM_VOTERS, SURVIVAL_GOAL, SYSTEM_REPLICAS,
    Survival, Zone, ZoneOptions,
};
use sql_bind::normalize;
use sql_catalog::{
    CatalogPart, DatabaseDescriptor, DatabaseRegions, Descriptor, IndexDescriptor, NamedZone, Table, TableLocality,
};
use sql_context::Row;
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_parser::{ZoneChange, ZoneTarget};
use sql_types::Datum;

use crate::context::{CommandTag, Ddl, done};
use crate::names::table_or_index;

/// An object that has a zone.
enum Owner {
    Range(NamedZone),
    Database(Arc<DatabaseDescriptor>),
    Table(Arc<Table>),
    Index(Arc<Table>, IndexDescriptor),
    /// By its position in the index.
    Partition(Arc<Table>, IndexDescriptor, usize),
}

/// A zone's SQL name and its variables.
type Level = (String, ZoneOptions);

/// Executes CONFIGURE ZONE.
pub async fn configure_zone(
    ddl: &mut Ddl<'_>,
    target: &ZoneTarget,
    change: &ZoneChange,
) -> Result<CommandTag, SqlError> {
    if region_partition(ddl, target).is_some() {
        return Err(SqlError::unsupported("CONFIGURE ZONE for one region of a REGIONAL BY ROW table"));
    }
    match zone_owner(ddl, target)? {
        Owner::Range(named) => {
            ddl.begin_ddl_of(CatalogPart::Databases).await?;
            named.lock(&ddl.host.transaction()).await?;
        }
        Owner::Database(database) => {
            ddl.roles().require_ownership(database.securable())?;
            ddl.begin_ddl_of(CatalogPart::Database(database.id)).await?;
        }
        Owner::Table(table) | Owner::Index(table, _) | Owner::Partition(table, ..) => {
            ddl.lock_mode = sql_catalog::LockMode::ShareUpdateExclusive;
            drop(ddl.table_to_change_by_id(table.id).await?)
        }
    }
    // Resolve it again, now under the lock.
    let owner = zone_owner(ddl, target)?;
    let zone = match change {
        ZoneChange::Discard => ZoneOptions::new(),
        ZoneChange::Using(variables) => changed_zone(ddl, &owner, variables).await?,
    };
    let is_surviving =
        |database: &Arc<DatabaseDescriptor>| database.regions.iter().any(|all| all.goal() == Survival::Region);
    if let Owner::Range(named) = owner
        && ddl.catalog().databases().any(is_surviving)
    {
        check_system_survives(ddl, Some((named, &zone))).await?;
    }

    match owner {
        Owner::Range(named) => named.write(&ddl.host.transaction(), zone).await?,
        Owner::Database(database) => {
            ddl.put_descriptor(Descriptor::Database(DatabaseDescriptor { zone, ..(*database).clone() })).await?;
        }
        Owner::Table(table) => {
            let mut table = table.descriptor().clone();
            table.zone = zone;
            ddl.put_table(table).await?;
        }
        Owner::Index(table, index) => ddl.change_index(&table, index.id, |index| index.zone = zone).await?,
        Owner::Partition(table, index, at) => {
            ddl.change_index(&table, index.id, |index| index.partitions[at].zone = zone).await?;
        }
    }
    done("CONFIGURE ZONE")
}

/// Applies changes to a zone, and validates the result together with the inherited values.
async fn changed_zone(
    ddl: &mut Ddl<'_>,
    owner: &Owner,
    variables: &[(String, Option<String>)],
) -> Result<ZoneOptions, SqlError> {
    let mut levels = zone_levels(ddl, owner).await?;
    let derived = derived_level(ddl, owner);
    let (base, own) = (ddl.node.cluster.base_zone()?, &mut levels[0].1);
    for (at, (name, value)) in variables.iter().enumerate() {
        if variables[..at].iter().any(|(earlier, _)| earlier == name) {
            return Err(SqlError::syntax(format!("zone configuration variable \"{name}\" is given twice")));
        }
        if let Some((source, _)) = derived.as_ref().filter(|(_, options)| options.contains_key(name)) {
            let message = format!("cannot set zone configuration variable \"{name}\" in a multi-region database");
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .detail(format!("It is derived from {source}."))
                .hint(
                    "Use ALTER TABLE ... SET LOCALITY, or change the database's regions, survival goal or placement.",
                ));
        }
        match name.as_str() {
            SURVIVAL_GOAL | HOME_REGION => return Err(InvalidZone::Unsupported(name.clone()).into()),
            GLOBAL_READS if matches!(owner, Owner::Range(_)) => {
                return Err(
                    InvalidZone::Impossible("global_reads cannot be set on the system ranges".to_owned()).into()
                );
            }
            GLOBAL_READS => ddl.node.cluster.require(Feature::REGIONS)?,
            _ => {}
        }
        match value {
            Some(value) => own.insert(name.clone(), value.clone()),
            None if name == GLOBAL_READS || base.variables().iter().any(|(known, _)| known == name) => own.remove(name),
            None => return Err(InvalidZone::Unknown(name.clone()).into()),
        };
    }
    let nodes = ddl.node.cluster.nodes();
    let places: Vec<_> = nodes.iter().filter_map(|node| node.locality.parse().ok()).collect();
    effective(base, owner, &levels)?.validate(&places)?;
    Ok(levels.swap_remove(0).1)
}

/// The variables that follow from a locality, if the owner is in a multi-region database.
fn derived_level(ddl: &Ddl<'_>, owner: &Owner) -> Option<Level> {
    let catalog = ddl.catalog();
    let (regions, locality) = match owner {
        Owner::Range(_) => return None,
        Owner::Database(database) => (database.regions.as_ref()?, &TableLocality::PrimaryRegion),
        Owner::Table(table) | Owner::Index(table, _) | Owner::Partition(table, ..) => {
            (catalog.regions_of(table)?, &table.locality)
        }
    };
    let clause = match locality {
        TableLocality::PrimaryRegion => "REGIONAL BY TABLE IN PRIMARY REGION".to_owned(),
        TableLocality::Region(region) => format!("REGIONAL BY TABLE IN {}", quote_identifier(region)),
        TableLocality::ByRow(_) => "REGIONAL BY ROW".to_owned(),
        TableLocality::Global => "GLOBAL".to_owned(),
    };
    Some((format!("LOCALITY {clause}"), regions.zone(locality)))
}

/// The index and the derived zone of a target that names a region of a REGIONAL BY ROW table as its partition.
fn region_partition(ddl: &Ddl<'_>, target: &ZoneTarget) -> Option<(Owner, Level)> {
    let (catalog, ZoneTarget::Partition(name, relation)) = (ddl.catalog(), target) else { return None };
    let (region, (table, index)) = (normalize(name), table_or_index(&catalog, &ddl.view(), relation).ok()?);
    let regions =
        catalog.regions_of(&table).filter(|regions| table.region_column().is_some() && regions.contains(&region))?;

    let level = ("LOCALITY REGIONAL BY ROW".to_owned(), regions.zone(&TableLocality::Region(region)));
    let index = index.unwrap_or_else(|| table.primary.clone());
    Some((Owner::Index(table, index), level))
}

/// Refuses regions whose zones would contradict what was configured by hand.
pub(crate) async fn check_against_regions(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    regions: &DatabaseRegions,
) -> Result<(), SqlError> {
    if regions.goal() == Survival::Region {
        check_system_survives(ddl, None).await?;
    }

    let derived = regions.zone(&TableLocality::PrimaryRegion);
    let mut owners = owners_in(ddl, database.id);
    owners.push(Owner::Database(Arc::new(database.clone())));
    for owner in owners {
        let (target, options) = zone_level(ddl, &owner).await?;
        if let Some(name) = options.keys().find(|name| derived.contains_key(*name)) {
            let message =
                format!("cannot give database \"{}\" regions: the zone of {target} sets {name}", database.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint(format!("Regions decide the placement. Run ALTER {target} CONFIGURE ZONE DISCARD first.")));
        }
    }
    Ok(())
}

/// Refuses constraints that keep the system ranges from surviving a region, with one named zone about to be replaced.
async fn check_system_survives(ddl: &mut Ddl<'_>, replaced: Option<(NamedZone, &ZoneOptions)>) -> Result<(), SqlError> {
    let mut levels = zone_levels(ddl, &Owner::Range(NamedZone::System)).await?;
    if let Some((named, options)) = replaced {
        levels[usize::from(named == NamedZone::Default)].1.clone_from(options);
    }
    let zone = effective(ddl.node.cluster.base_zone()?, &Owner::Range(NamedZone::System), &levels)?;
    if zone.constraints == Constraints::default() && zone.voter_constraints == Constraints::default() {
        return Ok(());
    }

    // A count is met within the goal only by a minority of the voters in each region.
    let minority = zone.voters(SYSTEM_REPLICAS) / 2;
    let nodes = ddl.node.cluster.nodes();
    let places = Vec::from_iter(nodes.iter().map(|node| node.place()).filter(|place| zone.allows_voter(place)));
    let has_room = zone.voter_constraints.shortfalls(std::iter::empty()).all(|(filter, count)| {
        count <= Survival::Region.capacity(places.iter().filter(|place| filter.matches(place)), minority)
    });
    if has_room && Survival::Region.capacity(places.iter(), 1) >= 3 {
        return Ok(());
    }
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "the zone of RANGE system contradicts SURVIVE REGION FAILURE")
        .detail(format!(
            "The system ranges need voters in 3 regions, and a majority in none. They would have constraints {} and voter constraints {}.",
            zone.constraints, zone.voter_constraints
        )))
}

/// The tables of a database, with their indexes and partitions.
fn owners_in(ddl: &Ddl<'_>, database_id: u32) -> Vec<Owner> {
    let mut owners = Vec::new();
    for table in ddl.catalog().tables_of(database_id) {
        owners.push(Owner::Table(table.clone()));
        for index in table.all_indexes() {
            owners.push(Owner::Index(table.clone(), index.clone()));
            owners.extend((0..index.partitions.len()).map(|at| Owner::Partition(table.clone(), index.clone(), at)));
        }
    }
    owners
}

/// Every variable of a zone, its value, and the zone that sets it; NULL where none does.
pub async fn show_zone(ddl: &mut Ddl<'_>, target: &ZoneTarget) -> Result<Vec<Row>, SqlError> {
    let (owner, derived) = match region_partition(ddl, target) {
        Some((owner, level)) => (owner, Some(level)),
        None => (zone_owner(ddl, target)?, None),
    };
    let mut levels = Vec::from_iter(derived.or_else(|| derived_level(ddl, &owner)));
    levels.extend(zone_levels(ddl, &owner).await?);

    let row = |(name, value): (&str, String)| {
        let source = levels.iter().find(|(_, options)| options.contains_key(name));
        vec![
            Datum::Text(name.to_owned()),
            Datum::Text(value),
            source.map_or(Datum::Null, |(source, _)| Datum::Text(source.clone())),
        ]
    };
    Ok(effective(ddl.node.cluster.base_zone()?, &owner, &levels)?.variables().into_iter().map(row).collect())
}

/// Every configured zone with its CONFIGURE ZONE statement. Tables and indexes of other databases are left out.
pub async fn show_zones(ddl: &mut Ddl<'_>) -> Result<Vec<Row>, SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let mut owners = vec![Owner::Range(NamedZone::Default), Owner::Range(NamedZone::System)];
    owners.extend(catalog.databases().cloned().map(Owner::Database));
    owners.extend(owners_in(ddl, view.database_id));
    let mut rows = Vec::new();
    for owner in owners {
        let (target, options) = zone_level(ddl, &owner).await?;
        let set: Vec<_> =
            options.iter().map(|(name, value)| format!("{name} = '{}'", value.replace('\'', "''"))).collect();
        if !set.is_empty() {
            let statement = format!("ALTER {target} CONFIGURE ZONE USING {}", set.join(", "));
            rows.push(vec![Datum::Text(target), Datum::Text(statement)]);
        }
    }
    Ok(rows)
}

fn zone_owner(ddl: &mut Ddl<'_>, target: &ZoneTarget) -> Result<Owner, SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    Ok(match target {
        ZoneTarget::DefaultRange => Owner::Range(NamedZone::Default),
        ZoneTarget::SystemRange => Owner::Range(NamedZone::System),
        ZoneTarget::Database(name) => {
            let name = normalize(name);
            let missing = || SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"));
            Owner::Database(catalog.database(&name).cloned().ok_or_else(missing)?)
        }
        ZoneTarget::Partition(name, relation) => {
            let (name, (table, index)) = (normalize(name), table_or_index(&catalog, &view, relation)?);
            if index.is_none()
                && let Some(partition) = catalog.with_partitions(table.id)[1..].iter().find(|own| own.name == name)
            {
                return Ok(Owner::Table(Arc::clone(partition)));
            }
            let index = index.unwrap_or_else(|| table.primary.clone());
            let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("partition \"{name}\" does not exist"));
            let at = index.partitions.iter().position(|partition| partition.name == name).ok_or_else(missing)?;
            Owner::Partition(table, index, at)
        }
        ZoneTarget::Relation(name) => match table_or_index(&catalog, &view, name)? {
            (table, Some(index)) => Owner::Index(table, index),
            (table, None) => Owner::Table(table),
        },
    })
}

/// The owner's zone, and then those that it inherits from, the nearest first.
async fn zone_levels(ddl: &mut Ddl<'_>, owner: &Owner) -> Result<Vec<Level>, SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let parent = |owner: &Owner| match owner {
        Owner::Range(NamedZone::Default) => None,
        Owner::Range(NamedZone::System) | Owner::Database(_) => Some(Owner::Range(NamedZone::Default)),
        Owner::Table(table) if let Some(parent) = catalog.partition_parent(table) => Some(Owner::Table(parent.clone())),
        Owner::Table(_) => catalog.database_by_id(view.database_id).cloned().map(Owner::Database),
        Owner::Index(table, _) => Some(Owner::Table(table.clone())),
        Owner::Partition(table, index, _) => Some(Owner::Index(table.clone(), index.clone())),
    };
    let ancestors: Vec<Owner> = std::iter::successors(parent(owner), parent).collect();
    let mut levels = vec![zone_level(ddl, owner).await?];
    for ancestor in &ancestors {
        levels.push(zone_level(ddl, ancestor).await?);
    }
    Ok(levels)
}

async fn zone_level(ddl: &mut Ddl<'_>, owner: &Owner) -> Result<Level, SqlError> {
    let catalog = ddl.catalog();
    let beside = |table: &Table, name: &str| {
        let schema = catalog.schema_by_id(table.schema_id).map_or("", |schema| &schema.name);
        format!("{}.{}", quote_identifier(schema), quote_identifier(name))
    };
    Ok(match owner {
        Owner::Range(named) => {
            let name = if *named == NamedZone::Default { "default" } else { "system" };
            (format!("RANGE {name}"), named.read(&ddl.host.transaction()).await?)
        }
        Owner::Database(database) => (format!("DATABASE {}", quote_identifier(&database.name)), database.zone.clone()),
        Owner::Table(table) => (format!("TABLE {}", beside(table, &table.name)), table.zone.clone()),
        Owner::Index(table, index) => (format!("INDEX {}", beside(table, &index.name)), index.zone.clone()),
        Owner::Partition(table, index, at) => {
            let (partition, index) = (&index.partitions[*at], beside(table, &index.name));
            (format!("PARTITION {} OF INDEX {index}", quote_identifier(&partition.name)), partition.zone.clone())
        }
    })
}

/// The effective zone. Variables that have no effect on the system ranges are refused there.
fn effective(mut zone: Zone, owner: &Owner, levels: &[Level]) -> Result<Zone, SqlError> {
    for (name, value) in levels.iter().rev().flat_map(|(_, options)| options) {
        zone.set(name, value)?;
    }
    if let (Owner::Range(NamedZone::System), [(_, own), ..]) = (owner, levels) {
        let is_too_few = |name, count: Option<usize>| own.contains_key(name) && count < Some(SYSTEM_REPLICAS);
        if is_too_few(NUM_REPLICAS, zone.num_replicas) || is_too_few(NUM_VOTERS, zone.num_voters) {
            let words = format!("RANGE system has at least {SYSTEM_REPLICAS} replicas where there are as many nodes");
            return Err(InvalidZone::Impossible(words).into());
        }
        zone.num_replicas = zone.num_replicas.max(Some(SYSTEM_REPLICAS));
        zone.num_voters = zone.num_voters.map(|voters| voters.max(SYSTEM_REPLICAS));
    }
    Ok(zone)
}

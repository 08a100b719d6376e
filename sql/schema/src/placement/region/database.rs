//! The region clauses of CREATE DATABASE and ALTER DATABASE.

use std::collections::BTreeSet;

use kv_types::version::Feature;
use sql_catalog::{
    DatabaseDescriptor, DatabaseRegions, Descriptor, Placement, REGION_TYPE, SurvivalGoal, TableDescriptor,
    TableLocality, TypeDefinition,
};
use sql_error::{SqlError, code};
use sql_parser::{RegionChange, RegionClauses};
use sqlparser::ast::Ident;

use super::show::cluster_regions;
use super::usage;
use crate::change::type_change::{Alteration, put_type};
use crate::context::Ddl;
use crate::objects::region_type::{self, no_regions, require_region};
use crate::objects::schema::database_to_change;
use crate::types::user_type::enums::{add_label, check_label};

/// SQLSTATE `invalid_database_definition`.
const INVALID_DEFINITION: &str = "42P12";

/// Gives a database its first regions. Does nothing without clauses.
pub(crate) async fn create_regions(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    clauses: &RegionClauses,
) -> Result<(), SqlError> {
    if *clauses == RegionClauses::default() {
        return Ok(());
    }
    ddl.node.cluster.require(Feature::REGIONS)?;
    let Some(primary) = clauses.primary.clone() else {
        return Err(SqlError::new(INVALID_DEFINITION, "REGIONS, SURVIVE and PLACEMENT require a PRIMARY REGION"));
    };

    let mut names = BTreeSet::new();
    if let Some(region) = clauses.regions.iter().flatten().find(|region| !names.insert(String::clone(region))) {
        return Err(SqlError::new(code::DUPLICATE_OBJECT, format!("region \"{region}\" specified more than once")));
    }
    names.insert(primary.clone());
    names.iter().try_for_each(|region| require_in_cluster(ddl, region))?;

    let mut regions = DatabaseRegions {
        type_id: 0,
        names: names.into_iter().collect(),
        primary,
        survival: clauses.survives_region.map(survival_goal).unwrap_or_default(),
        placement: clauses.is_restricted.map(placement).unwrap_or_default(),
    };
    adopt_restored_type(ddl, database, &mut regions).await?;
    put_regions(ddl, database, regions).await
}

/// Executes ALTER DATABASE, in any database's session.
pub(crate) async fn alter_regions(ddl: &mut Ddl<'_>, name: &Ident, change: &RegionChange) -> Result<(), SqlError> {
    let database = database_to_change(ddl, name).await?;
    ddl.node.cluster.require(Feature::REGIONS)?;

    let mut regions = match (&database.regions, change) {
        (regions, RegionChange::Drop { if_exists: true, region })
            if !regions.iter().any(|all| all.contains(region)) =>
        {
            ddl.notice(format!("database \"{}\" has no region \"{region}\", skipping", database.name));
            return Ok(());
        }
        (None, RegionChange::SetPrimary { region }) => {
            let clauses = RegionClauses { primary: Some(region.clone()), ..RegionClauses::default() };
            create_regions(ddl, &database, &clauses).await?;
            crate::tables::sequence::notice_of_ordered(ddl, database.id);
            return Ok(());
        }
        (regions, _) => regions.clone().ok_or_else(|| no_regions(&database.name))?,
    };

    match change {
        RegionChange::SetPrimary { region } => {
            require_region(&database.name, &regions, region)?;
            regions.primary.clone_from(region);
        }
        RegionChange::Survive { survives_region } => regions.survival = survival_goal(*survives_region),
        RegionChange::Placement { is_restricted } => regions.placement = placement(*is_restricted),
        RegionChange::Add { if_not_exists, region } if regions.contains(region) => {
            let message = format!("region \"{region}\" already added to database \"{}\"", database.name);
            if !if_not_exists {
                return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
            }
            ddl.notice(format!("{message}, skipping"));
            return Ok(());
        }
        RegionChange::Add { region, .. } => add_region(ddl, &mut regions, region).await?,
        RegionChange::Drop { region, .. } => return drop_region(ddl, &database, regions, region).await,
    }
    put_regions(ddl, &database, regions).await
}

/// Validates and writes the new regions of a database.
async fn put_regions(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    mut regions: DatabaseRegions,
) -> Result<(), SqlError> {
    Box::pin(crate::placement::survival::check_possible(ddl, database, &regions)).await?;
    region_type::ensure(ddl, database.id, &mut regions).await?;

    let database = DatabaseDescriptor { regions: Some(regions), ..database.clone() };
    Box::pin(crate::change::residency::place_new_regions(ddl, &database)).await?;
    ddl.put_descriptor(Descriptor::Database(database)).await
}

/// A dump restores the region enum as an ordinary one. If that lists the primary region, it becomes the region enum again.
async fn adopt_restored_type(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    regions: &mut DatabaseRegions,
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let found = region_type::home_schema(&catalog, database.id).and_then(|schema| catalog.type_in(schema, REGION_TYPE));
    let Some(ty) = found.filter(|ty| ty.labels().iter().any(|label| label.label == regions.primary)) else {
        return Ok(());
    };

    regions.type_id = ty.id;
    regions.names = ty.labels().iter().map(|label| label.label.clone()).collect();
    regions.names.sort();
    ddl.notice(format!("using the regions of the existing type {REGION_TYPE}: {}", regions.names.join(", ")));
    regions.names.iter().try_for_each(|region| require_in_cluster(ddl, region))?;

    let transaction = ddl.host.transaction();
    ddl.state()?.writer.keep_unchanged(&transaction, &[ty.id]).await
}

async fn add_region(ddl: &mut Ddl<'_>, regions: &mut DatabaseRegions, region: &str) -> Result<(), SqlError> {
    require_in_cluster(ddl, region)?;
    let place = regions.names.partition_point(|name| name.as_str() < region);
    regions.names.insert(place, region.to_owned());

    let id = ddl.node.manager.allocate_id().await?;
    let Some(mut alteration) = lock_type(ddl, regions.type_id).await? else { return Ok(()) };
    add_label(&mut alteration.ty, id, region, true, regions.names.get(place + 1).map(String::as_str))?;
    alteration.finish(ddl).await
}

async fn drop_region(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    mut regions: DatabaseRegions,
    region: &str,
) -> Result<(), SqlError> {
    require_region(&database.name, &regions, region)?;
    let type_id = regions.type_id;
    if regions.names.len() == 1 {
        return drop_last_region(ddl, database, type_id, region).await;
    }
    if regions.primary == region {
        let message = format!("cannot drop region \"{region}\": it is the primary region");
        return Err(SqlError::new(INVALID_DEFINITION, message)
            .hint("Choose another with ALTER DATABASE ... SET PRIMARY REGION, or drop all other regions first."));
    }
    usage::check_no_table_at_home(&ddl.catalog(), database.id, region)?;

    regions.names.retain(|name| name != region);
    put_regions(ddl, database, regions).await?;

    let Some(mut alteration) = lock_type(ddl, type_id).await? else { return Ok(()) };
    let tables = usage::release(ddl, &alteration, region).await?;
    if let TypeDefinition::Enum(labels) = &mut alteration.ty.definition {
        labels.retain(|label| label.label != region);
    }

    put_type(ddl, alteration.ty).await?;
    for table in tables {
        ddl.put_table(table).await?;
    }
    Ok(())
}

/// Makes the database an ordinary one.
async fn drop_last_region(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    type_id: u32,
    region: &str,
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let tables = Vec::from_iter(catalog.tables_of(database.id).filter(|table| !table.locality.is_default()));
    if let Some(table) = tables.iter().find(|table| table.region_column().is_some()) {
        return Err(usage::in_use(region, &format!("table \"{}\" is REGIONAL BY ROW", table.name))
            .hint("Change its locality with ALTER TABLE ... SET LOCALITY first."));
    }
    usage::check_no_hidden_column(&catalog, database.id, region)?;

    let ids = Vec::from_iter(tables.iter().map(|table| table.id));
    ddl.lock_tables(&ids, ddl.lock_mode).await?;
    for table in tables {
        ddl.put_table(TableDescriptor { locality: TableLocality::default(), ..table.descriptor().clone() }).await?;
    }
    ddl.put_descriptor(Descriptor::Database(DatabaseDescriptor { regions: None, ..database.clone() })).await?;

    let Some(ty) = catalog.descriptor(type_id) else { return Ok(()) };
    if catalog.referrers(type_id).is_empty() {
        return ddl.delete_descriptor(type_id).await;
    }
    ddl.notice(format!("type {REGION_TYPE} is still in use, and remains as an ordinary enum"));
    // The write fails while a job is changing a table's locality.
    ddl.put_descriptor(ty).await
}

/// Locks the tables that use the region enum; `None` if it was dropped with its schema.
async fn lock_type(ddl: &mut Ddl<'_>, type_id: u32) -> Result<Option<Alteration>, SqlError> {
    let Some(ty) = ddl.catalog().type_by_id(type_id).map(|ty| ty.pg_type()) else { return Ok(None) };
    Alteration::begin(ddl, ty).await.map(Some)
}

fn require_in_cluster(ddl: &Ddl<'_>, region: &str) -> Result<(), SqlError> {
    let known = cluster_regions(ddl);
    if known.contains_key(region) {
        return check_label(region, known.len());
    }

    let detail = match known.is_empty() {
        true => "No node has a region.".to_owned(),
        false => format!("The cluster's regions are: {}.", Vec::from_iter(known.into_keys()).join(", ")),
    };
    Err(SqlError::new(code::UNDEFINED_OBJECT, format!("region \"{region}\" does not exist"))
        .detail(detail)
        .hint("A node is in a region if it is started with --locality region=NAME."))
}

fn survival_goal(survives_region: bool) -> SurvivalGoal {
    if survives_region { SurvivalGoal::Region } else { SurvivalGoal::Zone }
}

fn placement(is_restricted: bool) -> Placement {
    if is_restricted { Placement::Restricted } else { Placement::Default }
}

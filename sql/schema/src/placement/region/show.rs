//! SHOW REGIONS and SHOW SURVIVAL GOAL. The columns are CockroachDB's, although no region can be secondary here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kv_types::locality::Locality;
use sql_bind::normalize;
use sql_catalog::{DatabaseDescriptor, DatabaseRegions};
use sql_context::{Column, Row};
use sql_error::SqlError;
use sql_parser::RegionReport;
use sql_types::{Datum, PgType};
use sqlparser::ast::Ident;

use crate::context::Ddl;
use crate::objects::schema::{database_named, own_database};

/// The columns of a report.
pub fn region_report_columns(report: &RegionReport) -> Arc<[Column]> {
    use PgType::{Bool, Text, TextArray};

    let columns: &[(&str, PgType)] = match report {
        RegionReport::Overview => &[
            ("region", Text),
            ("zones", TextArray),
            ("database_names", TextArray),
            ("primary_region_of", TextArray),
            ("secondary_region_of", TextArray),
        ],
        RegionReport::Cluster => &[("region", Text), ("zones", TextArray)],
        RegionReport::Database(_) => {
            &[("database", Text), ("region", Text), ("primary", Bool), ("secondary", Bool), ("zones", TextArray)]
        }
        RegionReport::AllDatabases => {
            &[("database_name", Text), ("regions", TextArray), ("primary_region", Text), ("secondary_region", Text)]
        }
        RegionReport::SurvivalGoal(_) => {
            &[("database", Text), ("survival_goal", Text), ("met", Bool), ("missing", Text)]
        }
    };
    columns.iter().map(|(name, ty)| Column::computed(*name, *ty)).collect()
}

/// The rows of a report.
///
/// # Errors
/// 3D000 for an unknown database.
pub async fn region_report(ddl: &mut Ddl<'_>, report: &RegionReport) -> Result<Vec<Row>, SqlError> {
    let catalog = ddl.catalog();
    let mut databases = Vec::from_iter(catalog.listed_databases());
    databases.sort_by(|one, other| one.name.cmp(&other.name));
    let cluster = cluster_regions(ddl);

    Ok(match report {
        RegionReport::Cluster => cluster.iter().map(|(name, zones)| vec![text(name), list(zones)]).collect(),
        RegionReport::Overview => cluster.iter().map(|(name, zones)| overview_row(name, zones, &databases)).collect(),
        RegionReport::AllDatabases => databases.iter().map(|database| database_row(database)).collect(),
        RegionReport::Database(name) => region_rows(&reported_database(ddl, name.as_ref())?, &cluster),
        RegionReport::SurvivalGoal(name) => {
            let database = reported_database(ddl, name.as_ref())?;
            let Some(regions) = &database.regions else {
                return Ok(vec![vec![text(&database.name), Datum::Null, Datum::Null, Datum::Null]]);
            };
            let missing = Box::pin(crate::placement::survival::missing(ddl, database.id, regions)).await?;
            let reasons = if missing.is_empty() { Datum::Null } else { text(&missing.join("; ")) };
            vec![vec![text(&database.name), text(regions.goal().name()), Datum::Bool(missing.is_empty()), reasons]]
        }
    })
}

/// The zones of each region that has a node, whether or not it is live.
pub(super) fn cluster_regions(ddl: &Ddl<'_>) -> BTreeMap<String, BTreeSet<String>> {
    let mut regions: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for node in ddl.node.cluster.nodes().iter().filter(|node| node.membership != "decommissioned") {
        if let Ok(locality) = node.locality.parse::<Locality>()
            && let Some(region) = locality.tier("region")
        {
            regions.entry(region.to_owned()).or_default().extend(locality.tier("zone").map(str::to_owned));
        }
    }
    regions
}

fn reported_database(ddl: &Ddl<'_>, name: Option<&Ident>) -> Result<DatabaseDescriptor, SqlError> {
    name.map_or_else(|| own_database(ddl), |name| database_named(ddl, &normalize(name)))
}

fn overview_row(region: &str, zones: &BTreeSet<String>, databases: &[&Arc<DatabaseDescriptor>]) -> Row {
    let names_where = |test: &dyn Fn(&DatabaseRegions) -> bool| {
        let matching = databases.iter().filter(|database| database.regions.as_ref().is_some_and(test));
        list(matching.map(|database| &database.name))
    };
    let users = names_where(&|regions| regions.contains(region));
    vec![text(region), list(zones), users, names_where(&|regions| regions.primary == region), list([])]
}

fn database_row(DatabaseDescriptor { name, regions, .. }: &DatabaseDescriptor) -> Row {
    let primary = regions.as_ref().map_or(Datum::Null, |regions| text(&regions.primary));
    vec![text(name), list(regions.iter().flat_map(|regions| &regions.names)), primary, Datum::Null]
}

/// The primary region comes first.
fn region_rows(database: &DatabaseDescriptor, cluster: &BTreeMap<String, BTreeSet<String>>) -> Vec<Row> {
    let Some(DatabaseRegions { names, primary, .. }) = &database.regions else { return Vec::new() };
    let row = |name: &String| {
        let zones = list(cluster.get(name).into_iter().flatten());
        vec![text(&database.name), text(name), Datum::Bool(name == primary), Datum::Bool(false), zones]
    };
    std::iter::once(primary).chain(names.iter().filter(|name| *name != primary)).map(row).collect()
}

fn text(value: &str) -> Datum {
    Datum::from(value)
}

fn list<'a>(values: impl IntoIterator<Item = &'a String>) -> Datum {
    Datum::array(PgType::Text, values.into_iter().map(|value| text(value)).collect())
}

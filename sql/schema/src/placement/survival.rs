//! Whether a database's survival goal is possible, and whether it is met.
//!
//! Invariant (`survival_is_true`): a goal is reported as met only if every range of the database, and every system range,
//! would keep a quorum of its live voters after the failure.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt};
use kv_types::locality::Locality;
use kv_types::zone::{Constraints, Survival};
use sql_catalog::{DatabaseDescriptor, DatabaseRegions, Placement, TableLocality};
use sql_error::{SqlError, code};

use crate::cluster::{NodeView, RangeView};
use crate::context::Ddl;
use crate::placement::zone;

/// A quorum survives the loss of one failure domain only if there are this many.
const DOMAINS_MIN: usize = 3;

/// Number of tables whose ranges are listed concurrently.
const TABLES_AT_ONCE: usize = 16;

/// Refuses a configuration that no number of further nodes would satisfy. `database` is still unchanged.
pub(crate) async fn check_possible(
    ddl: &mut Ddl<'_>,
    database: &DatabaseDescriptor,
    regions: &DatabaseRegions,
) -> Result<(), SqlError> {
    let invalid = |message: &str| SqlError::new(code::INVALID_PARAMETER_VALUE, message);
    if let Some(region) = regions
        .names
        .iter()
        .find(|region| Constraints::parse(&format!("[+region={region}]")).is_none() || region.contains('"'))
    {
        return Err(invalid(&format!("region \"{region}\" cannot be named in a zone configuration"))
            .detail("A region's name must not contain spaces, colons, double quotes, brackets or braces."));
    }

    if regions.goal() == Survival::Region {
        if regions.placement == Placement::Restricted {
            return Err(invalid("SURVIVE REGION FAILURE cannot be combined with PLACEMENT RESTRICTED")
                .detail("Rows survive the loss of their region only if they have replicas in other regions."));
        }
        if regions.names.len() < DOMAINS_MIN {
            return Err(invalid("at least 3 regions are required for surviving a region failure")
                .detail(format!("Database \"{}\" would have only: {}.", database.name, regions.names.join(", ")))
                .hint(format!(
                    "Add {} more with ALTER DATABASE ... ADD REGION, or use SURVIVE ZONE FAILURE.",
                    DOMAINS_MIN - regions.names.len()
                )));
        }
    }
    zone::check_against_regions(ddl, database, regions).await?;

    if regions.placement == Placement::Restricted {
        let nodes = ddl.node.cluster.nodes();
        let small =
            Vec::from_iter(regions.names.iter().filter(|region| nodes_in(&nodes, region).len() < DOMAINS_MIN).cloned());
        if !small.is_empty() {
            let message = format!("rows in these regions will have fewer than 3 replicas: {}", small.join(", "));
            ddl.warning(
                SqlError::new("01000", message)
                    .detail("They have fewer than 3 nodes, and the placement is restricted."),
            );
        }
    }
    Ok(())
}

/// What keeps a database from meeting its goal, a clause each. Empty if it is met.
pub(crate) async fn missing(
    ddl: &mut Ddl<'_>,
    database_id: u32,
    regions: &DatabaseRegions,
) -> Result<Vec<String>, SqlError> {
    let (catalog, cluster, goal) = (ddl.catalog(), ddl.node.cluster.clone(), regions.goal());
    let nodes = cluster.nodes();
    let spans = catalog.spans_needed_by(database_id);

    let mut homes = BTreeSet::from([&regions.primary]);
    for table in spans.iter().filter_map(|(table, _)| *table) {
        match &table.locality {
            TableLocality::Region(home) => homes.extend([home]),
            TableLocality::ByRow(_) => homes.extend(&regions.names),
            TableLocality::PrimaryRegion | TableLocality::Global => {}
        }
    }
    let mut missing = Vec::new();
    for home in homes.into_iter().filter(|_| goal == Survival::Zone) {
        let zones = goal.capacity(nodes_in(&nodes, home).iter(), 1);
        if zones < DOMAINS_MIN {
            missing.push(format!("region {home} needs nodes in {DOMAINS_MIN} zones, and has {zones}"));
        }
    }

    let listings = Vec::from_iter(spans.iter().map(|(_, (start, end))| cluster.ranges(start.clone(), end.clone())));
    let listings: Vec<Vec<RangeView>> = futures::stream::iter(listings).buffered(TABLES_AT_ONCE).try_collect().await?;
    let mut risks: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for ((table, (start, end)), ranges) in spans.iter().zip(listings) {
        let owner = table.map_or("the system ranges".to_owned(), |table| format!("table {}", table.name));
        let is_complete = RangeView::cover(&ranges, start, end);
        let unlisted = (!is_complete).then(|| "the directory lacks ranges of".to_owned());
        for risk in ranges.iter().flat_map(|range| risks_of(range, &nodes, goal)).chain(unlisted) {
            risks.entry(risk).or_default().insert(owner.clone());
        }
    }
    missing.extend(risks.into_iter().map(|(risk, owners)| format!("{risk} {}", Vec::from_iter(owners).join(", "))));
    Ok(missing)
}

/// The failures that would leave a range without a quorum, as the beginnings of clauses.
fn risks_of(range: &RangeView, nodes: &[NodeView], goal: Survival) -> Vec<String> {
    let Some(answering) = &range.live_voters else { return vec!["no leader answers for".to_owned()] };
    let live = nodes
        .iter()
        .filter(|node| node.live && answering.contains(&node.node_id) && range.voters.contains(&node.node_id));
    let live = Vec::from_iter(live.map(NodeView::place));
    if live.len() <= range.voters.len() / 2 {
        return vec!["too few voters are known to be live for".to_owned()];
    }

    let is_critical = |lost: &&Locality| {
        live.iter().filter(|voter| !goal.fail_together(voter, lost)).count() <= range.voters.len() / 2
    };
    let name = |lost: &Locality| match (lost.tier("region"), lost.tier("zone").filter(|_| goal == Survival::Zone)) {
        (Some(region), Some(zone)) => format!("zone {zone} of {region}"),
        (Some(region), None) => format!("region {region}"),
        (None, _) => "the nodes without a region".to_owned(),
    };
    live.iter().filter(is_critical).map(|lost| format!("losing {} would stop", name(lost))).collect()
}

fn nodes_in(nodes: &[NodeView], region: &str) -> Vec<Locality> {
    nodes
        .iter()
        .filter(|node| node.is_active())
        .map(NodeView::place)
        .filter(|place| place.tier("region") == Some(region))
        .collect()
}

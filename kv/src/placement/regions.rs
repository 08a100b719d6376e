//! Zones that have a survival goal: what they can ask of the nodes that exist, and how well a set of voters meets them.
//!
//! A zone that is derived from a locality assumes three nodes in each region. [`Topology::fit`] lowers its numbers to what
//! a smaller cluster can provide, so that placement always has an end. It counts members, live or not: a failure never
//! changes the aim.
//!
//! ```text
//!   nodes by region, home first    SURVIVE ZONE      SURVIVE REGION     RESTRICTED
//!   3 3 3                          VVV  n  n         VV  VV  V          VVV  -  -         V voter, n non-voter
//!   3 1 1                          VVV  n  n         V   V   V          VVV  -  -
//!   1 1 1                          V    V  V         V   V   V          V    -  -
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::locality::Locality;
use crate::zone::{Constraints, Survival, Zone};

/// Weights in [`misfit`]. Each outweighs whatever one move can change in those below it.
const REGION_EXCESS_WEIGHT: usize = 1 << 10;
const CONSTRAINT_WEIGHT: usize = 4;
const STRAY_WEIGHT: usize = 2;

/// Regions whose round trips differ by less count as equally near.
const NEAR_TOLERANCE: Duration = Duration::from_millis(10);

/// The members of the cluster, as one of them sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Topology {
    /// The nodes that are to stay.
    pub staying: Vec<Locality>,
    /// The nodes that are being decommissioned.
    pub leaving: Vec<Locality>,
    /// The region of the node that looks.
    pub own_region: Option<String>,
    /// Its shortest round trip to each region that has answered.
    pub round_trips: BTreeMap<String, Duration>,
    /// The number of voters of a system range, unless its zone asks for more.
    pub system_voters: usize,
}

impl Topology {
    /// The closest that this cluster can come to a zone, once any zone has a survival goal; `None` if it stays as it is.
    pub fn fit(&self, zone: &Zone) -> Option<Zone> {
        let Some(goal) = zone.survival_goal else { return self.fit_unconfigured(zone) };
        Some(match &zone.home_region {
            None => self.fit_system(zone),
            Some(_) if zone.constraints.is_confining() => self.fit_restricted(zone),
            Some(home) => self.fit_regional(zone, home, goal),
        })
    }

    /// New tables begin in ranges of the default zone. Those would spread over the regions anyway, but only slowly.
    fn fit_unconfigured(&self, zone: &Zone) -> Option<Zone> {
        let can_spread = is_unconstrained(zone)
            && zone.num_voters.is_none()
            && regions_of(&Vec::from_iter(&self.staying)).len() >= 3;
        can_spread.then(|| Zone { survival_goal: Some(Survival::Region), ..zone.clone() })
    }

    /// The system ranges survive a region wherever they can, and have a replica in each for the time when it is cut off.
    fn fit_system(&self, zone: &Zone) -> Zone {
        let nodes = Vec::from_iter(self.staying.iter().filter(|node| zone.allows_voter(node)));
        let wanted = zone.voters(self.system_voters).max(self.system_voters);
        let is_unconstrained = is_unconstrained(zone);
        let surviving = surviving_voters(&nodes, wanted)
            .filter(|_| is_unconstrained || zone.survival_goal == Some(Survival::Region));
        let voters = surviving.unwrap_or_else(|| largest_odd(wanted.min(self.staying.len())));

        let mut fitted = Zone { num_voters: Some(voters), ..zone.clone() };
        let mut replicas = zone.num_replicas.unwrap_or(0).min(self.staying.len()).max(voters);
        fitted.survival_goal = Some(if surviving.is_some() { Survival::Region } else { Survival::Zone });
        if is_unconstrained {
            let regions = regions_of(&nodes);
            replicas = replicas.max(regions.len());
            fitted.constraints = one_in_each(&regions);
        }
        Zone { num_replicas: Some(replicas), ..fitted }
    }

    /// Leaving nodes count here, so that decommissioning waits for a replacement instead of lowering the number of replicas.
    fn fit_restricted(&self, zone: &Zone) -> Zone {
        let at_home = self.staying.iter().chain(&self.leaving).filter(|node| zone.constraints.allows(node)).count();
        if at_home == 0 {
            return zone.clone();
        }
        let replicas = zone.voters(at_home).min(at_home);
        Zone { num_replicas: Some(replicas), num_voters: Some(largest_odd(replicas)), ..zone.clone() }
    }

    fn fit_regional(&self, zone: &Zone, home: &str, goal: Survival) -> Zone {
        let nodes = Vec::from_iter(self.staying.iter().filter(|node| zone.constraints.asks_for(node)));
        let regions = regions_of(&nodes);
        let at_home = nodes.iter().filter(|node| node.tier("region") == Some(home)).count();

        let wanted = zone.voters(self.system_voters);
        let surviving = surviving_voters(&nodes, wanted).filter(|_| goal == Survival::Region);
        let voters = surviving.unwrap_or_else(|| largest_odd(wanted.min(self.staying.len())));
        let home_voters = at_home.min(if goal == Survival::Region { (voters / 2).max(1) } else { voters });
        let replicas = voters.max(home_voters + regions.iter().filter(|region| **region != home).count());

        let mut fitted = Zone {
            num_replicas: Some(replicas),
            num_voters: Some(voters),
            constraints: one_in_each(&regions),
            ..zone.clone()
        };
        if home_voters < wanted {
            let mut counts = vec![(format!("+region={home}"), home_voters)];
            if replicas > voters && home_voters <= voters / 2 {
                counts.extend(self.nearest_regions(home, &regions).map(|filter| (filter, 1)));
            }
            fitted.voter_constraints = counted(counts);
        }
        if at_home == 0 {
            fitted.lease_preferences = Default::default();
        }
        fitted
    }

    /// A filter for the regions nearest to home, where a write finds the rest of its quorum. Only nodes at home can tell.
    fn nearest_regions(&self, home: &str, regions: &BTreeSet<&str>) -> Option<String> {
        self.own_region.as_ref().filter(|own| *own == home)?;
        let round_trip =
            |region: &str| self.round_trips.get(region).filter(|_| region != home && regions.contains(region));
        let limit = *regions.iter().filter_map(|region| round_trip(region)).min()? + NEAR_TOLERANCE;

        let all = regions_of(&Vec::from_iter(&self.staying));
        let others = all.into_iter().filter(|region| round_trip(region).is_none_or(|time| *time >= limit));
        Some(Vec::from_iter(others.map(|region| format!("-region={region}"))).join(","))
    }
}

/// How far these voters are from what the zone asks of a range that is to have `target` voters; 0 when they fit.
pub(crate) fn misfit<'l>(
    zone: &Zone,
    voters: impl Iterator<Item = &'l Locality> + Clone,
    target: usize,
    non_voters: usize,
) -> usize {
    let constraints = zone.misfit(voters.clone(), non_voters);
    let Some(goal) = zone.survival_goal else { return constraints };

    let excess = if goal == Survival::Region { goal.excess(voters.clone(), target) } else { 0 };
    let strays = voters.clone().filter(|voter| zone.home_region.is_some() && !zone.constraints.asks_for(voter)).count();
    let in_shared_zones = match goal {
        Survival::Zone if target > 3 => goal.excess(voters, target),
        _ => voters.clone().count() - Survival::Zone.capacity(voters, 1),
    };
    REGION_EXCESS_WEIGHT * excess + CONSTRAINT_WEIGHT * constraints + STRAY_WEIGHT * strays + in_shared_zones
}

/// The most voters, up to `wanted`, that these nodes can hold with no majority in any region.
fn surviving_voters(nodes: &[&Locality], wanted: usize) -> Option<usize> {
    (3..=wanted)
        .step_by(2)
        .filter(|voters| Survival::Region.capacity(nodes.iter().copied(), voters / 2) >= *voters)
        .max()
}

fn is_unconstrained(zone: &Zone) -> bool {
    zone.constraints == Constraints::default() && zone.voter_constraints == Constraints::default()
}

fn regions_of<'l>(nodes: &[&'l Locality]) -> BTreeSet<&'l str> {
    nodes.iter().filter_map(|node| node.tier("region")).collect()
}

fn one_in_each(regions: &BTreeSet<&str>) -> Constraints {
    counted(regions.iter().map(|region| (format!("+region={region}"), 1)).collect())
}

/// Leaves out counts of zero, and regions whose names the notation cannot express. No database can have those.
fn counted(counts: Vec<(String, usize)>) -> Constraints {
    let parse = |entries: &str| Constraints::parse(&format!("{{{entries}}}"));
    let entries =
        counts.iter().map(|(filter, count)| format!("{filter}: {count}")).filter(|entry| parse(entry).is_some());
    parse(&Vec::from_iter(entries).join(",")).unwrap_or_default()
}

fn largest_odd(count: usize) -> usize {
    count.saturating_sub(1) | 1
}

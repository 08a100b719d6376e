//! Which ranges are not placed as their zones say.
//!
//! People wait for this report to become empty. So it first has all nodes read the zones, and it does not pass over a range
//! of which it knows too little.

use std::collections::BTreeMap;

use super::zones::REFRESH_TIMEOUT;
use super::{RangeInfo, Shared};
use crate::api::{KvError, Span};
use crate::descriptor::{RangeDescriptor, ReplicaDescriptor, ReplicaRole};
use crate::liveness::Membership;
use crate::locality::Locality;
use crate::message::{NodeRequestKind, Ping};
use crate::placement::regions::misfit;
use crate::zone::{Zone, Zones};

/// How a range stands with its zone, and what it depends on.
#[derive(Clone, Debug, PartialEq)]
pub struct Conformance {
    /// The range.
    pub descriptor: RangeDescriptor,
    /// What is not as its zone says, a sentence each.
    pub violations: Vec<String>,
    /// The localities without any one of which it has no quorum, given the nodes that live now.
    pub critical_localities: Vec<Locality>,
}

impl Shared {
    /// How the ranges that overlap a span stand with their zones.
    pub(super) async fn conformance_of(&self, span: Span) -> Result<Vec<Conformance>, KvError> {
        let others = self
            .registry
            .nodes()
            .into_iter()
            .filter(|node| *node != self.identity.node_id && self.registry.is_live(*node));
        // A node that does not answer reads them by itself soon.
        let told = others.map(|node| self.ask_node(node, NodeRequestKind::ReadZones(Ping {}), REFRESH_TIMEOUT));
        let told = futures::future::join_all(told);
        let zones = futures::future::join(self.read_zones(), told).await.0?;

        let conformance = |range: RangeInfo| Conformance {
            violations: self.violations(&zones, &range),
            critical_localities: self.critical_localities(&range.descriptor),
            descriptor: range.descriptor,
        };
        let (_, mut next) = crate::keys::bounds(&span);
        let mut ranges = Vec::from_iter(self.measured_ranges(span).await?.into_iter().map(conformance));
        for Conformance { descriptor, violations, .. } in ranges.iter_mut().rev() {
            if !descriptor.end.is_empty() && descriptor.end < next {
                violations.push("the range after it is not in the directory yet".to_owned());
            }
            next = descriptor.start.clone();
        }
        Ok(ranges)
    }

    fn violations(&self, zones: &Zones, range: &RangeInfo) -> Vec<String> {
        let (descriptor, zone) = (&range.descriptor, zones.at(&range.descriptor.start));
        if zones.boundary_in(descriptor).is_some() {
            return vec!["it lies in several zones, and is not split yet".to_owned()];
        }
        let (live, wanted) = (self.live_places(descriptor.voters()), self.voters_wanted(descriptor));
        let mut found = Vec::new();
        if descriptor.lead().is_some() != (zone.global_reads && !crate::keys::is_system(&descriptor.start)) {
            found.push(format!("global_reads = {} has not taken effect yet", zone.global_reads));
        }
        if live.len() != wanted {
            found.push(format!("it has {} live voters, and should have {wanted}", live.len()));
        }
        let (live, wanted) = (self.live_places(descriptor.non_voters()).len(), self.non_voters_wanted(descriptor));
        if live != wanted {
            found.push(format!("it has {live} live non-voters, and should have {wanted}"));
        }
        let voters: Vec<_> = descriptor.voters().copied().collect();
        for (kind, constraints, replicas) in
            [("replica", &zone.constraints, &descriptor.replicas), ("voter", &zone.voter_constraints, &voters)]
        {
            for node in replicas.iter().map(|replica| replica.node_id) {
                if let Some(place) = self.registry.locality(node).filter(|place| !constraints.allows(place)) {
                    found.push(format!("its {kind} on n{node} ({place}) is outside {constraints}"));
                }
            }
            let live = self.live_places(replicas.iter().filter(|replica| replica.role() != ReplicaRole::Learner));
            let shortfalls = constraints.shortfalls(live.iter());
            found.extend(
                shortfalls.map(|(filter, lacking)| format!("it lacks {lacking} of its live {kind}s in {filter}")),
            );
        }
        if let Some(node) = range.leaseholder
            && let Some(place) = self.registry.locality(node).filter(|place| zone.lease_preferences.rank(place) > 0)
        {
            found.push(format!("its lease is on n{node} ({place}), not in the first of {}", zone.lease_preferences));
        }
        if found.is_empty() && zone.survival_goal.is_some() {
            found.extend(self.unfinished_for_goal(zone, range));
        }
        found
    }

    /// What remains to be done for a range with a survival goal, once it has the right numbers of replicas.
    fn unfinished_for_goal(&self, zone: &Zone, range: &RangeInfo) -> Option<String> {
        let descriptor = &range.descriptor;
        let Some(leader) = range.leader else { return Some("it has no leader".to_owned()) };
        if let Some(place) = self.registry.locality(leader).filter(|place| zone.lease_preferences.rank(place) > 0) {
            return Some(format!("its leader is on n{leader} ({place}), not in {}", zone.lease_preferences));
        }
        if let Some(replica) = descriptor.non_voters().find(|replica| range.catching_up.contains(&replica.node_id)) {
            return Some(format!("its non-voter on n{} is catching up", replica.node_id));
        }

        let voters = self.live_places(descriptor.voters());
        let non_voters = descriptor.non_voters().count();
        let present = Some(misfit(zone, voters.iter(), voters.len(), non_voters)).filter(|misfit| *misfit > 0)?;
        let is_free = |node: &u64| {
            self.registry.membership(*node) == Membership::Active
                && descriptor.voters().all(|voter| voter.node_id != *node)
        };
        let free = self.registry.nodes().into_iter().filter(is_free).filter_map(|node| self.registry.locality(node));
        free.filter(|to| zone.allows_voter(to)).find_map(|to| {
            let is_better = |moved: &usize| {
                let after = voters.iter().enumerate().map(|(at, voter)| if at == *moved { &to } else { voter });
                misfit(zone, after, voters.len(), non_voters) < present
            };
            let from = &voters[(0..voters.len()).find(is_better)?];
            Some(format!("its survival goal needs a voter in {to} rather than in {from}"))
        })
    }

    fn critical_localities(&self, range: &RangeDescriptor) -> Vec<Locality> {
        let (live, quorum) = (self.live_places(range.voters()), range.voters().count() / 2 + 1);
        let mut within: BTreeMap<Locality, usize> = BTreeMap::new();
        for Locality { tiers } in &live {
            for depth in 1..=tiers.len() {
                *within.entry(Locality { tiers: tiers[..depth].to_vec() }).or_default() += 1;
            }
        }
        within.into_iter().filter(|(_, voters)| live.len() - voters < quorum).map(|(place, _)| place).collect()
    }

    /// Where those of these replicas stand whose nodes live.
    fn live_places<'r>(&self, replicas: impl Iterator<Item = &'r ReplicaDescriptor>) -> Vec<Locality> {
        let live = replicas.filter(|replica| self.registry.is_live(replica.node_id));
        live.filter_map(|replica| self.registry.locality(replica.node_id)).collect()
    }
}

//! The regions and zones of simulated nodes, and the round trips between regions.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// Virtual time advances in milliseconds, so no round trip is shorter.
const ROUND_TRIP_WITHIN_REGION: Duration = Duration::from_millis(2);

/// Where each node is. Nodes are numbered from 0.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topology {
    regions: Vec<String>,
    /// Each node's index into `regions`, and its zone.
    nodes: Vec<(usize, String)>,
    /// Overrides of the default round trips, by pair of regions, the lower index first.
    round_trips: BTreeMap<(usize, usize), Duration>,
    /// The fraction by which a message may take longer.
    pub(crate) jitter: f64,
}

impl Topology {
    /// Parses words of the form `REGION[/ZONE][*COUNT]`.
    pub(crate) fn parse(text: &str) -> Result<Topology> {
        let mut topology = Topology::default();
        for word in text.split_whitespace() {
            let (place, count) = word.split_once('*').unwrap_or((word, "1"));
            let (region, zone) = place.split_once('/').map_or((place, None), |(region, zone)| (region, Some(zone)));
            for _ in 0..count.parse::<u8>().with_context(|| format!("invalid node count in {word}"))? {
                topology.add_node(region, zone);
            }
        }
        ensure!(!topology.nodes.is_empty(), "a cluster needs at least one node");
        Ok(topology)
    }

    /// Adds a node, by default in a zone of its own.
    pub(crate) fn add_node(&mut self, region: &str, zone: Option<&str>) {
        let index = self.region_index(region).unwrap_or_else(|_| {
            self.regions.push(region.to_owned());
            self.regions.len() - 1
        });
        let letter = ('a'..='z').nth(self.nodes_in(region).len()).unwrap_or('z');
        self.nodes.push((index, zone.map_or_else(|| format!("{region}-{letter}"), str::to_owned)));
    }

    pub(crate) fn set_round_trip(&mut self, one: &str, other: &str, round_trip: Duration) -> Result<()> {
        let (one, other) = (self.region_index(one)?, self.region_index(other)?);
        self.round_trips.insert((one.min(other), one.max(other)), round_trip);
        Ok(())
    }

    fn region_index(&self, region: &str) -> Result<usize> {
        self.regions.iter().position(|known| known == region).with_context(|| format!("unknown region {region}"))
    }

    pub(crate) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// The regions, in the order of their first nodes.
    pub fn regions(&self) -> &[String] {
        &self.regions
    }

    /// A node's region.
    pub fn region_of(&self, node: usize) -> &str {
        &self.regions[self.place(node).0]
    }

    /// The nodes that a region, a zone, a name such as `n1`, or `all` stands for.
    pub fn nodes_in(&self, target: &str) -> Vec<usize> {
        let matches = |node: &usize| {
            ["all", self.region_of(*node), self.place(*node).1.as_str(), format!("n{}", node + 1).as_str()]
                .contains(&target)
        };
        (0..self.nodes.len()).filter(matches).collect()
    }

    /// Nodes that join later repeat the places of the initial ones.
    fn place(&self, node: usize) -> &(usize, String) {
        &self.nodes[node % self.nodes.len()]
    }

    /// A node's `--locality`.
    pub(crate) fn locality(&self, node: usize) -> String {
        format!("region={},zone={}", self.region_of(node), self.place(node).1)
    }

    /// The shortest and longest one-way delay between two nodes.
    pub(crate) fn delay(&self, from: usize, to: usize) -> (Duration, Duration) {
        let (from, to) = (self.place(from).0, self.place(to).0);
        let pair = (from.min(to), from.max(to));
        let default = match pair {
            _ if from == to => ROUND_TRIP_WITHIN_REGION,
            (0, 1) => Duration::from_millis(60),
            (0, 2) => Duration::from_millis(80),
            _ => Duration::from_millis(140),
        };

        let delay = self.round_trips.get(&pair).copied().unwrap_or(default) / 2;
        (delay, delay + delay.mul_f64(self.jitter))
    }
}

//! The layout of a cluster that runs on one machine: its regions and zones, their distances, and the clock error.
//!
//! `meridian demo` and `jepsen cluster` take the same flags for it.

mod duration;
mod latency;

use std::time::Duration;

pub use duration::parse_duration;
pub use latency::Latency;

/// The flags that describe a [`Topology`], apart from the numbers of nodes and regions, whose limits vary.
#[derive(Clone, Debug, clap::Args)]
pub struct TopologyFlags {
    /// Number of zones in each region, from 1 to 26. [default: none, or 3 with --global]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=26))]
    zones: Option<u8>,
    /// Simulated round-trip time between regions. None is added within a region.
    ///
    /// Either one duration, such as `20ms`, or one for each pair of regions, which also names the regions:
    /// `us:eu=80ms,us:asia=150ms,eu:asia=220ms`. [default: 0ms]
    #[arg(long, value_name = "LATENCY")]
    latency: Option<Latency>,
    /// Clock error that each node assumes. A commit waits twice as long. [default: 0ms, or 1ms with --global]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    clock_error: Option<Duration>,
}

impl TopologyFlags {
    /// Fills in the defaults, which with `is_global` are those of [`Topology::global`].
    ///
    /// # Errors
    /// When the numbers contradict the latency matrix.
    pub fn resolve(&self, is_global: bool, nodes: Option<usize>, regions: Option<usize>) -> Result<Topology, String> {
        let default = if is_global { Topology::global() } else { Topology::default() };
        let latency = self.latency.clone().unwrap_or(default.latency);
        let zones = self.zones.unwrap_or(default.zones);

        let named = latency.regions().len();
        let regions = match regions {
            Some(regions) if named > 0 && regions != named => {
                return Err(format!("--regions is {regions}, but the latency matrix has {named} regions"));
            }
            Some(regions) => regions.max(1),
            None if named > 0 => named,
            None => default.regions,
        };

        let nodes = nodes.unwrap_or(if zones > 0 { regions * usize::from(zones) } else { default.nodes.max(named) });
        if nodes < named {
            return Err(format!("--nodes is {nodes}, but each of the {named} regions needs a node"));
        }
        Ok(Topology { nodes, regions, zones, latency, clock_error: self.clock_error.unwrap_or(default.clock_error) })
    }
}

/// Nodes are assigned to the regions in turn, and within a region to its zones in turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topology {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of regions.
    pub regions: usize,
    /// The number of zones in each region, or 0 for localities without a zone.
    pub zones: u8,
    /// The distances between regions.
    pub latency: Latency,
    /// The clock error that each node assumes.
    pub clock_error: Duration,
}

impl Topology {
    /// Nine nodes in three distant regions with three zones each, with well-maintained clocks.
    pub fn global() -> Topology {
        Topology { nodes: 9, regions: 3, zones: 3, latency: Latency::global(), clock_error: Duration::from_millis(1) }
    }
}

impl Default for Topology {
    fn default() -> Topology {
        Topology { nodes: 3, regions: 3, zones: 0, latency: Latency::NONE, clock_error: Duration::ZERO }
    }
}

/// The `--locality` of a region's `nth` node, counted from 0.
pub fn locality(region: &str, nth: usize, zones: u8) -> String {
    match ('a'..='z').take(zones.into()).cycle().nth(nth) {
        Some(zone) => format!("region={region},zone={region}-{zone}"),
        None => format!("region={region}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_FLAGS: TopologyFlags = TopologyFlags { zones: None, latency: None, clock_error: None };

    #[test]
    fn defaults_give_each_zone_a_node() {
        assert_eq!(NO_FLAGS.resolve(false, None, None), Ok(Topology::default()));
        assert_eq!(NO_FLAGS.resolve(true, None, None), Ok(Topology::global()));
        assert_eq!(TopologyFlags { zones: Some(2), ..NO_FLAGS }.resolve(false, None, Some(4)).unwrap().nodes, 8);
        assert_eq!([locality("eu", 3, 2), locality("eu", 3, 0)], ["region=eu,zone=eu-b", "region=eu"]);
    }

    #[test]
    fn numbers_must_fit_the_matrix() {
        assert!(NO_FLAGS.resolve(true, Some(2), None).unwrap_err().contains("--nodes is 2"));
        assert!(NO_FLAGS.resolve(true, None, Some(4)).unwrap_err().contains("--regions is 4"));
    }
}

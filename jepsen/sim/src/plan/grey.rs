//! Grey failures: a node or link that is neither healthy nor dead.

use std::time::Duration;

use clap::ValueEnum;
use clock::Random;

use super::{Fault, Planned, below, milliseconds};

/// A kind of grey failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum GreyFault {
    /// A node's disk hangs.
    DiskStall,
    /// One link is cut, in one direction or both.
    CutLink,
    /// All links have little bandwidth.
    NarrowLink,
}

/// The share of ordinary runs that have each kind among their other faults.
const SHARE: f64 = 0.12;

impl GreyFault {
    /// The kind with this name on the command line.
    pub fn named(name: &str) -> Option<Self> {
        Self::from_str(name, false).ok()
    }

    /// Its name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// A fault of this kind that affects `node`.
    pub fn at(self, node: usize, nodes: usize, random: &Random) -> Fault {
        match self {
            GreyFault::DiskStall if random.chance(0.5) => Fault::LogStall(node),
            GreyFault::DiskStall => Fault::EngineStall(node),
            GreyFault::CutLink => {
                let other = (node + 1 + below(random, nodes - 1)) % nodes;
                let (from, to) = if random.chance(0.5) { (node, other) } else { (other, node) };
                Fault::CutLink(from, to, random.chance(0.5))
            }
            GreyFault::NarrowLink => Fault::NarrowLinks(random.range(250_000, 1_250_000)),
        }
    }
}

/// Adds the grey failures of a seed to its other faults, which they may overlap.
pub(super) fn add_to(plan: &mut Vec<Planned>, seed: u64, nodes: usize, duration: Duration) {
    let half_ms = u64::try_from(duration.as_millis() / 2).unwrap_or(u64::MAX);
    for kind in GreyFault::value_variants() {
        let random = Random::from_seed(seed).fork(&kind.name());
        if random.chance(SHARE) {
            let (at, hold) = (milliseconds(&random, 0, half_ms), milliseconds(&random, half_ms / 4, half_ms));
            let fault = kind.at(below(&random, nodes), nodes, &random);
            plan.push(Planned { number: plan.len(), at, hold, fault });
        }
    }
}

//! The topology and the faults of a regional workload.

use std::time::Duration;

use clock::Random;

use super::{Fault, Planned, below, milliseconds};
use crate::links::Direction;
use crate::topology::Topology;

const REGIONS: [&str; 3] = ["us-east", "us-west", "eu-west"];

/// Three regions at unequal distances. Most clusters are small, because a run's cost grows with its replicas.
pub fn topology(seed: u64) -> Topology {
    let random = Random::from_seed(seed).fork("topology");
    let sizes = match random.range(0, 100) {
        0..60 => [1, 1, 1],
        60..88 => [2, 2, 1],
        88..93 => [3, 1, 1],
        93..97 => [2, 2, 2],
        _ => [3, 3, 3],
    };

    let mut topology = Topology::default();
    for zone in 0..3 {
        for (region, _) in REGIONS.into_iter().zip(sizes).filter(|(_, size)| zone < *size) {
            topology.add_node(region, None);
        }
    }

    let longest_ms = [30, 80, 160][below(&random, 3)];
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        let round_trip = milliseconds(&random, longest_ms / 4, longest_ms);
        topology.set_round_trip(REGIONS[one], REGIONS[other], round_trip).expect("every region has a node");
    }
    topology.jitter = 0.1;
    topology
}

/// Skews all clocks, loses one region after another, and adds faults of single nodes and ranges. The parts of one fault
/// share its number.
pub fn draw(seed: u64, duration: Duration) -> Vec<Planned> {
    let random = Random::from_seed(seed).fork("regional plan");
    let topology = topology(seed);
    let nodes = topology.node_count();

    let mut plan: Vec<Planned> = Vec::new();
    let mut add = |at: Duration, hold: Duration, faults: Vec<Fault>| {
        let number = plan.last().map_or(0, |last| last.number + 1);
        let hold = hold.min(duration.saturating_sub(at));
        plan.extend(faults.into_iter().map(|fault| Planned { number, at, hold, fault }));
    };
    add(Duration::ZERO, Duration::ZERO, (0..nodes).map(|node| extreme_clock(node, &random)).collect());

    let mut at = milliseconds(&random, 1_000, 5_000);
    while at < duration {
        // The longer ones outlast range leases and catalog leases.
        let hold = milliseconds(&random, 200, [1_500, 4_000, 8_000][below(&random, 3)]);
        add(at, hold, region_loss(topology.nodes_in(REGIONS[below(&random, 3)]), &random));
        at += hold + milliseconds(&random, 3_000, 9_000);
    }

    let longest_gap_ms = random.range(1_000, 5_000);
    let mut at = milliseconds(&random, 1, longest_gap_ms);
    while at < duration {
        add(at, milliseconds(&random, 50, 2_000), vec![smaller_fault(nodes, &random)]);
        at += milliseconds(&random, 1, longest_gap_ms);
    }
    plan
}

fn region_loss(nodes: Vec<usize>, random: &Random) -> Vec<Fault> {
    match random.range(0, 6) {
        0 => nodes.into_iter().map(Fault::Kill).collect(),
        1 => nodes.into_iter().map(Fault::PowerLoss).collect(),
        2 => nodes.into_iter().map(Fault::Pause).collect(),
        3 => vec![Fault::CutRegion(nodes, Direction::Both)],
        4 => vec![Fault::CutRegion(nodes, Direction::Outgoing)],
        _ => vec![Fault::CutRegion(nodes, Direction::Incoming)],
    }
}

fn smaller_fault(nodes: usize, random: &Random) -> Fault {
    let node = below(random, nodes);
    match random.range(0, 16) {
        0..5 => Fault::TransferLease(random.next_u64(), random.next_u64()),
        5..7 => Fault::Split(random.next_u64()),
        7..9 => Fault::MergeStorm(random.next_u64()),
        9..12 => extreme_clock(node, random),
        12 => Fault::Kill(node),
        _ => super::fault(below(random, super::KINDS - 1), nodes, random),
    }
}

/// Puts a clock at either end of its bound.
fn extreme_clock(node: usize, random: &Random) -> Fault {
    Fault::Clock(node, if random.chance(0.5) { 1_000 } else { -1_000 }, 0)
}

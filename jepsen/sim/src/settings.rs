//! What a simulated cluster is made from: its size, the numbers of its layers, and how its clients behave.

use std::time::Duration;

use crate::topology::Topology;

/// How a simulated cluster is made.
#[derive(Clone, Debug)]
pub struct SimSettings {
    /// How many nodes found it.
    pub nodes: usize,
    /// Their regions and zones. Without it, each node has a locality of its own, close to the others.
    pub topology: Option<Topology>,
    /// The name of that locality's only tier.
    pub tier: &'static str,
    /// The bound on clock errors; nodes' clocks are skewed within it.
    pub clock_error: Duration,
    /// The numbers of the layers below SQL.
    pub kv: kv::Settings,
    /// How the groups' logs are kept.
    pub groups: raft_groups::GroupConfig,
    /// The numbers of the coordinators.
    pub transactions: txn::Settings,
    /// The numbers of the SQL layer.
    pub sql: sql::SqlSettings,
    /// Transactions that clients begin a simulated second, all together; `None` for as many as they can.
    pub rate: Option<u64>,
    /// How long clients think, at most, before they go on with a transaction.
    pub thinking: Duration,
    /// The share of parallel commits whose coordinator is cut off in the middle.
    pub stalled_commits: f64,
    /// The chance that a storage engine is behind, and keeps a writer waiting, each time that is asked.
    pub stalled_writes: f64,
    /// Whether followers are read at beside the workload.
    pub follower_reads: bool,
    /// What each session asks for first.
    pub prelude: Option<&'static str>,
    /// How far the last of the nodes that found it is from the others, one way.
    pub far: Option<Duration>,
    /// Whether the cluster starts at the previous version and is upgraded during the run.
    pub upgrades: bool,
    /// Whether the workload builds indexes online.
    pub has_backfills: bool,
    /// Whether the monitor looks at all stores a few times a second.
    pub samples_stores: bool,
    /// Whether every write to a node's engine is kept in memory, for checks of what the node has ever stored.
    pub keeps_write_history: bool,
}

impl Default for SimSettings {
    fn default() -> Self {
        SimSettings {
            nodes: 3,
            topology: None,
            tier: "region",
            clock_error: Duration::from_millis(2),
            kv: kv::Settings::default(),
            groups: raft_groups::GroupConfig::default(),
            transactions: txn::Settings::default(),
            sql: sql::SqlSettings::default(),
            rate: Some(20),
            thinking: Duration::ZERO,
            stalled_commits: 0.0,
            stalled_writes: 0.0,
            follower_reads: false,
            prelude: None,
            far: None,
            upgrades: false,
            has_backfills: false,
            samples_stores: true,
            keeps_write_history: false,
        }
    }
}

/// When every run begins: 2023-11-14, so that timestamps look like timestamps.
pub(super) const START_NS: u64 = 1_700_000_000_000_000_000;

//! The statistics of EXPLAIN ANALYZE. A statement executes as usual, and each execution of one of its plans adds its counts.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sql_plan::physical::{NodeId, PlanId, QueryPlan};
use tokio::time::Instant;

/// The statistics of one statement.
#[derive(Default)]
pub struct Profile {
    plans: Mutex<BTreeMap<PlanId, PlanStatistics>>,
    attached: Mutex<Vec<Attached>>,
}

/// The totals of all executions of a plan.
#[derive(Clone, Default)]
pub(crate) struct PlanStatistics {
    pub operators: BTreeMap<NodeId, Statistics>,
    /// Why distributed operators have run at the gateway instead.
    pub flow_failures: BTreeMap<NodeId, String>,
}

/// The queries that a constraint has run for the statement.
#[derive(Clone)]
pub(crate) struct Attached {
    /// Its OID. Names are unique only within a table.
    pub constraint: u32,
    pub label: String,
    /// At least one. Each partition has its own.
    pub plans: Vec<Arc<QueryPlan>>,
    /// The verb, the table and the row count of a referential action.
    pub write: Option<(&'static str, String, u64)>,
}

impl Attached {
    pub fn is(&self, constraint: u32, label: &str) -> bool {
        self.constraint == constraint && self.label == label
    }
}

impl Profile {
    /// Shows a constraint's query below the statement.
    pub fn attach(&self, constraint: u32, label: &str, plan: &Arc<QueryPlan>) {
        let mut attached = self.attached.lock();
        match attached.iter_mut().find(|known| known.is(constraint, label)) {
            Some(known) if known.plans.iter().any(|own| own.id == plan.id) => {}
            Some(known) => known.plans.push(plan.clone()),
            None => {
                attached.push(Attached { constraint, label: label.to_owned(), plans: vec![plan.clone()], write: None })
            }
        }
    }

    /// Counts rows that an action has written. The queries with this label have found them.
    pub fn count_written(&self, constraint: u32, label: &str, verb: &'static str, table: &str, rows: u64) {
        if let Some(attached) = self.attached.lock().iter_mut().find(|known| known.is(constraint, label)) {
            attached.write.get_or_insert_with(|| (verb, table.to_owned(), 0)).2 += rows;
        }
    }

    /// Counts runs of a plan that is one filtered scan, and was executed without operators.
    pub(crate) fn count_scan(&self, plan: &QueryPlan, loops: usize, rows_read: usize, rows: usize, took: Duration) {
        let read = Statistics { rows_read: rows_read as u64, ..Statistics::default() };
        self.add(plan.id, [(plan.root.id, runs(loops as u32, rows as u64, took)), (plan.root.unfiltered().1.id, read)]);
    }

    /// Counts a run of a plan's mutation.
    pub(crate) fn count_mutation(&self, plan: &QueryPlan, rows_written: u64, returned: u64, took: Duration) {
        self.add(plan.id, [(plan.root.unmapped().1.id, Statistics { rows_written, ..runs(1, returned, took) })]);
    }

    pub(crate) fn of_plan(&self, plan: PlanId) -> PlanStatistics {
        self.plans.lock().get(&plan).cloned().unwrap_or_default()
    }

    pub(crate) fn attached(&self) -> Vec<Attached> {
        self.attached.lock().clone()
    }

    fn add(&self, plan: PlanId, operators: impl IntoIterator<Item = (NodeId, Statistics)>) {
        let mut plans = self.plans.lock();
        for (id, statistics) in operators {
            plans.entry(plan).or_default().operators.entry(id).or_default().add(statistics);
        }
    }
}

fn runs(loops: u32, rows: u64, took: Duration) -> Statistics {
    Statistics { loops, rows, until_first: took, total: took, ..Statistics::default() }
}

/// The counts of one execution, by operator. They reach the profile at the latest when this is dropped.
pub(crate) struct Recorder {
    profile: Arc<Profile>,
    plan: PlanId,
    operators: BTreeMap<NodeId, Statistics>,
}

impl Recorder {
    pub fn new(profile: Arc<Profile>, plan: PlanId) -> Self {
        Recorder { profile, plan, operators: BTreeMap::new() }
    }

    pub fn publish(&mut self, flow_failures: &BTreeMap<NodeId, String>) {
        self.profile.add(self.plan, std::mem::take(&mut self.operators));
        if !flow_failures.is_empty() {
            self.profile.plans.lock().entry(self.plan).or_default().flow_failures.clone_from(flow_failures);
        }
    }
}

impl Deref for Recorder {
    type Target = BTreeMap<NodeId, Statistics>;

    fn deref(&self) -> &Self::Target {
        &self.operators
    }
}

impl DerefMut for Recorder {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.operators
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.publish(&BTreeMap::new());
    }
}

/// Reads the clock only for a statement that has a profile.
pub(crate) struct Stopwatch(Option<Instant>);

impl Stopwatch {
    #[allow(clippy::disallowed_methods, reason = "shown to the user, decides nothing")]
    pub fn start(profile: &Option<Arc<Profile>>) -> Self {
        Stopwatch(profile.as_ref().map(|_| Instant::now()))
    }

    pub fn elapsed(&self) -> Duration {
        self.0.map(|begun| begun.elapsed()).unwrap_or_default()
    }
}

/// What an operator did, over all the times that it ran.
#[derive(Clone, Copy, Default)]
pub(crate) struct Statistics {
    pub loops: u32,
    pub rows: u64,
    /// Of a scan, before its conditions.
    pub rows_read: u64,
    /// Of those, how many came from the column cache.
    pub rows_cached: u64,
    /// How many threads a parallel scan had; at the top of what DataFusion executes, how many its joins and aggregates had.
    pub workers: usize,
    /// Of a distributed scan: how many flows ran on other nodes, and how much they sent.
    pub remote_flows: usize,
    pub bytes_received: u64,
    /// At the top of a distributed plan: the most nodes that ran it at once, and the bytes that passed between them.
    pub nodes: usize,
    pub bytes_exchanged: u64,
    /// Of a row operator that continued in DataFusion: after how many input rows.
    pub overflowed_after: Option<usize>,
    /// Of a mutation.
    pub rows_written: u64,
    pub until_first: Duration,
    pub total: Duration,
}

impl Statistics {
    pub fn count(&mut self, is_first: bool, rows: usize, took: Duration) {
        self.loops = self.loops.saturating_add(is_first.into());
        self.rows += rows as u64;
        self.until_first += took * u32::from(is_first);
        self.total += took;
    }

    /// Takes back one loop and its rows, but not its time.
    pub fn uncount(&mut self, rows: usize) {
        self.loops = self.loops.saturating_sub(1);
        self.rows = self.rows.saturating_sub(rows as u64);
    }

    fn add(&mut self, other: Statistics) {
        *self = Statistics {
            loops: self.loops.saturating_add(other.loops),
            rows: self.rows + other.rows,
            rows_read: self.rows_read + other.rows_read,
            rows_cached: self.rows_cached + other.rows_cached,
            remote_flows: self.remote_flows + other.remote_flows,
            bytes_received: self.bytes_received + other.bytes_received,
            bytes_exchanged: self.bytes_exchanged + other.bytes_exchanged,
            rows_written: self.rows_written + other.rows_written,
            until_first: self.until_first + other.until_first,
            total: self.total + other.total,
            workers: self.workers.max(other.workers),
            nodes: self.nodes.max(other.nodes),
            overflowed_after: self.overflowed_after.or(other.overflowed_after),
        };
    }
}

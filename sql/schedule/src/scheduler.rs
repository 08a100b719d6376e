//! The loop in which every node reads the schedules, and one advances them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use kv_types::version::Feature;
use parking_lot::Mutex;
use sql_backup::Node;
use sql_catalog::FIRST_USER_ID;
use sql_catalog::backup_proofs::{self, BackupProof};
use sql_error::SqlError;
use sql_error::stack::contained_async;
use txn::TxnOptions;

use crate::poll::{POLL_MAX, POLL_MIN, is_in_charge};
use crate::schedule::Schedule;
use crate::timetable::{self, Timetable};
use crate::{step, store};

/// A node's scheduler.
pub struct Scheduler {
    node: Arc<Node>,
    state: Mutex<State>,
}

/// The cluster's backups, as of a node's last poll.
#[derive(Clone, Debug, Default)]
pub struct BackupHealth {
    /// The age of the newest successful backup, scheduled or not.
    pub age: Option<Duration>,
    /// The number of schedules whose latest run failed, or whose next is an hour late.
    pub failing_schedules: u64,
    /// The name of each database, and the age of its newest proven backup if it has one. Empty built-in ones are left out.
    pub proven_ages: Vec<(String, Option<Duration>)>,
}

#[derive(Default)]
struct State {
    /// The schedules that have a task on this node.
    stepping: BTreeSet<u64>,
    last_success_ns: Option<u64>,
    /// `None` until the first poll.
    proofs: Option<BTreeMap<u32, BackupProof>>,
    failing_schedules: u64,
}

impl Scheduler {
    /// Starts the loop, which runs until the scheduler is dropped.
    pub fn start(node: &Arc<Node>) -> Arc<Scheduler> {
        let scheduler = Arc::new(Scheduler { node: node.clone(), state: Mutex::default() });
        node.database.tasks().spawn("backup schedules", run(Arc::downgrade(&scheduler)));
        scheduler
    }

    /// Starts the jobs of a timetable at their times. Its name is stored.
    pub fn follow(&self, name: &'static str, timetable: Arc<dyn Timetable>) {
        self.node.database.tasks().spawn("timetable", timetable::follow(Arc::downgrade(&self.node), name, timetable));
    }

    /// The metrics. The age keeps growing while the node cannot poll.
    pub fn health(&self) -> BackupHealth {
        let state = self.state.lock();
        let times = state.last_success_ns.zip(self.node.database.now().ok());
        let age = times.map(|(then_ns, now)| Duration::from_nanos(now.wall_ns.saturating_sub(then_ns)));
        let proven_ages = state.proofs.as_ref().map(|proofs| self.proven_ages(proofs)).unwrap_or_default();
        BackupHealth { age, failing_schedules: state.failing_schedules, proven_ages }
    }

    fn proven_ages(&self, proofs: &BTreeMap<u32, BackupProof>) -> Vec<(String, Option<Duration>)> {
        let Ok(now) = self.node.database.now() else { return Vec::new() };
        let age = |proof: &BackupProof| Duration::from_nanos(now.wall_ns.saturating_sub(proof.backup_ns));

        let catalog = self.node.manager.current();
        let has_objects = |id: u32| {
            let mut schemas = catalog.schemas().filter(|schema| schema.database_id == id);
            schemas.any(|schema| !catalog.is_temporary(schema.id) && catalog.contents_of(schema.id).next().is_some())
        };
        let databases = catalog.databases().filter(|database| database.id >= FIRST_USER_ID || has_objects(database.id));
        databases.map(|database| (database.name.clone(), proofs.get(&database.id).map(age))).collect()
    }

    /// Returns the time until the next poll.
    async fn poll(self: &Arc<Self>) -> Result<Duration, SqlError> {
        let database = &self.node.database;
        let now = database.now()?;
        let transaction = database.begin(TxnOptions { as_of: Some(now), ..TxnOptions::default() })?;
        transaction.set_non_blocking(true);
        let schedules = store::list(&transaction).await?;
        let last_success_ns = sql_backup::last_success_ns(&transaction).await?;
        let proofs = backup_proofs::list(database).await?;

        let mut state = self.state.lock();
        state.proofs = Some(proofs);
        state.last_success_ns = last_success_ns;
        state.failing_schedules = schedules.iter().filter(|schedule| schedule.is_failing(now.wall_ns)).count() as u64;
        drop(state);
        if !is_in_charge(&self.node) {
            return Ok(POLL_MAX);
        }

        let next_ns = schedules.iter().filter_map(Schedule::due_ns).min().unwrap_or(u64::MAX);
        for schedule in schedules {
            if schedule.due_ns().is_some_and(|due_ns| due_ns <= now.wall_ns) {
                self.spawn_step(schedule);
            }
        }
        Ok(Duration::from_nanos(next_ns.saturating_sub(now.wall_ns)).clamp(POLL_MIN, POLL_MAX))
    }

    /// Each schedule has its own task, so that a slow destination delays no other.
    fn spawn_step(self: &Arc<Self>, schedule: Schedule) {
        if !self.state.lock().stepping.insert(schedule.id) {
            return;
        }

        let scheduler = self.clone();
        self.node.database.tasks().spawn("backup schedule", async move {
            if let Err(error) = contained_async(0, Box::pin(step::take(&scheduler.node, &schedule))).await {
                tracing::info!(schedule = schedule.id, %error, "failed to update a backup schedule; retrying");
            }
            scheduler.state.lock().stepping.remove(&schedule.id);
        });
    }
}

async fn run(scheduler: Weak<Scheduler>) {
    let mut pause = POLL_MAX;
    loop {
        tokio::time::sleep(pause).await;
        let Some(scheduler) = scheduler.upgrade() else { return };
        if scheduler.node.cluster.require(Feature::BACKUP).is_ok() {
            match scheduler.poll().await {
                Ok(next) => pause = next,
                Err(error) => tracing::debug!(%error, "failed to poll for backup schedules"),
            }
        }
    }
}

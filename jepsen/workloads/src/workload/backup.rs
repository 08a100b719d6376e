//! Backups beside writes, COPY, TRUNCATE and DDL, which are then restored into a new cluster.
//!
//! ```text
//!   first cluster:  clients and faults ─▶ verify the files ─▶ draw ten covered times ─▶ fingerprints AS OF each
//!   new cluster:    for each time: RESTORE ─▶ compare fingerprints ─▶ CHECK TABLE ─▶ insert
//! ```
//!
//! The runner starts the new cluster and calls [`check_restores`]. All nodes of both must share one `nodelocal` root.

mod operations;
mod points;
mod restores;
mod state;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Load, Workload, clients};
use crate::checker::Verdict;
use crate::client::{Database, Failure, run_anywhere, split};
use crate::history::{History, Kind, Recorder};
use operations::Operations;

pub use restores::check_restores;

/// The workload's name.
pub const NAME: &str = "backup";

/// A valid history has so many acknowledged operations of each kind.
const REQUIRED: [(&str, usize); 6] =
    [(operations::FULL, 1), (operations::INCREMENTAL, 3), ("write", 10), ("copy", 1), ("truncate", 1), ("ddl", 2)];

/// How much longer than asked clients may work to get there.
const OVERTIME: Duration = Duration::from_secs(120);

/// See the module.
#[derive(Debug, Default)]
pub struct Backups {
    seed: AtomicU64,
    /// When the tables were ready, in microseconds since 1970.
    ready_us: AtomicU64,
}

#[async_methods]
impl Workload for Backups {
    fn name(&self) -> &'static str {
        NAME
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        run_anywhere(database, &format!("{}; {}", state::DROP_TABLES, state::CREATE_TABLES)).await?;
        split(database, "accounts", state::ACCOUNTS / 2).await?;
        // Nothing is written between these two keys, so incremental backups have a range to skip.
        split(database, "accounts", state::ACCOUNTS * 2).await?;
        split(database, "accounts", state::ACCOUNTS * 3).await?;
        self.ready_us.store(state::first_number(&run_anywhere(database, state::NOW_US).await?), Ordering::Relaxed);
        Ok(())
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        self.seed.store(load.seed, Ordering::Relaxed);
        let operations = Operations::new(load.seed, self.ready_us.load(Ordering::Relaxed));

        let end = Instant::now() + load.duration;
        let is_over =
            || Instant::now() >= end && (end.elapsed() > OVERTIME || shortfall(&recorder.history()).is_none());
        clients::work_until(&operations, database, load, recorder, &is_over).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        let (seed, ready_us) = (self.seed.load(Ordering::Relaxed), self.ready_us.load(Ordering::Relaxed));
        let record = |kind, value, error| recorder.record(kind, u64::from(u32::MAX), clients::FINAL_READ, value, error);

        record(Kind::Invoke, Value::Null, None);
        match points::draw(database, &recorder.history(), seed, ready_us).await {
            Ok(points) => record(Kind::Ok, json!(points), None),
            Err(error) => record(Kind::Fail, Value::Null, Some(format!("{error:#}"))),
        }
    }

    fn check(&self, history: &History) -> Verdict {
        let mut verdict = Verdict::on(history);
        clients::require_final_read(history, &mut verdict);
        if let Some(shortfall) = shortfall(history) {
            verdict.cannot_tell(shortfall);
        }

        for event in history.events() {
            let Some(error) = &event.error else { continue };
            if event.f == clients::FINAL_READ {
                verdict.found("unusable backups", error.as_str(), vec![event.index]);
            } else if ["0A", "42601", "XX"].iter().any(|class| error.starts_with(class)) {
                verdict.found("unexpected error", format!("{} {}: {error}", event.f, event.value), vec![event.index]);
            }
        }
        verdict
    }
}

fn shortfall(history: &History) -> Option<String> {
    REQUIRED.into_iter().find_map(|(f, least)| {
        let count = history.events().iter().filter(|event| event.kind == Kind::Ok && event.f == f).count();
        (count < least).then(|| format!("too few {f} operations succeeded: {count} of {least}"))
    })
}

//! The workloads that record a history, and their checks.

use std::path::Path;

use anyhow::{Result, ensure};
use jepsen_workloads::history::{Event, Kind, Recorder};
use jepsen_workloads::report;
use jepsen_workloads::workload::{Load, Workload};

use super::activities::is_outage;
use crate::database::ProcessDatabase;

/// The operations that wait for a job. The workloads pause and cancel jobs, so these can fail or time out without a fault.
const JOB_OPERATIONS: [&str; 3] = ["batch", "change", "reindex"];

/// A workload with its history.
pub(super) struct Recorded {
    pub workload: Box<dyn Workload>,
    pub load: Load,
    pub recorder: Recorder,
}

impl Recorded {
    /// The number of events so far.
    pub fn position(&self) -> usize {
        self.recorder.history().events().len()
    }

    /// What is wrong with the events since a position, if no fault was held.
    pub fn problem_since(&self, position: usize) -> Option<String> {
        let history = self.recorder.history();
        problem_in(&history.events()[position..]).map(|problem| format!("{}: {problem}", self.workload.name()))
    }

    /// Makes the final reads, checks the history, and writes its report.
    pub async fn check(&self, database: &ProcessDatabase, directory: &Path) -> Result<String> {
        self.workload.finish(database, &self.recorder).await;
        let (name, history) = (self.workload.name(), self.recorder.history());
        let verdict = self.workload.check(&history);
        report::write(&directory.join(name), name, &history, &verdict)?;
        ensure!(verdict.is_valid(), "{verdict}");
        Ok(verdict.to_string())
    }
}

fn problem_in(events: &[Event]) -> Option<&str> {
    let short = events.iter().filter(|event| !JOB_OPERATIONS.contains(&event.f.as_str()));
    let outage = short.filter_map(|event| event.error.as_deref()).find(|error| is_outage(error));
    outage.or_else(|| events.iter().all(|event| event.kind != Kind::Ok).then_some("no success"))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn problem(errors: &[Option<&str>]) -> Option<String> {
        let recorder = Recorder::new();
        for error in errors {
            let kind = if error.is_some() { Kind::Fail } else { Kind::Ok };
            recorder.record(kind, 0, "write", Value::Null, error.map(str::to_owned));
        }
        problem_in(recorder.history().events()).map(str::to_owned)
    }

    #[test]
    fn a_calm_needs_a_success_and_no_outage() {
        assert_eq!(problem(&[Some("40001: conflict"), Some("23505: duplicate"), None]), None);
        assert_eq!(problem(&[Some("40001: conflict")]).unwrap(), "no success");
        assert_eq!(problem(&[None, Some("40003: unknown")]).unwrap(), "40003: unknown");
        assert_eq!(problem(&[None, Some("connection: closed")]).unwrap(), "connection: closed");
    }
}

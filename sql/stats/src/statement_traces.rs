//! The latest statement traces of a node.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use traces::SpanRecord;

const TRACES_MAX: usize = 1_000;
/// About 15 MB.
const SPANS_MAX: usize = 50_000;

/// A traced statement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceSummary {
    /// 32 hexadecimal digits.
    #[serde(rename = "id")]
    pub id: String,
    /// The gateway.
    #[serde(rename = "node_id")]
    pub node_id: u64,
    /// The session's process ID.
    #[serde(rename = "backend_pid")]
    pub backend_pid: u32,
    /// The role that logged in.
    #[serde(rename = "user_id")]
    pub user_id: u32,
    /// Its name.
    #[serde(rename = "user")]
    pub user: String,
    /// The session's database.
    #[serde(rename = "database")]
    pub database: String,
    /// Since the Unix epoch.
    #[serde(rename = "started_micros")]
    pub started_micros: i64,
    /// How long it took.
    #[serde(rename = "duration_micros")]
    pub duration_micros: u64,
    /// Its text without constants. `None` if it could not be parsed, and for the commit at the end of a pipeline.
    #[serde(rename = "statement")]
    pub statement: Option<String>,
    /// The SQLSTATE, if it failed.
    #[serde(rename = "error_code")]
    pub error_code: Option<String>,
}

/// A traced statement with its spans.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatementTrace {
    /// The statement.
    #[serde(rename = "summary")]
    pub summary: TraceSummary,
    /// In depth-first order.
    #[serde(rename = "spans")]
    pub spans: Vec<SpanRecord>,
}

type Exporter = Box<dyn Fn(Arc<StatementTrace>) + Send + Sync>;

/// Keeps traces until newer ones need their room.
#[derive(Default)]
pub struct Traces {
    kept: Mutex<Kept>,
    exporter: OnceLock<Exporter>,
}

#[derive(Default)]
struct Kept {
    traces: VecDeque<Arc<StatementTrace>>,
    spans: usize,
}

impl Traces {
    /// Also hands each later trace to `exporter`, which must not block. Only the first call has an effect.
    pub fn export_to(&self, exporter: Exporter) {
        self.exporter.get_or_init(|| exporter);
    }

    /// Adds the newest trace.
    pub fn record(&self, trace: Arc<StatementTrace>) {
        if let Some(export) = self.exporter.get() {
            export(trace.clone());
        }

        let mut kept = self.kept.lock();
        kept.spans += trace.spans.len();
        kept.traces.push_back(trace);
        while (kept.traces.len() > TRACES_MAX || kept.spans > SPANS_MAX)
            && let Some(oldest) = kept.traces.pop_front()
        {
            kept.spans -= oldest.spans.len();
        }
    }

    /// All traces, without their spans.
    pub(crate) fn summaries(&self) -> Vec<StatementTrace> {
        let traces = self.kept.lock().traces.clone();
        traces.iter().map(|trace| StatementTrace { summary: trace.summary.clone(), spans: Vec::new() }).collect()
    }

    pub(crate) fn find(&self, id: u128) -> Option<StatementTrace> {
        let id = format!("{id:032x}");
        self.kept.lock().traces.iter().find(|trace| trace.summary.id == id).map(|trace| (**trace).clone())
    }
}

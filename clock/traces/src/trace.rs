//! Starts and finishes traces, and joins their parts from other tasks and nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tracing::Span;

use crate::SpanRecord;
use crate::recorder::{self, CARRIER, Parent, TARGET, with_recorder};
use crate::recording::{Finished, ROOT_ID, Recording};

/// A trace that is being recorded. Dropping it discards it.
pub struct Trace {
    recording: Arc<Recording>,
    root: Span,
}

impl Trace {
    /// Starts a trace on a node.
    pub fn start(node_id: u64) -> Trace {
        let recording = Arc::new(Recording::new(node_id));
        recorder::push(Parent { id: recording.next_id(), recording: recording.clone(), start_micros: 0 });
        let root = with_recorder(|| tracing::info_span!(target: TARGET, CARRIER));
        recorder::pop();
        Trace { recording, root }
    }

    /// The span with which to instrument the traced work.
    pub fn span(&self) -> Span {
        self.root.clone()
    }

    /// The time since it started.
    pub fn elapsed(&self) -> Duration {
        Duration::from_micros(self.recording.elapsed_micros())
    }

    /// Ends the trace, and names its root. Spans that are still open are left out.
    pub fn finish(self, name: &str) -> Finished {
        self.recording.finish(SpanRecord {
            id: ROOT_ID,
            node_id: self.recording.node_id,
            name: name.to_owned(),
            duration_micros: self.recording.elapsed_micros(),
            ..SpanRecord::default()
        })
    }
}

impl Drop for Trace {
    fn drop(&mut self) {
        self.recording.stop();
    }
}

/// A span with which to instrument another task, so that its spans become children of the current one. The current span
/// does not wait for that task.
#[inline]
pub fn inherited() -> Span {
    crate::span!(CARRIER)
}

/// A span within which nothing is recorded.
pub fn suspended() -> Span {
    if recorder::is_recording() { Trace::start(0).span() } else { Span::none() }
}

/// Adds the finished trace that another node has answered with as a child of the current span, which times the request.
///
/// The nodes' clocks are not compared: the child is centred within the time that the current span has taken so far.
pub fn attach(spans: Vec<SpanRecord>) {
    let Some((root, parent)) = spans.first().and_then(|root| Some((root, recorder::current()?))) else { return };
    let waited_micros = parent.recording.elapsed_micros() - parent.start_micros;
    let offset_micros = parent.start_micros + waited_micros.saturating_sub(root.duration_micros) / 2;

    let mut ids = BTreeMap::new();
    for span in spans {
        let (id, parent_id) = (parent.recording.next_id(), ids.get(&span.parent_id).copied().unwrap_or(parent.id));
        ids.insert(span.id, id);
        let start_micros = span.start_micros.saturating_add(offset_micros);
        parent.recording.add(SpanRecord { id, parent_id, start_micros, ..span });
    }
}

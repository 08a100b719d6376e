//! A job's checkpoint.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use txn::Span;

/// The point from which a job resumes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// The current phase, as users see it.
    #[serde(rename = "phase")]
    pub phase: String,
    /// The spans whose effects are durable.
    #[serde(rename = "spans")]
    pub spans: SpanSet,
    /// Rows processed in this phase.
    #[serde(rename = "done")]
    pub done: u64,
    /// Estimated rows in this phase; 0 if unknown.
    #[serde(rename = "total")]
    pub total: u64,
    /// State that only the job's kind interprets.
    #[serde(rename = "state")]
    pub state: serde_json::Value,
    /// The shortcomings of the job's result. They are kept if it succeeds.
    #[serde(rename = "warnings", default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A set of keys, as sorted spans `[start, end)` that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpanSet(Vec<(Vec<u8>, Vec<u8>)>);

impl SpanSet {
    /// Adds the keys of a span.
    pub fn insert(&mut self, span: &Span) {
        let (start, end) = kv_types::keys::bounds(span);
        if start >= end {
            return;
        }

        let first = self.0.partition_point(|(_, known_end)| known_end[..] < start[..]);
        let last = self.0.partition_point(|(known_start, _)| known_start[..] <= end[..]);
        let touching = self.0.drain(first..last);
        let merged = touching.fold((start.to_vec(), end.to_vec()), |all, one| (all.0.min(one.0), all.1.max(one.1)));
        self.0.insert(first, merged);
    }

    /// The parts of a span that are not in the set, in key order.
    pub fn missing(&self, within: &Span) -> Vec<Span> {
        let (mut position, end) = kv_types::keys::bounds(within);
        let mut gaps = Vec::new();
        for (known_start, known_end) in self.0.iter().take_while(|(start, _)| start[..] < end[..]) {
            if position[..] < known_start[..] {
                gaps.push(Span { start: position.clone(), end: Bytes::copy_from_slice(known_start) });
            }
            position = position.max(Bytes::copy_from_slice(known_end));
        }

        if position < end {
            gaps.push(Span { start: position, end });
        }
        gaps
    }
}

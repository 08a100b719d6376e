//! The finished spans of one trace, in bounded memory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::SpanRecord;

pub(crate) const ROOT_ID: u32 = 1;

/// A trace that reaches this many spans drops the shorter half, and all later spans that are as short.
pub(crate) const SPANS_MAX: usize = 2_000;

/// The result of a trace.
#[derive(Debug)]
pub struct Finished {
    /// In depth-first order, with siblings by their start. The root is first.
    pub spans: Vec<SpanRecord>,
    /// How many short spans were dropped because there were too many.
    pub omitted: u64,
}

pub(crate) struct Recording {
    pub node_id: u64,
    started: Instant,
    next_id: AtomicU32,
    is_finished: AtomicBool,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    spans: Vec<SpanRecord>,
    duration_micros_min: u64,
    omitted: u64,
}

impl Recording {
    pub fn new(node_id: u64) -> Self {
        let (next_id, is_finished) = (AtomicU32::new(ROOT_ID), AtomicBool::new(false));
        Recording { node_id, started: Instant::now(), next_id, is_finished, kept: Mutex::default() }
    }

    pub fn elapsed_micros(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    pub fn next_id(&self) -> u32 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    pub fn is_finished(&self) -> bool {
        self.is_finished.load(Ordering::Relaxed)
    }

    pub fn add(&self, span: SpanRecord) {
        let mut kept = self.kept.lock();
        if self.is_finished() {
            return;
        }
        if span.duration_micros < kept.duration_micros_min {
            kept.omitted += 1;
            return;
        }

        kept.spans.push(span);
        if kept.spans.len() == SPANS_MAX {
            kept.spans.sort_by_key(|span| Reverse(span.duration_micros));
            kept.duration_micros_min = kept.spans[SPANS_MAX / 2].duration_micros + 1;
            kept.spans.truncate(SPANS_MAX / 2);
            kept.omitted += (SPANS_MAX / 2) as u64;
        }
    }

    /// Stops recording. Background tasks may hold the recording much longer, so it keeps no spans.
    pub fn stop(&self) -> (Vec<SpanRecord>, u64) {
        let mut kept = self.kept.lock();
        self.is_finished.store(true, Ordering::Relaxed);
        (std::mem::take(&mut kept.spans), kept.omitted)
    }

    /// Stops recording, and arranges the spans under `root`.
    pub fn finish(&self, root: SpanRecord) -> Finished {
        let (mut recorded, omitted) = self.stop();
        let ids = BTreeSet::from_iter(recorded.iter().map(|span| span.id));
        recorded.sort_by_key(|span| Reverse((span.start_micros, span.id)));

        let mut children = BTreeMap::<u32, Vec<SpanRecord>>::new();
        for span in recorded {
            // The parent may be unfinished or omitted.
            let parent_id = if ids.contains(&span.parent_id) { span.parent_id } else { ROOT_ID };
            children.entry(parent_id).or_default().push(SpanRecord { parent_id, ..span });
        }

        let (mut spans, mut pending) = (Vec::new(), vec![root]);
        while let Some(span) = pending.pop() {
            pending.extend(children.remove(&span.id).unwrap_or_default());
            spans.push(span);
        }
        Finished { spans, omitted }
    }
}

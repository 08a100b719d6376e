//! The subscriber that turns `tracing` spans into records.
//!
//! `tracing-subscriber`'s registry works only as the default subscriber, and keeps a span open as long as it has children.
//! Here a statement's background work must not lengthen the statement.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use parking_lot::{Mutex, MutexGuard};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Metadata, Subscriber};

use crate::recording::{ROOT_ID, Recording};
use crate::{Attribute, SpanRecord};

/// The target of all recorded spans.
pub const TARGET: &str = "statement_trace";

/// The name of a span that only carries its parent into another task, and is not recorded itself.
pub(crate) const CARRIER: &str = "task";

const SHARDS: usize = 64;

/// Created by the first trace, so that a process without traces has only its logging subscriber.
static RECORDER: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(Recorder));
static NEXT_HANDLE: AtomicU64 = AtomicU64::new(1);
static OPEN: [Mutex<BTreeMap<u64, OpenSpan>>; SHARDS] = [const { Mutex::new(BTreeMap::new()) }; SHARDS];

thread_local! {
    static ENTERED: RefCell<Vec<Parent>> = const { RefCell::new(Vec::new()) };
    /// The length of `ENTERED`, which is cheaper to read because it has no destructor.
    static DEPTH: Cell<usize> = const { Cell::new(0) };
}

/// The span under which new spans are recorded.
#[derive(Clone)]
pub(crate) struct Parent {
    pub recording: Arc<Recording>,
    pub id: u32,
    pub start_micros: u64,
}

struct OpenSpan {
    handles: usize,
    as_parent: Parent,
    /// `None` for a carrier.
    record: Option<SpanRecord>,
}

/// Whether the calling code runs within an unfinished trace.
#[inline]
pub fn is_recording() -> bool {
    DEPTH.get() > 0 && is_unfinished()
}

#[cold]
fn is_unfinished() -> bool {
    ENTERED.with_borrow(|entered| entered.last().is_some_and(|parent| !parent.recording.is_finished()))
}

/// Makes a span with the recorder as its subscriber.
#[cold]
pub fn with_recorder(make: impl FnOnce() -> tracing::Span) -> tracing::Span {
    tracing::dispatcher::with_default(&RECORDER, make)
}

pub(crate) fn current() -> Option<Parent> {
    ENTERED.with_borrow(|entered| entered.last().cloned())
}

pub(crate) fn push(parent: Parent) {
    ENTERED.with_borrow_mut(|entered| entered.push(parent));
    DEPTH.set(DEPTH.get() + 1);
}

pub(crate) fn pop() {
    ENTERED.with_borrow_mut(Vec::pop);
    DEPTH.set(DEPTH.get() - 1);
}

fn shard(handle: &Id) -> MutexGuard<'static, BTreeMap<u64, OpenSpan>> {
    OPEN[handle.into_u64() as usize % SHARDS].lock()
}

fn with_open<T>(handle: &Id, read: impl FnOnce(&mut OpenSpan) -> T) -> T {
    read(shard(handle).get_mut(&handle.into_u64()).expect("a span is open while it has a handle"))
}

struct Recorder;

impl Subscriber for Recorder {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == TARGET
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::INFO)
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let parent = current().expect("spans are made only within a trace");
        let name = span.metadata().name();
        let open = if name == CARRIER {
            OpenSpan { handles: 1, as_parent: parent, record: None }
        } else {
            let Parent { recording, id: parent_id, .. } = parent;
            let (id, node_id, start_micros) = (recording.next_id(), recording.node_id, recording.elapsed_micros());
            let mut record =
                SpanRecord { id, parent_id, node_id, name: name.to_owned(), start_micros, ..SpanRecord::default() };
            span.record(&mut Fields(&mut record.attributes));
            OpenSpan { handles: 1, as_parent: Parent { recording, id, start_micros }, record: Some(record) }
        };

        let handle = Id::from_u64(NEXT_HANDLE.fetch_add(1, Ordering::Relaxed));
        shard(&handle).insert(handle.into_u64(), open);
        handle
    }

    fn record(&self, handle: &Id, values: &Record<'_>) {
        let mut attributes = Vec::new();
        values.record(&mut Fields(&mut attributes));
        with_open(handle, |open| open.record.as_mut().map(|record| record.attributes.extend(attributes)));
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, _: &Event<'_>) {}

    fn enter(&self, handle: &Id) {
        push(with_open(handle, |open| open.as_parent.clone()));
    }

    fn exit(&self, _: &Id) {
        pop();
    }

    fn clone_span(&self, handle: &Id) -> Id {
        with_open(handle, |open| open.handles += 1);
        handle.clone()
    }

    fn try_close(&self, handle: Id) -> bool {
        let is_last = with_open(&handle, |open| {
            open.handles -= 1;
            open.handles == 0
        });
        let closed = is_last.then(|| shard(&handle).remove(&handle.into_u64())).flatten();
        if let Some(OpenSpan { as_parent: Parent { recording, .. }, record: Some(record), .. }) = closed {
            debug_assert_ne!(record.id, ROOT_ID, "the root is a carrier");
            recording.add(SpanRecord { duration_micros: recording.elapsed_micros() - record.start_micros, ..record });
        }
        is_last
    }
}

struct Fields<'a>(&'a mut Vec<Attribute>);

impl Visit for Fields<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.push(Attribute { name: field.name().to_owned(), value: value.to_owned() });
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

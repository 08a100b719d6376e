//! Latches: what isolates overlapping requests of one range from each other while they run.
//!
//! ```text
//!   acquire ─▶ enter all spans at once, under the next sequence number ─▶ wait for every conflicting one before it
//!   guard dropped ─▶ leave ─▶ those behind go on
//! ```
//!
//! A request waits only for requests that came before it, so latches cannot deadlock, and nobody overtakes. A
//! read at a timestamp below a write's does not conflict with it: whichever runs first, the read
//! does not see the write, and the write stays above the read.
//!
//! That ends when the write is [acknowledged](LatchGuard::acknowledge). From then on a read below it may be one of its own transaction,
//! or one for which it is uncertain, and has to find it.
//!
//! The keys of a large batch stay together in a sorted list, which is entered and left as a whole.
//!
//! Invariant: `latch_isolation` (no two conflicting guards are held at once). The module knows nothing of
//! transactions or locks.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// From so many latches on, those on single keys are kept as a list.
const LISTED_MIN: usize = 64;

/// Until so many are held, latches on single keys stand among those on spans: to look through a few costs less than to keep a tree.
const UNSORTED_MAX: usize = 8;

/// What is done under a latch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LatchAccess {
    /// Reading at a timestamp: what is written above it does not matter.
    Read(Timestamp),
    /// Writing at or above a timestamp: who reads below it does not matter.
    Write(Timestamp),
}

impl LatchAccess {
    fn conflicts(self, other: LatchAccess) -> bool {
        match (self, other) {
            (LatchAccess::Read(_), LatchAccess::Read(_)) => false,
            (LatchAccess::Read(read), LatchAccess::Write(write))
            | (LatchAccess::Write(write), LatchAccess::Read(read)) => write <= read,
            (LatchAccess::Write(_), LatchAccess::Write(_)) => true,
        }
    }
}

/// A span to latch: `[start, end)`, or the one key `start` when `end` is `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LatchSpan {
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive; an empty one stands for the end of the keyspace.
    pub end: Option<Bytes>,
    /// What is done there.
    pub access: LatchAccess,
}

/// Everything of a range, whatever its bounds are by then: no writer beside, while readers go on.
pub(crate) fn whole() -> Vec<LatchSpan> {
    vec![LatchSpan::span(Bytes::new(), Bytes::new(), LatchAccess::Write(Timestamp::MAX))]
}

impl LatchSpan {
    /// The latch on one key.
    pub fn key(key: Bytes, access: LatchAccess) -> Self {
        LatchSpan { start: key, end: None, access }
    }

    /// The latch on `[start, end)`.
    pub fn span(start: Bytes, end: Bytes, access: LatchAccess) -> Self {
        LatchSpan { start, end: Some(end), access }
    }

    fn contains(&self, key: &[u8]) -> bool {
        match &self.end {
            None => self.start == key,
            Some(end) => self.start <= key && (end.is_empty() || key < &end[..]),
        }
    }

    fn overlaps(&self, other: &LatchSpan) -> bool {
        match (&self.end, &other.end) {
            (None, _) => other.contains(&self.start),
            (_, None) => self.contains(&other.start),
            (Some(end), Some(other_end)) => {
                (end.is_empty() || other.start < *end) && (other_end.is_empty() || self.start < *other_end)
            }
        }
    }
}

/// Says once that a guard is gone.
#[derive(Debug, Default)]
struct Released {
    is_acknowledged: AtomicBool,
    done: AtomicBool,
    notify: Notify,
}

impl Released {
    /// The access that a newcomer has to be taken for, to know whether it waits for this guard.
    fn met_by(&self, access: LatchAccess) -> LatchAccess {
        match access {
            // Not the last timestamp: a latch on that is in no reader's way.
            LatchAccess::Read(read) if self.is_acknowledged.load(Ordering::Acquire) => {
                LatchAccess::Read(read.max(Timestamp::MAX.prev()))
            }
            _ => access,
        }
    }

    fn set(&self) {
        self.done.store(true, Ordering::Release);
        self.notify.notify_waiters();
    }

    async fn wait(&self) {
        clock::wait_for(&self.notify, || self.done.load(Ordering::Acquire).then_some(())).await;
    }
}

#[derive(Debug)]
struct Held {
    sequence: u64,
    access: LatchAccess,
    released: Arc<Released>,
}

#[derive(Debug)]
struct HeldSpan {
    sequence: u64,
    span: LatchSpan,
    released: Arc<Released>,
}

/// Latches on single keys, in their order.
#[derive(Debug)]
struct HeldList {
    sequence: u64,
    keys: Arc<Vec<LatchSpan>>,
    released: Arc<Released>,
}

impl HeldList {
    fn conflicts(&self, span: &LatchSpan, access: LatchAccess) -> bool {
        within(&self.keys, span).any(|key| key.access.conflicts(access))
    }
}

/// The latches of a sorted list whose keys lie in a span.
fn within<'a>(keys: &'a [LatchSpan], span: &'a LatchSpan) -> impl Iterator<Item = &'a LatchSpan> {
    let from = keys.partition_point(|key| key.start < span.start);
    keys[from..].iter().take_while(|key| span.contains(&key.start))
}

/// Whether two sorted lists have a pair of latches on one key whose accesses conflict.
fn lists_conflict(
    mut held: &[LatchSpan],
    mut wanted: &[LatchSpan],
    conflict: impl Fn(LatchAccess, LatchAccess) -> bool,
) -> bool {
    while let (Some(one), Some(other)) = (held.first(), wanted.first()) {
        match one.start.cmp(&other.start) {
            std::cmp::Ordering::Less => held = skip_to(held, &other.start),
            std::cmp::Ordering::Greater => wanted = skip_to(wanted, &one.start),
            std::cmp::Ordering::Equal => {
                let mut on_key = held.iter().take_while(|key| key.start == other.start);
                if on_key.any(|key| conflict(key.access, other.access)) {
                    return true;
                }
                wanted = &wanted[1..];
            }
        }
    }
    false
}

/// Skips the latches below a key, by an exponential search.
fn skip_to<'a>(keys: &'a [LatchSpan], start: &Bytes) -> &'a [LatchSpan] {
    let mut bound = 1;
    while keys.get(bound).is_some_and(|key| key.start < *start) {
        bound *= 2;
    }
    &keys[keys[..bound.min(keys.len())].partition_point(|key| key.start < *start)..]
}

#[derive(Debug, Default)]
struct Inner {
    last_sequence: u64,
    points: BTreeMap<Bytes, Vec<Held>>,
    spans: Vec<HeldSpan>,
    lists: Vec<HeldList>,
}

/// The latches of one range.
#[derive(Debug, Default)]
pub struct Latches {
    inner: Mutex<Inner>,
}

/// Latches entered, and held once [`LatchGuard::ready`] has returned; dropping leaves them.
#[derive(Debug)]
pub struct LatchGuard {
    latches: Arc<Latches>,
    sequence: u64,
    /// Those that are not in a list.
    spans: Vec<LatchSpan>,
    list: Option<Arc<Vec<LatchSpan>>>,
    released: Arc<Released>,
    before: Vec<Arc<Released>>,
}

impl Latches {
    /// Enters all spans at once. They are held only once the guard is [ready](LatchGuard::ready).
    pub fn enter(self: &Arc<Self>, mut spans: Vec<LatchSpan>) -> LatchGuard {
        let list = (spans.len() >= LISTED_MIN).then(|| {
            let wide = spans.extract_if(.., |span| span.end.is_some()).collect();
            spans.sort_by(|one, other| one.start.cmp(&other.start));
            Arc::new(std::mem::replace(&mut spans, wide))
        });
        let list = list.filter(|keys| !keys.is_empty());
        let released = Arc::new(Released::default());
        let mut before = Vec::new();
        let mut inner = self.inner.lock();
        inner.last_sequence += 1;
        let sequence = inner.last_sequence;
        for span in &spans {
            inner.collect_conflicts(span, &mut before);
        }
        inner.collect_list_conflicts(listed(list.as_ref()), &mut before);
        inner.lists.extend(list.clone().map(|keys| HeldList { sequence, keys, released: released.clone() }));
        for span in &spans {
            inner.insert(sequence, span, &released);
        }
        drop(inner);
        LatchGuard { latches: self.clone(), sequence, spans, list, released, before }
    }

    /// Returns once all who write now have left. Nobody waits for it.
    pub async fn wait_for_writers(&self) {
        let mut writers = Vec::new();
        let all = LatchSpan::span(Bytes::new(), Bytes::new(), LatchAccess::Read(Timestamp::MAX));
        self.inner.lock().collect_conflicts(&all, &mut writers);
        for released in writers {
            released.wait().await;
        }
    }

    /// Whether no guard is entered.
    pub fn is_idle(&self) -> bool {
        let inner = self.inner.lock();
        inner.points.is_empty() && inner.spans.is_empty() && inner.lists.is_empty()
    }
}

fn listed(list: Option<&Arc<Vec<LatchSpan>>>) -> &[LatchSpan] {
    list.map_or(&[], |keys| keys)
}

impl Inner {
    fn collect_conflicts(&self, span: &LatchSpan, before: &mut Vec<Arc<Released>>) {
        let mut add = |held: &Held| {
            if held.access.conflicts(held.released.met_by(span.access)) {
                before.push(held.released.clone());
            }
        };
        match &span.end {
            None => self.points.get(&span.start).into_iter().flatten().for_each(&mut add),
            Some(end) => {
                let upper = if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(end.clone()) };
                if end.is_empty() || span.start < *end {
                    let range = (Bound::Included(span.start.clone()), upper);
                    self.points.range(range).flat_map(|(_, held)| held).for_each(&mut add);
                }
            }
        }
        for held in &self.spans {
            if held.span.access.conflicts(held.released.met_by(span.access)) && held.span.overlaps(span) {
                before.push(held.released.clone());
            }
        }
        let lists = self.lists.iter().filter(|list| list.conflicts(span, list.released.met_by(span.access)));
        before.extend(lists.map(|list| list.released.clone()));
    }

    /// The same for a sorted list. Held latches are looked up in the list, so its length hardly matters.
    fn collect_list_conflicts(&self, keys: &[LatchSpan], before: &mut Vec<Arc<Released>>) {
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return };
        let mut add = |span: &LatchSpan, released: &Arc<Released>| {
            if within(keys, span).any(|key| span.access.conflicts(released.met_by(key.access))) {
                before.push(released.clone());
            }
        };
        for (key, all) in self.points.range(first.start.clone()..=last.start.clone()) {
            all.iter().for_each(|held| add(&LatchSpan::key(key.clone(), held.access), &held.released));
        }
        self.spans.iter().for_each(|held| add(&held.span, &held.released));

        for list in &self.lists {
            if lists_conflict(&list.keys, keys, |held, wanted| held.conflicts(list.released.met_by(wanted))) {
                before.push(list.released.clone());
            }
        }
    }

    fn insert(&mut self, sequence: u64, span: &LatchSpan, released: &Arc<Released>) {
        let released = released.clone();
        if span.end.is_some() || self.spans.len() < UNSORTED_MAX {
            self.spans.push(HeldSpan { sequence, span: span.clone(), released });
        } else {
            let held = Held { sequence, access: span.access, released };
            self.points.entry(span.start.clone()).or_default().push(held);
        }
    }

    fn remove(&mut self, sequence: u64, spans: &[LatchSpan]) {
        self.lists.retain(|list| list.sequence != sequence);
        self.spans.retain(|held| held.sequence != sequence);
        for span in spans.iter().filter(|span| span.end.is_none()) {
            if let Some(held) = self.points.get_mut(&span.start) {
                held.retain(|held| held.sequence != sequence);
                if held.is_empty() {
                    self.points.remove(&span.start);
                }
            }
        }
    }

    /// Whether an earlier guard than `sequence` conflicts; what `latch_isolation` denies of a ready one.
    fn has_earlier_conflict(&self, sequence: u64, span: &LatchSpan) -> bool {
        let on_points = self.points.get(&span.start).into_iter().flatten();
        on_points.filter(|held| held.sequence < sequence).any(|held| held.access.conflicts(span.access))
            || self
                .spans
                .iter()
                .filter(|held| held.sequence < sequence)
                .any(|held| held.span.access.conflicts(span.access) && held.span.overlaps(span))
            || self.lists.iter().any(|list| list.sequence < sequence && list.conflicts(span, span.access))
    }
}

impl LatchGuard {
    /// Returns once every conflicting guard entered before is gone.
    pub async fn ready(&mut self) {
        for released in std::mem::take(&mut self.before) {
            released.wait().await;
        }
        if cfg!(debug_assertions) {
            let inner = self.latches.inner.lock();
            let mut spans = self.spans.iter().chain(listed(self.list.as_ref()));
            let conflict = spans.any(|span| inner.has_earlier_conflict(self.sequence, span));
            assert!(!conflict, "latch_isolation: a conflicting guard entered before is still held");
        }
    }

    /// Its writes are about to be acknowledged, though the engine lacks them: readers who come from now on wait, whatever their timestamp.
    pub fn acknowledge(&self) {
        self.released.is_acknowledged.store(true, Ordering::Release);
    }

    /// Whether nothing stands before it, so that [`LatchGuard::ready`] returns at once.
    pub fn is_uncontended(&self) -> bool {
        self.before.iter().all(|released| released.done.load(Ordering::Acquire))
    }
}

impl Drop for LatchGuard {
    fn drop(&mut self) {
        self.latches.inner.lock().remove(self.sequence, &self.spans);
        // Only who came while it was entered can wait for it, and has a reference.
        if Arc::strong_count(&self.released) > 1 {
            self.released.set();
        }
    }
}

#[cfg(test)]
mod tests;

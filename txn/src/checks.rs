//! What the checks of constraints have read, in a transaction whose other reads are not verified.
//!
//! Each is read at a timestamp of its own, and verified from there up to the commit timestamp. So constraints are kept as if all
//! transactions were serializable, whatever else they see:
//!
//! ```text
//!   T1 finds parent p at 10, and writes a child         T2 deletes p, and finds no child at 11
//!   whoever commits later verifies its check first, and meets the other's write
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{KeyValue, Refresh, Span};

use crate::spans::SpanSet;

/// What an entry costs besides its keys.
const ENTRY_BYTES: usize = 128;

/// The room for exact checks: about 200,000 short keys. Condensed ones conflict with the writers of the keys in between.
const EXACT_BYTES_MAX: usize = 32 << 20;

/// How many searches may take turns and still have one entry each.
const INTERLEAVED_WATCHES: usize = 64;

/// The condition of a search. The commit fails only if another transaction has made a searched key match it.
pub struct Watch {
    /// Tests a row or an index entry.
    pub test: Box<dyn Fn(&KeyValue) -> Relevance + Send + Sync>,
    /// The memory that `test` holds.
    pub bytes: usize,
}

/// The result of [`Watch::test`].
#[derive(Debug)]
pub enum Relevance {
    /// The search is not about it.
    Unrelated,
    /// The search would have returned it.
    Matches,
    /// The row with this key decides.
    Row(Bytes),
    /// It cannot be tested, so any write to the searched spans fails the commit.
    Unknown,
}

/// Where a check was read, and for which writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Checked {
    /// The timestamp up to which it is known to hold.
    pub at: Timestamp,
    /// It is undone with the write of this number; 0: never.
    pub sequence: u32,
}

/// The spans that one search has read, each with the timestamp up to which it is unchanged.
#[derive(Clone)]
pub(crate) struct Watched {
    pub watch: Arc<Watch>,
    pub spans: Vec<(Span, Timestamp)>,
    sequence: u32,
}

/// A transaction's checks.
#[derive(Default)]
pub(crate) struct Checks {
    /// By whether only deletions count.
    exact: BTreeMap<(bool, Span), Checked>,
    /// The keys of `exact`, oldest first.
    added: Vec<(bool, Span)>,
    pub watched: Vec<Watched>,
    bytes: usize,
    /// Those that there was no room for: wider than what was read, and from the earliest of their timestamps.
    condensed: BTreeMap<bool, (SpanSet, Timestamp)>,
}

impl Checks {
    pub fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.condensed.is_empty() && self.watched.is_empty()
    }

    /// Takes in a read. Where the same was read before, what was concluded then must hold still.
    pub fn insert(&mut self, span: Span, checked: Checked, only_deletions: bool, cap_bytes: usize) {
        let (bytes, key) = (cost(&span), (only_deletions, span));
        if let Some(known) = self.exact.get_mut(&key) {
            *known = Checked { at: known.at.min(checked.at), sequence: known.sequence.min(checked.sequence) };
        } else if self.bytes + bytes <= EXACT_BYTES_MAX {
            self.bytes += bytes;
            self.added.push(key.clone());
            self.exact.insert(key, checked);
        } else {
            let (spans, from) = self.condensed.entry(only_deletions).or_insert((SpanSet::default(), checked.at));
            *from = checked.at.min(*from);
            spans.insert(key.1, cap_bytes);
        }
    }

    /// Adds a span that a search has read. If there is no room, every write in it counts.
    pub fn watch(&mut self, watch: &Arc<Watch>, span: Span, checked: Checked, cap_bytes: usize) {
        let mut recent = self.watched.iter().enumerate().rev().take(INTERLEAVED_WATCHES);
        let known = recent.find(|(_, known)| Arc::ptr_eq(&known.watch, watch)).map(|(at, _)| at);
        let bytes = cost(&span) + if known.is_some() { 0 } else { watch.bytes };
        if self.bytes + bytes > EXACT_BYTES_MAX {
            return self.insert(span, checked, false, cap_bytes);
        }

        self.bytes += bytes;
        let Checked { at, sequence } = checked;
        match known {
            Some(known) => self.watched[known].spans.push((span, at)),
            None => self.watched.push(Watched { watch: watch.clone(), spans: vec![(span, at)], sequence }),
        }
    }

    /// Drops the checks of the writes above a sequence number. Returns whether an exact one was among them.
    pub fn drop_above(&mut self, sequence: u32) -> bool {
        while let Some(Watched { watch, spans, .. }) = self.watched.pop_if(|last| last.sequence > sequence) {
            self.bytes -= watch.bytes + spans.iter().map(|(span, _)| cost(span)).sum::<usize>();
        }

        let before = self.added.len();
        while let Some(key) = self.added.pop_if(|key| self.exact[&*key].sequence > sequence) {
            self.bytes -= cost(&key.1);
            self.exact.remove(&key);
        }
        self.added.len() < before
    }

    /// The requests which show that all but the watched spans hold at a timestamp.
    pub fn refreshes(&self, to: Timestamp) -> Vec<Refresh> {
        let exact = self.exact.iter().map(|((only_deletions, span), from)| (span.clone(), from.at, *only_deletions));
        let condensed = self.condensed.iter().flat_map(|(only_deletions, (spans, from))| {
            spans.to_sorted().into_iter().map(|span| (span, *from, *only_deletions))
        });
        let due = exact.chain(condensed).filter(|(_, from, _)| *from < to);
        due.map(|(span, from, only_deletions)| Refresh { span, from, only_deletions, locked_at: None }).collect()
    }

    /// [`Checks::refreshes`] have succeeded, and those of the watched spans too if they `are_unchanged`.
    pub fn hold_at(&mut self, to: Timestamp, are_unchanged: bool) {
        let watched = self.watched.iter_mut().filter(|_| are_unchanged).flat_map(|watched| &mut watched.spans);
        let exact = self.exact.values_mut().map(|checked| &mut checked.at);
        for from in exact.chain(self.condensed.values_mut().map(|(_, from)| from)).chain(watched.map(|(_, from)| from))
        {
            *from = to.max(*from);
        }
    }
}

impl Watched {
    /// The requests which show that the spans of searches are unchanged up to a timestamp.
    pub fn refreshes(all: &[Watched], to: Timestamp) -> Vec<Refresh> {
        let mut due = Vec::from_iter(all.iter().flat_map(|one| &one.spans).filter(|(_, from)| *from < to).cloned());
        due.sort_unstable();
        due.dedup_by(|later, earliest| later.0 == earliest.0);
        due.into_iter().map(|(span, from)| Refresh { span, from, ..Refresh::default() }).collect()
    }
}

fn cost(span: &Span) -> usize {
    ENTRY_BYTES + span.start.len() + span.end.len()
}

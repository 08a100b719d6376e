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

use clock::Timestamp;
use kv_types::api::{Refresh, Span};

use crate::spans::SpanSet;

/// What an entry costs besides its keys.
const ENTRY_BYTES: usize = 96;

/// The separate room for absent rivals: about 250,000 short keys.
const RIVAL_BYTES_MAX: usize = 32 << 20;

/// Spans, each with the timestamp up to which it is known to hold.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    /// By whether only deletions count.
    exact: BTreeMap<(bool, Span), Timestamp>,
    bytes: usize,
    rival_bytes: usize,
    /// Those that there was no room for, likewise: wider than what was read, and from the earliest of their timestamps.
    condensed: BTreeMap<bool, (SpanSet, Timestamp)>,
}

impl Checks {
    pub fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.condensed.is_empty()
    }

    /// Takes in a read. Where the same was read before, what was concluded then must hold still.
    pub fn insert(&mut self, span: Span, at: Timestamp, only_deletions: bool, cap_bytes: usize) {
        let (bytes, key) = (ENTRY_BYTES + span.start.len() + span.end.len(), (only_deletions, span));
        if let Some(from) = self.exact.get_mut(&key) {
            *from = at.min(*from);
        } else if self.bytes + bytes <= cap_bytes {
            self.bytes += bytes;
            self.exact.insert(key, at);
        } else {
            let (spans, from) = self.condensed.entry(only_deletions).or_insert((SpanSet::default(), at));
            *from = at.min(*from);
            spans.insert(key.1, cap_bytes);
        }
    }

    /// Adds an absent [rival](crate::Rival). A large insert has many, between keys that others write.
    pub fn insert_rival(&mut self, span: Span, at: Timestamp, cap_bytes: usize) {
        self.rival_bytes += ENTRY_BYTES + span.start.len();
        if self.rival_bytes > RIVAL_BYTES_MAX {
            return self.insert(span, at, false, cap_bytes);
        }
        let from = self.exact.entry((false, span)).or_insert(at);
        *from = at.min(*from);
    }

    /// What shows that all of them hold at a timestamp.
    pub fn refreshes(&self, to: Timestamp) -> Vec<Refresh> {
        let exact = self.exact.iter().map(|((only_deletions, span), from)| (span.clone(), *from, *only_deletions));
        let condensed = self.condensed.iter().flat_map(|(only_deletions, (spans, from))| {
            spans.to_sorted().into_iter().map(|span| (span, *from, *only_deletions))
        });
        let due = exact.chain(condensed).filter(|(_, from, _)| *from < to);
        due.map(|(span, from, only_deletions)| Refresh { span, from, only_deletions, locked_at: None }).collect()
    }

    /// All of them were shown to hold at a timestamp.
    pub fn hold_at(&mut self, to: Timestamp) {
        let known = self.exact.values_mut().chain(self.condensed.values_mut().map(|(_, from)| from));
        known.for_each(|from| *from = to.max(*from));
    }
}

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
use shortcuts::Shortcut;

use crate::spans::SpanSet;

/// What an entry costs besides its keys.
const ENTRY_BYTES: usize = 128;

/// The room for exact checks: about 200,000 short keys. Condensed ones are outdated by writes of the keys in between.
const EXACT_BYTES_MAX: usize = 32 << 20;

/// Why a span was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CheckKind {
    /// To look for rows that would break a constraint. Any write outdates it.
    Search,
    /// To find a key that must exist. Only a deletion outdates it.
    Existence,
    /// For a fence, or a statement that had to leave its snapshot. Any write outdates it, and it cannot be repeated.
    Snapshot,
}

/// Where a check was read, and for which writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Checked {
    /// The timestamp up to which it is known to hold.
    pub at: Timestamp,
    /// It is undone with the write of this number; 0: never.
    pub sequence: u32,
}

/// A transaction's checks.
#[derive(Default)]
pub(crate) struct Checks {
    exact: BTreeMap<(CheckKind, Span), Checked>,
    /// The keys of `exact`, oldest first.
    added: Vec<(CheckKind, Span)>,
    bytes: usize,
    /// Those that there was no room for: wider than what was read, and from the earliest of their timestamps.
    condensed: BTreeMap<CheckKind, (SpanSet, Timestamp)>,
}

impl Checks {
    pub fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.condensed.is_empty()
    }

    /// Takes in a read. Where the same was read before, what was concluded then must hold still.
    pub fn insert(&mut self, span: Span, checked: Checked, kind: CheckKind, cap_bytes: usize) {
        let (bytes, key) = (cost(&span), (kind, span));
        if let Some(known) = self.exact.get_mut(&key) {
            *known = Checked { at: known.at.min(checked.at), sequence: known.sequence.min(checked.sequence) };
        } else if self.bytes + bytes <= EXACT_BYTES_MAX
            && !Shortcut::CondensedChecks.is_taken_at(self.added.len(), usize::MAX)
        {
            self.bytes += bytes;
            self.added.push(key.clone());
            self.exact.insert(key, checked);
        } else {
            let (spans, from) = self.condensed.entry(kind).or_insert((SpanSet::default(), checked.at));
            *from = checked.at.min(*from);
            spans.insert(key.1, cap_bytes);
        }
    }

    /// Drops the checks of the writes above a sequence number. Returns whether an exact one was among them.
    pub fn drop_above(&mut self, sequence: u32) -> bool {
        let before = self.added.len();
        while let Some(key) = self.added.pop_if(|key| self.exact[&*key].sequence > sequence) {
            self.bytes -= cost(&key.1);
            self.exact.remove(&key);
        }
        self.added.len() < before
    }

    /// The requests which show that the checks of some kinds hold at a timestamp.
    pub fn refreshes(&self, to: Timestamp, is_wanted: fn(CheckKind) -> bool) -> Vec<Refresh> {
        let exact = self.exact.iter().map(|((kind, span), from)| (span.clone(), from.at, *kind));
        let condensed = self
            .condensed
            .iter()
            .flat_map(|(kind, (spans, from))| spans.to_sorted().into_iter().map(|span| (span, *from, *kind)));
        let due = exact.chain(condensed).filter(|(_, from, kind)| *from < to && is_wanted(*kind));
        due.map(|(span, from, kind)| Refresh {
            span,
            from,
            only_deletions: kind == CheckKind::Existence,
            locked_at: None,
        })
        .collect()
    }

    /// Notes that all checks hold at a timestamp.
    pub fn hold_at(&mut self, to: Timestamp) {
        let exact = self.exact.values_mut().map(|checked| &mut checked.at);
        for from in exact.chain(self.condensed.values_mut().map(|(_, from)| from)) {
            *from = to.max(*from);
        }
    }
}

fn cost(span: &Span) -> usize {
    ENTRY_BYTES + span.start.len() + span.end.len()
}

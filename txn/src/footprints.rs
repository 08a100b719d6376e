//! The keys that concurrent statements of one transaction have read and written.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

/// The most key bytes that are tracked. Large statements batch their own requests.
const BYTES_MAX: usize = 2 << 20;
/// The size of an entry besides its keys.
const ENTRY_BYTES: usize = 96;

/// How a statement uses a key.
pub(crate) enum Access<'k> {
    Get,
    /// Reads up to this key, exclusive.
    Scan(&'k Bytes),
    Write,
}

/// Accesses by the position of their statement.
#[derive(Debug, Default)]
pub(crate) struct Footprints {
    reads: Vec<(Bytes, Bound<Bytes>, usize)>,
    /// The first statement that writes each key.
    writes: BTreeMap<Bytes, usize>,
    bytes: usize,
    /// The first statement that is known to need sequential execution.
    rejected: Option<usize>,
}

impl Footprints {
    /// Records an access. Returns `false` if there is no room for it.
    pub fn record(&mut self, statement: usize, key: &Bytes, access: Access<'_>) -> bool {
        self.bytes += ENTRY_BYTES + key.len();
        match access {
            _ if self.bytes > BYTES_MAX => return false,
            Access::Get => self.reads.push((key.clone(), Bound::Included(key.clone()), statement)),
            Access::Scan(end) if key < end => self.reads.push((key.clone(), Bound::Excluded(end.clone()), statement)),
            Access::Scan(_) => {}
            Access::Write => {
                let first = self.writes.entry(key.clone()).or_insert(statement);
                let other = *first;
                *first = other.min(statement);
                if other != statement {
                    self.reject(other.max(statement));
                }
            }
        }
        true
    }

    /// Marks a statement as one that must run after those before it.
    pub fn reject(&mut self, statement: usize) {
        self.rejected = Some(self.rejected.unwrap_or(statement).min(statement));
    }

    /// The first statement that was rejected, or that shares a written key with an earlier one.
    pub fn first_dependent(&self) -> Option<usize> {
        let conflicts = self.reads.iter().flat_map(|(start, end, reader)| {
            let written = self.writes.range::<Bytes, _>((Bound::Included(start), end.as_ref()));
            written.filter(move |(_, writer)| *writer != reader).map(move |(_, writer)| *writer.max(reader))
        });
        conflicts.chain(self.rejected).min()
    }
}

//! Forward cursors that seek with an iterator which an earlier cursor has left.
//!
//! Making an iterator costs several times as much as a short scan. Its upper bound cannot change, so a reused one is bounded by the
//! end of its index, and the cursor compares keys with its own end. Beyond that end, the iterator could step over any number of
//! tombstones. It therefore gives up after a few, and the cursor continues with an iterator of its own. Keys under a
//! range tombstone do not count for that, but those are compacted soon.

use kv_engine::{Cursor, EngineError};
use kv_types::keys;
use rocksdb::{DBRawIterator, ErrorKind};
use shortcuts::Shortcut;

use super::{RocksCursor, RocksReader, read_options};
use crate::engine::database::Family;

/// Stepping over this many hidden entries costs about as much as a new iterator.
const SKIPPED_ENTRIES_MAX: u64 = 64;

/// The iterators that a snapshot keeps. Each pins a block of every sorted run.
const IDLE_ITERATORS_MAX: usize = 16;

/// An iterator over the keys below `index_end`.
pub(super) struct IndexIterator {
    index_end: Vec<u8>,
    iterator: DBRawIterator<'static>,
}

pub(super) struct ReusedCursor<'a> {
    reader: &'a RocksReader,
    state: State<'a>,
    /// The start of the span, and after the first step the last key that was returned.
    position: Vec<u8>,
    end: Vec<u8>,
    has_started: bool,
}

enum State<'a> {
    Reused(IndexIterator),
    Bounded(RocksCursor<'a>),
    Ended,
}

impl<'a> ReusedCursor<'a> {
    /// `None` unless the span lies in one index.
    pub fn new(reader: &'a RocksReader, start: &[u8], end: &[u8]) -> Option<Self> {
        // Escaped zeros can give another prefix than the index's. Any bound is right that is not below the span's end.
        let (.., columns) = keys::decode_index_prefix(start)?;
        let index_end = keys::prefix_end(&start[..start.len() - columns.len()]);
        if end.is_empty() || end > &index_end[..] || !Shortcut::ReusedIterators.is_taken() {
            return None;
        }

        let mut idle = reader.idle_scans.lock();
        let found = idle.iter().rposition(|idle| idle.index_end == index_end).map(|at| idle.remove(at));
        drop(idle);
        let iterator = found.unwrap_or_else(|| {
            let mut options = read_options(&reader.snapshot);
            options.set_total_order_seek(true);
            options.set_iterate_upper_bound(index_end.to_vec());
            options.set_max_skippable_internal_keys(SKIPPED_ENTRIES_MAX);
            let iterator = reader.rocksdb.raw_iterator_cf_opt(reader.database.family(Family::Rows), options);
            IndexIterator { index_end: index_end.to_vec(), iterator }
        });

        let state = State::Reused(iterator);
        Some(ReusedCursor { reader, state, position: start.to_vec(), end: end.to_vec(), has_started: false })
    }

    /// Hands the iterator back to the snapshot.
    fn release(&mut self) {
        if let State::Reused(iterator) = std::mem::replace(&mut self.state, State::Ended) {
            let mut idle = self.reader.idle_scans.lock();
            if idle.len() == IDLE_ITERATORS_MAX {
                idle.remove(0);
            }
            idle.push(iterator);
        }
    }
}

impl Cursor for ReusedCursor<'_> {
    fn advance(&mut self) -> Result<bool, EngineError> {
        let iterator = match &mut self.state {
            State::Reused(IndexIterator { iterator, .. }) => iterator,
            State::Bounded(cursor) => return cursor.advance(),
            State::Ended => return Ok(false),
        };

        let had_started = std::mem::replace(&mut self.has_started, true);
        if had_started {
            iterator.next()
        } else {
            iterator.seek(&self.position)
        }
        let status = match iterator.key() {
            Some(key) if key < &self.end[..] => {
                key.clone_into(&mut self.position);
                return Ok(true);
            }
            Some(_) => Ok(()),
            None => iterator.status(),
        };

        let Err(error) = status else {
            self.release();
            return Ok(false);
        };
        self.state = State::Ended;
        if error.kind() != ErrorKind::Incomplete {
            return Err(self.reader.database.error(&error));
        }

        self.position.extend(had_started.then_some(0));
        if self.position < self.end {
            self.state = State::Bounded(self.reader.bounded_cursor(&self.position, &self.end, false));
        }
        self.advance()
    }

    fn key(&self) -> &[u8] {
        match &self.state {
            State::Bounded(cursor) => cursor.key(),
            _ => &self.position,
        }
    }

    fn value(&self) -> &[u8] {
        let value = match &self.state {
            State::Reused(IndexIterator { iterator, .. }) => iterator.value(),
            State::Bounded(cursor) => Some(cursor.value()),
            State::Ended => None,
        };
        value.expect("the cursor stands on an entry")
    }
}

impl Drop for ReusedCursor<'_> {
    fn drop(&mut self) {
        self.release();
    }
}

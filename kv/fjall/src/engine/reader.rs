//! The two trees of a store, read as one keyspace.

use std::ops::Bound;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use fjall::{AbstractTree, Keyspace, Readable, Snapshot, UserKey, UserValue};
use kv_engine::{Cursor, EngineError, Landmarks, Reader, SpanSizes};
use kv_types::keys;
use kv_types::limits::ENGINE_KEY_BYTES_MAX;
use lsm_tree::{BoxedIterator, Tree, ValueType};

use super::error::Fault;
use super::landmarks;

/// Values of at least this many bytes are shared with fjall's block or memtable instead of copied.
const SHARE_FROM_BYTES: usize = 4096;

/// A key of each tree that is the engine's own: below all that are used, and met by no cursor.
pub(super) const SENTINEL_KEY: &[u8] = b"\x00";
const AFTER_SENTINEL: &[u8] = b"\x00\x00";

/// Where the tree of rows begins.
const ROWS_START: &[u8] = &[keys::TABLE];

/// Both may be the same.
pub(super) struct Trees {
    pub system: Keyspace,
    pub rows: Keyspace,
    /// The store's directory.
    pub path: PathBuf,
    /// The first damage that was found. A failed read does not poison fjall, and its caller may only try again.
    pub damage: OnceLock<Fault>,
}

pub(super) fn is_row(key: &[u8]) -> bool {
    key.first().is_some_and(|first| *first >= ROWS_START[0])
}

impl Trees {
    /// The error for a failure in this store. Damage is remembered.
    pub fn error(&self, fault: impl Into<Fault>) -> EngineError {
        match fault.into() {
            damage @ Fault::Damage(_) => self.damage.get_or_init(|| damage).at(&self.path),
            other => other.at(&self.path),
        }
    }

    pub fn of(&self, key: &[u8]) -> &Keyspace {
        if is_row(key) { &self.rows } else { &self.system }
    }

    pub fn each(&self) -> impl Iterator<Item = &Keyspace> {
        std::iter::once(&self.system).chain(Some(&self.rows).filter(|rows| **rows != self.system))
    }
}

/// Opens iterators on one tree as of a snapshot. It is a closure because lsm-tree does not export the type of the version that it holds.
type RangeOpener = Box<dyn Fn(Bound<UserKey>, Bound<UserKey>) -> BoxedIterator<'static> + Send + Sync>;

pub(super) struct FjallReader {
    /// For the system tree and for the rows.
    openers: [OnceLock<RangeOpener>; 2],
    snapshot: Snapshot,
    trees: Arc<Trees>,
}

impl FjallReader {
    pub fn new(snapshot: Snapshot, trees: Arc<Trees>) -> Self {
        FjallReader { openers: Default::default(), snapshot, trees }
    }

    /// fjall's own iterators register with its snapshot tracker, and clone three shared pointers for every entry in case its value is in
    /// a blob file. These yield the tree's entries as they are.
    fn opener(&self, key: &[u8]) -> &RangeOpener {
        self.openers[usize::from(is_row(key))].get_or_init(|| {
            let seqno = self.snapshot.seqno();
            let version = self.trees.of(key).tree.get_version_history_lock().get_version_for_snapshot(seqno);
            Box::new(move |from, to| {
                Box::new(Tree::create_internal_range::<UserKey, _>(version.clone(), &(from, to), seqno, None))
            })
        })
    }

    /// Reads a value that is stored apart from its key.
    #[cold]
    fn blob(&self, key: &[u8]) -> Result<UserValue, EngineError> {
        let value = self.snapshot.get(self.trees.of(key), key).map_err(|error| self.trees.error(error))?;
        value.ok_or_else(|| self.trees.error(Fault::Damage("a key that a scan finds cannot be looked up".to_owned())))
    }

    /// REQUIRES: the span lies in one tree.
    fn range(&self, start: &[u8], end: &[u8]) -> Option<BoxedIterator<'static>> {
        // fjall panics on a bound that is longer than any key. These shorter bounds select the same keys.
        let from = truncated(start).map_or(Bound::Included(start), Bound::Excluded);
        let to = match end.is_empty() {
            true => Bound::Unbounded,
            false => truncated(end).map_or(Bound::Excluded(end), Bound::Included),
        };

        let is_empty = !end.is_empty() && start >= end || truncated(start).is_some_and(|cut| end.starts_with(cut));
        (!is_empty).then(|| self.opener(start)(from.map(UserKey::from), to.map(UserKey::from)))
    }
}

/// The longest possible key that `bound` starts with, if `bound` is too long to be a key.
fn truncated(bound: &[u8]) -> Option<&[u8]> {
    (bound.len() > ENGINE_KEY_BYTES_MAX).then(|| &bound[..ENGINE_KEY_BYTES_MAX])
}

impl Reader for FjallReader {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if key.len() > ENGINE_KEY_BYTES_MAX {
            return Ok(None);
        }
        Ok(self
            .snapshot
            .get(self.trees.of(key), key)
            .map_err(|error| self.trees.error(error))?
            .map(|value| to_bytes(&value)))
    }

    fn span_sizes(&self, start: &[u8], end: &[u8]) -> Result<SpanSizes<'_>, EngineError> {
        let start = truncated(start).unwrap_or(start).max(AFTER_SENTINEL);
        let mut found = Landmarks::default();
        for tree in self.trees.each() {
            landmarks::collect(tree, start, end, &mut found).map_err(|fault| self.trees.error(fault))?;
        }
        Ok(found.into_sizes())
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        let start = start.max(AFTER_SENTINEL);
        let (mut entries, mut rest) = match !is_row(start) && (end.is_empty() || end > ROWS_START) {
            true => (self.range(start, ROWS_START), self.range(ROWS_START, end)),
            false => (self.range(start, end), None),
        };
        if reverse && rest.is_some() {
            std::mem::swap(&mut entries, &mut rest);
        }
        Box::new(FjallCursor { reader: self, entries, rest, reverse, entry: None })
    }
}

struct FjallCursor<'a> {
    reader: &'a FjallReader,
    entries: Option<BoxedIterator<'static>>,
    /// What follows in the other tree.
    rest: Option<BoxedIterator<'static>>,
    reverse: bool,
    entry: Option<(UserKey, UserValue)>,
}

impl FjallCursor<'_> {
    fn entry(&self) -> &(UserKey, UserValue) {
        self.entry.as_ref().expect("a cursor is read only where it stands on an entry")
    }
}

impl Cursor for FjallCursor<'_> {
    fn advance(&mut self) -> Result<bool, EngineError> {
        while let Some(entries) = &mut self.entries {
            if let Some(next) = if self.reverse { entries.next_back() } else { entries.next() } {
                let next = next.map_err(|error| self.reader.trees.error(error))?;
                let is_apart = next.key.value_type == ValueType::Indirection;
                let value = if is_apart { self.reader.blob(&next.key.user_key)? } else { next.value };
                self.entry = Some((next.key.user_key, value));
                return Ok(true);
            }
            self.entries = self.rest.take();
        }
        Ok(false)
    }

    fn key(&self) -> &[u8] {
        &self.entry().0
    }

    fn value(&self) -> &[u8] {
        &self.entry().1
    }

    fn value_bytes(&self) -> Bytes {
        to_bytes(&self.entry().1)
    }
}

fn to_bytes(value: &UserValue) -> Bytes {
    if value.len() < SHARE_FROM_BYTES { Bytes::copy_from_slice(value) } else { Bytes::from_owner(value.clone()) }
}

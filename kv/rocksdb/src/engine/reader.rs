//! A snapshot of both column families, read as one keyspace.
//!
//! A lookup of a row seeks with an iterator that the snapshot keeps for the next one. Filters then skip the files that lack the row,
//! and ascending lookups find their block already decoded. Such an iterator would miss keys in a scan, so cursors use total order.
//! They [reuse](reused) their iterators too.

mod reused;

use std::sync::Arc;

use bytes::Bytes;
use kv_engine::{Cursor, EngineError, Head, Reader, SpanSizes};
use parking_lot::Mutex;
use rocksdb::{DB, DBRawIterator, ReadOptions, Snapshot};

use self::reused::{IndexIterator, ReusedCursor};
use super::database::{Database, Family};
use super::options::prefix_len;

pub(super) struct RocksReader {
    // Fields drop in order. Each of these borrows from those below it, whatever its lifetime says.
    idle_iterators: Mutex<Vec<DBRawIterator<'static>>>,
    idle_scans: Mutex<Vec<IndexIterator>>,
    options: ReadOptions,
    snapshot: Snapshot<'static>,
    rocksdb: &'static DB,
    database: Arc<Database>,
}

impl RocksReader {
    pub fn new(database: Arc<Database>) -> Self {
        // SAFETY: the `Arc` keeps the database in place until the fields that borrow it are dropped, and none of them leaves the reader
        // with this lifetime.
        let rocksdb: &'static DB = unsafe { &*std::ptr::from_ref(&database.rocksdb) };
        let snapshot = rocksdb.snapshot();
        RocksReader {
            idle_iterators: Mutex::default(),
            idle_scans: Mutex::default(),
            options: read_options(&snapshot),
            snapshot,
            rocksdb,
            database,
        }
    }

    fn lookup_iterator(&self) -> DBRawIterator<'static> {
        let mut options = read_options(&self.snapshot);
        options.set_prefix_same_as_start(true);
        self.rocksdb.raw_iterator_cf_opt(self.database.family(Family::Rows), options)
    }

    fn bounded_cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> RocksCursor<'_> {
        let mut parts = Family::split(start, end).map(|(family, start, end)| self.span_iterator(family, start, end));
        let (iterator, rest) = if reverse { (parts.next_back(), parts.next()) } else { (parts.next(), parts.next()) };
        RocksCursor { database: &self.database, iterator, rest, reverse, has_started: false }
    }

    fn span_iterator(&self, family: Family, start: &[u8], end: &[u8]) -> DBRawIterator<'_> {
        let mut options = read_options(&self.snapshot);
        options.set_total_order_seek(true);
        options.set_iterate_lower_bound(start);
        if !end.is_empty() {
            options.set_iterate_upper_bound(end);
        }
        self.rocksdb.raw_iterator_cf_opt(self.database.family(family), options)
    }
}

fn read_options(snapshot: &Snapshot<'_>) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_snapshot(snapshot);
    options
}

impl Reader for RocksReader {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let value = self.rocksdb.get_pinned_cf_opt(self.database.family(Family::of(key)), key, &self.options);
        Ok(value.map_err(|error| self.database.error(&error))?.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn head(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        if Family::of(prefix) != Family::Rows || prefix_len(prefix) != Some(prefix.len()) {
            return Head::read(self, prefix);
        }

        let idle = self.idle_iterators.lock().pop();
        let mut iterator = idle.unwrap_or_else(|| self.lookup_iterator());
        iterator.seek(prefix);

        let mut head = Head::default();
        if iterator.key() == Some(prefix) {
            head.own = iterator.value().map(Bytes::copy_from_slice);
            iterator.next();
        }
        if let Some((key, value)) = iterator.item()
            && let Some(suffix) = key.strip_prefix(prefix)
        {
            head.first = Some((Bytes::copy_from_slice(suffix), Bytes::copy_from_slice(value)));
        }

        iterator.status().map_err(|error| self.database.error(&error))?;
        self.idle_iterators.lock().push(iterator);
        Ok(head)
    }

    fn span_sizes(&self, _start: &[u8], _end: &[u8]) -> Result<SpanSizes<'_>, EngineError> {
        Ok(Box::new(|start, end| {
            Family::split(start, end).map(|(family, start, end)| self.database.held_bytes(family, start, end)).sum()
        }))
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        match (!reverse).then(|| ReusedCursor::new(self, start, end)).flatten() {
            Some(cursor) => Box::new(cursor),
            None => Box::new(self.bounded_cursor(start, end, reverse)),
        }
    }
}

struct RocksCursor<'a> {
    database: &'a Database,
    iterator: Option<DBRawIterator<'a>>,
    /// What follows in the other family.
    rest: Option<DBRawIterator<'a>>,
    reverse: bool,
    has_started: bool,
}

impl Cursor for RocksCursor<'_> {
    fn advance(&mut self) -> Result<bool, EngineError> {
        while let Some(iterator) = &mut self.iterator {
            match (std::mem::replace(&mut self.has_started, true), self.reverse) {
                (true, false) => iterator.next(),
                (true, true) => iterator.prev(),
                (false, false) => iterator.seek_to_first(),
                (false, true) => iterator.seek_to_last(),
            }
            if iterator.valid() {
                return Ok(true);
            }

            iterator.status().map_err(|error| self.database.error(&error))?;
            self.iterator = self.rest.take();
            self.has_started = false;
        }
        Ok(false)
    }

    fn key(&self) -> &[u8] {
        self.iterator.as_ref().and_then(DBRawIterator::key).expect("the cursor stands on an entry")
    }

    fn value(&self) -> &[u8] {
        self.iterator.as_ref().and_then(DBRawIterator::value).expect("the cursor stands on an entry")
    }
}

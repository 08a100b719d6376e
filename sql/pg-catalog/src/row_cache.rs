//! A node's cache of the large system tables, by catalog snapshot.
//!
//! A snapshot is identified by its address, which a weak reference keeps from being reused. `Arc::make_mut` moves a value
//! that has weak references, so DDL within a transaction also gives a new address.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sql_catalog::Catalog;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_types::{Datum, row_bytes};

use crate::Selection;

/// The tables whose rows depend on no setting and no privilege. The first column of each is an OID.
const TABLES: [&str; 3] = ["pg_attribute", "pg_class", "pg_depend"];
const BYTES_MAX: usize = 16 << 20;
const ENTRIES_MAX: usize = 64;

/// The most recently built tables.
#[derive(Default)]
pub struct RowCache(Mutex<VecDeque<Entry>>);

struct Entry {
    catalog: Weak<Catalog>,
    key: Key,
    rows: Arc<CachedRows>,
    bytes: usize,
}

/// Everything besides the catalog that the rows depend on.
#[derive(PartialEq, Eq)]
struct Key {
    table: u32,
    database_id: u32,
    temporary_schema: Option<u32>,
    statistics_version: u64,
}

/// All rows of a system table.
pub struct CachedRows {
    /// The rows.
    pub rows: Vec<Row>,
    /// The first column and the position of each row, sorted.
    index: Vec<(u32, usize)>,
}

impl Key {
    fn of(table: &SystemTable, Context { catalog, session }: &Context) -> Option<Key> {
        TABLES.contains(&table.name).then(|| Key {
            table: table.oid,
            database_id: session.database_id,
            temporary_schema: catalog.schema(session.database_id, &session.temporary_schema).map(|schema| schema.id),
            statistics_version: if table.name == "pg_class" { catalog.statistics.version() } else { 0 },
        })
    }
}

impl RowCache {
    /// A table's rows, if they are cached.
    pub fn get(&self, table: &SystemTable, context: &Context) -> Option<Arc<CachedRows>> {
        let key = Key::of(table, context)?;
        let matches = |entry: &&Entry| entry.key == key && entry.catalog.as_ptr() == Arc::as_ptr(&context.catalog);
        self.0.lock().iter().find(matches).map(|entry| entry.rows.clone())
    }

    /// Builds a table's rows, and keeps them if they fit. Returns `None` for a table that cannot be cached.
    pub fn build(&self, table: &SystemTable, context: &Context) -> Option<Arc<CachedRows>> {
        let key = Key::of(table, context)?;
        let rows = Vec::from_iter(crate::rows(table, context, &Selection::All).into_iter().map(Cow::into_owned));
        let bytes: usize = rows.iter().map(|row| row_bytes(row)).sum();
        let oids = rows.iter().map(|row| if let Datum::Oid(oid) = row[0] { oid } else { 0 });
        let mut index = Vec::from_iter(oids.zip(0..));
        index.sort_unstable();

        let rows = Arc::new(CachedRows { rows, index });
        if bytes <= BYTES_MAX {
            let mut entries = self.0.lock();
            entries.retain(|entry| entry.catalog.strong_count() > 0);
            entries.push_back(Entry { catalog: Arc::downgrade(&context.catalog), key, rows: rows.clone(), bytes });
            while entries.len() > ENTRIES_MAX || entries.iter().map(|entry| entry.bytes).sum::<usize>() > BYTES_MAX {
                entries.pop_front();
            }
        }
        Some(rows)
    }
}

impl CachedRows {
    /// The positions of the rows that a selection may include, in ascending order.
    pub fn positions(&self, selection: &Selection) -> Vec<usize> {
        let Selection::Oids(oids) = selection else { return (0..self.rows.len()).collect() };
        let mut positions = Vec::new();
        for oid in oids {
            let rest = &self.index[self.index.partition_point(|(own, _)| own < oid)..];
            positions.extend(rest.iter().take_while(|(own, _)| own == oid).map(|(_, position)| *position));
        }
        positions.sort_unstable();
        positions
    }
}

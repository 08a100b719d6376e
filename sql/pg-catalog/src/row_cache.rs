//! A node's cache of system tables, by catalog snapshot.
//!
//! A snapshot is identified by its address, which a weak reference keeps from being reused. `Arc::make_mut` moves a value
//! that has weak references, so DDL within a transaction also gives a new address.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::Catalog;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::{PostgresVersion, Row, Users};
use sql_types::{Datum, row_bytes};

use crate::Selection;

/// The tables whose rows depend on no setting and no privilege.
const TABLES: [&str; 3] = ["pg_attribute", "pg_depend", "pg_inherits"];
/// The tables that are cached for one combination of users and settings, since they may print names and constants.
const SESSION_TABLES: [&str; 17] = [
    "pg_am",
    "pg_attrdef",
    "pg_class",
    "pg_constraint",
    "pg_default_acl",
    "pg_description",
    "pg_enum",
    "pg_extension",
    "pg_index",
    "pg_namespace",
    "pg_opclass",
    "pg_opfamily",
    "pg_policy",
    "pg_rewrite",
    "pg_statistic_ext",
    "pg_trigger",
    "pg_type",
];
const BYTES_MAX: usize = 16 << 20;
const ENTRIES_MAX: usize = 128;

/// The most recently built tables.
#[derive(Default)]
pub struct RowCache(Mutex<VecDeque<Entry>>);

struct Entry {
    catalog: Weak<Catalog>,
    key: Key,
    /// For one of [`SESSION_TABLES`]: the users, and the changed settings.
    session: Option<(Users, Vec<(String, String)>)>,
    rows: Arc<CachedRows>,
    bytes: usize,
}

/// What the rows of any table depend on, besides the catalog.
#[derive(PartialEq, Eq)]
struct Key {
    table: u32,
    /// The session's version, and that of the layout. They differ for a stored view.
    versions: [PostgresVersion; 2],
    database_id: u32,
    temporary_schema: Option<u32>,
    statistics_version: u64,
}

/// All rows of a system table.
pub struct CachedRows {
    /// The rows.
    pub rows: Vec<Row>,
    /// Each OID in a lookup column with the position of its row, sorted.
    index: Vec<(u32, usize)>,
}

impl Key {
    fn of(table: &SystemTable, Context { catalog, session }: &Context) -> Option<Key> {
        (TABLES.contains(&table.name) || SESSION_TABLES.contains(&table.name)).then(|| Key {
            table: table.oid,
            versions: [session.settings.postgres_version(), table.since],
            database_id: session.database_id,
            temporary_schema: catalog.schema(session.database_id, &session.temporary_schema).map(|schema| schema.id),
            statistics_version: if table.name == "pg_class" { catalog.statistics.version() } else { 0 },
        })
    }
}

impl Entry {
    fn is_for(&self, Context { catalog, session }: &Context) -> bool {
        self.catalog.as_ptr() == Arc::as_ptr(catalog)
            && self.session.as_ref().is_none_or(|(users, settings)| {
                let settings = settings.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                *users == session.users && settings.eq(session.settings.all_changed())
            })
    }
}

impl RowCache {
    /// A table's rows, if they are cached.
    pub fn get(&self, table: &SystemTable, context: &Context) -> Option<Arc<CachedRows>> {
        let key = Key::of(table, context)?;
        let matches = |entry: &&Entry| Shortcut::SystemRowCache.reached_if(entry.key == key && entry.is_for(context));
        self.0.lock().iter().find(matches).map(|entry| entry.rows.clone())
    }

    /// Builds a table's rows, and keeps them if they fit. Returns `None` for a table that cannot be cached.
    pub fn build(&self, table: &SystemTable, context: &Context) -> Option<Arc<CachedRows>> {
        let key = Key::of(table, context)?;
        let rows = Vec::from_iter(crate::rows(table, context, &Selection::All).into_iter().map(Cow::into_owned));
        let bytes = rows.iter().map(|row| row_bytes(row)).sum::<usize>() + context.session.settings.held_bytes();
        let mut index = Vec::new();
        for column in (0..table.columns.len()).filter(|column| table.is_lookup_column(*column)) {
            for (position, row) in rows.iter().enumerate() {
                if let Datum::Oid(oid) = row[column] {
                    index.push((oid, position));
                }
            }
        }
        index.sort_unstable();

        let rows = Arc::new(CachedRows { rows, index });
        if bytes <= BYTES_MAX && Shortcut::SystemRowCache.is_enabled() {
            let settings =
                context.session.settings.all_changed().map(|(name, value)| (name.to_owned(), value.to_owned()));
            let session =
                SESSION_TABLES.contains(&table.name).then(|| (context.session.users.clone(), settings.collect()));
            let mut entries = self.0.lock();
            entries.retain(|entry| entry.catalog.strong_count() > 0);
            entries.push_back(Entry {
                catalog: Arc::downgrade(&context.catalog),
                key,
                session,
                rows: rows.clone(),
                bytes,
            });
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
        positions.dedup();
        positions
    }
}

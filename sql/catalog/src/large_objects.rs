//! The tables that store a database's large objects, and the allocation of their OIDs.
//!
//! They are ordinary tables in a schema that no name resolves to and no system table lists. So backups, templates,
//! zones and DROP DATABASE need nothing of their own. The first large object of a database creates them, and they never
//! change afterwards.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_error::{RetryScope, SqlError, code};
use sql_types::PgType;
use txn::{LockStrength, Transaction};

use crate::snapshot::LARGE_OBJECT_SCHEMA;
use crate::{
    Catalog, CatalogManager, ColumnDescriptor, Descriptor, FIRST_INDEX_ID, FIRST_USER_ID, IndexColumn, IndexDescriptor,
    JobLocks, RelationRef, SUPERUSER_OID, SchemaDescriptor, Table, TableDescriptor, keys,
};

/// The number of OIDs that a node reserves at a time.
const RESERVED_IDS: u32 = 64;

/// A table's name, the number of leading columns that are its key, and its columns.
type Layout = (&'static str, usize, &'static [(&'static str, PgType)]);

/// Roles are stored as `regrole`, which RESTORE translates. The three arrays are the ACL, or NULL for the default one.
const METADATA: Layout = (
    "metadata",
    1,
    &[
        ("oid", PgType::Oid),
        ("size", PgType::Int8),
        ("owner", PgType::Regrole),
        ("grantees", PgType::RegroleArray),
        ("grantors", PgType::RegroleArray),
        ("privileges", PgType::TextArray),
    ],
);
const PAGES: Layout = ("pages", 2, &[("oid", PgType::Oid), ("page", PgType::Int4), ("data", PgType::Bytea)]);
const COMMENTS: Layout = ("comments", 1, &[("oid", PgType::Oid), ("comment", PgType::Text)]);

impl SchemaDescriptor {
    /// Whether it is the schema of these tables.
    pub fn is_hidden(&self) -> bool {
        self.name == LARGE_OBJECT_SCHEMA
    }
}

/// The tables of one database.
#[derive(Clone)]
pub struct LargeObjectTables {
    /// A row for each object: its size, owner and ACL.
    pub metadata: Arc<Table>,
    /// The rows of `pg_largeobject`.
    pub pages: Arc<Table>,
    /// Kept apart, so that reading `pg_description` does not scan all objects.
    pub comments: Arc<Table>,
}

impl LargeObjectTables {
    /// The tables, if the database has ever had a large object.
    pub fn of(catalog: &Catalog, database_id: u32) -> Option<Self> {
        let schema_id = catalog.large_object_schema(database_id)?;
        let find = |(name, _, columns): Layout| {
            let RelationRef::Table(id) = catalog.relation(schema_id, name)? else { return None };
            let table = catalog.table(id)?;
            // A restored descriptor comes from a file.
            table.columns.iter().map(|column| column.ty).eq(columns.iter().map(|(_, ty)| *ty)).then(|| table.clone())
        };
        Some(LargeObjectTables { metadata: find(METADATA)?, pages: find(PAGES)?, comments: find(COMMENTS)? })
    }

    /// The same by the newest catalog, if `catalog` lacks them. They were empty at any earlier snapshot.
    pub async fn find(manager: &CatalogManager, catalog: &Catalog, database_id: u32) -> Result<Option<Self>, SqlError> {
        if let Some(tables) = Self::of(catalog, database_id) {
            return Ok(Some(tables));
        }
        manager.refresh().await?;
        Ok(Self::of(&manager.current(), database_id))
    }

    /// Creates the tables unless they exist. This commits by itself, so that nobody waits for the caller's transaction.
    pub async fn create(manager: &Arc<CatalogManager>, database_id: u32) -> Result<Self, SqlError> {
        let mut locks = JobLocks::new(manager, &Arc::default(), &[]);
        loop {
            let mut step = locks.begin().await?;
            if let Some(tables) = Self::of(step.catalog(), database_id) {
                return Ok(tables);
            }
            if step.catalog().database_by_id(database_id).is_none()
                || step.catalog().large_object_schema(database_id).is_some()
            {
                return Err(SqlError::internal("the tables of large objects cannot be created"));
            }

            // The lock on the schema's name lets only one session succeed.
            let committed = match step.put_all(descriptors(manager, database_id).await?).await {
                Ok(()) => locks.commit(step).await,
                failed => failed,
            };
            if let Some(error) = committed.err().filter(|error| error.retry == RetryScope::None) {
                return Err(error);
            }
        }
    }
}

/// Keeps the roles that a large object is about to name from being dropped until the transaction ends, with the lock that
/// DDL takes for a reference. REQUIRES: they are in the transaction's committed catalog, so it did not create them.
///
/// # Errors
/// 42704 if one is gone already; those of waiting for a lock.
pub async fn keep_roles(manager: &CatalogManager, transaction: &Transaction, roles: &[u32]) -> Result<(), SqlError> {
    let roles = Vec::from_iter(roles.iter().copied().filter(|role| *role >= FIRST_USER_ID));
    if roles.is_empty() {
        return Ok(());
    }
    let locks = Vec::from_iter(roles.iter().map(|role| (keys::object_lock_key(*role), LockStrength::KeyShare)));
    transaction.lock_unreplicated(&locks).await?;

    manager.refresh().await?;
    let current = manager.current();
    match roles.iter().find(|role| current.role(**role).is_none()) {
        Some(role) => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("role {role} was concurrently dropped"))),
        None => Ok(()),
    }
}

/// For DROP ROLE: waits for the transactions that [keep](keep_roles) a role, and makes their objects visible.
///
/// # Errors
/// Those of waiting for a lock; 40001 if the transaction cannot move to a newer snapshot.
pub async fn lock_role(manager: &CatalogManager, transaction: &Transaction, role: u32) -> Result<(), SqlError> {
    transaction.lock_unreplicated(&[(keys::object_lock_key(role), LockStrength::Exclusive)]).await?;

    manager.refresh().await?;
    let current = manager.current();
    let has_objects = current.databases().any(|database| current.large_object_schema(database.id).is_some());
    if has_objects {
        transaction.refresh_to_now().await?;
    }
    Ok(())
}

async fn descriptors(manager: &CatalogManager, database_id: u32) -> Result<Vec<Descriptor>, SqlError> {
    let schema = SchemaDescriptor::new(manager.allocate_id().await?, database_id, LARGE_OBJECT_SCHEMA, SUPERUSER_OID);
    let schema_id = schema.id;
    let mut all = vec![Descriptor::Schema(schema)];

    for (name, key_columns, columns) in [METADATA, PAGES, COMMENTS] {
        let id = manager.allocate_ids(2).await?;
        let mut columns =
            Vec::from_iter((1..).zip(columns).map(|(id, (name, ty))| ColumnDescriptor::new(id, name, &(*ty).into())));
        columns[..key_columns].iter_mut().for_each(|column| column.nullable = false);

        let primary = IndexDescriptor {
            id: id + 1,
            index_id: FIRST_INDEX_ID,
            name: format!("{name}_pkey"),
            columns: columns[..key_columns].iter().map(|column| IndexColumn::ascending(column.id)).collect(),
            unique: true,
            constraint: true,
            ..IndexDescriptor::default()
        };
        all.push(Descriptor::Table(Box::new(TableDescriptor {
            id,
            version: 1,
            schema_id,
            name: name.to_owned(),
            owner: SUPERUSER_OID,
            next_column_id: columns.len() as u32 + 1,
            columns,
            primary,
            has_primary_key: true,
            deep_jsonb_indexes: Some(Vec::new()),
            ..TableDescriptor::default()
        })));
    }
    Ok(all)
}

/// A node's supply of OIDs for large objects. Their counter wraps around, so they never use up the catalog's OIDs.
#[derive(Default)]
pub struct LargeObjectIds(Mutex<Range<i64>>);

impl LargeObjectIds {
    /// A candidate OID, after so many candidates were in use. It skips ever more, to get past restored objects quickly.
    pub async fn next(&self, database: &txn::Database, collisions: u32) -> Result<u32, SqlError> {
        let reserved = self.0.lock().next().filter(|_| collisions == 0);
        let number = match reserved {
            Some(number) => number,
            None => {
                let count = i64::from(RESERVED_IDS) << collisions.min(20);
                let end = database.increment(keys::large_object_counter_key(), count).await?;
                let first = end - i64::from(RESERVED_IDS);
                *self.0.lock() = first + 1..end;
                first
            }
        };
        Ok(FIRST_USER_ID + number.rem_euclid(i64::from(u32::MAX - FIRST_USER_ID)) as u32)
    }
}

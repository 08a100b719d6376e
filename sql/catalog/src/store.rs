//! The catalog in the keyspace: read whole or by its changes, written object by object within a transaction.

mod load;

pub(super) use load::load;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sql_error::SqlError;
use txn::{LockStrength, ReadKind, ScanRequest, Transaction};

use super::{
    Catalog, CatalogPart, DatabaseDescriptor, Descriptor, ExplicitLock, FIRST_USER_ID, SUPERUSER_OID, TableLock, keys,
    zones,
};
use crate::mutation::{self, Mutant};

/// The databases of a new cluster, with the OIDs of their `public` schemas.
const FIRST_DATABASES: [(u32, &str, u32); 2] = [(5, "postgres", 2200), (4, "defaultdb", 2201)];

/// All that is in a span, as no part of what must still hold at the commit.
pub(super) async fn read_span(
    transaction: &Transaction,
    (start, end): (Bytes, Bytes),
) -> Result<BTreeMap<Bytes, Bytes>, SqlError> {
    let mut next =
        Some(ScanRequest { max_bytes: 4 << 20, kind: ReadKind::Unverified, ..ScanRequest::over(start, end) });
    let mut rows = BTreeMap::new();
    while let Some(request) = next {
        let page = transaction.scan(&request).await?;
        rows.extend(page.rows.into_iter().map(|row| (row.key, row.value)));
        next = page.resume.map(|rest| request.resumed(rest));
    }
    Ok(rows)
}

/// Writes the catalog of a new cluster.
pub(super) async fn bootstrap(transaction: &Transaction) -> Result<(), SqlError> {
    for (id, name, public_id) in FIRST_DATABASES {
        let database = DatabaseDescriptor::new(id, name, SUPERUSER_OID);
        let public = database.public_schema(public_id);
        put(transaction, &Descriptor::Database(database)).await?;
        put(transaction, &Descriptor::Schema(public)).await?;
    }
    write_counter(transaction, keys::version_key(), 1).await
}

/// Writes an object.
pub(super) async fn put(transaction: &Transaction, descriptor: &Descriptor) -> Result<(), SqlError> {
    Ok(transaction.put(keys::descriptor_key(descriptor.id()), encode(descriptor)?).await?)
}

/// Reads the explicit locks, to change them.
pub(super) async fn get_explicit_locks(transaction: &Transaction) -> Result<Vec<ExplicitLock>, SqlError> {
    let value = transaction.get(keys::explicit_locks_key(), LockStrength::Exclusive).await?;
    value.map_or(Ok(Vec::new()), |locks| decode(&locks))
}

/// Replaces them, in a new version, which it returns.
pub(super) async fn put_explicit_locks(transaction: &Transaction, locks: &[ExplicitLock]) -> Result<u64, SqlError> {
    transaction.put(keys::explicit_locks_key(), encode(&locks)?).await?;
    bump_version(transaction, &BTreeSet::new()).await
}

/// Removes an object.
pub(super) async fn delete(transaction: &Transaction, id: u32) -> Result<(), SqlError> {
    Ok(transaction.delete(keys::descriptor_key(id)).await?)
}

/// Reads an object, locking it.
pub(super) async fn get(transaction: &Transaction, id: u32) -> Result<Option<Descriptor>, SqlError> {
    match transaction.get(keys::descriptor_key(id), LockStrength::Exclusive).await? {
        Some(value) => Ok(Some(decode(&value)?)),
        None => Ok(None),
    }
}

/// Raises the catalog version by one; the last thing that a transaction does which has changed these objects. Returns the new version.
pub(super) async fn bump_version(transaction: &Transaction, changed: &BTreeSet<u32>) -> Result<u64, SqlError> {
    let version = read_counter(transaction, keys::version_key(), LockStrength::Exclusive).await?.unwrap_or(0) + 1;
    write_counter(transaction, keys::version_key(), version).await?;
    load::log_changes(transaction, version, changed).await?;
    Ok(version)
}

/// Reads a counter of the catalog.
pub(super) async fn read_counter(
    transaction: &Transaction,
    key: Bytes,
    lock: LockStrength,
) -> Result<Option<u64>, SqlError> {
    transaction.get(key, lock).await?.map(|value| decode_counter(&value)).transpose()
}

pub(super) fn decode_counter(value: &[u8]) -> Result<u64, SqlError> {
    let bytes = value.try_into().map_err(|_| SqlError::internal("a counter of the catalog is corrupt"))?;
    Ok(u64::from_be_bytes(bytes))
}

/// Writes a counter of the catalog.
pub(super) async fn write_counter(transaction: &Transaction, key: Bytes, value: u64) -> Result<(), SqlError> {
    Ok(transaction.put(key, Bytes::copy_from_slice(&value.to_be_bytes())).await?)
}

pub(super) fn encode(value: &impl Serialize) -> Result<Bytes, SqlError> {
    let encoded = serde_json::to_vec(value).map(Bytes::from);
    encoded.map_err(|error| SqlError::internal(format!("an entry of the catalog cannot be encoded: {error}")))
}

pub(super) fn decode<T: DeserializeOwned>(value: &[u8]) -> Result<T, SqlError> {
    serde_json::from_slice(value)
        .map_err(|error| SqlError::internal(format!("an entry of the catalog cannot be read: {error}")))
}

/// Changes the catalog within a transaction: in the keyspace, and in the transaction's own copy.
#[derive(Clone, Debug)]
pub struct CatalogWriter {
    /// The catalog as the transaction sees it, its own changes included.
    pub catalog: Arc<Catalog>,
    /// The parts that only this transaction may change until it ends.
    parts: BTreeSet<CatalogPart>,
    /// Locked objects whose locks are among what the transaction has read.
    taken_in: BTreeSet<u32>,
    /// The objects that it has written or removed.
    changed: BTreeSet<u32>,
    /// The newer version whose roles and privileges were applied to `catalog`; 0 for none.
    access_version: u64,
}

impl CatalogWriter {
    /// A writer that may change nothing yet.
    pub fn new(current: Arc<Catalog>) -> CatalogWriter {
        CatalogWriter {
            catalog: current,
            parts: BTreeSet::new(),
            taken_in: BTreeSet::new(),
            changed: BTreeSet::new(),
            access_version: 0,
        }
    }

    /// Applies the roles and privileges of `current`, if that is newer. The transaction's own changes stay.
    pub fn follow_access(&mut self, current: &Catalog) {
        if current.version <= self.access_version.max(self.catalog.version) {
            return;
        }
        self.access_version = current.version;

        let is_own = |id: u32| self.changed.contains(&id) || self.taken_in.contains(&id);
        if let Some(catalog) = self.catalog.with_current_access(current, is_own) {
            self.catalog = Arc::new(catalog);
        }
    }

    /// Enters a part: from here on, the transaction is the only one that may change it, until it ends. The catalog is replaced by a
    /// newer one when the part has changed since.
    pub async fn enter(&mut self, transaction: &Transaction, part: CatalogPart) -> Result<(), SqlError> {
        if self.parts.contains(&part) {
            return Ok(());
        }
        let changed = read_counter(transaction, keys::guard_key(part), LockStrength::Exclusive).await?;
        if changed.is_none_or(|changed| self.catalog.version < changed) {
            let loaded = load(transaction, &self.catalog).await?;
            self.catalog = Arc::new(loaded.ok_or_else(|| SqlError::internal("the catalog has disappeared"))?);
            self.access_version = 0;
        }
        self.parts.insert(part);
        Ok(())
    }

    /// Writes an object.
    pub async fn put(&mut self, transaction: &Transaction, descriptor: Descriptor) -> Result<(), SqlError> {
        put(transaction, &descriptor).await?;
        self.changed.insert(descriptor.id());
        if let Descriptor::Sequence(sequence) = &descriptor {
            Arc::make_mut(&mut self.catalog).uncommitted_sequences.insert(sequence.id);
        }
        Arc::make_mut(&mut self.catalog).insert(descriptor);
        Ok(())
    }

    /// Takes in a locked table as it is committed now, once: the transaction has read the lock then, and does not commit if somebody has
    /// taken it away, believing this node to be dead. Answers the lock that stands; `None` when it was taken in before.
    pub async fn take_in(&mut self, transaction: &Transaction, id: u32) -> Result<Option<Option<TableLock>>, SqlError> {
        if self.taken_in.contains(&id) {
            return Ok(None);
        }
        if mutation::is(Mutant::AlterAtOldSnapshot) {
            get(transaction, id).await?;
        } else {
            // Those whom the lock has waited for may have committed above it.
            transaction.refresh_to_now().await?;
        }
        // Without a lock on the key: whoever wants the table next looks there for who holds it.
        let found = transaction.get(keys::descriptor_key(id), LockStrength::None).await?;
        let descriptor = found.map(|value| decode(&value)).transpose()?;
        self.taken_in.insert(id);
        let catalog = Arc::make_mut(&mut self.catalog);
        let Some(descriptor) = descriptor else {
            catalog.remove(id);
            return Ok(None);
        };
        let lock = match &descriptor {
            Descriptor::Table(table) => table.lock.clone(),
            _ => None,
        };
        catalog.insert(descriptor);
        Ok(Some(lock))
    }

    /// Removes an object.
    pub async fn delete(&mut self, transaction: &Transaction, id: u32) -> Result<(), SqlError> {
        delete(transaction, id).await?;
        self.changed.insert(id);
        Arc::make_mut(&mut self.catalog).remove(id);
        Ok(())
    }

    /// Makes the changes part of a new catalog version: right before the commit. Returns it.
    pub async fn seal(&self, transaction: &Transaction) -> Result<u64, SqlError> {
        for part in &self.parts {
            if let CatalogPart::Database(id) = part {
                zones::publish(transaction, &self.catalog, *id).await?;
            }
        }
        let version = bump_version(transaction, &self.changed).await?;
        for part in &self.parts {
            write_counter(transaction, keys::guard_key(*part), version).await?;
        }
        Ok(version)
    }
}

/// The first of so many new OIDs in a row, never given before.
pub(super) async fn allocate_ids(database: &txn::Database, wanted: u32) -> Result<u32, SqlError> {
    let count = database.increment(keys::id_counter_key(), wanted.into()).await?;
    u32::try_from(count - 1)
        .ok()
        .and_then(|count| FIRST_USER_ID.checked_add(count))
        .filter(|last| *last < sql_types::PgType::FIRST_ROW_TYPE_OID)
        .map(|last| last - (wanted - 1))
        .ok_or_else(|| SqlError::new(sql_error::code::PROGRAM_LIMIT_EXCEEDED, "all object IDs are used up"))
}

#[cfg(test)]
mod formats;

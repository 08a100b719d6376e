//! The catalog in the keyspace: read whole or by its changes, written object by object within a transaction.

mod load;

pub(super) use load::load;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sql_error::SqlError;
use txn::{GetOptions, LockStrength, ReadKind, ScanRequest, Timestamp, Transaction};

use super::{Catalog, DatabaseDescriptor, Descriptor, ExplicitLock, FIRST_USER_ID, SUPERUSER_OID, keys};
use crate::peer_message::CatalogUpdate;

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
    for descriptor in crate::template::template1() {
        put(transaction, &descriptor).await?;
    }
    put_cluster_defaults(transaction).await?;
    write_counter(transaction, keys::version_key(), 1).await
}

/// Stores the defaults that the cluster was founded with as those of `ALTER ROLE ALL`, which can change them later.
async fn put_cluster_defaults(transaction: &Transaction) -> Result<(), SqlError> {
    let Some(defaults) = transaction.get(kv_types::keys::cluster_defaults(), LockStrength::None).await? else {
        return Ok(());
    };
    let defaults = String::from_utf8_lossy(&defaults);
    let settings = defaults.lines().filter_map(|line| line.split_once('='));

    let superuser = crate::RoleDescriptor::built_in().find(|role| role.id == SUPERUSER_OID);
    let mut superuser = superuser.ok_or_else(|| SqlError::internal("the bootstrap superuser is missing"))?;
    superuser.settings_of_all = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    put(transaction, &Descriptor::Role(superuser)).await
}

/// Writes an object.
pub(super) async fn put(transaction: &Transaction, descriptor: &Descriptor) -> Result<(), SqlError> {
    Ok(transaction.put(keys::descriptor_key(descriptor.id()), encode(descriptor)?).await?)
}

/// Replaces or removes objects in memory.
pub(super) fn replace_objects(catalog: &mut Catalog, objects: Vec<(u32, Option<Descriptor>)>) {
    // All are removed first, because one may have taken the name of another.
    objects.iter().for_each(|(id, _)| catalog.remove(*id));
    objects.into_iter().filter_map(|(_, new)| new).for_each(|new| catalog.insert(new));
}

/// Locks and reads the version. [`claim_next_version`] must follow.
pub(super) async fn lock_version(transaction: &Transaction, kind: ReadKind) -> Result<Option<u64>, SqlError> {
    let options = GetOptions { lock: LockStrength::Exclusive, kind, ..GetOptions::default() };
    let value = transaction.get_within(&[keys::version_key()], options, usize::MAX).await?.pop().flatten();
    value.map(|value| decode_counter(&value)).transpose()
}

/// Increments the version, on condition that it is unchanged since `read_at`. Every node polls this key, so a distant
/// gateway that had to refresh its read would be pushed again and again.
pub(super) async fn claim_next_version(
    transaction: &Transaction,
    version: u64,
    read_at: Timestamp,
) -> Result<(), SqlError> {
    let next = Bytes::copy_from_slice(&(version + 1).to_be_bytes());
    Ok(transaction.replace(keys::version_key(), next, read_at).await?)
}

/// Writes the version after `newest`. REQUIRES: [`claim_next_version`].
pub(super) async fn write_update(
    transaction: &Transaction,
    newest: &Catalog,
    update: &CatalogUpdate,
) -> Result<(), SqlError> {
    for (id, new) in &update.objects {
        match new {
            Some(descriptor) => put(transaction, descriptor).await?,
            None => transaction.delete(keys::descriptor_key(*id)).await?,
        }
    }
    let changed: BTreeSet<u32> = update.objects.iter().map(|(id, _)| *id).collect();

    if update.locks != newest.explicit_locks {
        transaction.put(keys::explicit_locks_key(), encode(&update.locks)?).await?;

        // A transaction that has outlived its lease verifies only the descriptors of its own tables. Writing them again
        // makes it notice a lock.
        for table in &relocked_tables(&newest.explicit_locks, &update.locks) - &changed {
            if let Some(unchanged) = newest.descriptor(table) {
                put(transaction, &unchanged).await?;
            }
        }
    }

    load::log_changes(transaction, newest.version + 1, &changed).await
}

/// The tables that have gained or lost a lock.
fn relocked_tables(old: &[ExplicitLock], new: &[ExplicitLock]) -> BTreeSet<u32> {
    let identity = |lock: &ExplicitLock| (lock.table, lock.holder.node, lock.holder.incarnation, lock.holder.number);
    let [old, new] = [old, new].map(|locks| BTreeSet::from_iter(locks.iter().map(identity)));
    old.symmetric_difference(&new).map(|(table, ..)| *table).collect()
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

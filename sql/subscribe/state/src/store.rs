//! Subscriptions in the keyspace. They share the range of the job records, which every commit of a job also writes.
//!
//! ```text
//!   \x03 q \x7f u <subscription> c            Control, in JSON
//!   \x03 q \x7f u <subscription> p            Progress, in JSON
//!   \x03 q \x7f u <subscription> t <table>    TableState, in JSON
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sql_error::SqlError;
use txn::{LockStrength, ScanRequest, Transaction};

use crate::record::{Control, Progress, TableState};

const PREFIX: &[u8] = b"\x03q\x7fu";
pub(crate) const CONTROL: u8 = b'c';
pub(crate) const PROGRESS: u8 = b'p';
const TABLES: u8 = b't';

/// Reads what DDL has decided.
pub async fn read_control(transaction: &Transaction, subscription: u32) -> Result<Control, SqlError> {
    read(transaction, key(subscription, CONTROL)).await
}

/// Reads how far the job is.
pub async fn read_progress(transaction: &Transaction, subscription: u32) -> Result<Progress, SqlError> {
    read(transaction, key(subscription, PROGRESS)).await
}

/// Reads the tables of a subscription by OID. Some may have been dropped.
pub async fn read_tables(transaction: &Transaction, subscription: u32) -> Result<BTreeMap<u32, TableState>, SqlError> {
    let prefix = key(subscription, TABLES);
    let whole = ScanRequest::over(prefix.clone(), kv_types::keys::prefix_end(&prefix));
    let mut next = Some(ScanRequest { max_bytes: 1 << 20, ..whole });

    let mut tables = BTreeMap::new();
    while let Some(request) = next {
        let page = transaction.scan(&request).await?;
        for row in &page.rows {
            let id = row.key.last_chunk().ok_or_else(|| SqlError::internal("a subscription's key is too short"))?;
            tables.insert(u32::from_be_bytes(*id), decode(&row.value)?);
        }
        next = page.resume.map(|rest| request.resumed(rest));
    }
    Ok(tables)
}

/// Stores how far the job is. REQUIRES: the transaction has verified the job's claim.
pub async fn write_progress(transaction: &Transaction, subscription: u32, progress: &Progress) -> Result<(), SqlError> {
    write(transaction, key(subscription, PROGRESS), progress).await
}

/// Stores a table's state. REQUIRES: the transaction has verified the job's claim, or ended it.
pub async fn write_table(
    transaction: &Transaction,
    subscription: u32,
    table: u32,
    state: &TableState,
) -> Result<(), SqlError> {
    write(transaction, table_key(subscription, table), state).await
}

pub(crate) fn key(subscription: u32, part: u8) -> Bytes {
    [PREFIX, &subscription.to_be_bytes(), &[part]].concat().into()
}

pub(crate) fn table_key(subscription: u32, table: u32) -> Bytes {
    [&key(subscription, TABLES)[..], &table.to_be_bytes()].concat().into()
}

pub(crate) async fn write(transaction: &Transaction, key: Bytes, value: &impl Serialize) -> Result<(), SqlError> {
    let encoded = serde_json::to_vec(value)
        .map_err(|error| SqlError::internal(format!("failed to encode a subscription's state: {error}")))?;
    Ok(transaction.put(key, encoded.into()).await?)
}

async fn read<T: DeserializeOwned + Default>(transaction: &Transaction, key: Bytes) -> Result<T, SqlError> {
    transaction.get(key, LockStrength::None).await?.map_or_else(|| Ok(T::default()), |value| decode(&value))
}

fn decode<T: DeserializeOwned>(value: &[u8]) -> Result<T, SqlError> {
    serde_json::from_slice(value)
        .map_err(|error| SqlError::internal(format!("failed to decode a subscription's state: {error}")))
}

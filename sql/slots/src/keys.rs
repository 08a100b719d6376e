//! The keys of the log and the slots, and how their values are read.

use bytes::Bytes;
use kv_types::keys::{SYSTEM, system_span};
use prost::Message;
use sql_changes::{Lsn, unreadable};
use sql_error::SqlError;
use txn::{LockStrength, Span, Transaction};

const KIND: u8 = b'~';

/// Owns the zones of the log and the records. Lower numbers are named zones, and higher ones databases.
pub const ZONE_OWNER: u64 = 2;

fn key(kind: u8, suffix: &[u8]) -> Bytes {
    [&[SYSTEM, KIND, kind], suffix].concat().into()
}

pub fn span() -> Span {
    system_span(KIND)
}

pub fn records_span() -> Span {
    let (start, end) = sql_catalog::change_records_span();
    Span { start, end }
}

pub fn page(end: Lsn) -> Bytes {
    key(b'l', &end.0.to_be_bytes())
}

/// It follows the pages, so that one scan reads the newest of them and the state.
pub fn state() -> Bytes {
    key(b'm', &[])
}

pub fn slot(name: &str) -> Bytes {
    key(b's', name.as_bytes())
}

pub fn trimmed() -> Bytes {
    key(b't', &[])
}

pub fn decode<M: Message + Default>(value: Bytes) -> Result<M, SqlError> {
    M::decode(value).map_err(unreadable)
}

pub async fn get<M: Message + Default>(
    transaction: &Transaction,
    key: Bytes,
    lock: LockStrength,
) -> Result<Option<M>, SqlError> {
    transaction.get(key, lock).await?.map(decode).transpose()
}

pub async fn put(transaction: &Transaction, key: Bytes, value: &impl Message) -> Result<(), SqlError> {
    Ok(transaction.put(key, value.encode_to_vec().into()).await?)
}

//! Large values, which are stored apart from their rows.
//!
//! ```text
//!   row     \x04 table index         key columns              ─▶ references, and the other columns
//!   value   \x04 table (index + 2³¹) key columns, column ID   ─▶ digest, the encoded value
//! ```
//!
//! A statement loads only the values that it uses, and writes only those whose digests change. Values are versioned like any
//! key, and are written in the transaction of their row and under its lock.
//!
//! Invariant (`value_matches_row`): at every timestamp, the stored values are exactly those that the rows refer to. A change of
//! a value therefore changes its row, so reading a value needs no lock and no refresh of its own. Each load compares digests.

mod bulk;
mod load;
mod pages;

use bytes::Bytes;
use ring::digest::{SHA256, digest};
use shortcuts::Shortcut;
use sql_catalog::{Table, large_values_id};
use sql_error::SqlError;
pub use sql_storage::out_of_line::Reference;
use sql_storage::out_of_line::{
    DIGEST_BYTES, has_references, missing_values, variable_length_values, whole_bytes, with_references,
};
use txn::Transaction;

pub use self::bulk::ValueLoad;
pub(crate) use self::load::decode_present;
pub use self::load::{ValueLoader, Wanted, with_stored_values};
pub use self::pages::{LOAD_BYTES, PageLoader, rows_within};
use crate::codec::Entry;

/// Smaller values stay in their rows: copying them costs less than the request that would fetch them.
const OUT_OF_LINE_BYTES_MIN: usize = 8 << 10;

/// The key of a column's value in the row with this key.
///
/// # Panics
/// If the row's key is not in an index.
pub(crate) fn value_key(row_key: &[u8], column_id: u32) -> Bytes {
    let (table_id, index_id, columns) = kv_types::keys::decode_index_prefix(row_key).expect("the key is in an index");
    let mut key = kv_types::keys::index_prefix(table_id, large_values_id(index_id as u32).into());
    key.extend_from_slice(columns);
    key.extend_from_slice(&column_id.to_be_bytes());
    key.into()
}

/// The wanted values that a stored row lacks, and their keys.
///
/// # Errors
/// XX001 if it is not a row.
pub fn missing_keys(key: &[u8], row: &[u8], is_wanted: Wanted<'_>) -> Result<(Vec<Reference>, Vec<Bytes>), SqlError> {
    let missing = missing_values(row, is_wanted)?;
    let keys = missing.iter().map(|reference| value_key(key, reference.column_id)).collect();
    Ok((missing, keys))
}

/// The writes that go with a row's entry.
#[derive(Debug, Default)]
pub(crate) struct ValueWrites {
    /// New or changed values.
    pub puts: Vec<Entry>,
    /// The keys of the values that the row no longer has.
    pub deletes: Vec<Bytes>,
}

/// Takes the large values out of a new row's entry in the primary index.
///
/// # Errors
/// XX001 if the entry is not a row.
pub(crate) fn split_new(table: &Table, row: &mut Entry) -> Result<Vec<Entry>, SqlError> {
    Ok(split(table, row, &[], |_| false)?.puts)
}

/// The same for a row that replaces one with the references `old` under the same key. A column that `is_unchanged` keeps its
/// reference, whatever the entry has in its place.
pub(crate) fn split(
    table: &Table,
    row: &mut Entry,
    old: &[Reference],
    is_unchanged: impl Fn(u32) -> bool,
) -> Result<ValueWrites, SqlError> {
    let mut writes = ValueWrites::default();
    let threshold = Shortcut::OutOfLineValues.threshold(OUT_OF_LINE_BYTES_MIN);
    if old.is_empty() && (row.value.len() < threshold || !table.primary.has_large_value_span) {
        return Ok(writes);
    }

    let mut new = Vec::from_iter(old.iter().copied().filter(|reference| is_unchanged(reference.column_id)));
    for (column_id, value) in variable_length_values(&row.value)? {
        let is_kept = new.iter().any(|reference| reference.column_id == column_id);
        if is_kept || !Shortcut::OutOfLineValues.reached_if(value.len() >= threshold && may_leave(table, column_id)) {
            continue;
        }

        let reference = reference_to(column_id, value);
        if !old.contains(&reference) {
            let value = [&reference.digest[..], value].concat().into();
            writes.puts.push(Entry { key: value_key(&row.key, column_id), value, is_exclusive: false });
        }
        new.push(reference);
    }

    let gone = old.iter().filter(|old| new.iter().all(|new| new.column_id != old.column_id));
    writes.deletes.extend(gone.map(|reference| value_key(&row.key, reference.column_id)));
    if !new.is_empty() {
        new.sort_by_key(|reference| reference.column_id);
        row.value = with_references(&row.value, &new)?.into();
    }
    Ok(writes)
}

/// Fails with 54000 if a row would be too large with its values in it, where rewrites and restores may put them.
pub(crate) fn check_row_size(transaction: &Transaction, row: &Entry) -> Result<(), SqlError> {
    if has_references(&row.value) {
        transaction.check_write_bytes(row.key.len() + whole_bytes(&row.value)?)?;
    }
    Ok(())
}

/// The reference to an encoded value.
pub(crate) fn reference_to(column_id: u32, value: &[u8]) -> Reference {
    let hash = digest(&SHA256, value);
    let digest = *hash.as_ref().first_chunk::<DIGEST_BYTES>().expect("SHA-256 is longer");
    Reference { column_id, bytes: value.len(), digest }
}

/// Key columns stay, so that any reader can identify a row.
fn may_leave(table: &Table, column_id: u32) -> bool {
    table.primary.column_ids().all(|id| id != column_id)
        && table.column_by_id(column_id).is_some_and(|column| !matches!(column.tuning.storage, Some('p' | 'm')))
}

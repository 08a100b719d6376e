//! Fetches the out-of-line values of stored rows, and puts them into those rows.

use bytes::Bytes;
use sql_catalog::Table;
use sql_context::Row;
use sql_error::{RetryScope, SqlError, code};
use sql_storage::out_of_line::{Reference, has_references, missing_values, with_values};
use sql_types::Datum;
use txn::{GetOptions, KeyValue, OwnWrites, ReadKind, Transaction};

use super::missing_keys;

/// Selects columns by their IDs.
pub type Wanted<'a> = &'a (dyn Fn(u32) -> bool + Sync);

/// Loads values as they were when their rows were read.
#[derive(Clone, Copy)]
pub struct ValueLoader<'a> {
    transaction: &'a Transaction,
    own_writes: OwnWrites,
    /// How the rows were read.
    kind: ReadKind,
}

impl<'a> ValueLoader<'a> {
    /// For rows that were read with the default options.
    pub fn new(transaction: &'a Transaction) -> Self {
        ValueLoader::after(transaction, GetOptions::default())
    }

    /// For rows that were read with these options.
    pub fn after(transaction: &'a Transaction, GetOptions { own_writes, kind, .. }: GetOptions) -> Self {
        ValueLoader { transaction, own_writes, kind }
    }

    /// For rows that were read with this kind, and with all of the transaction's own writes.
    pub fn of_kind(transaction: &'a Transaction, kind: ReadKind) -> Self {
        ValueLoader { transaction, own_writes: OwnWrites::All, kind }
    }

    /// Loads the wanted values of all these rows.
    ///
    /// # Errors
    /// As any read. XX001 if a value is lost. 40001 if a row was not read at the snapshot, and has changed since.
    pub async fn load(self, rows: &mut [KeyValue], is_wanted: Wanted<'_>) -> Result<(), SqlError> {
        if rows.iter().any(|row| has_references(&row.value)) {
            Box::pin(self.load_each(rows.iter_mut().collect(), is_wanted)).await?;
        }
        Ok(())
    }

    /// Like [`ValueLoader::load`], for scattered rows.
    ///
    /// # Errors
    /// As [`ValueLoader::load`].
    pub async fn load_each(self, rows: Vec<&mut KeyValue>, is_wanted: Wanted<'_>) -> Result<(), SqlError> {
        let mut lacking = Vec::new();
        let mut keys = Vec::new();
        for row in rows {
            let (missing, own_keys) = missing_keys(&row.key, &row.value, is_wanted)?;
            keys.extend(own_keys);
            if !missing.is_empty() {
                lacking.push((row, missing));
            }
        }

        let is_of_snapshot = matches!(self.kind, ReadKind::Snapshot | ReadKind::Unverified);
        let kind = if is_of_snapshot { ReadKind::Unverified } else { ReadKind::Newest };
        let options = GetOptions { kind, own_writes: self.own_writes, ..GetOptions::default() };
        let mut values = self.transaction.get_within(&keys, options, usize::MAX).await?.into_iter();
        for (row, missing) in lacking {
            let stored = Vec::from_iter(values.by_ref().take(missing.len()));
            row.value = with_stored_values(&row.value, &missing, &stored).map_err(|lost| self.excuse(lost))?;
        }
        Ok(())
    }

    /// Decodes a row, with NULL for the out-of-line values that are not wanted.
    ///
    /// # Errors
    /// As [`ValueLoader::load`].
    pub async fn decode(self, table: &Table, mut stored: KeyValue, is_wanted: Wanted<'_>) -> Result<Row, SqlError> {
        self.load(std::slice::from_mut(&mut stored), is_wanted).await?;
        decode_present(table, &stored.value, |_| true)
    }

    /// Decodes a whole row.
    ///
    /// # Errors
    /// As [`ValueLoader::load`].
    pub async fn decode_all(self, table: &Table, stored: KeyValue) -> Result<Row, SqlError> {
        self.decode(table, stored, &|id| table.codec.has_column(id)).await
    }

    /// Decodes as much of a row as its index entries depend on.
    pub(crate) async fn decode_indexed(self, table: &Table, stored: KeyValue) -> Result<Row, SqlError> {
        self.decode(table, stored, &|id| table.indexes.iter().any(|index| table.index_reads(index, id))).await
    }

    /// Only a verified read of the snapshot is certain to be of the same time as the read of its values.
    fn excuse(self, lost: SqlError) -> SqlError {
        if self.kind == ReadKind::Snapshot {
            return lost;
        }
        SqlError::new(code::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
            .detail("A row changed while its large values were being read.")
            .retrying(RetryScope::Statement)
    }
}

/// Puts values into a row, given what is stored under the key of each of its `missing` references.
///
/// # Errors
/// XX001 if a value is absent, or is not the one that the row refers to.
pub fn with_stored_values(row: &[u8], missing: &[Reference], stored: &[Option<Bytes>]) -> Result<Bytes, SqlError> {
    let mut values = Vec::new();
    for (at, Reference { column_id, bytes, digest }) in missing.iter().enumerate() {
        let found = stored.get(at).and_then(|stored| stored.as_ref()?.strip_prefix(&digest[..]));
        let Some(value) = found.filter(|value| value.len() == *bytes) else {
            let message = format!("the out-of-line value of column {column_id} is missing or does not match its row");
            return Err(SqlError::new(code::DATA_CORRUPTED, message).hint("Run CHECK TABLE."));
        };
        values.push((*column_id, value));
    }
    Ok(with_values(row, values)?.into())
}

/// Decodes a row, with NULL for the missing values at the positions that `may_lack` them. Any other missing value is an error.
pub(crate) fn decode_present(table: &Table, row: &[u8], may_lack: impl Fn(usize) -> bool) -> Result<Row, SqlError> {
    if !has_references(row) {
        return table.codec.decode(row);
    }

    let missing = missing_values(row, |_| true)?;
    let is_missing = |position: usize| missing.iter().any(|value| value.column_id == table.columns[position].id);
    let mut decoded = vec![Datum::Null; table.columns.len()];
    table.codec.decode_some(row, |position| !(is_missing(position) && may_lack(position)), &mut decoded)?;
    Ok(decoded)
}

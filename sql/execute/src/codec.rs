//! Rows and index entries as bytes.
//!
//! ```text
//!   row      \x04 table index  key columns ─▶ every column, by ID
//!   entry    \x04 table index  index columns [key columns] ─▶ key columns, as in the row's key
//!   inverted \x04 table index  the column's place, a term, key columns ─▶ the same
//! ```
//!
//! A row's value holds every column that is not [out of line](crate::large_values), those of the key included, so that nothing has to be read back from a key. An entry of a
//! unique index lacks the key columns unless one of its own columns is a distinct NULL, or it is deferrable. An entry's value is the tail of the row's key, so that
//! the row is found without decoding anything. A hash-sharded index has a bucket before its columns: see [`sql_catalog::IndexKeys`].
//!
//! The keys of a [REGIONAL BY ROW](crate::regional) table begin with the region, those of inverted indexes too.

pub(crate) mod placement;

use bytes::Bytes;
use sql_catalog::{Hierarchy, IndexColumn, IndexDescriptor, IndexKind, Table};
use sql_context::interrupt::guarded;
use sql_error::{SqlError, checkpoint, code};
use sql_storage::{KeyColumn, Term, encode_key, ordered_term};
use sql_types::{Datum, JsonbForm, Numeric, PgType, format_type};

/// What a key may take in the engine, whose keys end at 65,535 bytes: the rest is for what else is kept by key, such as a range's place in
/// the directory, the record of a transaction, a version's timestamp.
const KEY_BYTES_MAX: usize = 65_000;

/// The key of a row.
///
/// # Errors
/// 54000 when it is larger than the engine's keys.
pub fn row_key(table: &Table, row: &[Datum]) -> Result<Bytes, SqlError> {
    let mut key = table.keys(&table.primary).prefix();
    put_key_columns(&mut key, table, &table.primary, row)?;
    check_size(&key, table, &table.primary)?;
    Ok(table.keys(&table.primary).stored(key).into())
}

/// The key of the row whose primary key has these values, in its order.
///
/// # Errors
/// As [`row_key`].
pub fn row_key_of(table: &Table, values: impl IntoIterator<Item = Datum>) -> Result<Bytes, SqlError> {
    let mut row = vec![Datum::Null; table.columns.len()];
    table.primary_positions.iter().zip(values).for_each(|(position, value)| row[*position] = value);
    row_key(table, &row)
}

/// The key of a row, by its locator if it is a row of a hierarchy, and else by its primary key.
pub(crate) fn located_key(
    table: &Table,
    hierarchy: Option<&Hierarchy>,
    values: impl Iterator<Item = Datum>,
) -> Result<Bytes, SqlError> {
    let Some(hierarchy) = hierarchy else { return row_key_of(table, values) };
    let (member, key) = hierarchy.locate(&Vec::from_iter(values.take(hierarchy.locator_types.len())))?;
    row_key_of(member, key)
}

/// What the keys of an index begin with whose first columns have these values, as if it had no buckets.
///
/// # Errors
/// 0A000 for values that are no keys.
pub fn key_prefix<'v>(
    table: &Table,
    index: &IndexDescriptor,
    values: impl IntoIterator<Item = &'v Datum>,
) -> Result<Vec<u8>, SqlError> {
    let (mut key, positions) = (table.keys(index).prefix(), table.index_positions(index));
    for ((part, position), value) in index.columns.iter().zip(positions).zip(values) {
        put_key(&mut key, value, table.columns[position].ty, part)?;
    }
    Ok(key)
}

/// Whether there can be a row or entry of this key.
pub fn is_possible(key: &[u8]) -> bool {
    key.len() <= KEY_BYTES_MAX / 2 || bytes_in_engine(key) <= KEY_BYTES_MAX
}

/// A span that holds the same of all possible keys, and perhaps more, with bounds that are possible keys themselves.
pub fn possible_span(start: Vec<u8>, end: Vec<u8>) -> (Vec<u8>, Vec<u8>) {
    let end = match is_possible(&end) {
        true => end,
        false => kv_types::keys::prefix_end(&possible_prefix(end)).to_vec(),
    };
    (possible_prefix(start), end)
}

fn possible_prefix(mut key: Vec<u8>) -> Vec<u8> {
    while !is_possible(&key) {
        let over = bytes_in_engine(&key) - KEY_BYTES_MAX;
        key.truncate(key.len() - over.div_ceil(2));
    }
    key
}

/// The engine escapes zeros.
fn bytes_in_engine(key: &[u8]) -> usize {
    key.len() + key.iter().filter(|byte| **byte == 0).count()
}

/// Whether there can be a row or entry of this key.
///
/// # Errors
/// 54000 when it is larger than the engine's keys.
pub fn check_size(key: &[u8], table: &Table, index: &IndexDescriptor) -> Result<(), SqlError> {
    if is_possible(key) {
        return Ok(());
    }
    let (bytes, name) = (bytes_in_engine(key), &index.name);
    let message = format!("index row size {bytes} exceeds maximum {KEY_BYTES_MAX} for index \"{name}\"");
    Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message)
        .hint("Index a hash of the value instead, such as its md5.")
        .table_in(table.schema_id, &table.name)
        .constraint(name))
}

/// Fails with 54001 if a new row has [too deep](Datum::has_deep_jsonb) a value for an index. Old rows are not checked,
/// so that those of earlier releases can be deleted.
pub fn check_indexable(table: &Table, index: &IndexDescriptor, row: &[Datum]) -> Result<(), SqlError> {
    let mut positions = index.columns.iter().filter_map(|part| table.position_of_id(part.column_id));
    if positions.any(|at| row[at].has_deep_jsonb()) && is_indexed(table, index, row) {
        return Err(depth_error(&format!("index \"{}\"", index.name)));
    }
    Ok(())
}

/// Fails with 54001 if a value's key would sort wrongly.
#[inline]
pub(crate) fn check_sortable(value: &Datum) -> Result<(), SqlError> {
    if value.has_deep_jsonb() { Err(depth_error("a sort or an index search")) } else { Ok(()) }
}

fn depth_error(purpose: &str) -> SqlError {
    SqlError::new(code::STATEMENT_TOO_COMPLEX, format!("jsonb value is nested too deeply for {purpose}"))
        .hint("The limit is 127 levels. Use a part of the value, or cast it to text.")
}

/// The key of the row that an index entry with this value belongs to.
pub fn row_key_of_entry(table: &Table, entry_value: &[u8]) -> Bytes {
    let mut key = table.keys(&table.primary).prefix();
    key.extend_from_slice(entry_value);
    table.keys(&table.primary).stored(key).into()
}

/// A key of one index, under the prefix of another index of the same table.
///
/// # Panics
/// If the key is not in an index.
pub fn moved_key(key: &[u8], index_id: u32) -> Bytes {
    let (table_id, _, columns) = kv_types::keys::decode_index_prefix(key).expect("the key is in an index");
    let mut moved = kv_types::keys::index_prefix(table_id, index_id.into());
    moved.extend_from_slice(columns);
    moved.into()
}

/// What a row has in an index.
#[derive(Debug)]
pub struct Entry {
    /// Where it is.
    pub key: Bytes,
    /// What is stored there.
    pub value: Bytes,
    /// Whether another row with this key is a violation.
    pub is_exclusive: bool,
}

/// Whether an index has an entry for a row, as any has that is valid and not partial. REQUIRES: the row's virtual columns are computed.
pub fn is_indexed(table: &Table, index: &IndexDescriptor, row: &[Datum]) -> bool {
    !index.is_invalid
        && index
            .predicate
            .and_then(|id| table.position_of_id(id))
            .is_none_or(|position| row[position] == Datum::Bool(true))
}

/// A row's entries in an index, which may be the primary one, in the order of their keys. Those of an index that
/// [moves entries](sql_catalog::IndexKind::moves_entries) hold only for its build. REQUIRES: its virtual columns are computed.
///
/// # Errors
/// 54000 when a key is larger than the engine's.
pub fn index_entries(
    table: &Table,
    index: &IndexDescriptor,
    row: &[Datum],
) -> Result<impl Iterator<Item = Entry> + use<>, SqlError> {
    unchecked_entries(table, index, row, JsonbForm::Text)
}

/// Like [`index_entries`], with the form of jsonb for an entry of the primary index. Other entries do not depend on it.
/// It is for new entries, so it also fails with 54001 if jsonb is too deep to index.
pub fn index_entries_as(
    table: &Table,
    index: &IndexDescriptor,
    row: &[Datum],
    form: JsonbForm,
) -> Result<impl Iterator<Item = Entry> + use<>, SqlError> {
    check_indexable(table, index, row)?;
    unchecked_entries(table, index, row, form)
}

fn unchecked_entries(
    table: &Table,
    index: &IndexDescriptor,
    row: &[Datum],
    form: JsonbForm,
) -> Result<impl Iterator<Item = Entry> + use<>, SqlError> {
    let (only, several) = match index.index_id == table.primary.index_id {
        true => (Some(row_entry(table, row, form)?), Vec::new()),
        false => initial_entries(table, index, row)?,
    };
    Ok(only.into_iter().chain(several))
}

/// The entries of a row in a secondary index that has just been built, in key order. Only a single one is not allocated.
fn initial_entries(
    table: &Table,
    index: &IndexDescriptor,
    row: &[Datum],
) -> Result<(Option<Entry>, Vec<Entry>), SqlError> {
    Ok(match index.kind() {
        IndexKind::Ordered => (index_entry(table, index, row)?, Vec::new()),
        IndexKind::Inverted => (None, guarded(|| inverted_entries(table, index, row))?),
        IndexKind::Vector => (None, placement::initial_entries(table, index, row)?),
    })
}

/// A row's entry in the primary index. Fails as [`index_entries`].
pub(crate) fn row_entry(table: &Table, row: &[Datum], form: JsonbForm) -> Result<Entry, SqlError> {
    Ok(Entry {
        key: row_key(table, row)?,
        value: table.codec.encode_as(row, form).into(),
        is_exclusive: table.has_primary_key,
    })
}

/// What the keys of an inverted index begin with whose rows have a term in the index's column at this place.
/// `prefix` is that of the index, followed by the region if it has one.
pub fn term_prefix(prefix: &[u8], column: usize, term: &[u8]) -> Vec<u8> {
    let mut key = prefix.to_vec();
    kv_types::encoding::put_i64(&mut key, column as i64);
    key.extend_from_slice(term);
    key
}

/// What precedes a row's terms of a column, after the region. With `equal` columns, it is for the
/// [combined terms](sql_catalog::TableDescriptor::combined_columns).
pub(crate) fn column_prefix(
    table: &Table,
    index: &IndexDescriptor,
    equal: &[usize],
    column: usize,
    row: &[Datum],
) -> Result<Vec<u8>, SqlError> {
    let mut prefix = term_prefix(&[], if equal.is_empty() { column } else { index.declared_columns().len() }, &[]);
    for column in equal {
        prefix.extend(whole_term(table, index, *column, row)?);
    }
    Ok(prefix)
}

fn whole_term(table: &Table, index: &IndexDescriptor, column: usize, row: &[Datum]) -> Result<Term, SqlError> {
    let (mut key, position) = (Vec::new(), table.declared_positions(index)[column]);
    put_key(&mut key, &row[position], table.columns[position].ty, &index.declared_columns()[column])?;
    Ok(ordered_term(&key))
}

pub(crate) fn inverted_entries(table: &Table, index: &IndexDescriptor, row: &[Datum]) -> Result<Vec<Entry>, SqlError> {
    check_versions(index)?;
    if !is_indexed(table, index, row) {
        return Ok(Vec::new());
    }
    let (mut entries, value) = (Vec::new(), Bytes::from(primary_key(table, row)?));
    let index_prefix = key_prefix(table, index, table.region_position().map(|position| &row[position]))?;
    let combined = table.combined_columns(index).filter(|(equal, _)| !equal.is_empty());
    let own = (0..index.declared_columns().len()).map(|column| (Vec::new(), column));
    for (equal, column) in own.chain(combined) {
        let prefix = [&index_prefix[..], &column_prefix(table, index, &equal, column, row)?].concat();
        let terms = match table.term_kind(index, column) {
            kind if kind.is_ordered() => [whole_term(table, index, column, row)?].into(),
            kind => kind.terms(&row[table.declared_positions(index)[column]]),
        };
        for term in terms {
            checkpoint::allocate(value.len());
            let key = [&prefix[..], &term, &value].concat();
            check_size(&key, table, index)?;
            entries.push(Entry { key: key.into(), value: value.clone(), is_exclusive: false });
        }
    }
    Ok(entries)
}

/// A row's entry in a secondary index that is not inverted, if it has one. Requires and fails as [`index_entries`].
pub(crate) fn index_entry(table: &Table, index: &IndexDescriptor, row: &[Datum]) -> Result<Option<Entry>, SqlError> {
    if !is_indexed(table, index, row) {
        // Under other rules, the row may have satisfied the predicate.
        return check_versions(index).map(|()| None);
    }
    let mut key = table.keys(index).prefix();
    put_key_columns(&mut key, table, index, row)?;
    let mut key = table.keys(index).stored(key);
    let value = primary_key(table, row)?;
    let has_null = index
        .columns
        .iter()
        .any(|part| table.position_of_id(part.column_id).is_none_or(|position| row[position].is_null()));
    let is_exclusive = index.has_unique_keys() && (!has_null || index.nulls_not_distinct);
    if !is_exclusive {
        // Without an implicit region, so that entries sort as in an ordinary table when regions are merged.
        let mut regions = table.regions.iter().filter(|_| table.primary.implicit_columns > 0);
        key.extend_from_slice(regions.find_map(|region| value.strip_prefix(&region.key[..])).unwrap_or(&value));
    }
    check_size(&key, table, index)?;
    Ok(Some(Entry { key: key.into(), value: value.into(), is_exclusive }))
}

/// The columns of a row's key, as entries refer to them. See [`row_key_of_entry`].
pub(crate) fn primary_key(table: &Table, row: &[Datum]) -> Result<Vec<u8>, SqlError> {
    let mut key = Vec::with_capacity(16);
    put_key_columns(&mut key, table, &table.primary, row).map(|()| key)
}

fn check_versions(index: &IndexDescriptor) -> Result<(), SqlError> {
    index.columns.iter().try_for_each(|part| part.collation.check_version())
}

fn put_key_columns(key: &mut Vec<u8>, table: &Table, index: &IndexDescriptor, row: &[Datum]) -> Result<(), SqlError> {
    for part in &index.columns {
        let position = table
            .position_of_id(part.column_id)
            .ok_or_else(|| SqlError::internal(format!("index \"{}\" has lost a column", index.name)))?;
        put_key(key, &row[position], table.columns[position].ty, part)?;
    }
    Ok(())
}

/// Appends a datum to a key, as an index column of that type sorts it. An integer is brought to the column's type of number.
pub fn put_key(out: &mut Vec<u8>, datum: &Datum, ty: PgType, part: &IndexColumn) -> Result<(), SqlError> {
    part.collation.check_version()?;
    let column = KeyColumn { ty, descending: part.descending, nulls_first: part.nulls_first };
    match (datum, ty) {
        (Datum::Json(_), _) => {
            return Err(SqlError::unsupported(format!("a key of type {}", format_type(ty, -1))));
        }
        (Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_), PgType::Numeric) => {
            let value = Numeric::from(datum.as_i64().unwrap_or_default());
            encode_key(out, &Datum::Numeric(value), &column);
        }
        (Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_), PgType::Float4 | PgType::Float8) => {
            encode_key(out, &Datum::Float8(datum.as_i64().unwrap_or_default() as f64), &column);
        }
        _ if part.collation.collator.is_some() => encode_key(out, &*part.collation.key(datum)?, &column),
        _ => encode_guarded(out, datum, &column)?,
    }
    Ok(())
}

/// [`encode_key`] under the statement's limits: a jsonb value, alone or nested, can have a far larger key.
#[inline]
pub(crate) fn encode_guarded(out: &mut Vec<u8>, datum: &Datum, column: &KeyColumn) -> Result<(), SqlError> {
    let mut encode = || {
        encode_key(out, datum, column);
        Ok(())
    };
    if matches!(datum, Datum::Jsonb(_) | Datum::Array(_) | Datum::Record(_)) { guarded(encode) } else { encode() }
}

/// An encoding of a row. Its stored value may differ, because jsonb has two forms.
pub(crate) fn row_value(table: &Table, row: &[Datum]) -> Bytes {
    Bytes::from(table.codec.encode(row))
}

/// Reads a row's value: a datum for each of the table's columns. REQUIRES: its [large values](crate::large_values) are loaded.
pub fn decode_row(table: &Table, value: &[u8]) -> Result<Vec<Datum>, SqlError> {
    table.codec.decode(value)
}

#[cfg(test)]
mod formats;

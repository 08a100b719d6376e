//! Writes changes as JSON, in Debezium's envelope with the key added.
//!
//! Booleans and finite numbers become JSON's, with all their digits. Every other value is a string in PostgreSQL's
//! text format.

#[cfg(test)]
mod tests;

use sql_changes::{Column, RecordedTable, Relation, Truncate, Tuple};
use sql_error::SqlError;

const BOOL_OID: u32 = 16;

/// `int8`, `int2`, `int4`, `oid`, `float4`, `float8` and `numeric`.
const NUMBER_OIDS: [u32; 7] = [20, 21, 23, 26, 700, 701, 1700];

/// The place of a message in the stream.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    pub lsn: u64,
    /// `None` in the initial scan.
    pub xid: Option<u32>,
    /// The time of the commit, or of the scan's snapshot.
    pub commit_ns: u64,
    /// The time at which the changefeed read it.
    pub read_ns: u64,
}

/// Writes the messages of one table or partition.
pub(crate) struct Encoder {
    /// The members of `source` that name the table.
    names: Vec<u8>,
    fields: Vec<Field>,
    has_full_identity: bool,
}

struct Field {
    /// The quoted name and a colon.
    label: Vec<u8>,
    /// Its position in recorded tuples.
    position: usize,
    type_id: u32,
    is_key: bool,
    is_in_old_row: bool,
}

type Row<'a> = Vec<Option<&'a [u8]>>;

/// The relation under whose name a table's changes are sent, and the positions of its columns in their tuples.
fn target<'t>(table: &'t RecordedTable, targets: &[u32]) -> Option<(&'t Relation, Vec<usize>)> {
    if targets.contains(&table.relation.id) {
        return Some((&table.relation, (0..table.relation.columns.len()).collect()));
    }
    let ancestor = table.ancestors.iter().find(|ancestor| targets.contains(&ancestor.relation.id))?;
    Some((&ancestor.relation, ancestor.positions.iter().map(|position| *position as usize).collect()))
}

/// The encoders for the messages of a TRUNCATE. A partition that was truncated without its parent keeps its own name,
/// because the parent has other rows.
pub(crate) fn truncated(truncate: &Truncate, targets: &[u32], database: &str) -> Vec<Encoder> {
    let is_truncated = |id: u32| truncate.tables.iter().any(|table| table.relation.id == id);
    let is_announced = |table: &&RecordedTable| {
        target(table, targets).is_some_and(|(named, _)| named.id == table.relation.id || !is_truncated(named.id))
    };
    let tables = truncate.tables.iter().filter(is_announced);
    tables.filter_map(|table| Encoder::new(table, &[table.relation.id], database)).collect()
}

impl Encoder {
    /// `None` unless the table or one of its ancestors is among the changefeed's `targets`.
    pub fn new(table: &RecordedTable, targets: &[u32], database: &str) -> Option<Encoder> {
        let (relation, positions) = target(table, targets)?;
        let mut names = b"\"connector\":\"meridian\"".to_vec();
        let partition = (relation.id != table.relation.id).then_some(("partition", table.relation.name.as_str()));
        let members = [("db", database), ("schema", relation.schema.as_str()), ("table", relation.name.as_str())];
        for (member, name) in members.into_iter().chain(partition) {
            names.extend(format!(",\"{member}\":").bytes());
            push_string(&mut names, name);
        }

        // A partition may have a key or a replica identity that its parent lacks.
        let stored = &table.relation.columns;
        let has_primary_key = stored.iter().any(|column| column.is_primary_key);
        let has_identity_index = table.relation.replica_identity == u32::from(b'i');
        let is_keyless = table.relation.is_keyless();
        let field = |(position, named, column): (usize, &Column, &Column)| {
            let mut label = Vec::new();
            push_string(&mut label, &column.name);
            label.push(b':');
            Field {
                label,
                position,
                type_id: column.user_type.as_ref().map_or(column.type_id, |user_type| user_type.base_id),
                is_key: if has_primary_key { column.is_primary_key } else { has_identity_index && column.is_identity },
                is_in_old_row: is_keyless || named.is_identity || column.is_identity || column.is_primary_key,
            }
        };
        let columns = positions.into_iter().zip(&relation.columns).map(|(at, named)| (at, named, &stored[at]));
        let has_full_identity =
            is_keyless || [relation, &table.relation].iter().any(|own| own.replica_identity == u32::from(b'f'));
        Some(Encoder { names, fields: columns.map(field).collect(), has_full_identity })
    }

    /// Appends the messages for a changed or scanned row, and returns their number.
    pub fn row(
        &self,
        out: &mut Vec<u8>,
        source: Source,
        old: Option<&[u8]>,
        new: Option<&[u8]>,
    ) -> Result<u64, SqlError> {
        let (old, new) = (self.decode(old)?, self.decode(new)?);
        match (old.as_ref(), new.as_ref()) {
            // Consumers route by key, so the old one needs a message of its own.
            (Some(old), Some(new)) if self.fields.iter().any(|f| f.is_key && old[f.position] != new[f.position]) => {
                self.message(out, source, 'd', Some(old), None)?;
                // Keys such as 1.0 and 1.00 are equal to a consumer, which would take an equal LSN for a duplicate.
                self.message(out, Source { lsn: source.lsn + 1, ..source }, 'c', None, Some(new))?;
                return Ok(2);
            }
            (Some(old), Some(new)) => {
                self.message(out, source, 'u', self.has_full_identity.then_some(old), Some(new))?
            }
            (old, None) => self.message(out, source, 'd', old, None)?,
            (None, new) => self.message(out, source, if source.xid.is_some() { 'c' } else { 'r' }, None, new)?,
        }
        Ok(1)
    }

    /// Appends the message for a TRUNCATE.
    pub fn truncate(&self, out: &mut Vec<u8>, source: Source) -> Result<(), SqlError> {
        self.message(out, source, 't', None, None)
    }

    fn decode<'a>(&self, tuple: Option<&'a [u8]>) -> Result<Option<Row<'a>>, SqlError> {
        let row = tuple.map(Tuple::values).transpose()?;
        if row.as_ref().is_some_and(|row| self.fields.iter().any(|field| field.position >= row.len())) {
            return Err(SqlError::internal("a recorded row has fewer columns than its table"));
        }
        Ok(row)
    }

    fn message(
        &self,
        out: &mut Vec<u8>,
        Source { lsn, xid, commit_ns, read_ns }: Source,
        operation: char,
        before: Option<&Row<'_>>,
        after: Option<&Row<'_>>,
    ) -> Result<(), SqlError> {
        out.extend(b"{\"key\":");
        self.push_row(out, after.or(before), |field| field.is_key)?;
        out.extend(b",\"before\":");
        self.push_row(out, before, |field| field.is_in_old_row)?;
        out.extend(b",\"after\":");
        self.push_row(out, after, |_| true)?;

        out.extend(b",\"source\":{");
        out.extend(&self.names);
        let (commit_ms, commit_us, read_ms) = (commit_ns / 1_000_000, commit_ns / 1_000, read_ns / 1_000_000);
        let (is_snapshot, xid) = (xid.is_none(), xid.map_or_else(|| "null".to_owned(), |xid| xid.to_string()));
        let rest = format!(
            ",\"snapshot\":\"{is_snapshot}\",\"txId\":{xid},\"lsn\":{lsn},\"ts_ms\":{commit_ms},\"ts_us\":{commit_us}}},\
             \"op\":\"{operation}\",\"ts_ms\":{read_ms}}}\n"
        );
        out.extend(rest.as_bytes());
        Ok(())
    }

    /// Writes `null` if there is no row, or no field is shown.
    fn push_row(&self, out: &mut Vec<u8>, row: Option<&Row<'_>>, is_shown: fn(&Field) -> bool) -> Result<(), SqlError> {
        let mut separator = b'{';
        if let Some(row) = row {
            for field in self.fields.iter().filter(|field| is_shown(field)) {
                out.push(std::mem::replace(&mut separator, b','));
                out.extend(&field.label);
                push_value(out, field.type_id, row[field.position])?;
            }
        }
        out.extend(if separator == b'{' { "null" } else { "}" }.as_bytes());
        Ok(())
    }
}

fn push_value(out: &mut Vec<u8>, type_id: u32, value: Option<&[u8]>) -> Result<(), SqlError> {
    match value {
        None => out.extend(b"null"),
        Some(text) if type_id == BOOL_OID => out.extend(if text == b"t" { "true" } else { "false" }.as_bytes()),
        // NaN and the infinities end with a letter.
        Some(text) if NUMBER_OIDS.contains(&type_id) && text.last().is_some_and(u8::is_ascii_digit) => out.extend(text),
        Some(text) => push_string(out, str::from_utf8(text).map_err(SqlError::internal)?),
    }
    Ok(())
}

fn push_string(out: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(out, text).expect("a string can be written to a vector");
}

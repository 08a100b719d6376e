//! The bytes of pgoutput's messages. Positions are 64-bit numbers, and times count microseconds from 2000.

use bytes::BufMut;
use sql_changes::{LogicalMessage, Lsn, Origin, Relation, Truncate, Tuple};
use sql_error::SqlError;
use sql_slots::Commit;
use sql_types::datetime::POSTGRES_EPOCH_MICROS;
use sql_types::{Encoding, TypeSettings};

use super::route::{FULL_IDENTITY, Route, Selected, malformed};
use crate::values;

type Values<'t> = Vec<Option<&'t [u8]>>;

pub(super) fn begin(commit: &Commit) -> Vec<u8> {
    let mut out = vec![b'B'];
    out.put_u64(commit.commit_lsn.0);
    out.put_i64(commit_time(commit));
    out.put_u32(commit.xid);
    out
}

pub(super) fn commit(commit: &Commit) -> Vec<u8> {
    let mut out = vec![b'C', 0];
    out.put_u64(commit.commit_lsn.0);
    out.put_u64(commit.end_lsn.0);
    out.put_i64(commit_time(commit));
    out
}

pub(super) fn origin(origin: &Origin, encoding: Encoding) -> Result<Vec<u8>, SqlError> {
    let mut out = vec![b'O'];
    out.put_u64(origin.lsn);
    put_string(&mut out, &origin.name, encoding)?;
    Ok(out)
}

pub(super) fn logical_message(message: &LogicalMessage, lsn: Lsn, encoding: Encoding) -> Result<Vec<u8>, SqlError> {
    let mut out = vec![b'M', message.is_transactional.into()];
    out.put_u64(lsn.0);
    put_string(&mut out, &message.prefix, encoding)?;
    put_counted(&mut out, &message.content);
    Ok(out)
}

pub(super) fn truncate(truncate: &Truncate, relations: &[u32]) -> Vec<u8> {
    let mut out = vec![b'T'];
    out.put_u32(relations.len() as u32);
    out.put_u8(u8::from(truncate.cascades) | u8::from(truncate.restarts_identity) << 1);
    relations.iter().for_each(|id| out.put_u32(*id));
    out
}

/// A Type message for each column whose type is not built in, and then the Relation message.
pub(super) fn description(relation: &Relation, encoding: Encoding) -> Result<Vec<Vec<u8>>, SqlError> {
    let mut messages = Vec::new();
    let mut out = vec![b'R'];
    out.put_u32(relation.id);
    put_name(&mut out, &relation.schema, &relation.name, encoding)?;
    out.put_u8(relation.replica_identity as u8);
    out.put_u16(relation.columns.len() as u16);

    for column in &relation.columns {
        out.put_u8((column.is_identity || relation.replica_identity == FULL_IDENTITY).into());
        put_string(&mut out, &column.name, encoding)?;
        out.put_u32(column.type_id);
        out.put_i32(column.type_modifier);

        if let Some(user_type) = &column.user_type {
            let mut message = vec![b'Y'];
            message.put_u32(column.type_id);
            put_name(&mut message, &user_type.base_schema, &user_type.base_name, encoding)?;
            messages.push(message);
        }
    }

    messages.push(out);
    Ok(messages)
}

/// Writes the Insert, Update and Delete messages of one table.
pub(super) struct RowWriter<'a> {
    pub route: &'a Route,
    pub is_binary: bool,
    pub settings: &'a TypeSettings,
}

impl RowWriter<'_> {
    /// `None` if no row is selected.
    pub fn write(&self, (old, new): Selected<'_>) -> Result<Option<Vec<u8>>, SqlError> {
        let kind = match (old, new) {
            (None, None) => return Ok(None),
            (None, Some(_)) => b'I',
            (Some(_), Some(_)) => b'U',
            (Some(_), None) => b'D',
        };
        let mut out = vec![kind];
        out.put_u32(self.route.target.id);

        let old = old.map(|old| self.values(old)).transpose()?;
        let new = new.map(|new| self.values(new)).transpose()?;
        if let Some(identity) = old.and_then(|old| self.identity(old, new.as_ref())) {
            out.put_u8(if self.route.target.replica_identity == FULL_IDENTITY { b'O' } else { b'K' });
            self.put_tuple(&mut out, &identity)?;
        }
        if let Some(new) = new {
            out.put_u8(b'N');
            self.put_tuple(&mut out, &new)?;
        }
        Ok(Some(out))
    }

    fn values<'t>(&self, tuple: &'t [u8]) -> Result<Values<'t>, SqlError> {
        Some(Tuple::values(tuple)?)
            .filter(|values| values.len() == self.route.source.columns.len())
            .ok_or_else(malformed)
    }

    /// The replica identity of an old row. `None` if it is a key that the update has not changed.
    fn identity<'t>(&self, mut old: Values<'t>, new: Option<&Values<'t>>) -> Option<Values<'t>> {
        let source = &self.route.source;
        if source.replica_identity == FULL_IDENTITY {
            return Some(old);
        }

        let mut is_needed = new.is_none();
        for (position, column) in source.columns.iter().enumerate() {
            if column.is_identity {
                is_needed |= new.is_some_and(|new| new[position] != old[position]);
            } else {
                old[position] = None;
            }
        }
        is_needed.then_some(old)
    }

    fn put_tuple(&self, out: &mut Vec<u8>, values: &Values<'_>) -> Result<(), SqlError> {
        out.put_u16(self.route.positions.len() as u16);
        for (column, position) in self.route.target.columns.iter().zip(&self.route.positions) {
            let Some(value) = values[*position] else {
                out.put_u8(b'n');
                continue;
            };

            // The format is marked on each value, so text serves where there is no binary form.
            if let Some(binary) = self.is_binary.then(|| values::binary(value, column, self.settings)).flatten() {
                out.put_u8(b'b');
                put_counted(out, &binary);
            } else {
                out.put_u8(b't');
                put_counted(out, &self.settings.style.encoding.encode(&values::text(value, column, self.settings)?)?);
            }
        }
        Ok(())
    }
}

fn commit_time(commit: &Commit) -> i64 {
    (commit.timestamp.wall_ns / 1_000).cast_signed() - POSTGRES_EPOCH_MICROS
}

fn put_name(out: &mut Vec<u8>, schema: &str, name: &str, encoding: Encoding) -> Result<(), SqlError> {
    put_string(out, if schema == "pg_catalog" { "" } else { schema }, encoding)?;
    put_string(out, name, encoding)
}

fn put_string(out: &mut Vec<u8>, text: &str, encoding: Encoding) -> Result<(), SqlError> {
    out.put_slice(&encoding.encode(text)?);
    out.put_u8(0);
    Ok(())
}

fn put_counted(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32(bytes.len() as u32);
    out.put_slice(bytes);
}

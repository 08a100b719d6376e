//! The messages of the pgoutput plugin, in version 1 of its protocol with text values.

use bytes::Bytes;
use sql_error::SqlError;

use crate::errors::{malformed, unexpected};
use crate::wire::Fields;

/// One message. Times are microseconds since 2000, and LSNs are the publisher's.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A transaction begins.
    Begin {
        /// The LSN of its commit, which PostgreSQL calls its finish LSN.
        commit_lsn: u64,
        /// Its commit time.
        commit_time_us: i64,
        /// Its transaction ID.
        xid: u32,
    },
    /// The transaction ends.
    Commit {
        /// The same as in its `Begin`.
        commit_lsn: u64,
        /// The position to confirm, and to restart from.
        end_lsn: u64,
        /// Its commit time.
        commit_time_us: i64,
    },
    /// The publisher has replicated the transaction from elsewhere.
    Origin {
        /// Its commit LSN there.
        lsn: u64,
        /// The origin's name.
        name: String,
    },
    /// Describes a table before its first change, and again after DDL.
    Relation(Relation),
    /// Names a type that is not built in.
    Type {
        /// Its OID.
        id: u32,
        /// Its schema.
        schema: String,
        /// Its name.
        name: String,
    },
    /// An inserted row.
    Insert {
        /// A [`Relation::id`].
        relation: u32,
        /// The row. It can have a [`Value::Unchanged`] if a row filter has turned an update into the insert.
        new: Tuple,
    },
    /// An updated row.
    Update {
        /// A [`Relation::id`].
        relation: u32,
        /// The old key or row. Without it, the key is unchanged.
        old: Option<Tuple>,
        /// The new row.
        new: Tuple,
    },
    /// A deleted row.
    Delete {
        /// A [`Relation::id`].
        relation: u32,
        /// The row. Columns outside the replica identity are NULL.
        old: Tuple,
    },
    /// Tables that were truncated together.
    Truncate {
        /// Their [`Relation::id`]s.
        relations: Vec<u32>,
        /// `CASCADE`.
        cascades: bool,
        /// `RESTART IDENTITY`.
        restarts_identity: bool,
    },
}

/// A table of the publisher.
#[derive(Clone, Debug, PartialEq)]
pub struct Relation {
    /// Its OID.
    pub id: u32,
    /// Its schema.
    pub schema: String,
    /// Its name.
    pub name: String,
    /// The letter of `pg_class.relreplident`.
    pub replica_identity: u8,
    /// The published columns, in the order of its tuples.
    pub columns: Vec<Column>,
}

/// A column of a [`Relation`].
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// It belongs to the replica identity.
    pub is_identity: bool,
    /// Its type's OID.
    pub type_id: u32,
    /// Its type modifier.
    pub type_modifier: i32,
}

/// A row. A [`ReplicationStream`](crate::ReplicationStream) checks that it has a value for each column of its relation.
pub type Tuple = Vec<Value>;

/// A column's value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// NULL.
    Null,
    /// A large value that an update left unchanged, and that the publisher did not send.
    Unchanged,
    /// The text form, which is valid UTF-8 without zeros.
    Text(Bytes),
}

impl Message {
    /// Decodes the payload of an `XLogData` message.
    ///
    /// # Errors
    /// 08P01 if it is malformed.
    pub fn parse(payload: Bytes) -> Result<Self, SqlError> {
        let mut fields = Fields(payload);
        let message = match fields.u8()? {
            b'B' => Message::Begin { commit_lsn: fields.u64()?, commit_time_us: fields.i64()?, xid: fields.u32()? },
            b'C' => {
                if fields.u8()? != 0 {
                    return Err(malformed("a commit has unknown flags"));
                }
                Message::Commit { commit_lsn: fields.u64()?, end_lsn: fields.u64()?, commit_time_us: fields.i64()? }
            }
            b'O' => Message::Origin { lsn: fields.u64()?, name: fields.string()? },
            b'R' => Message::Relation(relation(&mut fields)?),
            b'Y' => Message::Type { id: fields.u32()?, schema: schema(&mut fields)?, name: fields.string()? },
            b'I' => Message::Insert { relation: fields.u32()?, new: tuple(&mut fields, b"N")? },
            b'U' => {
                let relation = fields.u32()?;
                let has_old = fields.0.first() != Some(&b'N');
                let old = has_old.then(|| tuple(&mut fields, b"KO")).transpose()?;
                Message::Update { relation, old, new: tuple(&mut fields, b"N")? }
            }
            b'D' => Message::Delete { relation: fields.u32()?, old: tuple(&mut fields, b"KO")? },
            b'T' => {
                let count = fields.u32()?;
                let flags = fields.u8()?;
                let relations = (0..count).map(|_| fields.u32()).collect::<Result<_, _>>()?;
                Message::Truncate { relations, cascades: flags & 1 != 0, restarts_identity: flags & 2 != 0 }
            }
            tag => return Err(unexpected(tag)),
        };

        fields.finish()?;
        Ok(message)
    }
}

fn schema(fields: &mut Fields) -> Result<String, SqlError> {
    let name = fields.string()?;
    Ok(if name.is_empty() { "pg_catalog".to_owned() } else { name })
}

fn relation(fields: &mut Fields) -> Result<Relation, SqlError> {
    let id = fields.u32()?;
    let schema = schema(fields)?;
    let name = fields.string()?;
    let replica_identity = fields.u8()?;
    if !b"dnfi".contains(&replica_identity) {
        return Err(malformed(format_args!("relation \"{name}\" has an unknown replica identity")));
    }

    let mut columns = Vec::new();
    for _ in 0..fields.u16()? {
        let is_identity = fields.u8()? & 1 != 0;
        let name = fields.string()?;
        columns.push(Column { name, is_identity, type_id: fields.u32()?, type_modifier: fields.u32()?.cast_signed() });
    }
    Ok(Relation { id, schema, name, replica_identity, columns })
}

/// A tuple that begins with one of the `kinds`.
fn tuple(fields: &mut Fields, kinds: &[u8]) -> Result<Tuple, SqlError> {
    let kind = fields.u8()?;
    if !kinds.contains(&kind) {
        return Err(malformed(format_args!("unexpected tuple type \"{}\"", kind.escape_ascii())));
    }

    let count = usize::from(fields.u16()?);
    let mut values = Vec::with_capacity(count.min(fields.0.len()));
    for _ in 0..count {
        values.push(match fields.u8()? {
            b'n' => Value::Null,
            b'u' => Value::Unchanged,
            b't' => {
                let length = fields.u32()?;
                let text = fields.bytes(length as usize)?;
                if text.contains(&0) || str::from_utf8(&text).is_err() {
                    return Err(malformed("a value is not valid UTF-8 text"));
                }
                Value::Text(text)
            }
            other => return Err(malformed(format_args!("unexpected value type \"{}\"", other.escape_ascii()))),
        });
    }
    Ok(values)
}

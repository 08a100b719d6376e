//! What a change record holds. An entry describes its tables and publications as of the change, so reading it needs no
//! catalog.

use bytes::{Buf, BufMut, Bytes};
use prost::Message as _;
use sql_error::SqlError;

use crate::unreadable;

/// One part of a transaction's record.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Entry {
    /// Changed rows of one table.
    #[prost(message, tag = "1")]
    Rows(Rows),
    /// A `TRUNCATE`.
    #[prost(message, tag = "2")]
    Truncate(Truncate),
    /// A call of `pg_logical_emit_message`.
    #[prost(message, tag = "3")]
    Message(LogicalMessage),
}

/// Consecutive changes of one table.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Rows {
    /// An encoded [`RecordedTable`]. Writers encode it once, and readers compare it before they decode it.
    #[prost(bytes = "bytes", tag = "1")]
    pub table: Bytes,
    /// The changes in order. See [`Lsn::of_row`](crate::Lsn::of_row).
    #[prost(message, repeated, tag = "2")]
    pub changes: Vec<RowChange>,
}

/// The change of one row: an insert, an update or a delete, depending on which rows it has.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RowChange {
    /// The [`Tuple`] before an update or a delete. Columns outside the replica identity and the primary key are NULL.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub old: Option<Bytes>,
    /// The [`Tuple`] after an insert or an update.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub new: Option<Bytes>,
    /// It is the delete or the insert that stands for an update which exchanged unique keys with other rows.
    #[prost(bool, tag = "3")]
    pub is_half_of_update: bool,
    /// The outcomes of the row filters that did not accept every row of the change.
    #[prost(message, repeated, tag = "4")]
    pub rejections: Vec<Rejection>,
}

/// The outcome of a row filter that rejected a row or failed.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Rejection {
    /// A position in [`RecordedTable::publications`].
    #[prost(uint32, tag = "1")]
    pub publication: u32,
    /// It rejected the old row.
    #[prost(bool, tag = "2")]
    pub rejects_old: bool,
    /// It rejected the new row.
    #[prost(bool, tag = "3")]
    pub rejects_new: bool,
    /// The SQLSTATE and then the message of its error. That stops the publication's consumers, but not the writer.
    #[prost(string, optional, tag = "4")]
    pub error: Option<String>,
}

/// Tables that were truncated together.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Truncate {
    /// The recorded tables among them, partitioned ones included.
    #[prost(message, repeated, tag = "1")]
    pub tables: Vec<RecordedTable>,
    /// `CASCADE`.
    #[prost(bool, tag = "2")]
    pub cascades: bool,
    /// `RESTART IDENTITY`.
    #[prost(bool, tag = "3")]
    pub restarts_identity: bool,
}

/// A message for consumers.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LogicalMessage {
    /// If unset, the message is the only entry of its record, and is sent outside a transaction.
    #[prost(bool, tag = "1")]
    pub is_transactional: bool,
    /// Its prefix.
    #[prost(string, tag = "2")]
    pub prefix: String,
    /// Its content.
    #[prost(bytes = "bytes", tag = "3")]
    pub content: Bytes,
}

/// A table, and how it was published at the time of a change.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RecordedTable {
    /// The table that holds the rows. Tuples have its columns.
    #[prost(message, required, tag = "1")]
    pub relation: Relation,
    /// The partitioned tables above it, the nearest first.
    #[prost(message, repeated, tag = "2")]
    pub ancestors: Vec<Ancestor>,
    /// The publications that include it.
    #[prost(message, repeated, tag = "3")]
    pub publications: Vec<Published>,
    /// It has partitions and no rows, so it appears only in a [`Truncate`].
    #[prost(bool, tag = "4")]
    pub is_partitioned: bool,
    /// The [hashes](RecordedTable::name_hash) of the names of the database's other publications.
    #[prost(fixed32, repeated, tag = "5")]
    pub other_publications: Vec<u32>,
}

/// A partitioned table above a recorded one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Ancestor {
    /// Its name and columns.
    #[prost(message, required, tag = "1")]
    pub relation: Relation,
    /// For each of its columns, the position in the recorded tuples.
    #[prost(uint32, repeated, tag = "2")]
    pub positions: Vec<u32>,
}

/// How one publication includes a table.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Published {
    /// The publication's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// It publishes inserts.
    #[prost(bool, tag = "2")]
    pub inserts: bool,
    /// It publishes updates.
    #[prost(bool, tag = "3")]
    pub updates: bool,
    /// It publishes deletes.
    #[prost(bool, tag = "4")]
    pub deletes: bool,
    /// It publishes `TRUNCATE`.
    #[prost(bool, tag = "5")]
    pub truncates: bool,
    /// The position in [`RecordedTable::ancestors`] of the table under whose name the changes are sent.
    #[prost(uint32, optional, tag = "6")]
    pub ancestor: Option<u32>,
    /// The positions of the published columns among those of that table, or else of the recorded one.
    #[prost(uint32, repeated, tag = "7")]
    pub columns: Vec<u32>,
}

/// A table's name and columns.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Relation {
    /// Its OID.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The name of its schema.
    #[prost(string, tag = "2")]
    pub schema: String,
    /// Its name.
    #[prost(string, tag = "3")]
    pub name: String,
    /// The character of `pg_class.relreplident`.
    #[prost(uint32, tag = "4")]
    pub replica_identity: u32,
    /// Its columns in order, without hidden and virtual ones.
    #[prost(message, repeated, tag = "5")]
    pub columns: Vec<Column>,
}

impl Relation {
    /// Whether neither a primary key nor a replica identity tells its rows apart. Its old rows are then recorded whole.
    pub fn is_keyless(&self) -> bool {
        !self.columns.iter().any(|column| column.is_identity || column.is_primary_key)
    }
}

/// A column of a [`Relation`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Column {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// `pg_attribute.atttypid`.
    #[prost(uint32, tag = "2")]
    pub type_id: u32,
    /// `pg_attribute.atttypmod`.
    #[prost(sint32, tag = "3")]
    pub type_modifier: i32,
    /// It belongs to the replica identity.
    #[prost(bool, tag = "4")]
    pub is_identity: bool,
    /// It belongs to the primary key.
    #[prost(bool, tag = "5")]
    pub is_primary_key: bool,
    /// It is a stored generated column.
    #[prost(bool, tag = "6")]
    pub is_generated: bool,
    /// Present unless its type is built in.
    #[prost(message, optional, tag = "7")]
    pub user_type: Option<UserType>,
}

/// The names of a type that a user or an extension has created.
#[derive(Clone, PartialEq, prost::Message)]
pub struct UserType {
    /// What `format_type` prints for the column, qualified.
    #[prost(string, tag = "1")]
    pub formatted: String,
    /// The OID of the type, or of a domain's base type.
    #[prost(uint32, tag = "2")]
    pub base_id: u32,
    /// The schema of that type.
    #[prost(string, tag = "3")]
    pub base_schema: String,
    /// Its `pg_type.typname`.
    #[prost(string, tag = "4")]
    pub base_name: String,
}

/// Encodes and decodes a row: for each column, a varint that is 0 for NULL or else the length plus 1, and the value.
///
/// Values are UTF-8 text in UTC and the default styles, with the shortest exact form of floats.
pub struct Tuple;

impl Tuple {
    /// Adds the next column.
    pub fn push(tuple: &mut Vec<u8>, value: Option<&[u8]>) {
        prost::encoding::encode_varint(value.map_or(0, |value| value.len() as u64 + 1), tuple);
        tuple.put_slice(value.unwrap_or_default());
    }

    /// The values of all columns.
    ///
    /// # Errors
    /// XX001 if the tuple is malformed.
    pub fn values(mut tuple: &[u8]) -> Result<Vec<Option<&[u8]>>, SqlError> {
        let mut values = Vec::new();
        while tuple.has_remaining() {
            let header = prost::encoding::decode_varint(&mut tuple).map_err(unreadable)?;
            let Some(length) = header.checked_sub(1) else {
                values.push(None);
                continue;
            };
            let (value, rest) = tuple.split_at_checked(length as usize).ok_or_else(|| unreadable("a short tuple"))?;
            values.push(Some(value));
            tuple = rest;
        }
        Ok(values)
    }
}

impl RecordedTable {
    /// An element of [`RecordedTable::other_publications`].
    pub fn name_hash(publication: &str) -> u32 {
        crc32c::crc32c(publication.as_bytes())
    }

    /// Whether a publication existed at the time of the change. A collision of hashes can make it err towards `true`.
    pub fn had_publication(&self, name: &str) -> bool {
        self.publications.iter().any(|own| own.name == name) || self.other_publications.contains(&Self::name_hash(name))
    }

    /// The value of [`Rows::table`].
    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Decodes [`Rows::table`].
    ///
    /// # Errors
    /// XX001 if it is malformed.
    pub fn from_bytes(bytes: &Bytes) -> Result<Self, SqlError> {
        Self::decode(bytes.clone()).map_err(unreadable)
    }
}

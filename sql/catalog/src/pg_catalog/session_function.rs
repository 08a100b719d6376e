//! The built-in functions that the session executes, because they use its state or its transaction.
//!
//! A statement sends their calls to its session as it does those of routines. The rows of a few system tables come the
//! same way. To add a function, give it a variant and a signature here, and a body in `sql-session`.

use sql_types::PgType::{self, Bool, Bytea, Int4, Int8, Lsn, Name, Oid, Text, TextArray, TimestampTz, Void, Xid};
use sql_types::{Field, Type};

use self::Returns::{Row, Rows, Value};
use self::SessionFunction::{EmitMessage, LargeObject, Origin, Slot};
use super::SystemTable;

/// A function that the session executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionFunction {
    /// One on large objects.
    LargeObject(LargeObjectFunction),
    /// One on replication slots.
    Slot(SlotFunction),
    /// One on replication origins.
    Origin(OriginFunction),
    /// `pg_logical_emit_message`.
    EmitMessage,
}

/// A function on large objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`SIGNATURES` has their names")]
pub enum LargeObjectFunction {
    Create,
    /// Its argument is ignored.
    CreateWithMode,
    FromBytea,
    Unlink,
    Get,
    Put,
    Open,
    Close,
    Read,
    Write,
    Seek,
    Seek64,
    Tell,
    Tell64,
    Truncate,
    Truncate64,
    HasPrivilege,
}

/// A function on replication slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`SIGNATURES` has their names")]
pub enum SlotFunction {
    Create,
    Drop,
    Advance,
    PeekChanges,
    PeekBinaryChanges,
    GetChanges,
    GetBinaryChanges,
    CurrentLsn,
    CurrentFlushLsn,
    CurrentInsertLsn,
}

/// A function on replication origins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`SIGNATURES` has their names")]
pub enum OriginFunction {
    Create,
    Drop,
    Oid,
    Advance,
    Progress,
    SessionSetup,
    SessionReset,
    SessionIsSetup,
    SessionProgress,
    TransactionSetup,
    TransactionReset,
}

type Columns = &'static [(&'static str, PgType)];

#[derive(Clone, Copy)]
enum Returns {
    Value(PgType),
    Row(Columns),
    Rows(Columns),
}

const NEW_SLOT: Returns = Row(&[("slot_name", Name), ("lsn", Lsn)]);
const ADVANCED_SLOT: Returns = Row(&[("slot_name", Name), ("end_lsn", Lsn)]);
const CHANGES: Returns = Rows(&[("lsn", Lsn), ("xid", Xid), ("data", Text)]);
const BINARY_CHANGES: Returns = Rows(&[("lsn", Lsn), ("xid", Xid), ("data", Bytea)]);
const DECODING: &[PgType] = &[Name, Lsn, Int4, TextArray];

/// A name, the types of the arguments, the result and the function. A last argument of type `text[]` is variadic.
type Signature = (&'static str, &'static [PgType], Returns, SessionFunction);

const SIGNATURES: &[Signature] = &[
    ("lo_create", &[Oid], Value(Oid), LargeObject(LargeObjectFunction::Create)),
    ("lo_creat", &[Int4], Value(Oid), LargeObject(LargeObjectFunction::CreateWithMode)),
    ("lo_from_bytea", &[Oid, Bytea], Value(Oid), LargeObject(LargeObjectFunction::FromBytea)),
    ("lo_unlink", &[Oid], Value(Int4), LargeObject(LargeObjectFunction::Unlink)),
    ("lo_get", &[Oid], Value(Bytea), LargeObject(LargeObjectFunction::Get)),
    ("lo_get", &[Oid, Int8, Int4], Value(Bytea), LargeObject(LargeObjectFunction::Get)),
    ("lo_put", &[Oid, Int8, Bytea], Value(Void), LargeObject(LargeObjectFunction::Put)),
    ("lo_open", &[Oid, Int4], Value(Int4), LargeObject(LargeObjectFunction::Open)),
    ("lo_close", &[Int4], Value(Int4), LargeObject(LargeObjectFunction::Close)),
    ("loread", &[Int4, Int4], Value(Bytea), LargeObject(LargeObjectFunction::Read)),
    ("lowrite", &[Int4, Bytea], Value(Int4), LargeObject(LargeObjectFunction::Write)),
    ("lo_lseek", &[Int4, Int4, Int4], Value(Int4), LargeObject(LargeObjectFunction::Seek)),
    ("lo_lseek64", &[Int4, Int8, Int4], Value(Int8), LargeObject(LargeObjectFunction::Seek64)),
    ("lo_tell", &[Int4], Value(Int4), LargeObject(LargeObjectFunction::Tell)),
    ("lo_tell64", &[Int4], Value(Int8), LargeObject(LargeObjectFunction::Tell64)),
    ("lo_truncate", &[Int4, Int4], Value(Int4), LargeObject(LargeObjectFunction::Truncate)),
    ("lo_truncate64", &[Int4, Int8], Value(Int4), LargeObject(LargeObjectFunction::Truncate64)),
    ("has_largeobject_privilege", &[Oid, Text], Value(Bool), LargeObject(LargeObjectFunction::HasPrivilege)),
    ("has_largeobject_privilege", &[Name, Oid, Text], Value(Bool), LargeObject(LargeObjectFunction::HasPrivilege)),
    ("has_largeobject_privilege", &[Oid, Oid, Text], Value(Bool), LargeObject(LargeObjectFunction::HasPrivilege)),
    ("pg_create_logical_replication_slot", &[Name, Name], NEW_SLOT, Slot(SlotFunction::Create)),
    ("pg_create_logical_replication_slot", &[Name, Name, Bool], NEW_SLOT, Slot(SlotFunction::Create)),
    ("pg_create_logical_replication_slot", &[Name, Name, Bool, Bool], NEW_SLOT, Slot(SlotFunction::Create)),
    ("pg_create_logical_replication_slot", &[Name, Name, Bool, Bool, Bool], NEW_SLOT, Slot(SlotFunction::Create)),
    ("pg_drop_replication_slot", &[Name], Value(Void), Slot(SlotFunction::Drop)),
    ("pg_replication_slot_advance", &[Name, Lsn], ADVANCED_SLOT, Slot(SlotFunction::Advance)),
    ("pg_logical_slot_peek_changes", DECODING, CHANGES, Slot(SlotFunction::PeekChanges)),
    ("pg_logical_slot_peek_binary_changes", DECODING, BINARY_CHANGES, Slot(SlotFunction::PeekBinaryChanges)),
    ("pg_logical_slot_get_changes", DECODING, CHANGES, Slot(SlotFunction::GetChanges)),
    ("pg_logical_slot_get_binary_changes", DECODING, BINARY_CHANGES, Slot(SlotFunction::GetBinaryChanges)),
    ("pg_current_wal_lsn", &[], Value(Lsn), Slot(SlotFunction::CurrentLsn)),
    ("pg_current_wal_flush_lsn", &[], Value(Lsn), Slot(SlotFunction::CurrentFlushLsn)),
    ("pg_current_wal_insert_lsn", &[], Value(Lsn), Slot(SlotFunction::CurrentInsertLsn)),
    ("pg_logical_emit_message", &[Bool, Text, Text], Value(Lsn), EmitMessage),
    ("pg_logical_emit_message", &[Bool, Text, Bytea], Value(Lsn), EmitMessage),
    ("pg_logical_emit_message", &[Bool, Text, Text, Bool], Value(Lsn), EmitMessage),
    ("pg_logical_emit_message", &[Bool, Text, Bytea, Bool], Value(Lsn), EmitMessage),
    ("pg_replication_origin_create", &[Text], Value(Oid), Origin(OriginFunction::Create)),
    ("pg_replication_origin_drop", &[Text], Value(Void), Origin(OriginFunction::Drop)),
    ("pg_replication_origin_oid", &[Text], Value(Oid), Origin(OriginFunction::Oid)),
    ("pg_replication_origin_advance", &[Text, Lsn], Value(Void), Origin(OriginFunction::Advance)),
    ("pg_replication_origin_progress", &[Text, Bool], Value(Lsn), Origin(OriginFunction::Progress)),
    ("pg_replication_origin_session_setup", &[Text], Value(Void), Origin(OriginFunction::SessionSetup)),
    ("pg_replication_origin_session_reset", &[], Value(Void), Origin(OriginFunction::SessionReset)),
    ("pg_replication_origin_session_is_setup", &[], Value(Bool), Origin(OriginFunction::SessionIsSetup)),
    ("pg_replication_origin_session_progress", &[Bool], Value(Lsn), Origin(OriginFunction::SessionProgress)),
    ("pg_replication_origin_xact_setup", &[Lsn, TimestampTz], Value(Void), Origin(OriginFunction::TransactionSetup)),
    ("pg_replication_origin_xact_reset", &[], Value(Void), Origin(OriginFunction::TransactionReset)),
];

impl SessionFunction {
    /// The overloads of a name that take `count` arguments, with their types. With `spreads`, the last follows VARIADIC.
    pub fn overloads(name: &str, count: usize, spreads: bool) -> impl Iterator<Item = (Vec<PgType>, Self)> {
        SIGNATURES.iter().filter(move |(own, ..)| *own == name).filter_map(move |&(_, declared, _, function)| {
            let types = match declared {
                [fixed @ .., TextArray] if !spreads => [fixed, &vec![Text; count.saturating_sub(fixed.len())]].concat(),
                [.., TextArray] => declared.to_vec(),
                _ if spreads => return None,
                _ => declared.to_vec(),
            };
            (types.len() == count).then_some((types, function))
        })
    }

    /// The names by which they can be called.
    pub fn names() -> impl Iterator<Item = &'static str> {
        SIGNATURES.iter().map(|(name, ..)| *name)
    }

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        self.signature().0
    }

    /// The type of its values.
    pub fn result(self) -> Type {
        let field = |(name, ty): &(&str, PgType)| Field { name: (*name).to_owned(), ty: (*ty).into() };
        match self.signature().2 {
            Value(ty) => ty.into(),
            Row(columns) | Rows(columns) => Type::record(columns.iter().map(field).collect()),
        }
    }

    /// Whether it returns any number of values. Only those functions are called with NULL arguments.
    pub fn returns_set(self) -> bool {
        matches!(self.signature().2, Rows(_))
    }

    /// Whether it writes in the session's transaction.
    pub fn writes(self) -> bool {
        match self {
            LargeObject(function) => function.writes(),
            Slot(_) => false,
            EmitMessage => true,
            Origin(function) => {
                matches!(function, OriginFunction::Create | OriginFunction::Drop | OriginFunction::Advance)
            }
        }
    }

    fn signature(self) -> &'static Signature {
        SIGNATURES.iter().find(|(.., own)| *own == self).expect("every function is listed")
    }
}

impl LargeObjectFunction {
    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        LargeObject(self).name()
    }

    /// Whether it changes an object.
    pub fn writes(self) -> bool {
        use LargeObjectFunction::{Create, CreateWithMode, FromBytea, Put, Truncate, Truncate64, Unlink, Write};
        matches!(self, Create | CreateWithMode | FromBytea | Unlink | Put | Write | Truncate | Truncate64)
    }
}

impl SystemTable {
    /// Whether the session provides its rows.
    pub fn is_served_by_session(&self) -> bool {
        matches!(
            self.name,
            "pg_replication_slots"
                | "pg_stat_replication_slots"
                | "pg_replication_origin"
                | "pg_replication_origin_status"
        )
    }
}

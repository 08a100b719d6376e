//! The signatures of the functions on large objects. The session executes them.

use sql_types::PgType::{self, Bool, Bytea, Int4, Int8, Name, Oid, Text, Void};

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

type Signature = (&'static str, &'static [PgType], PgType, LargeObjectFunction);

const SIGNATURES: [Signature; 20] = [
    ("lo_create", &[Oid], Oid, LargeObjectFunction::Create),
    ("lo_creat", &[Int4], Oid, LargeObjectFunction::CreateWithMode),
    ("lo_from_bytea", &[Oid, Bytea], Oid, LargeObjectFunction::FromBytea),
    ("lo_unlink", &[Oid], Int4, LargeObjectFunction::Unlink),
    ("lo_get", &[Oid], Bytea, LargeObjectFunction::Get),
    ("lo_get", &[Oid, Int8, Int4], Bytea, LargeObjectFunction::Get),
    ("lo_put", &[Oid, Int8, Bytea], Void, LargeObjectFunction::Put),
    ("lo_open", &[Oid, Int4], Int4, LargeObjectFunction::Open),
    ("lo_close", &[Int4], Int4, LargeObjectFunction::Close),
    ("loread", &[Int4, Int4], Bytea, LargeObjectFunction::Read),
    ("lowrite", &[Int4, Bytea], Int4, LargeObjectFunction::Write),
    ("lo_lseek", &[Int4, Int4, Int4], Int4, LargeObjectFunction::Seek),
    ("lo_lseek64", &[Int4, Int8, Int4], Int8, LargeObjectFunction::Seek64),
    ("lo_tell", &[Int4], Int4, LargeObjectFunction::Tell),
    ("lo_tell64", &[Int4], Int8, LargeObjectFunction::Tell64),
    ("lo_truncate", &[Int4, Int4], Int4, LargeObjectFunction::Truncate),
    ("lo_truncate64", &[Int4, Int8], Int4, LargeObjectFunction::Truncate64),
    ("has_largeobject_privilege", &[Oid, Text], Bool, LargeObjectFunction::HasPrivilege),
    ("has_largeobject_privilege", &[Name, Oid, Text], Bool, LargeObjectFunction::HasPrivilege),
    ("has_largeobject_privilege", &[Oid, Oid, Text], Bool, LargeObjectFunction::HasPrivilege),
];

impl LargeObjectFunction {
    /// The overloads of a name: their argument types, their result type, and the function.
    pub fn named(name: &str) -> impl Iterator<Item = (&'static [PgType], PgType, Self)> {
        let overloads = SIGNATURES.iter().filter(move |(own, ..)| *own == name);
        overloads.map(|&(_, arguments, result, function)| (arguments, result, function))
    }

    /// The names by which they can be called.
    pub fn names() -> impl Iterator<Item = &'static str> {
        SIGNATURES.iter().map(|(name, ..)| *name)
    }

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        SIGNATURES.iter().find(|(.., own)| *own == self).expect("every function is listed").0
    }

    /// Whether it changes an object.
    pub fn writes(self) -> bool {
        use LargeObjectFunction::{Create, CreateWithMode, FromBytea, Put, Truncate, Truncate64, Unlink, Write};
        matches!(self, Create | CreateWithMode | FromBytea | Unlink | Put | Write | Truncate | Truncate64)
    }
}

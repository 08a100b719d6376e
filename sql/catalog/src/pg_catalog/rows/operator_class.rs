//! Operator classes. They decide which types an index takes, and are shown as they were declared; text is sorted by its bytes under all.

use std::sync::LazyLock;

use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::{TRUE, builtin};
use crate::IndexMethod;

/// The OIDs of pseudo-types.
const ANY_ARRAY: u32 = 2277;
const ANY_ENUM: u32 = 3500;
const ANY_RANGE: u32 = 3831;
const ANY_MULTIRANGE: u32 = 4537;

/// A row of `pg_opclass`.
#[derive(Debug)]
pub struct OperatorClass {
    /// Its OID.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// Whether a column of its type has it without saying so.
    pub is_default: bool,
    method: u32,
    input: u32,
}

static CLASSES: LazyLock<Vec<OperatorClass>> = LazyLock::new(|| {
    let table = super::super::table("pg_catalog", "pg_opclass").expect("a table of pg_catalog");
    let at = |name| table.columns.iter().position(|column| column.name == name).expect("a column of pg_opclass");
    let number = |datum: &Datum| datum.as_i64().and_then(|value| u32::try_from(value).ok()).unwrap_or(0);
    let class = |row: &Vec<Datum>| OperatorClass {
        id: number(&row[at("oid")]),
        name: row[at("opcname")].as_str().unwrap_or_default().to_owned(),
        is_default: row[at("opcdefault")] == TRUE,
        method: number(&row[at("opcmethod")]),
        input: number(&row[at("opcintype")]),
    };
    builtin::rows(table).iter().map(class).collect()
});

impl OperatorClass {
    /// The class of this name for a column of a type, or else the type's default one.
    ///
    /// # Errors
    /// 42704 if there is none, 42804 if it is of another type.
    pub fn find(method: IndexMethod, ty: PgType, name: Option<&str>) -> Result<&'static OperatorClass, SqlError> {
        let kept_as = if method == IndexMethod::Hash { IndexMethod::Btree } else { method };
        let (mut classes, input) = (CLASSES.iter().filter(|class| class.method == kept_as.oid()), input_type(ty));
        let missing = |what: String| {
            SqlError::new(code::UNDEFINED_OBJECT, format!("{what} for access method \"{}\"", method.name()))
        };
        let Some(name) = name else {
            let found = classes.find(|class| class.is_default && class.input == input);
            return found.ok_or_else(|| missing(format!("data type {ty} has no default operator class")));
        };
        let found = classes.find(|class| class.name == name);
        let found = found.ok_or_else(|| missing(format!("operator class \"{name}\" does not exist")))?;
        if found.input == input || (found.input == PgType::Bpchar.oid() && input == PgType::Text.oid()) {
            return Ok(found);
        }
        let message = format!("operator class \"{name}\" does not accept data type {ty}");
        Err(SqlError::new(code::DATATYPE_MISMATCH, message))
    }
}

/// The type whose operator classes are for values of this type.
fn input_type(ty: PgType) -> u32 {
    match ty {
        PgType::Varchar => PgType::Text.oid(),
        PgType::Cidr => PgType::Inet.oid(),
        ty if ty.is_oid() && ty != PgType::Xid => PgType::Oid.oid(),
        ty if ty.category() == 'E' => ANY_ENUM,
        ty if ty.is_row() => PgType::Record.oid(),
        ty if ty.is_array() && ty != PgType::OidVector => ANY_ARRAY,
        ty if ty.is_multirange() => ANY_MULTIRANGE,
        ty if ty.range().is_some() => ANY_RANGE,
        ty => ty.oid(),
    }
}

//! Operator classes. They decide which types an index takes, and are shown as they were declared; text is sorted by its bytes under all.

use std::sync::LazyLock;

use sql_error::{SqlError, code};
use sql_types::{CastContext, Datum, PgType, cast_context};

use super::{Context, builtin};
use crate::{ExtensionDescriptor, IndexMethod, PG_TRGM};

/// The OIDs of pseudo-types.
const ANY_ARRAY: u32 = 2277;
const ANY_ENUM: u32 = 3500;
const ANY_RANGE: u32 = 3831;
const ANY_MULTIRANGE: u32 = 4537;

/// Those that `pg_trgm` brings, under OIDs that PostgreSQL leaves free.
pub const OF_TRIGRAMS: [(u32, &str, IndexMethod); 2] =
    [(9_001, "gin_trgm_ops", IndexMethod::Gin), (9_002, "gist_trgm_ops", IndexMethod::Gist)];

/// What a value of one type becomes without a cast where the type or the pseudo-type of an OID is declared, if it fits there.
pub fn taken_as(given: PgType, declared: u32) -> Option<PgType> {
    let fits = match (declared, PgType::from_oid(declared)) {
        (ANY_ARRAY, _) => given.is_array(),
        (ANY_RANGE, _) => given.range() == Some(given),
        (ANY_MULTIRANGE, _) => given.multirange() == Some(given),
        (_, Some(PgType::AnyElement)) => true,
        (_, ty) => return ty.filter(|ty| cast_context(given, *ty) == Some(CastContext::Implicit)),
    };
    (fits || given == PgType::Unknown).then_some(given)
}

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
    let _suspended = sql_error::checkpoint::suspend();
    let table = super::table("pg_catalog", "pg_opclass").expect("a table of pg_catalog");
    let at = |name| table.columns.iter().position(|column| column.name == name).expect("a column of pg_opclass");
    let number = |datum: &Datum| datum.as_i64().and_then(|value| u32::try_from(value).ok()).unwrap_or(0);
    let class = |row: &Vec<Datum>| OperatorClass {
        id: number(&row[at("oid")]),
        name: row[at("opcname")].as_str().unwrap_or_default().to_owned(),
        is_default: row[at("opcdefault")] == Datum::Bool(true),
        method: number(&row[at("opcmethod")]),
        input: number(&row[at("opcintype")]),
    };
    let of_trigrams = OF_TRIGRAMS.map(|(id, name, method)| OperatorClass {
        id,
        name: name.to_owned(),
        is_default: false,
        method: method.oid(),
        input: PgType::Text.oid(),
    });
    builtin::rows(table).iter().map(class).chain(of_trigrams).collect()
});

impl Context {
    /// The extension of the database that has brought the operator class of this name.
    pub fn extension_of_class(&self, name: &str) -> Option<&ExtensionDescriptor> {
        OperatorClass::is_of_trigrams(name)
            .then(|| self.catalog.extension(self.session.database_id, PG_TRGM))?
            .map(|found| &**found)
    }

    /// The name of an operator class, with its schema where the search path needs that.
    pub fn class_display_name(&self, name: &str) -> String {
        let hidden =
            self.extension_of_class(name).filter(|extension| !self.searched_schemas().contains(&extension.schema_id));
        hidden.map_or_else(|| name.to_owned(), |extension| self.name_in_schema(extension.schema_id, name))
    }
}

impl OperatorClass {
    /// Whether the class of this name is there only with `pg_trgm`.
    pub fn is_of_trigrams(name: &str) -> bool {
        OF_TRIGRAMS.iter().any(|(_, own, _)| *own == name)
    }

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
pub fn input_type(ty: PgType) -> u32 {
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

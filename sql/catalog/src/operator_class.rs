//! Operator classes. They decide which types an index takes, and are shown as they were declared.
//!
//! `extension_classes.tsv` lists those of extensions: extension, method, name, input type, and whether it is the default.
//! A line's position gives its OID, so new lines go at the end.

use std::sync::LazyLock;

use sql_error::{SqlError, code};
use sql_types::PgType;

use crate::descriptor::{ColumnDescriptor, IndexDescriptor, IndexKind, IndexMethod};

/// The OIDs of pseudo-types.
const ANY_ARRAY: u32 = 2277;
const ANY_ENUM: u32 = 3500;
const ANY_RANGE: u32 = 3831;
const ANY_MULTIRANGE: u32 = 4537;

/// PostgreSQL leaves the OIDs from here to 9999 free.
const FIRST_EXTENSION_CLASS_OID: u32 = 9_001;

/// A row of `pg_opclass`.
#[derive(Debug)]
pub struct OperatorClass {
    /// Its OID.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// Whether a column of its type has it without saying so.
    pub is_default: bool,
    /// The OID of its access method.
    pub method: u32,
    /// The OID of the type that it indexes.
    pub input: u32,
    /// The name of the extension that provides it.
    pub extension: Option<&'static str>,
}

static CLASSES: LazyLock<Vec<OperatorClass>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let built_in = include_str!("pg_catalog/builtin/pg_opclass.tsv").lines().map(built_in_class);
    let lines = (FIRST_EXTENSION_CLASS_OID..).zip(include_str!("extension_classes.tsv").lines());
    let all = built_in.chain(lines.map(|(id, line)| extension_class(id, line)));
    all.collect::<Option<_>>().expect("the lists of operator classes are well formed")
});

fn built_in_class(line: &str) -> Option<OperatorClass> {
    let [id, method, name, _, _, _, input, is_default, _] = Vec::from_iter(line.split('\t'))[..] else { return None };
    Some(OperatorClass {
        id: id.parse().ok()?,
        name: name.to_owned(),
        is_default: is_default == "t",
        method: method.parse().ok()?,
        input: input.parse().ok()?,
        extension: None,
    })
}

fn extension_class(id: u32, line: &'static str) -> Option<OperatorClass> {
    let [extension, method, name, input, is_default] = Vec::from_iter(line.split('\t'))[..] else { return None };
    Some(OperatorClass {
        id,
        name: name.to_owned(),
        is_default: is_default == "t",
        method: IndexMethod::named(method)?.oid(),
        input: if input == "anyenum" { ANY_ENUM } else { PgType::ALL.iter().find(|ty| ty.typname() == input)?.oid() },
        extension: Some(extension),
    })
}

impl OperatorClass {
    /// All classes, whether or not their extensions are installed.
    pub fn all() -> impl Iterator<Item = &'static OperatorClass> {
        CLASSES.iter()
    }

    /// The class of this name for a column of a type, or else the type's default one.
    ///
    /// # Errors
    /// 42704 if there is none, 42804 if it is of another type.
    pub fn find(method: IndexMethod, ty: PgType, name: Option<&str>) -> Result<&'static OperatorClass, SqlError> {
        let has_method = |class: &&OperatorClass| {
            class.method == method.oid() || (method == IndexMethod::Hash && class.method == IndexMethod::Btree.oid())
        };
        let named =
            Self::all().filter(has_method).filter(|class| name.map_or(class.is_default, |name| class.name == name));
        let mut named = Vec::from_iter(named);
        named.sort_by_key(|class| class.method != method.oid());

        let is_text = input_type(ty) == PgType::Text.oid() || ty == PgType::Citext;
        let relabeled = [PgType::Text.oid(), PgType::Bpchar.oid()].into_iter().filter(|_| is_text);
        let mut inputs = [ty.oid(), input_type(ty)].into_iter().chain(relabeled);
        match (inputs.find_map(|input| named.iter().copied().find(|class| class.input == input)), name) {
            (Some(found), _) => Ok(found),
            (None, Some(name)) if !named.is_empty() => {
                let message = format!("operator class \"{name}\" does not accept data type {ty}");
                Err(SqlError::new(code::DATATYPE_MISMATCH, message))
            }
            (None, _) => Err(Self::missing(method, ty, name)),
        }
    }

    /// The class of a key column. An exclusion constraint on an ordered index may also have B-tree classes, and the
    /// prefix of a vector index has only those.
    ///
    /// # Errors
    /// As [`OperatorClass::find`].
    pub fn of_column(index: &IndexDescriptor, column: &ColumnDescriptor) -> Result<&'static OperatorClass, SqlError> {
        let find = |method| Self::find(method, column.ty, index.operator_class(column.id));
        if index.kind() == IndexKind::Vector && index.columns.last().is_some_and(|last| last.column_id != column.id) {
            return find(IndexMethod::Btree);
        }
        find(index.declared_method()).or_else(|error| find(index.method).or(Err(error)))
    }

    /// The class of a key column, if the index needs its extension. An exclusion constraint compares scalars without
    /// `btree_gist`, as in earlier releases.
    pub fn needing_extension(index: &IndexDescriptor, column: &ColumnDescriptor) -> Option<&'static OperatorClass> {
        let may_need =
            index.operator_class(column.id).is_some() || (!index.kind().has_value_keys() && index.exclusion.is_none());
        may_need.then(|| Self::of_column(index, column).ok())?.filter(|class| class.extension.is_some())
    }

    /// The error for a class that does not exist.
    pub fn missing(method: IndexMethod, ty: PgType, name: Option<&str>) -> SqlError {
        let problem = match name {
            Some(name) => format!("operator class \"{name}\" does not exist"),
            None => format!("data type {ty} has no default operator class"),
        };
        SqlError::new(code::UNDEFINED_OBJECT, format!("{problem} for access method \"{}\"", method.name()))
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

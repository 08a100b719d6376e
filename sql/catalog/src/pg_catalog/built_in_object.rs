//! The names, kinds and initial privileges of built-in objects.

use sql_error::SqlError;
use sql_types::{Datum, Names, PgType};

use super::{BuiltInFunction, Context, builtin, layout};
use crate::{
    Acl, AclItem, BuiltIn, Extension, INFORMATION_SCHEMA_OID, ObjectKind, PG_CATALOG_OID, PUBLIC, Privileges,
    SUPERUSER_OID, Securable,
};

impl BuiltIn {
    /// The system schema of this name.
    pub fn schema(name: &str) -> Option<BuiltIn> {
        match name {
            "pg_catalog" => Some(BuiltIn::Schema(PG_CATALOG_OID)),
            "information_schema" => Some(BuiltIn::Schema(INFORMATION_SCHEMA_OID)),
            _ => None,
        }
    }

    /// The language of this name.
    ///
    /// # Errors
    /// 42704.
    pub fn language(name: &str) -> Result<BuiltIn, SqlError> {
        let row = builtin::find_object("pg_language", "language", &Datum::Text(name.to_owned()))?;
        Ok(BuiltIn::Language(row.and_then(|row| row[0].as_i64()).unwrap_or(0) as u32))
    }

    /// The parameter of this name, in any case.
    pub fn parameter(name: &str) -> BuiltIn {
        BuiltIn::Parameter(name.to_ascii_lowercase())
    }

    /// Whether PUBLIC starts without EXECUTE on the functions of this name.
    pub fn is_restricted_function(name: &str) -> bool {
        name.starts_with("pg_stat_reset")
            || name.starts_with("pg_replication_origin_")
            || matches!(name, "pg_reload_conf" | "pg_stat_statements_reset" | "pg_statement_statistics_reset")
    }

    /// Its name in messages. A column has that of its table.
    pub fn name(&self) -> &str {
        let name = match self {
            BuiltIn::Relation(id) | BuiltIn::Column(id, _) => layout::table_by_oid(*id).map(|table| table.name),
            BuiltIn::Schema(PG_CATALOG_OID) => Some("pg_catalog"),
            BuiltIn::Schema(_) => Some("information_schema"),
            BuiltIn::Language(id) => builtin::row_of("pg_language", *id).and_then(|row| row[1].as_str()),
            BuiltIn::Type(id) => PgType::from_oid(*id).map(|ty| ty.typname()),
            BuiltIn::Function(id) => BuiltInFunction::by_oid(*id).map(|function| function.name),
            BuiltIn::UnlistedFunction(name) | BuiltIn::Parameter(name) => Some(name.as_str()),
        };
        name.unwrap_or_default()
    }

    /// The object with this ACL.
    pub fn securable<'a>(&'a self, acl: &'a Acl) -> Securable<'a> {
        let relation_word = |id: u32| match layout::table_by_oid(id) {
            Some(table) if table.kind == 'v' => "view",
            _ => "table",
        };
        let (kind, word) = match self {
            BuiltIn::Relation(id) => (ObjectKind::Table, relation_word(*id)),
            BuiltIn::Column(id, _) => (ObjectKind::Column, relation_word(*id)),
            BuiltIn::Schema(_) => (ObjectKind::Schema, "schema"),
            BuiltIn::Language(_) => (ObjectKind::Language, "language"),
            BuiltIn::Type(_) => (ObjectKind::Type, "type"),
            BuiltIn::Function(id) if BuiltInFunction::by_oid(*id).is_some_and(|function| function.is_aggregate) => {
                (ObjectKind::Routine, "aggregate")
            }
            BuiltIn::Function(_) | BuiltIn::UnlistedFunction(_) => (ObjectKind::Routine, "function"),
            BuiltIn::Parameter(_) => (ObjectKind::Parameter, "parameter"),
        };
        Securable { kind, word, name: self.name(), owner: SUPERUSER_OID, acl }
    }

    /// Its ACL in a new cluster.
    pub fn initial_acl(&self) -> Acl {
        let (kind, public) = match self {
            BuiltIn::Relation(id) => match layout::table_by_oid(*id).filter(|table| table.is_public()) {
                Some(table) if table.name == "pg_settings" => {
                    (ObjectKind::Table, Privileges::SELECT | Privileges::UPDATE)
                }
                Some(_) => (ObjectKind::Table, Privileges::SELECT),
                None => (ObjectKind::Table, Privileges::NONE),
            },
            BuiltIn::Schema(_) => (ObjectKind::Schema, Privileges::USAGE),
            BuiltIn::Function(_) | BuiltIn::UnlistedFunction(_) if Self::is_restricted_function(self.name()) => {
                (ObjectKind::Routine, Privileges::NONE)
            }
            _ => return Acl(None),
        };

        let mut items = vec![AclItem::new(SUPERUSER_OID, SUPERUSER_OID, kind.privileges())];
        crate::grant(&mut items, AclItem::new(PUBLIC, SUPERUSER_OID, public));
        Acl(Some(items))
    }

    /// As in PostgreSQL, only columns and parameters go back to having no explicit ACL.
    pub(crate) fn is_initial(&self, acl: &Acl) -> bool {
        match self.securable(acl).kind {
            kind @ (ObjectKind::Column | ObjectKind::Parameter) => {
                acl.items(kind, SUPERUSER_OID) == kind.default_acl(SUPERUSER_OID)
            }
            _ => *acl == self.initial_acl(),
        }
    }

    /// The columns of a relation in all its layouts, with their names. Those that the oldest layout lacks are numbered last.
    pub fn columns(&self) -> Vec<(&'static str, BuiltIn)> {
        let BuiltIn::Relation(id) = *self else { return Vec::new() };
        let Some(table) = layout::table_by_oid(id) else { return Vec::new() };

        let later = table.layouts()[1..].iter().flat_map(|layout| &layout.columns);
        let columns = table.columns.iter().chain(later.filter(|column| table.position(column.name).is_none()));
        columns.zip(1..).map(|(column, number)| (column.name, BuiltIn::Column(id, number))).collect()
    }

    /// The columns of one layout, in its order.
    pub fn columns_of(table: &layout::SystemTable) -> Vec<BuiltIn> {
        let mut columns = BuiltIn::Relation(table.oid).columns();
        if table.layouts().len() > 1 {
            columns.retain(|(name, _)| table.position(name).is_some());
            columns.sort_by_cached_key(|(name, _)| table.position(name));
        }
        columns.into_iter().map(|(_, column)| column).collect()
    }

    /// The name of the extension that provides it.
    pub fn extension(&self) -> Option<&'static str> {
        match self {
            BuiltIn::Relation(id) | BuiltIn::Column(id, _) => layout::table_by_oid(*id)?.extension(),
            BuiltIn::Type(id) => Some(Extension::of_type(PgType::from_oid(*id)?)?.name),
            BuiltIn::Function(id) => BuiltInFunction::by_oid(*id)?.extension,
            BuiltIn::UnlistedFunction(name) => Some(Extension::of_function(name)?.name),
            BuiltIn::Schema(_) | BuiltIn::Language(_) | BuiltIn::Parameter(_) => None,
        }
    }

    /// The system table that lists it, its OID there, and its column number or 0.
    pub fn address(&self) -> Option<(&'static str, u32, u32)> {
        Some(match self {
            BuiltIn::Relation(id) => ("pg_class", *id, 0),
            BuiltIn::Column(id, number) => ("pg_class", *id, *number),
            BuiltIn::Schema(id) => ("pg_namespace", *id, 0),
            BuiltIn::Language(id) => ("pg_language", *id, 0),
            BuiltIn::Type(id) => ("pg_type", *id, 0),
            BuiltIn::Function(id) => ("pg_proc", *id, 0),
            BuiltIn::UnlistedFunction(_) => return None,
            // Nothing stores a parameter's OID, so a hash of its name will do.
            BuiltIn::Parameter(name) => {
                let hash = name.bytes().fold(0_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
                ("pg_parameter_acl", hash | (1 << 31), 0)
            }
        })
    }

    /// Its kind and full name, such as `function md5(text)`.
    pub fn describe(&self, context: &Context) -> String {
        let whole = format!("{} {}", self.securable(&Acl(None)).word, self.name());
        match self {
            BuiltIn::Function(id) => Names::signature(context, *id).map_or(whole, |name| format!("function {name}")),
            BuiltIn::Column(id, _) => {
                let column = BuiltIn::Relation(*id).columns().into_iter().find(|(_, column)| column == self);
                format!("column {} of {whole}", column.map_or("", |(name, _)| name))
            }
            _ => whole,
        }
    }

    /// The system table or view that a possibly qualified name finds.
    pub fn relation(context: &Context, parts: &[String]) -> Option<BuiltIn> {
        context.find_relation(parts).and_then(layout::table_by_oid).map(|table| BuiltIn::Relation(table.oid))
    }
}

//! The types that users have made in the session's database, and what they are called there.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::PgType;
use sql_types::identifiers::qualified_name;

use super::{Context, quote_identifier};
use crate::pg_catalog::SystemTable;
use crate::{PG_CATALOG_OID, TypeDescriptor};

impl Context {
    /// The name of a type as a column definition or a cast has to spell it.
    pub fn type_declaration(&self, ty: PgType, typmod: i32) -> String {
        sql_types::unbounded_type_name(ty, typmod).map_or_else(|| self.type_name(ty, typmod), str::to_owned)
    }

    /// A type's name with its schema, quoted where it must be.
    pub fn type_qualified_name(&self, ty: &TypeDescriptor) -> String {
        let schema = self.schema_name_of(ty.schema_id).unwrap_or_default();
        format!("{}.{}", quote_identifier(schema), quote_identifier(&ty.name))
    }

    /// The user-defined types of the session's database.
    pub fn types(&self) -> impl Iterator<Item = &Arc<TypeDescriptor>> {
        self.catalog.types().filter(|ty| self.is_own_schema(ty.schema_id))
    }

    /// The row types of the tables and views in the session's database.
    pub fn row_types(&self) -> impl Iterator<Item = &Arc<TypeDescriptor>> {
        self.tables().filter_map(|table| self.catalog.row_type(table.id))
    }

    /// The row types of the system tables that the routines of the session's database take or return.
    pub fn used_system_row_types(&self) -> impl Iterator<Item = &Arc<TypeDescriptor>> {
        let relations = BTreeSet::from_iter(self.routines().flat_map(|routine| routine.row_relations()));
        let types = relations.into_iter().filter_map(|relation| self.catalog.row_type(relation));
        types.filter(|ty| SystemTable::of_row_type(ty.id).is_some())
    }

    /// The composite types of the session's database.
    pub fn composites(&self) -> impl Iterator<Item = &Arc<TypeDescriptor>> {
        self.types().filter(|ty| ty.pg_type().is_row())
    }

    /// Whether an unqualified name finds this type.
    pub(in crate::pg_catalog) fn is_type_visible(&self, ty: &TypeDescriptor) -> bool {
        let has_one = |schema: &u32| match *schema {
            PG_CATALOG_OID => PgType::from_typname(&ty.name).is_some_and(|own| !self.is_built_in_type_hidden(own)),
            schema => {
                self.catalog.type_in(schema, &ty.name).is_some()
                    || self.catalog.extension_type_in(schema, &ty.name).is_some()
            }
        };
        self.searched_schemas().into_iter().find(has_one) == Some(ty.schema_id)
    }

    /// The name of any type, as `format_type` gives it.
    pub fn type_name(&self, ty: PgType, typmod: i32) -> String {
        match ty.user_oid().and_then(|id| self.catalog.type_by_id(id)) {
            Some(found) => self.type_display_name(found) + if ty.is_array() { "[]" } else { "" },
            None if let Some(schema) = self.extension_type_qualifier(ty) => {
                format!("{}.{}", quote_identifier(schema), sql_types::format_type(ty, typmod))
            }
            None if self.is_built_in_type_hidden(ty) => format!("pg_catalog.{}", sql_types::format_type(ty, typmod)),
            None => sql_types::format_type(ty, typmod),
        }
    }

    /// The schema and the name that any type has in `pg_type`.
    pub fn type_place(&self, ty: PgType) -> (u32, String) {
        match ty.user_oid().and_then(|id| self.catalog.type_by_id(id)) {
            Some(found) => {
                (found.schema_id, if ty.is_array() { self.catalog.array_type_name(found) } else { found.name.clone() })
            }
            None => (self.extension_type_schema(ty).unwrap_or(PG_CATALOG_OID), ty.typname().to_owned()),
        }
    }

    pub(super) fn type_display_name(&self, ty: &TypeDescriptor) -> String {
        if let Some(table) = SystemTable::of_row_type(ty.id) {
            let schema_id = self.extension_schema(table).unwrap_or(ty.schema_id);
            let is_visible =
                self.find_type(table.name).and_then(|found| SystemTable::of_row_type(found.oid())).is_some();
            return if is_visible { ty.name.clone() } else { self.name_in_schema(schema_id, &ty.name) };
        }
        if self.is_type_visible(ty) { quote_identifier(&ty.name) } else { self.type_qualified_name(ty) }
    }

    pub(super) fn find_type(&self, text: &str) -> Option<PgType> {
        let element = text.trim_end_matches("[]");
        let parts = qualified_name(element).ok()?;
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let path = self.catalog.lookup_path(&self.session);
        let found = self.catalog.resolve_type(&self.session, &path, &parts).ok()?;
        let found = found.or_else(|| self.catalog.system_row_type(&self.session, &parts))?;
        if element.len() < text.len() { found.array() } else { Some(found) }
    }
}

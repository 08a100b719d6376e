//! Name lookup in views and conditions that are stored as SQL text, as up to cluster version 4.
//!
//! The text is bound under its author's search path. Its descriptor lists the objects that it found at creation, and
//! lookups skip all others.

use std::sync::Arc;

use sql_catalog::{RelationRef, Table, ViewDefinition};
use sql_context::{SessionBase, SessionView};
use sql_functions::FunctionContext;
use sql_types::Type;
use sqlparser::ast;

use super::scope::Item;
use super::type_name::{NameOrigin, resolve_type};
use super::{Binder, Result};

impl Binder<'_> {
    /// The view or condition being bound, if it is text.
    pub(super) fn legacy_definition(&self) -> Option<&ViewDefinition> {
        self.views.definition.filter(|definition| definition.query.resolved().is_none())
    }

    /// The only routines that the text may call.
    pub(super) fn legacy_routines(&self) -> Option<&[u32]> {
        self.legacy_definition().map(|legacy| &legacy.routines[..])
    }

    /// Whether a schema has a relation of this name that the text did not find at creation.
    pub(super) fn has_later_relation(&self, schema_id: u32, name: &str) -> bool {
        self.legacy_definition().is_some_and(|legacy| match self.context.catalog.relation(schema_id, name) {
            Some(RelationRef::Table(id)) => legacy.dependency_on(id).is_none(),
            other => other.is_some(),
        })
    }

    /// Removes the columns that a relation has gained since the text was written.
    pub(super) fn hide_later_columns(&self, table: &Table, item: &mut Item) {
        if let Some(read) = self.legacy_definition().and_then(|legacy| legacy.dependency_on(table.id)) {
            let known = table.visible_positions.partition_point(|at| table.columns[*at].id < read.next_column_id);
            item.columns.truncate(known);
        }
    }

    /// The first type of this name on the search path that the text found at creation.
    pub(super) fn legacy_type(&self, legacy: &ViewDefinition, name: &ast::DataType) -> Result<Type> {
        let FunctionContext { catalog, session } = self.context;
        let mut ty = resolve_type(catalog, session, name, NameOrigin::StoredQuery)?;

        for skipped in 1..session.search_path.len() {
            if ty.declared().user_oid().is_none_or(|oid| legacy.types.contains(&oid)) {
                break;
            }
            let base = SessionBase {
                search_path: session.search_path[skipped..].to_vec(),
                ..SessionBase::clone(&session.base)
            };
            let session = SessionView { base: Arc::new(base), types: session.types.clone() };
            ty = resolve_type(catalog, &session, name, NameOrigin::StoredQuery)?;
        }
        Ok(ty)
    }
}

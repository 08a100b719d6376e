//! Name resolution within the text of views, policies and trigger conditions.
//!
//! Up to cluster version 4 they were stored as SQL text, which is resolved under its author's search path. Its descriptor
//! lists the objects that it found at creation, and lookups skip all others.

use std::sync::Arc;

use sql_catalog::{Catalog, Table, ViewDefinition};
use sql_context::{SessionBase, SessionView};
use sql_types::Type;
use sqlparser::ast::DataType;

use crate::errors::Result;
use crate::expressions::views::Views;
use crate::type_name::{NameOrigin, resolve_type};

/// The first type of this name on the search path that the text of a view or a condition found at creation.
pub(crate) fn legacy_type(
    catalog: &Catalog,
    view: &SessionView,
    legacy: &ViewDefinition,
    name: &DataType,
) -> Result<Type> {
    let mut ty = resolve_type(catalog, view, name, NameOrigin::StoredQuery)?;
    for skipped in 1..view.search_path.len() {
        if ty.declared().user_oid().is_none_or(|oid| legacy.types.contains(&oid)) {
            break;
        }
        let base = SessionBase { search_path: view.search_path[skipped..].to_vec(), ..SessionBase::clone(&view.base) };
        let view = SessionView { base: Arc::new(base), types: view.types.clone() };
        ty = resolve_type(catalog, &view, name, NameOrigin::StoredQuery)?;
    }
    Ok(ty)
}

impl<'a> Views<'a> {
    /// The innermost definition, if it is text.
    pub fn legacy(&self) -> Option<&'a ViewDefinition> {
        self.definition.filter(|definition| definition.query.resolved().is_none())
    }

    /// The only routines that such text may call.
    pub fn legacy_routines(&self) -> Option<&'a [u32]> {
        self.legacy().map(|legacy| &legacy.routines[..])
    }

    /// How many of a relation's visible columns count. Text does not see those that were added later.
    pub fn known_columns(&self, table: &Table) -> usize {
        match self.legacy().and_then(|legacy| legacy.dependency_on(table.id)) {
            Some(read) => table.visible_positions.partition_point(|at| table.columns[*at].id < read.next_column_id),
            None => table.visible_positions.len(),
        }
    }
}

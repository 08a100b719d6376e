//! Writes a changed type together with the tables that use it.
//!
//! ```text
//!   lock the tables that use the type ─▶ write the type ─▶ write those tables, each with a new copy of it
//! ```
//!
//! A node whose catalog is behind waits for the table locks. It therefore never reads a label that it does not know, nor
//! writes a value that a new constraint refuses.
//!
//! Invariant: no type depends on itself, and no chain of types is longer than `DEPTH_MAX`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_catalog::dependency::Part;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, Descriptor, Table, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_types::PgType;

use crate::context::Ddl;

/// Maximum nesting of types. Values are read, written and verified by recursion over their types.
const DEPTH_MAX: usize = 10;

/// A type that is being changed.
pub(crate) struct Alteration {
    pub ty: TypeDescriptor,
    /// The tables that use it, locked, before the change.
    pub tables: Vec<Arc<Table>>,
    /// The catalog before the change.
    pub context: Context,
}

impl Alteration {
    /// Locks the tables that use a type. REQUIRES: `begin_ddl`.
    pub async fn begin(ddl: &mut Ddl<'_>, ty: PgType) -> Result<Alteration, SqlError> {
        let ty = alterable_type(&ddl.catalog(), ty)?;

        let tables = tables_using(&ddl.catalog(), ty.id);
        let ids: Vec<u32> = tables.iter().map(|table| table.id).collect();
        ddl.lock_tables(&ids, ddl.lock_mode).await?;
        Ok(Alteration { ty, tables, context: ddl.context() })
    }

    /// Writes the type and the tables that use it.
    pub async fn finish(self, ddl: &mut Ddl<'_>) -> Result<(), SqlError> {
        put_type(ddl, self.ty).await?;
        for table in &self.tables {
            ddl.put_descriptor(Descriptor::Table(Box::new(table.descriptor().clone()))).await?;
        }
        Ok(())
    }
}

/// A copy of a type's descriptor. Row types and array types have none of their own.
pub(crate) fn alterable_type(catalog: &Catalog, ty: PgType) -> Result<TypeDescriptor, SqlError> {
    if ty.relation().is_some() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{ty} is a table's row type"))
            .hint("Use ALTER TABLE instead."));
    }
    if let Some(element) = ty.element() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("cannot alter array type {ty}"))
            .hint(format!("You can alter type {element}, which will alter the array type as well.")));
    }

    let found = catalog.type_by_id(ty.oid()).ok_or_else(|| SqlError::internal("the altered type is missing"))?;
    Ok(TypeDescriptor::clone(found))
}

/// Writes a type, unless that makes it contain itself or nests types too deeply.
pub(crate) async fn put_type(ddl: &mut Ddl<'_>, ty: TypeDescriptor) -> Result<(), SqlError> {
    let id = ty.id;
    ddl.put_descriptor(Descriptor::Type(ty)).await?;

    let catalog = ddl.catalog();
    let Some(ty) = catalog.type_by_id(id) else { return Ok(()) };
    if catalog.with_dependencies(ty.dependencies()).contains(&id) {
        let message = format!("composite type {} cannot be made a member of itself", ty.pg_type());
        return Err(match ty.domain() {
            Some(_) => SqlError::unsupported("a default or a constraint of a domain that depends on that domain"),
            None => SqlError::new(code::INVALID_TABLE_DEFINITION, message),
        });
    }

    check_depth(&catalog, users_of(&catalog, id))
}

/// Refuses if any of these objects is a type that nests too deeply. REQUIRES: there is no cycle.
pub(crate) fn check_depth(catalog: &Catalog, ids: impl IntoIterator<Item = u32>) -> Result<(), SqlError> {
    let mut depths = BTreeMap::new();
    if ids.into_iter().any(|id| depth(catalog, id, &mut depths) > DEPTH_MAX) {
        let message = format!("types may be nested at most {DEPTH_MAX} levels deep");
        return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

/// The tables and views that hold a copy of a type.
pub(crate) fn tables_using(catalog: &Catalog, id: u32) -> Vec<Arc<Table>> {
    let tables = users_of(catalog, id).into_iter().filter_map(|user| catalog.table(user));
    tables.filter(|table| table.uses_type(id)).cloned().collect()
}

/// A column that stores values of a type, directly or within other types, as `table.column`.
pub(crate) fn storing_column(catalog: &Catalog, id: u32) -> Option<String> {
    tables_using(catalog, id).iter().filter(|table| table.kind().has_storage()).find_map(|table| {
        let column = table.columns.iter().find(|column| catalog.is_made_of(column.ty, id))?;
        Some(format!("{}.{}", table.name, column.name))
    })
}

/// A type, and the descriptors that use it directly or through other types, routines and tables.
pub(crate) fn users_of(catalog: &Catalog, id: u32) -> BTreeSet<u32> {
    let mut found = BTreeSet::new();
    let mut pending = match PgType::relation_of_oid(id) {
        None => vec![id],
        Some(relation) => {
            let edges = catalog.edges_to(relation).into_iter().filter(|edge| edge.dependent.descriptor != relation);
            let on_type = edges.filter(|edge| matches!(edge.referenced.part, Part::RowType | Part::ArrayType));
            on_type.map(|edge| edge.dependent.descriptor).collect()
        }
    };

    while let Some(next) = pending.pop() {
        if found.insert(next) && catalog.table(next).is_none_or(|table| table.uses_type(id)) {
            pending.extend(catalog.referrers(next));
        }
    }
    found
}

/// The length of the longest chain of types that starts at `id`. REQUIRES: there is no cycle.
fn depth(catalog: &Catalog, id: u32, known: &mut BTreeMap<u32, usize>) -> usize {
    if let Some(depth) = known.get(&id) {
        return *depth;
    }

    let below = catalog.type_by_id(id).and_then(|ty| ty.dependencies().map(|id| depth(catalog, id, known)).max());
    *known.entry(id).or_insert(1 + below.unwrap_or(0))
}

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

use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, Descriptor, Table, TableDescriptor, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_types::{PgType, TypeSettings, to_text};

use crate::context::Ddl;
use crate::definitions::verify;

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
        if let Some(element) = ty.element() {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("cannot alter array type {ty}"))
                .hint(format!("You can alter type {element}, which will alter the array type as well.")));
        }

        let tables = tables_using(&ddl.catalog(), ty.oid());
        let ids: Vec<u32> = tables.iter().map(|table| table.id).collect();
        ddl.lock_tables(&ids, ddl.lock_mode).await?;

        let context = ddl.context();
        let ty =
            context.catalog.type_by_id(ty.oid()).ok_or_else(|| SqlError::internal("the altered type is missing"))?;
        Ok(Alteration { ty: TypeDescriptor::clone(ty), tables, context })
    }

    /// Writes the type and the tables that use it.
    pub async fn finish(self, ddl: &mut Ddl<'_>) -> Result<(), SqlError> {
        let id = self.ty.id;
        let is_reshaped =
            self.context.catalog.type_by_id(id).is_some_and(|old| old.attributes() != self.ty.attributes());
        put_type(ddl, self.ty).await?;

        for old in &self.tables {
            let mut table = old.descriptor().clone();
            convert_missing_values(&mut table, old, &ddl.view().types)?;
            ddl.put_descriptor(Descriptor::Table(Box::new(table))).await?;
        }

        if !is_reshaped {
            return Ok(());
        }
        let context = ddl.context();
        users_of(&context.catalog, id).into_iter().try_for_each(|user| verify(&context, user)).map_err(|error| {
            SqlError::unsupported("changing a type in a way that invalidates a default, a check constraint or a view")
                .detail(format!("It would fail with: {}.", error.message))
                .hint("Drop the default, the constraint or the view, and add it again afterwards.")
        })
    }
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

    let mut depths = BTreeMap::new();
    if users_of(&catalog, id).into_iter().any(|user| depth(&catalog, user, &mut depths) > DEPTH_MAX) {
        let message = format!("types may be nested at most {DEPTH_MAX} levels deep");
        return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

/// The tables and views that hold a copy of a type.
fn tables_using(catalog: &Catalog, id: u32) -> Vec<Arc<Table>> {
    let tables = users_of(catalog, id).into_iter().filter_map(|user| catalog.table(user));
    tables.filter(|table| table.uses_type(id)).cloned().collect()
}

/// A type, and the descriptors that use it directly or through other types, routines and tables.
fn users_of(catalog: &Catalog, id: u32) -> BTreeSet<u32> {
    let mut found = BTreeSet::new();
    let mut pending = vec![id];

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

/// The value of an added column in older rows is stored in text format. Encodes it with the old types and decodes it
/// with the new ones, as happens to stored rows.
fn convert_missing_values(table: &mut TableDescriptor, old: &Table, new: &TypeSettings) -> Result<(), SqlError> {
    let values = old.codec.clone().with_types(new.user_types.clone()).decode(&old.codec.encode(&old.absent_row()))?;

    for (column, value) in table.columns.iter_mut().zip(values) {
        if column.ty.user_oid().is_some() && column.missing.is_some() {
            column.missing = Some(to_text(&value, column.ty, column.typmod, &TypeSettings::default()));
        }
    }
    Ok(())
}

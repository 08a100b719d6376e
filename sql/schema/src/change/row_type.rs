//! Rules for objects that use the row type of a table or a view.
//!
//! A table that stores such values holds a copy of the row type, as of any user-defined type. [`crate::types::reshape`] keeps
//! the copies current.

use kv_types::version::Feature;
use sql_catalog::definition::{Constant, NodeKind};
use sql_catalog::dependency::Part;
use sql_catalog::pg_catalog::SystemTable;
use sql_catalog::{Catalog, Descriptor, LockMode, TableDescriptor};
use sql_error::{SqlError, code};
use sql_types::PgType;

use crate::change::type_change::check_depth;
use crate::context::Ddl;

/// Backups of earlier versions would keep such a routine without its table.
const TEMPORARY_SIGNATURES: Feature = Feature::v6("a routine with the row type of a temporary table");
const SYSTEM_ROWS: Feature = Feature::v6("a stored object that uses the row type of a system table");

/// Checks the row types that an object is about to use, and locks the relations whose row types a table begins to store.
pub(crate) async fn admit_uses(ddl: &mut Ddl<'_>, object: &Descriptor) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    if names_row_type(object) {
        if !catalog.descriptor(object.id()).as_ref().is_some_and(names_row_type) {
            ddl.node.cluster.require(Feature::ROW_TYPES)?;
        }
        refuse_temporary(&catalog, object)?;
    }

    if object.has_type(is_system_row) {
        ddl.node.cluster.require(SYSTEM_ROWS)?;
        refuse_system_rows(object)?;
    }

    if has_temporary_signature(&catalog, object) {
        ddl.node.cluster.require(TEMPORARY_SIGNATURES)?;
    } else if !ends_with_session(&catalog, object) {
        let edges = object.edges();
        let mut routines = edges.iter().filter_map(|edge| catalog.routine(edge.referenced.descriptor));
        if routines.any(|routine| uses_temporary_rows(&catalog, routine.schema_id, routine.row_relations())) {
            return Err(SqlError::unsupported("using a routine of a temporary row type in a permanent object"));
        }
    }

    let Descriptor::Table(table) = object else { return Ok(()) };
    let relations = newly_copied(catalog.table(table.id).map(|old| old.descriptor()), table);
    let column_types = || table.columns.iter().filter_map(|column| column.full_type().declared().user_oid());
    let own = PgType::row_of(table.id);
    if catalog.with_dependencies(column_types()).contains(&own.oid()) {
        let message = format!("composite type {own} cannot be made a member of itself");
        return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
    }
    check_depth(&catalog, column_types())?;

    if relations.is_empty() || !table.kind().has_storage() {
        return Ok(());
    }
    // A schema change job of the relation would not know that it has to update this copy.
    ddl.lock_tables(&relations, LockMode::ShareUpdateExclusive).await
}

/// The other relations whose row types `new` holds copies of, and `old` did not.
pub(crate) fn newly_copied(old: Option<&TableDescriptor>, new: &TableDescriptor) -> Vec<u32> {
    let added = new.types.iter().filter(|ty| old.is_none_or(|old| !old.uses_type(ty.id)));
    let added = added.map(|ty| ty.pg_type()).filter(|ty| !is_system_row(*ty));
    added.filter_map(PgType::relation).filter(|relation| *relation != new.id).collect()
}

fn is_system_row(ty: PgType) -> bool {
    SystemTable::of_row_type(ty.oid()).is_some()
}

/// A later release may change the columns of a system table, so no value of its row type is stored.
fn refuse_system_rows(object: &Descriptor) -> Result<(), SqlError> {
    let is_stored = match object {
        Descriptor::Table(table) => table.columns.iter().any(|column| is_system_row(column.ty)),
        Descriptor::Type(ty) => ty.parts().any(|id| SystemTable::of_row_type(id).is_some()),
        _ => false,
    };

    if is_stored {
        return Err(SqlError::unsupported("using the row type of a system table in a column or a type"));
    }
    Ok(())
}

/// Whether an object names a row type where cluster version 4 cannot. Routines could always take and return single rows.
fn names_row_type(object: &Descriptor) -> bool {
    let is_of_relation = |ty: PgType| PgType::relation_of_oid(ty.oid()).is_some();
    let declares = match object {
        Descriptor::Table(table) => table.columns.iter().any(|column| is_of_relation(column.ty)),
        Descriptor::Type(ty) => ty.parts().any(|id| PgType::relation_of_oid(id).is_some()),
        other => other.signature_types().into_iter().any(|ty| ty.is_array() && is_of_relation(ty)),
    };

    let mut nodes =
        object.stored_definitions().into_iter().filter_map(|stored| stored.resolved()).flat_map(|tree| &tree.nodes);
    declares
        || nodes.any(|node| {
            matches!(node.kind, NodeKind::Cast | NodeKind::Constant(Constant::Record(_) | Constant::Array { .. }))
                && is_of_relation(node.ty.base)
        })
}

/// Whether an object is dropped when a session ends. Backups and copies of the database leave it out.
pub(crate) fn ends_with_session(catalog: &Catalog, object: &Descriptor) -> bool {
    catalog.is_temporary(object.schema_id().unwrap_or(object.id())) || has_temporary_signature(catalog, object)
}

/// Whether a routine or a cast in a permanent schema takes or returns rows of a temporary table.
fn has_temporary_signature(catalog: &Catalog, object: &Descriptor) -> bool {
    object.schema_id().is_some_and(|schema_id| uses_temporary_rows(catalog, schema_id, object.row_relations()))
}

fn uses_temporary_rows(catalog: &Catalog, schema_id: u32, mut relations: impl Iterator<Item = u32>) -> bool {
    let is_temporary = |id: u32| catalog.table(id).is_some_and(|table| catalog.is_temporary(table.schema_id));
    !catalog.is_temporary(schema_id) && relations.any(is_temporary)
}

/// An object that outlasts the session would lose a part of its definition.
fn refuse_temporary(catalog: &Catalog, object: &Descriptor) -> Result<(), SqlError> {
    let uses_temporary = object.edges().iter().any(|edge| {
        matches!(edge.referenced.part, Part::RowType | Part::ArrayType)
            && catalog.table(edge.referenced.descriptor).is_some_and(|table| catalog.is_temporary(table.schema_id))
    });

    if uses_temporary && object.schema_id().is_some() && !ends_with_session(catalog, object) {
        return Err(SqlError::unsupported("using the row type of a temporary table in a permanent object"));
    }
    Ok(())
}

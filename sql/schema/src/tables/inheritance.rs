//! The rules that tie a partition or an inheritance child to its parents.
//!
//! Invariant: a child has each column of its parents, with the same name, type and collation, and each of their checks
//! that is not NO INHERIT. A partition has no other columns, and has its parent's NOT NULL constraints.

use kv_types::version::Feature;
use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, CheckDescriptor, ColumnDescriptor, TableDescriptor};
use sql_error::{SqlError, code};
use sql_pg_catalog::Printer;

use crate::context::Ddl;
use crate::definitions::uses_whole_row;

const COLLATION_MISMATCH: &str = "42P21";
const TYPED_TABLES: Feature = Feature::catalog_v5("a typed table");

/// An expression with the table that has it.
type Owned<'a> = (&'a StoredDefinition, &'a TableDescriptor);

/// Checks a table that is about to be written.
pub(crate) fn check_descriptor(ddl: &Ddl<'_>, table: &TableDescriptor) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let has_local_check = table.checks.iter().any(|check| check.no_inherit);
    let is_linked = table.is_partitioned() || !table.parents.is_empty() || catalog.has_children(table.id);
    if is_linked || has_local_check {
        ddl.node.cluster.require(Feature::TABLE_HIERARCHIES)?;
    }
    if table.of_type.is_some() {
        ddl.node.cluster.require(TYPED_TABLES)?;
    }

    if is_linked && (table.region_column().is_some() || table.columns.iter().any(ColumnDescriptor::is_hidden_region)) {
        return Err(SqlError::unsupported("combining REGIONAL BY ROW with partitioning or inheritance")
            .hint("Give each partition LOCALITY REGIONAL BY TABLE IN its region."));
    }
    if is_linked && table.columns.iter().any(ColumnDescriptor::is_hidden_expiration) {
        return Err(SqlError::unsupported("combining ttl_expire_after with partitioning or inheritance")
            .hint("Give a row's expiry with ttl_expiration_expression."));
    }
    if table.is_partitioned() && has_local_check {
        return Err(invalid_table(format!("cannot add NO INHERIT constraint to partitioned table \"{}\"", table.name)));
    }
    table.columns.iter().try_for_each(|column| check_not_null(table, column.not_null.no_inherit))?;
    if table.all_indexes().any(|index| !index.partitions.is_empty() || !index.zone.is_empty()) {
        require_own_ranges(table)?;
    }
    Ok(())
}

/// Refuses a NOT NULL constraint that partitions would not inherit.
pub(crate) fn check_not_null(table: &TableDescriptor, no_inherit: bool) -> Result<(), SqlError> {
    if !(no_inherit && table.is_partitioned()) {
        return Ok(());
    }
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "not-null constraints on partitioned tables cannot be NO INHERIT"))
}

/// Refuses to split or place the indexes of a partitioned table, which are always empty.
pub(crate) fn require_own_ranges(table: &TableDescriptor) -> Result<(), SqlError> {
    if !table.is_partitioned() {
        return Ok(());
    }
    Err(wrong_kind(format!("partitioned table \"{}\" stores no rows of its own", table.name))
        .hint("Name one of its partitions."))
}

/// Checks that the user may make `child` inherit from `parent`.
pub(crate) fn check_parent(ddl: &Ddl<'_>, parent: &TableDescriptor, child: &TableDescriptor) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let name = &parent.name;
    let kind = match parent.kind() {
        kind if kind.has_query() => kind.name(),
        _ if parent.is_partitioned() => "partitioned table",
        _ if parent.is_partition() => "partition",
        _ if catalog.is_temporary(parent.schema_id) && !catalog.is_temporary(child.schema_id) => "temporary relation",
        _ if child.parents.contains(&parent.id) => {
            let message = format!("relation \"{name}\" would be inherited from more than once");
            return Err(SqlError::new(code::DUPLICATE_TABLE, message));
        }
        _ => return ddl.roles().require_ownership(parent.securable()),
    };
    Err(wrong_kind(format!("cannot inherit from {kind} \"{name}\"")))
}

/// Refuses a partition tree with both temporary and permanent tables. `verb` is "create" or "attach".
pub(crate) fn check_persistence(
    catalog: &Catalog,
    parent: &TableDescriptor,
    partition: &TableDescriptor,
    verb: &str,
) -> Result<(), SqlError> {
    let [own, other] =
        [partition, parent].map(|table| if catalog.is_temporary(table.schema_id) { "temporary" } else { "permanent" });
    if own == other {
        return Ok(());
    }
    Err(wrong_kind(format!("cannot {verb} a {own} relation as partition of {other} relation \"{}\"", parent.name)))
}

/// Whether a table is a temporary one of another session, as the child of a permanent table can be.
pub(crate) fn is_of_other_session(ddl: &Ddl<'_>, table: &TableDescriptor) -> bool {
    let catalog = ddl.catalog();
    catalog.is_temporary(table.schema_id)
        && catalog
            .schema_by_id(table.schema_id)
            .is_some_and(|schema| schema.name != ddl.host.settings().temporary_schema)
}

/// Requires the same type and collation of two columns. `message` gets the word for what differs.
pub(crate) fn check_same_type(
    one: &ColumnDescriptor,
    other: &ColumnDescriptor,
    message: impl Fn(&str) -> String,
) -> Result<(), SqlError> {
    if (one.ty, one.domain, one.typmod) != (other.ty, other.domain, other.typmod) {
        return Err(mismatch(message("type")));
    }
    if one.collation != other.collation {
        return Err(SqlError::new(COLLATION_MISMATCH, message("collation")));
    }
    Ok(())
}

/// [`check_same_type`] for a column that an existing table already has.
pub(crate) fn check_child_column(
    child: &TableDescriptor,
    own: &ColumnDescriptor,
    inherited: &ColumnDescriptor,
) -> Result<(), SqlError> {
    check_same_type(own, inherited, |what| {
        format!("child table \"{}\" has different {what} for column \"{}\"", child.name, own.name)
    })
}

/// Compares expressions of two tables by their text, since column IDs and the spelling of casts may differ.
pub(crate) fn is_same_expression(context: &Context, one: Owned<'_>, other: Owned<'_>) -> bool {
    Printer(context).expression(one.0, Some(one.1)) == Printer(context).expression(other.0, Some(other.1))
}

/// A table's expression over the columns of the same names in `target`.
pub(crate) fn remapped((expression, owner): Owned<'_>, target: &TableDescriptor) -> Result<StoredDefinition, SqlError> {
    if uses_whole_row(expression) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot convert whole-row table reference")
            .detail(format!("A constraint or index contains a whole-row reference to table \"{}\".", owner.name)));
    }

    let copy_of = |id| target.matching_column(owner, id).map_or(id, |copy| copy.id);
    Ok(expression.resolved().map_or_else(|| expression.clone(), |tree| tree.with_column_ids(copy_of).into()))
}

/// Checks that two constraints of the same name on `table` can be one. Both are over the table's own columns.
pub(crate) fn check_mergeable(
    context: &Context,
    table: &TableDescriptor,
    existing: &CheckDescriptor,
    new: &CheckDescriptor,
) -> Result<(), SqlError> {
    let (name, relation) = (&new.name, &table.name);
    if !is_same_expression(context, (&existing.expression, table), (&new.expression, table)) {
        let message = format!("constraint \"{name}\" for relation \"{relation}\" already exists");
        return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
    }

    let kind = if existing.no_inherit {
        "non-inherited"
    } else if new.no_inherit {
        "inherited"
    } else if existing.not_valid && !existing.not_enforced && !new.not_valid {
        "NOT VALID"
    } else {
        return Ok(());
    };
    Err(invalid_object(format!("constraint \"{name}\" conflicts with {kind} constraint on relation \"{relation}\"")))
}

/// A child's check must be enforced if the one that it inherits is.
pub(crate) fn check_enforced(
    table: &TableDescriptor,
    own: &CheckDescriptor,
    inherited: &CheckDescriptor,
) -> Result<(), SqlError> {
    if !own.not_enforced || inherited.not_enforced {
        return Ok(());
    }
    let (name, relation) = (&own.name, &table.name);
    Err(invalid_object(format!(
        "constraint \"{name}\" conflicts with NOT ENFORCED constraint on relation \"{relation}\""
    )))
}

pub(crate) fn invalid_table(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_TABLE_DEFINITION, message)
}

pub(crate) fn invalid_object(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_OBJECT_DEFINITION, message)
}

pub(crate) fn wrong_kind(message: impl Into<String>) -> SqlError {
    SqlError::new(code::WRONG_OBJECT_TYPE, message)
}

pub(crate) fn mismatch(message: impl Into<String>) -> SqlError {
    SqlError::new(code::DATATYPE_MISMATCH, message)
}

//! ALTER TABLE and ALTER VIEW, and the storage parameters of ALTER INDEX.

pub(crate) mod column;
mod column_type;
mod constraint;
mod detach;
mod identity;
mod index_marks;
mod link;
mod locality;
mod not_null;
mod options;
mod order;
mod recursion;
mod removal;
pub(crate) mod rename;
mod restrictions;
pub(crate) mod tuning;
pub(crate) mod typed;

use std::sync::Arc;

use sql_bind::dml::find_column;
use sql_bind::{find_relation, name_parts, normalize};
use sql_catalog::dependency::Part;
use sql_catalog::{Descriptor, RelationRef, SequenceDescriptor, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_parser::{SequenceChange, Statement, TableChange};
use sql_types::PgType;
use sqlparser::ast::{
    self, AlterColumnOperation, AlterTableOperation as Operation, DropBehavior, ObjectName, ObjectType,
    RenameTableNameKind,
};

use self::order::{Pass, in_execution_order, pass_of};
use self::removal::drop_part;
use self::restrictions::Restrictions;
use crate::change::plan::RowMapping;
use crate::change::type_change::storing_column;
use crate::change::{Change, Online};
use crate::context::{CommandTag, Ddl, done};
use crate::indexes::index_definition::IndexDefinition;
use crate::names::resolve;
use crate::objects::ownership::{is_role, new_owner, put_with_owner};
use crate::tables::alter::column::{add_column, alter_column, drop_expression, set_expression};
use crate::tables::alter::column_type::alter_types;
use crate::tables::alter::constraint::{
    add_constraint, add_using_index, alter_foreign_key, rename_constraint, validate_constraint,
};
use crate::tables::alter::identity::alter_identity;
use crate::tables::alter::locality::set_locality;
use crate::tables::alter::rename::{rename_column, rename_table, set_schema};
use crate::tables::build::vector_index::check_vector_options;
use crate::tables::index::{add_index, rename_index};
use crate::tables::sequence::alter_sequence;
use crate::tables::trigger::set_firing;
use crate::types::reshape::has_users_to_update;

pub(crate) async fn alter_table(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    (kind, name): (ObjectType, &ObjectName),
    if_exists: bool,
    only: bool,
    changes: &[TableChange],
) -> Result<CommandTag, SqlError> {
    let (parts, tag) = (name_parts(name)?, format!("ALTER {kind}"));
    let (catalog, view) = (ddl.catalog(), ddl.view());
    if let (ObjectType::Table, Some(change)) = (kind, as_sequence_change(changes))
        && let Ok((Some(RelationRef::Sequence(_)), _)) = resolve(&catalog, &view, name)
    {
        return alter_sequence(ddl, name, if_exists, &change).await.and(done(tag));
    }
    if let (ObjectType::Table, Some(SequenceChange::Rename(new))) = (kind, as_sequence_change(changes))
        && let Ok((Some(RelationRef::Index { .. }), _)) = resolve(&catalog, &view, name)
    {
        return rename_index(ddl, name, if_exists, normalize(&new)).await.and(done(tag));
    }

    if matches!(kind, ObjectType::Table | ObjectType::Index)
        && let Ok((Some(RelationRef::Index { table, index }), _)) = resolve(&catalog, &view, name)
    {
        let mut table = ddl.table_to_change_by_id(table).await?.descriptor().clone();
        let found = std::iter::once(&mut table.primary).chain(&mut table.indexes).find(|own| own.id == index);
        let index = found.ok_or_else(|| {
            SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", parts.join(".")))
        })?;
        changes.iter().try_for_each(|change| tuning::tune_index(index, &mut table.columns, change, &ddl.activity))?;
        check_vector_options(index)?;
        return ddl.put_table(table).await.and(done(tag));
    }

    let found = match ddl.find_to_change(|catalog, view| find_relation(catalog, view, &parts)).await {
        Err(error) if if_exists && error.code == code::UNDEFINED_TABLE => {
            ddl.notice(format!("relation \"{}\" does not exist, skipping", parts.join(".")));
            return done(tag);
        }
        Err(error)
            if error.code == code::UNDEFINED_TABLE
                && let Some(system) = system_table(&parts) =>
        {
            return Err(SqlError::denied(format!("permission denied: \"{system}\" is a system catalog")));
        }
        found => found?,
    };
    check_kind(&found, kind, changes)?;
    if found.of_type.is_some() && changes.iter().any(changes_row_type) {
        let message = format!("cannot change the columns of typed table \"{}\"", found.name);
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message).hint("Use ALTER TYPE ... CASCADE."));
    }
    Box::pin(alter_tree(ddl, statement, &found, only, changes)).await.and(done(tag))
}

fn system_table(parts: &[String]) -> Option<&'static str> {
    let (name, qualifier) = parts.split_last()?;
    sql_catalog::pg_catalog::table(qualifier.last().map_or("pg_catalog", String::as_str), name).map(|table| table.name)
}

/// Alters a table and its descendants. All descriptors change before any row does.
async fn alter_tree(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Table,
    only: bool,
    changes: &[TableChange],
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let ids = recursion::affected_tables(ddl, table, changes, only)?;
    let affects_users = |id: u32| changes.iter().any(changes_row_type) && has_users_to_update(&catalog, id);

    // A job changes the rows of one table, and nothing that is tied to it.
    let is_alone = ids.len() == 1
        && !table.is_partitioned()
        && !affects_users(table.id)
        && !changes.iter().any(|change| {
            matches!(change, TableChange::Link(_)) || (table.of_type.is_some() && changes_row_type(change))
        });
    let is_online = is_alone
        && changes.iter().any(|change| can_run_online(table, change))
        && !changes.iter().any(options::sets_lifetime);
    if !is_online {
        ddl.lock_tables(&ids, ddl.lock_mode).await?;
    }

    let mut tree = Vec::new();
    for id in ids {
        let change = Change::begin(ddl, id, if is_online { Online::IfLarge } else { Online::Never }).await?;
        tree.push((change, RowMapping::default()));
    }
    Box::pin(apply_changes(ddl, statement, &mut tree, only, changes)).await?;

    for (Change { source, .. }, mapping) in &tree {
        if affects_users(source.id)
            && let Some(column) = storing_column(&catalog, PgType::row_of(source.id).oid())
            && (mapping.needs_rewrite() || changes_values(source, &*ddl.locked_table(source.id).await?))
        {
            let message =
                format!("cannot alter table \"{}\" because column \"{column}\" uses its row type", source.name);
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
    }
    Change::finish_all(ddl, statement, tree).await
}

fn changes_row_type(change: &TableChange) -> bool {
    matches!(
        change,
        TableChange::AddColumn { .. }
            | TableChange::ColumnType { .. }
            | TableChange::Sql(Operation::DropColumn { .. } | Operation::RenameColumn { .. })
    )
}

/// Whether a column has another type, or was added with a value other than NULL.
fn changes_values(old: &Table, new: &Table) -> bool {
    new.columns.iter().any(|column| match old.column_by_id(column.id) {
        Some(before) => before.full_type() != column.full_type(),
        None => column.missing.is_some(),
    })
}

/// Whether a subcommand is of a kind that may scan the table, or adds or drops an index.
fn can_run_online(table: &Table, change: &TableChange) -> bool {
    use TableChange::{AddColumn, AddConstraint, AddExclusion, AddUsingIndex, ColumnType, Sql};

    match change {
        AddColumn { .. } | AddConstraint { .. } | AddExclusion(_) | AddUsingIndex { .. } | ColumnType { .. } => true,
        TableChange::SetLocality(_) | Sql(Operation::ValidateConstraint { .. } | Operation::DropConstraint { .. }) => {
            true
        }
        Sql(Operation::AlterColumn { op: AlterColumnOperation::SetNotNull, .. }) => true,
        TableChange::SetExpression(name, _) => {
            table.column(&normalize(name)).is_some_and(|own| !own.is_computed_on_read)
        }
        Sql(Operation::DropColumn { column_names, .. }) => {
            table.column(&normalize(&column_names[0])).is_some_and(|column| table.primary.needs_column(column.id))
        }
        _ => false,
    }
}

/// Applies the subcommands to the descriptors of `tree`, which starts with the named table, and records how rows must change.
async fn apply_changes(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    tree: &mut [(Change, RowMapping)],
    only: bool,
    changes: &[TableChange],
) -> Result<(), SqlError> {
    let changes = in_execution_order(&tree[0].0.source, changes);
    for changes in changes.chunk_by(|one, next| [pass_of(one), pass_of(next)] == [Pass::Type; 2]) {
        let old = ddl.locked_table(tree[0].0.source.id).await?;
        let before = ddl.catalog();
        changes.iter().try_for_each(|change| Restrictions::new(&ddl.catalog(), &old, only).check(change))?;

        let reached = if !only && recursion::is_repeated(&old, &changes[0]) { tree.len() } else { 1 };
        for (change, mapping) in &mut tree[..reached] {
            apply_to_table(ddl, statement, &change.source, only, changes, mapping).await?;
        }
        if tree.len() > 1 {
            Box::pin(recursion::copy_additions(ddl, statement, (&before, &old), &changes[0], tree, only)).await?;
        }
    }
    Ok(())
}

/// Applies one subcommand, or all type changes. `original` is the table before the statement.
async fn apply_to_table(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    original: &Arc<Table>,
    only: bool,
    changes: &[TableChange],
    mapping: &mut RowMapping,
) -> Result<Arc<Table>, SqlError> {
    let table = ddl.locked_table(original.id).await?;
    Ok(match &changes[0] {
        TableChange::Link(change) => Box::pin(link::change_link(ddl, statement, &table, change)).await?,
        TableChange::OfType(name) => typed::set_type(ddl, &table, name.as_ref()).await?,
        TableChange::DropExpression(name, if_exists) => {
            drop_expression(ddl, &table, &normalize(name), *if_exists).await?
        }
        TableChange::SetExpression(name, expr) => {
            set_expression(ddl, statement, &table, &normalize(name), expr, mapping).await?
        }
        TableChange::ColumnType { .. } => alter_types(ddl, statement, original, &table, changes, mapping).await?,
        TableChange::AddColumn { if_not_exists, column_def } => {
            add_column(ddl, statement, table, column_def, *if_not_exists, mapping).await?
        }
        TableChange::AddConstraint { constraint, not_valid } => {
            add_constraint(ddl, statement, &table, constraint, *not_valid).await?
        }
        TableChange::AddExclusion(exclusion) => {
            let definition = IndexDefinition::of_exclusion(exclusion, &ddl.context())?;
            add_index(ddl, statement, &table, definition).await?
        }
        TableChange::Identity(column, change) => {
            alter_identity(ddl, statement, &table, &normalize(column), change, only).await?
        }
        TableChange::Triggers(words, which) => set_firing(ddl, &table, words, which).await?,
        TableChange::RowSecurity(is_on) => {
            put_changed(ddl, &table, |table| table.row_security.is_enabled = *is_on).await?
        }
        TableChange::ForceRowSecurity(is_on) => {
            put_changed(ddl, &table, |table| table.row_security.is_forced = *is_on).await?
        }
        TableChange::ResetOptions(names) => Box::pin(options::reset_options(ddl, &table, names)).await?,
        TableChange::AddUsingIndex { name, is_primary, index, when } => {
            let name = normalize(name.as_ref().unwrap_or(index));
            add_using_index(ddl, statement, &table, &normalize(index), name, *is_primary, *when).await?
        }
        TableChange::AlterForeignKey(name, asked) => alter_foreign_key(ddl, &table, &normalize(name), *asked).await?,
        TableChange::InheritNotNull(name, inherits) => {
            not_null::set_inheritance(ddl, &table, &normalize(name), *inherits).await?
        }
        TableChange::Tune(column, change) => {
            let changed = tuning::with_tuned_column(&table, column, change, &ddl.activity)?;
            ddl.put_table(changed).await?
        }
        TableChange::Unlogged(is_unlogged) => {
            let changed = tuning::with_persistence(&table, *is_unlogged, &ddl.catalog())?;
            ddl.put_table(changed).await?
        }
        TableChange::ClusterOn(index) => index_marks::set_clustered(ddl, &table, index.as_ref()).await?,
        TableChange::Needless(reason) => {
            ddl.notice(format!("there is nothing to change: {reason}"));
            table
        }
        TableChange::SetLocality(clause) => set_locality(ddl, statement, &table, clause, mapping).await?,
        TableChange::SetSchema(schema) => set_schema(ddl, &table, schema).await?,
        TableChange::Sql(operation) => alter_once(ddl, statement, table, only, operation).await?,
    })
}

async fn alter_once(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: Arc<Table>,
    only: bool,
    operation: &Operation,
) -> Result<Arc<Table>, SqlError> {
    if let Some(changed) = Box::pin(not_null::apply(ddl, &table, only, operation)).await? {
        return Ok(changed);
    }

    let cascades = |behavior: &Option<DropBehavior>| *behavior == Some(DropBehavior::Cascade);
    match operation {
        Operation::DropColumn { column_names, if_exists, drop_behavior, .. } => {
            let name = normalize(&column_names[0]);
            if *if_exists && table.column(&name).is_none_or(|column| !column.is_nameable()) {
                ddl.notice(format!("column \"{name}\" of relation \"{}\" does not exist, skipping", table.name));
                return Ok(table);
            }
            let id = table.columns[find_column(&table, &name)?].id;
            drop_part(ddl, &table, Part::Column(id), only, cascades(drop_behavior)).await
        }
        Operation::RenameColumn { old_column_name, new_column_name } => {
            rename_column(ddl, &table, old_column_name, new_column_name).await
        }
        Operation::AlterColumn { column_name, op } => {
            alter_column(ddl, statement, &table, &normalize(column_name), op).await
        }
        Operation::ValidateConstraint { name } => validate_constraint(ddl, &table, &normalize(name)).await,
        Operation::RenameConstraint { old_name, new_name } => {
            rename_constraint(ddl, &table, &normalize(old_name), normalize(new_name)).await
        }
        Operation::DropConstraint { if_exists, name, drop_behavior } => {
            match constraint_named(&table, &normalize(name)) {
                Err(error) if *if_exists => {
                    ddl.notice(format!("{}, skipping", error.message));
                    Ok(table)
                }
                id => drop_part(ddl, &table, Part::Constraint(id?), only, cascades(drop_behavior)).await,
            }
        }
        Operation::RenameTable { table_name: RenameTableNameKind::As(name) | RenameTableNameKind::To(name) } => {
            rename_table(ddl, &table, name_parts(name)?.pop().unwrap_or_default()).await
        }
        Operation::OwnerTo { new_owner } if is_role(ddl, new_owner, table.owner) => Ok(table),
        Operation::OwnerTo { new_owner } => set_owner(ddl, &table, new_owner).await,
        Operation::SetOptionsParens { options } => {
            Box::pin(options::set_options(ddl, statement, &table, options)).await
        }
        Operation::ReplicaIdentity { identity } => index_marks::set_replica_identity(ddl, &table, identity).await,
        other => Err(SqlError::unsupported(format!("ALTER TABLE {other}"))),
    }
}

async fn set_owner(ddl: &mut Ddl<'_>, table: &Arc<Table>, owner: &ast::Owner) -> Result<Arc<Table>, SqlError> {
    let owner = new_owner(ddl, owner, table.schema_id)?;
    for sequence in ddl.catalog().owned_sequences(table.id, None) {
        put_with_owner(ddl, Descriptor::Sequence(SequenceDescriptor::clone(sequence)), owner).await?;
    }
    put_with_owner(ddl, Descriptor::Table(Box::new(table.descriptor().clone())), owner).await?;
    ddl.locked_table(table.id).await
}

/// Writes a table with a change that touches no row.
async fn put_changed(
    ddl: &mut Ddl<'_>,
    table: &Table,
    change: impl FnOnce(&mut TableDescriptor),
) -> Result<Arc<Table>, SqlError> {
    let mut descriptor = table.descriptor().clone();
    change(&mut descriptor);
    ddl.put_table(descriptor).await
}

/// The equivalent ALTER SEQUENCE, for the subcommands that ALTER TABLE accepts on a sequence.
fn as_sequence_change(changes: &[TableChange]) -> Option<SequenceChange> {
    match changes {
        [TableChange::Sql(Operation::OwnerTo { new_owner })] => Some(SequenceChange::SetOwner(new_owner.clone())),
        [TableChange::Sql(Operation::RenameTable { table_name: RenameTableNameKind::To(name) })] => {
            name.0.last()?.as_ident().cloned().map(SequenceChange::Rename)
        }
        [TableChange::SetSchema(schema)] => Some(SequenceChange::SetSchema(schema.clone())),
        _ => None,
    }
}

/// Checks the relation's kind. ALTER TABLE accepts views, but only to change names, options and the owner.
fn check_kind(table: &Table, kind: ObjectType, changes: &[TableChange]) -> Result<(), SqlError> {
    let (asked, name) = (kind.to_string().to_lowercase(), &table.name);
    if kind != ObjectType::Table && asked != table.kind().name() {
        let article = if kind == ObjectType::Index { "an" } else { "a" };
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {article} {asked}")));
    }
    let fits_views = |change: &TableChange| {
        use Operation::{OwnerTo, RenameColumn, RenameTable, SetOptionsParens};
        if let TableChange::Sql(Operation::AlterColumn { op, .. }) = change {
            return table.is_plain_view()
                && matches!(op, AlterColumnOperation::SetDefault { .. } | AlterColumnOperation::DropDefault);
        }
        matches!(
            change,
            TableChange::Sql(RenameTable { .. } | RenameColumn { .. } | OwnerTo { .. } | SetOptionsParens { .. })
                | TableChange::ResetOptions(_)
                | TableChange::SetSchema(_)
        ) || (matches!(
            change,
            TableChange::Tune(..) | TableChange::ClusterOn(_) | TableChange::Needless(_) | TableChange::SetLocality(_)
        ) && !table.is_plain_view())
    };
    if !table.kind().has_query() || changes.iter().all(fits_views) {
        return Ok(());
    }
    Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("this ALTER action cannot be performed on relation \"{name}\""))
        .detail(format!("This operation is not supported for {}s.", table.kind())))
}

/// The OID of a table's constraint.
pub(crate) fn constraint_named(table: &Table, name: &str) -> Result<u32, SqlError> {
    let found = table.constraints().find(|(_, own, _)| sql_context::names::is_named(own, name));
    let message = || format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
    found.map(|(id, ..)| id).ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, message()))
}

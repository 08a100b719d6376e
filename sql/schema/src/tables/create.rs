//! CREATE TABLE, and CREATE TABLE AS.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{find_relation, find_table, name_parts};
use sql_catalog::{Descriptor, LockMode, OnCommit, Privileges, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_parser::{BoundClause, NewRelation, PartitionByClause, Statement, StatementKind, TableBase, TableElement};
use sql_types::{Datum, Type};
use sqlparser::ast;

use crate::context::{CommandTag, Ddl, done};
use crate::indexes::storage_parameters::{self, Target};
use crate::names::{exists_already, target_schema};
use crate::objects::row_id::set_row_id_key;
use crate::objects::temporary::place_object;
use crate::tables::build::{TableBuilder, blank_table, name_of_column, table_builder};
use crate::tables::foreign_key::put_foreign_key;
use crate::tables::inheritance::{check_parent, check_persistence, invalid_object};
use crate::tables::partition_bound;
use crate::tables::streamed::check_new_partition;

pub(crate) async fn create_table(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    new: &NewRelation,
    elements: &[TableElement],
    base: Option<&TableBase>,
    partition_by: Option<&PartitionByClause>,
) -> Result<CommandTag, SqlError> {
    let Some(mut blank) = begin_relation(ddl, new, new.is_temporary, false).await? else { return done("CREATE TABLE") };
    match base {
        None => {}
        Some(TableBase::Inherits(_)) if partition_by.is_some() => {
            return Err(invalid_object("cannot create partitioned table as inheritance child"));
        }
        Some(TableBase::Inherits(names)) => Box::pin(set_parents(ddl, &mut blank, names)).await?,
        Some(TableBase::PartitionOf(name, bound)) => {
            Box::pin(set_bound(ddl, statement, &mut blank, name, bound)).await?
        }
        Some(TableBase::OfType(name)) => {
            let ty = crate::types::user_type::type_of_table(ddl, name).await?;
            ddl.roles().require(ty.securable(), Privileges::USAGE)?;
            blank.of_type = Some(ty.id);
        }
    }
    let parents = Vec::from_iter(blank.parents.iter().filter_map(|id| ddl.table_by_id(*id)));
    let narrowed =
        Vec::from_iter(blank.parents.iter().flat_map(|id| partition_bound::default_tree(&ddl.catalog(), *id)));

    let mut builder = table_builder(ddl, &blank, statement);
    blank.of_type.iter().try_for_each(|id| builder.add_attributes(*id))?;
    parents.iter().try_for_each(|parent| builder.inherit_columns(parent))?;
    builder.add_elements(elements, new.locality.as_ref()).await?;
    if !parents.is_empty() {
        builder.merge_parents(&parents, elements).await?;
    }
    partition_by.iter().try_for_each(|clause| builder.set_partition_key(clause))?;

    // PostgreSQL adds indexes and sequences by separate statements, which look the table up by name.
    if builder.table.has_primary_key || !builder.table.indexes.is_empty() || !builder.sequences.is_empty() {
        ddl.catalog().require_schema_usage(&ddl.strict_roles(), blank.schema_id)?;
    }

    let commits_next = ddl.host.may_run_jobs() && matches!(**statement.kind, StatementKind::Table(_));
    write_new_table(ddl, builder, commits_next).await?;
    for parent in &parents {
        ddl.raise_version(parent.id).await?;
    }
    Box::pin(partition_bound::verify_rows(ddl, &[], &narrowed)).await.and(done("CREATE TABLE"))
}

/// Finds and locks the tables of INHERITS.
async fn set_parents(
    ddl: &mut Ddl<'_>,
    table: &mut TableDescriptor,
    names: &[ast::ObjectName],
) -> Result<(), SqlError> {
    for name in names {
        let parent = find_relation(&ddl.catalog(), &ddl.view(), &name_parts(name)?)?;
        check_parent(ddl, &parent, table)?;
        table.parents.push(parent.id);
    }
    ddl.lock_in_use(&table.parents).await
}

/// Finds and locks the table of PARTITION OF.
async fn set_bound(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &mut TableDescriptor,
    name: &ast::ObjectName,
    clause: &BoundClause,
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let parent = find_table(&catalog, &ddl.view(), &name_parts(name)?)?;
    ddl.roles().require_ownership(parent.securable())?;
    check_persistence(&catalog, &parent, table, "create")?;
    check_new_partition(&parent, table, &catalog)?;

    let affected = [vec![parent.id], partition_bound::default_tree(&catalog, parent.id)].concat();
    ddl.lock_tables(&affected, LockMode::AccessExclusive).await?;

    table.partition_bound = Some(partition_bound::resolve(ddl, statement, &parent, &table.name, clause).await?);
    table.parents = vec![parent.id];
    table.locality = parent.locality.clone();
    Ok(())
}

/// `params` is `None` for WITH NO DATA.
pub(crate) async fn create_table_as(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    new: &NewRelation,
    query: &sql_parser::dml::Preparable,
    params: Option<&Arc<[Datum]>>,
) -> Result<CommandTag, SqlError> {
    let Some(blank) = begin_from_query(ddl, new, new.is_temporary).await? else {
        return done("CREATE TABLE AS");
    };

    let query = statement.inner(query.clone());
    let columns = ddl.host.plan_source(&query, params.is_some()).await?;
    let mut builder = table_builder(ddl, &blank, statement);
    add_columns_of_query(&mut builder, &new.columns, columns.iter().map(|(name, ty)| (name.as_str(), ty)))?;
    new.locality.iter().try_for_each(|clause| builder.set_locality(clause))?;
    builder.add_expiration(ddl.node.database.now()?)?;
    let table = put_new_table(ddl, builder).await?;

    let Some(params) = params else { return done("CREATE TABLE AS") };
    done(format!("SELECT {}", ddl.host.insert_source(table, params).await?))
}

/// The name of a relation that EXPLAIN is asked about; `None` if IF NOT EXISTS would skip it.
///
/// # Errors
/// 42P07 if it exists.
pub fn name_to_create(ddl: &mut Ddl<'_>, new: &NewRelation) -> Result<Option<String>, SqlError> {
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let (schema_id, name) = if new.is_temporary {
        let schema = catalog.schema(view.database_id, &view.temporary_schema);
        (schema.map(|schema| schema.id), sql_bind::name_parts(&new.name)?.pop().unwrap_or_default())
    } else {
        crate::names::place(&catalog, &view, &new.name).map(|(id, name)| (Some(id), name))?
    };

    match schema_id.and_then(|id| catalog.relation(id, &name)) {
        None => Ok(Some(name)),
        Some(_) if new.if_not_exists => {
            ddl.notice(format!("relation \"{name}\" already exists, skipping"));
            Ok(None)
        }
        Some(_) => Err(exists_already(&name)),
    }
}

/// As [`begin_relation`], for a relation that a query fills. Skipping such a one needs no privilege.
pub(crate) async fn begin_from_query(
    ddl: &mut Ddl<'_>,
    new: &NewRelation,
    is_temporary: bool,
) -> Result<Option<TableDescriptor>, SqlError> {
    let denied = match begin_relation(ddl, new, is_temporary, false).await {
        Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE && new.if_not_exists && !is_temporary => error,
        begun => return begun,
    };

    let catalog = ddl.catalog();
    match target_schema(&catalog, &ddl.view(), &new.name) {
        Ok((schema, name)) if catalog.relation(schema.id, &name).is_some() => {
            ddl.notice(format!("relation \"{name}\" already exists, skipping"));
            Ok(None)
        }
        _ => Err(denied),
    }
}

/// An empty descriptor for a new table or view; `None` if IF NOT EXISTS skips it.
pub(crate) async fn begin_relation(
    ddl: &mut Ddl<'_>,
    new: &NewRelation,
    is_temporary: bool,
    is_view: bool,
) -> Result<Option<TableDescriptor>, SqlError> {
    let (schema_id, name) = place_object(ddl, &new.name, is_temporary).await?;
    let catalog = ddl.catalog();
    if new.on_commit.is_some() && !catalog.is_temporary(schema_id) {
        return Err(SqlError::new(code::INVALID_TABLE_DEFINITION, "ON COMMIT can only be used on temporary tables"));
    }
    if catalog.relation(schema_id, &name).is_some() {
        if !new.if_not_exists {
            return Err(exists_already(&name));
        }
        ddl.notice(format!("relation \"{name}\" already exists, skipping"));
        return Ok(None);
    }
    crate::types::user_type::check_no_type(&catalog, schema_id, &name)?;
    let target = if is_view { Target::View } else { Target::Table };
    let options = storage_parameters::of_new_relation(&new.options, target, &ddl.activity)?;
    let on_commit = match new.on_commit {
        Some(ast::OnCommit::DeleteRows) => Some(OnCommit::DeleteRows),
        Some(ast::OnCommit::Drop) => Some(OnCommit::Drop),
        _ => None,
    };
    if on_commit.is_some() {
        ddl.host.expect_commit_actions();
    }
    let text_rules = crate::types::collation::new_text_rules(&ddl.context(), &*ddl.node.cluster)?;
    Ok(Some(TableDescriptor {
        text_rules,
        deep_jsonb_indexes: ddl.node.cluster.require(Feature::BINARY_JSONB).is_ok().then(Vec::new),
        options,
        on_commit,
        is_unlogged: new.is_unlogged && !catalog.is_temporary(schema_id),
        ..blank_table(ddl, schema_id, name).await?
    }))
}

/// Writes a new table with its sequences and foreign keys. A table without a primary key gets a hidden row ID.
pub(crate) async fn put_new_table(ddl: &mut Ddl<'_>, builder: TableBuilder<'_>) -> Result<Arc<Table>, SqlError> {
    write_new_table(ddl, builder, false).await
}

/// For `commits_next`, see [`sql_catalog::CatalogWriter::lock_gathered`].
async fn write_new_table(
    ddl: &mut Ddl<'_>,
    mut builder: TableBuilder<'_>,
    commits_next: bool,
) -> Result<Arc<Table>, SqlError> {
    if !builder.table.has_primary_key {
        set_row_id_key(ddl, &mut builder.table).await?;
    }
    builder.verify()?;
    builder.notices.into_iter().for_each(|notice| ddl.notice(notice));

    ddl.state()?.writer.gather_locks();
    for sequence in builder.sequences {
        ddl.put_descriptor(Descriptor::Sequence(sequence)).await?;
    }
    ddl.mark_created(builder.table.id);
    let mut table = ddl.put_table(builder.table).await?;
    let transaction = ddl.host.transaction();
    Box::pin(ddl.state()?.writer.lock_gathered(&transaction, commits_next)).await?;

    ddl.begin_indexes(&table).await?;
    for key in &builder.foreign_keys {
        table = put_foreign_key(ddl, &table, key, false).await?;
    }
    Ok(table)
}

/// Adds the columns of a query to a table. `names` renames the first ones.
pub(crate) fn add_columns_of_query<'c>(
    builder: &mut TableBuilder<'_>,
    names: &[ast::Ident],
    columns: impl ExactSizeIterator<Item = (&'c str, &'c Type)>,
) -> Result<(), SqlError> {
    if names.len() > columns.len() {
        return Err(SqlError::syntax("too many column names were specified"));
    }
    for (place, (name, ty)) in columns.enumerate() {
        let name = names.get(place).cloned().unwrap_or_else(|| ast::Ident::with_quote('"', name));
        // A view has no system columns, so their names are free.
        let name = if builder.table.is_plain_view() { sql_bind::normalize(&name) } else { name_of_column(&name)? };
        builder.add_plain_column(&name, &Type { typmod: ty.visible_typmod(), ..ty.clone() })?;
    }
    Ok(())
}

//! CREATE VIEW, CREATE MATERIALIZED VIEW, REFRESH MATERIALIZED VIEW.

use std::sync::Arc;

use sql_bind::{Binder, Output, Query, find_table, name_parts};
use sql_catalog::{IndexDescriptor, LockMode, RelationRef, Table, TableDescriptor, ViewDefinition};
use sql_context::RunAs;
use sql_error::stack::KEPT_LEVELS_MAX;
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::dml::program::WriteProgram;
use sql_parser::{KeptQuery, NewRelation, Statement};
use sql_plan::QueryPlan;
use sqlparser::ast::ObjectName;

use crate::change::scan::Pages;
use crate::context::{CommandTag, Ddl, done};
use crate::definitions::functions;
use crate::indexes::storage_parameters::{self, Target};
use crate::objects::temporary::{place_object, reads_temporary};
use crate::tables::build::{TableBuilder, table_builder};
use crate::tables::create::{add_columns_of_query, begin_from_query, begin_relation, put_new_table};

pub(crate) async fn create_view(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    new: &NewRelation,
    query: &KeptQuery,
    or_replace: bool,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    let (_, definition) = define_view(ddl, statement, 0, query)?;
    let is_temporary = new.is_temporary || reads_temporary(&ddl.catalog(), &definition);
    let (schema_id, name) = place_object(ddl, &new.name, is_temporary).await?;
    if is_temporary && !new.is_temporary {
        ddl.notice(format!("view \"{name}\" will be a temporary view"));
    }

    let old = match ddl.context().catalog.relation(schema_id, &name) {
        Some(RelationRef::Table(id)) if or_replace => Some(ddl.table_to_change_by_id(id).await?),
        _ => None,
    };

    let blank = match &old {
        Some(old) if !old.is_plain_view() => {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a view")));
        }
        Some(old) => TableDescriptor {
            columns: Vec::new(),
            next_column_id: 1,
            options: storage_parameters::of_new_relation(&new.options, Target::View, &ddl.activity)?,
            ..old.descriptor().clone()
        },
        None => {
            begin_relation(ddl, new, is_temporary, true).await?.ok_or_else(|| crate::names::exists_already(&name))?
        }
    };

    let mut view = view_of(ddl, statement, &blank, new, query, false)?.table;
    check_may_have_check_option(&view)?;
    match old {
        Some(old) => {
            check_replacement(ddl, &old, &view)?;
            for (new, old) in view.columns.iter_mut().zip(&old.columns) {
                new.acl.clone_from(&old.acl);
                new.default.clone_from(&old.default);
            }
        }
        None => ddl.mark_created(view.id),
    }

    ddl.put_table(view).await?;
    done("CREATE VIEW")
}

pub(crate) async fn create_materialized_view(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    new: &NewRelation,
    query: &KeptQuery,
    with_data: bool,
) -> Result<CommandTag, SqlError> {
    let without_rows = || done("CREATE MATERIALIZED VIEW");
    let Some(blank) = begin_from_query(ddl, new, false).await? else { return without_rows() };
    let mut builder = view_of(ddl, statement, &blank, new, query, true)?;
    if let Some(view) = &mut builder.table.view {
        view.is_populated = with_data;
        if reads_temporary(&ddl.catalog(), view) {
            let message = "materialized views must not use temporary tables or views";
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }
    }

    new.locality.iter().try_for_each(|clause| builder.set_locality(clause))?;
    let table = put_new_table(ddl, builder).await?;
    if with_data { done(format!("SELECT {}", populate(ddl, table).await?)) } else { without_rows() }
}

pub(crate) async fn refresh(ddl: &mut Ddl<'_>, name: &ObjectName, with_data: bool) -> Result<CommandTag, SqlError> {
    let parts = name_parts(name)?;
    let id = ddl.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?.id;
    let mut table =
        ddl.locked_table_if(id, |roles, table| roles.require_maintenance(table)).await?.descriptor().clone();
    let Some(view) = &mut table.view else { return Err(not_materialized(&table.name)) };
    view.is_populated = with_data;
    let table = ddl.put_emptied(table).await?;
    if with_data {
        populate(ddl, table).await?;
    }
    done("REFRESH MATERIALIZED VIEW")
}

/// Replaces the rows as DELETE and INSERT would, so that others read the old ones until the commit.
pub(crate) async fn refresh_concurrently(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<CommandTag, SqlError> {
    let parts = name_parts(name)?;
    let table = ddl.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?;
    ddl.roles().require_maintenance(&table)?;
    crate::tables::lock_table::lock(ddl, &[table.id], LockMode::Exclusive, false).await?;
    // The view may have changed during the wait.
    let table = ddl.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?;

    ddl.roles().require_maintenance(&table)?;
    check_concurrent_refresh(&table)?;
    ddl.host.use_tables(&[table.id], &[(table.id, LockMode::RowExclusive)]).await?;
    let running = ddl.running(Arc::from([]));
    // At an older snapshot it would leave the rows of the last refresh beside its own.
    running.transaction.refresh_to_now().await?;

    for (start, end) in Vec::from_iter(table.all_indexes().flat_map(|index| table.stored_spans(index))) {
        let mut pages = Pages::over(&running, &table, txn::Span { start, end });
        while let Some(page) = pages.next().await? {
            for entry in page {
                running.transaction.delete(entry.key).await?;
            }
        }
    }

    populate(ddl, table).await.and(done("REFRESH MATERIALIZED VIEW"))
}

/// Fills a materialized view, acting as its owner. Returns the number of rows.
async fn populate(ddl: &mut Ddl<'_>, table: Arc<Table>) -> Result<u64, SqlError> {
    ddl.host.enter(RunAs::restricted(ddl.catalog().user_of(table.owner)?))?;
    let count = insert_rows_of_query(ddl, table).await;
    ddl.host.leave();
    count
}

async fn insert_rows_of_query(ddl: &mut Ddl<'_>, table: Arc<Table>) -> Result<u64, SqlError> {
    let mut running = Running { levels: KEPT_LEVELS_MAX, ..ddl.running(Arc::from([])) };
    let (source, mut used, calls_routines, is_eager) = {
        let mut binder = Binder::new(running.functions(), "", &[]);
        let view = table.view.as_ref().ok_or_else(|| SqlError::internal("a table has no query"))?;
        let Query { rel, outputs } = binder.view_query(table.id, view)?;
        let outputs = outputs
            .into_iter()
            .zip(&table.visible_positions)
            .map(|(output, position)| binder.as_view_column(output.expr, &table.columns[*position]))
            .collect::<Result<_, _>>()?;
        let is_eager = binder.has_effects() || binder.exprs.changes_settings;
        let calls_routines = binder.exprs.calls_routines || binder.exprs.changes_settings;
        let (columns, tables) = (binder.exprs.columns, binder.tables);
        (QueryPlan::new(rel, outputs, columns), Vec::from_iter(tables), calls_routines, is_eager)
    };

    ddl.host.use_tables(&used, &[]).await?;
    used.push(table.id);
    running.routines = (calls_routines || table.calls_routines()).then(Arc::default);
    running.may_load = !is_eager && ddl.host.may_load(&table);
    let insert = WriteProgram::new(QueryPlan::filling(table, source, running.functions())?);
    let routines = running.routines.clone();
    Ok(ddl.serve(routines, &used, insert.modify(running)).await?.rows)
}

/// Adds a query and its columns to a blank descriptor.
fn view_of<'a>(
    ddl: &mut Ddl<'_>,
    statement: &'a Statement,
    blank: &TableDescriptor,
    new: &NewRelation,
    query: &KeptQuery,
    is_materialized: bool,
) -> Result<TableBuilder<'a>, SqlError> {
    let ((mut outputs, definition), mut builder) =
        (define_view(ddl, statement, blank.id, query)?, table_builder(ddl, blank, statement));

    // Earlier releases kept the modifier of `x::varchar`. Such a view can still be replaced with the same query.
    if let Some(old) = ddl.context().catalog.table(blank.id) {
        for (output, column) in outputs.iter_mut().zip(&old.columns) {
            output.expr.ty.hides_typmod &= column.typmod < 0;
        }
    }
    builder.table.view = Some(ViewDefinition { is_materialized, ..definition });
    add_columns_of_query(&mut builder, &new.columns, outputs.iter().map(|output| (&*output.name, &output.expr.ty)))?;
    Ok(builder)
}

fn define_view(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    id: u32,
    query: &KeptQuery,
) -> Result<(Vec<Output>, ViewDefinition), SqlError> {
    let context = ddl.context();
    let mut binder = Binder::of_statement(functions(&context), statement, &[]);
    let (bound, definition) = binder.resolve_view(id, query)?;
    Ok((bound.outputs, definition))
}

/// CREATE OR REPLACE may only append columns, because dependents use the existing ones.
fn check_replacement(ddl: &Ddl<'_>, old: &Table, new: &TableDescriptor) -> Result<(), SqlError> {
    let refuse = |message: String| Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message));
    if new.columns.len() < old.columns.len() {
        return refuse("cannot drop columns from view".to_owned());
    }

    for (old, new) in old.columns.iter().zip(&new.columns) {
        if old.name != new.name {
            return refuse(format!("cannot change name of view column \"{}\" to \"{}\"", old.name, new.name));
        }
        if old.full_type() != new.full_type() {
            let [from, to] = [old, new].map(|of| ddl.view().types.type_name(of.full_type().declared(), of.typmod));
            return refuse(format!("cannot change data type of view column \"{}\" from {from} to {to}", old.name));
        }
        // Earlier releases allowed changes among the standard collations.
        let is_new = |collation| matches!(collation, sql_types::Collation::Other(_));
        if old.collation != new.collation && (is_new(old.collation) || is_new(new.collation)) {
            return refuse(format!("cannot change collation of view column \"{}\"", old.name));
        }
    }
    Ok(())
}

fn not_materialized(name: &str) -> SqlError {
    SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("\"{name}\" is not a materialized view"))
}

/// Applies PostgreSQL's preconditions for REFRESH … CONCURRENTLY.
fn check_concurrent_refresh(table: &Table) -> Result<(), SqlError> {
    if !table.view.as_ref().ok_or_else(|| not_materialized(&table.name))?.is_populated {
        let message = "CONCURRENTLY cannot be used when the materialized view is not populated";
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }

    let is_plain = |id: u32| table.column_by_id(id).is_some_and(|column| !column.is_virtual());
    let is_key =
        |index: &IndexDescriptor| index.unique && index.predicate.is_none() && index.column_ids().all(is_plain);
    if table.indexes.iter().any(is_key) {
        return Ok(());
    }

    let message = format!("cannot refresh materialized view \"{}\" concurrently", table.name);
    Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .hint("Create a unique index with no WHERE clause on one or more columns of the materialized view."))
}

/// Refuses WITH CHECK OPTION on a view that is not automatically updatable.
pub(crate) fn check_may_have_check_option(view: &TableDescriptor) -> Result<(), SqlError> {
    let base = view.view.as_ref().and_then(ViewDefinition::base);
    if view.check_option().is_none() || base.is_some_and(|base| base.column_ids.iter().any(Option::is_some)) {
        return Ok(());
    }

    let message = "WITH CHECK OPTION is supported only on automatically updatable views";
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
}

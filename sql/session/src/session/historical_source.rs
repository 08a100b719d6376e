//! `INSERT … SELECT` and `CREATE TABLE … AS` whose query has `AS OF SYSTEM TIME`.
//!
//! ```text
//!   reader session: the query, with the catalog of that time ─▶ rows ─▶ current types ─▶ client's session: the write
//! ```
//!
//! The reader has the client's roles and settings, and an ordinary historical transaction with its access checks.

mod types;

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::{Binder, Output};
use sql_context::interrupt::guarded;
use sql_error::SqlError;
use sql_error::stack::{Deep, contained, contained_async};
use sql_execute::RowStream;
use sql_functions::FunctionContext;
use sql_parser::dml::Preparable;
use sql_parser::{Statement, StatementKind, TableStatement};
use sql_types::{Datum, PgType};
use sqlparser::ast;

use super::as_of::parameters_of;
use super::plan::{PlanRequest, Planned, Purpose};
use super::schema_host::SchemaHost;
use super::{Outcome, Session};

/// Completes the client's parameter types with those of the source query. If the time is a parameter too, they are
/// inferred from the current tables.
pub(super) async fn parameter_types(
    session: &mut Session,
    statement: &Statement,
    query: &ast::Query,
    given: &[Option<PgType>],
) -> Result<Vec<Option<PgType>>, SqlError> {
    if matches!(&**statement.kind, StatementKind::Dml(dml) if !dml.with.items.is_empty()) {
        return Err(SqlError::unsupported("AS OF SYSTEM TIME in an INSERT that begins with WITH")
            .hint("Write INSERT INTO ... WITH ... SELECT."));
    }
    let is_known =
        |number: usize| given.get(number.wrapping_sub(1)).is_some_and(|ty| ty.is_some_and(|ty| ty != PgType::Unknown));
    if contained(statement.levels(), || Ok(parameters_of(query).into_iter().all(is_known)))? {
        return Ok(given.to_vec());
    }

    let reader = session.open_reader(session.settings.base().clone(), session.source_time).await?;
    bind(&reader, statement, given, |binder| binder.query(query).map(|_| binder.exprs.params.so_far()))
}

/// Executes a statement. `described` is its plan without the source.
pub(super) fn run<'a>(
    session: &'a mut Session,
    statement: &'a Statement,
    described: &'a Planned,
    params: &'a Arc<[Datum]>,
) -> BoxFuture<'a, Result<Outcome, SqlError>> {
    Box::pin(async move {
        let (query, _) = statement
            .historical_source()
            .zip(session.source_time)
            .ok_or_else(|| SqlError::internal("a historical source has no time"))?;
        let source = statement.inner(Preparable::Query(Box::new(query.clone())));
        let given = Vec::from_iter(described.params.iter().copied().map(Some));
        let is_insert = matches!(**statement.kind, StatementKind::Dml(_));

        let mut reader = session.open_reader(session.settings.base().clone(), session.source_time).await?;
        let read = reader.plan_to_run(&source, &given).await?;
        reader.use_planned(&read).await?;
        refuse_temporary_names(session, &reader, &read)?;

        let outputs = bind(&reader, statement, &given, |binder| {
            let outputs = binder.query(query)?.outputs;
            let outputs = types::current_outputs(outputs, &reader.catalog(), &session.catalog(), !is_insert)?;
            Ok(Deep::new(read.levels, outputs))
        })?;
        let mut write = plan_write(session, if is_insert { statement } else { &source }, &given, &outputs)?;

        let mut rows = RowStream::empty();
        if !is_without_data(statement) {
            let outcome = contained_async(read.levels, Box::pin(reader.run(&read, &source, params))).await;
            session.notices.extend(reader.take_notices());
            let Outcome::Rows { rows: found, .. } = outcome? else {
                return Err(SqlError::internal("a query returned no rows"));
            };
            let catalog = session.catalog();
            rows = found.map_rows(move |row| types::update_values(row, &catalog));
        }
        write.source = Some(rows.into_step(&session.memory));

        if is_insert {
            session.use_planned(&write).await?;
            Box::pin(session.run(&write, statement, params)).await
        } else {
            create_table(session, statement, write, params).await
        }
    })
}

fn bind<T>(
    reader: &Session,
    statement: &Statement,
    given: &[Option<PgType>],
    work: impl FnOnce(&mut Binder<'_>) -> Result<T, SqlError>,
) -> Result<T, SqlError> {
    let (catalog, view) = (reader.catalog(), reader.view());
    let context = FunctionContext { catalog: &catalog, session: &view };
    contained(statement.levels(), || guarded(|| work(&mut Binder::of_statement(context, statement, given))))
}

/// The reader does not see the client's temporary tables, and would read other tables of the same names.
fn refuse_temporary_names(session: &Session, reader: &Session, read: &Planned) -> Result<(), SqlError> {
    let (past, current, view) = (reader.catalog(), session.catalog(), session.view());
    let Some(schema) = current.schema(view.database_id, &view.temporary_schema) else { return Ok(()) };

    let mut tables = read.tables.iter().filter_map(|id| past.table(*id));
    match tables.find(|table| current.relation(schema.id, &table.name).is_some()) {
        Some(table) => Err(SqlError::unsupported(format!(
            "copying the history of \"{}\" while a temporary table has that name",
            table.name
        ))),
        None => Ok(()),
    }
}

fn plan_write(
    session: &Session,
    statement: &Statement,
    given: &[Option<PgType>],
    source: &[Output],
) -> Result<Planned, SqlError> {
    let (catalog, view) = (session.catalog(), session.view());
    let context = FunctionContext { catalog: &catalog, session: &view };
    Planned::new(
        &PlanRequest {
            statement: statement.clone(),
            given: given.to_vec(),
            variables: None,
            purpose: Purpose::Generic,
        },
        context,
        session.settings.version(),
        &session.memory,
        None,
        Some(source),
    )
}

fn is_without_data(statement: &Statement) -> bool {
    matches!(&**statement.kind, StatementKind::Table(table) if matches!(**table, TableStatement::CreateAs { with_data: false, .. }))
}

async fn create_table(
    session: &mut Session,
    statement: &Statement,
    source: Planned,
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    let (node, activity) = (session.shared.schema_node(), session.activity.clone());
    let mut host = SchemaHost::new(session);
    host.source = Some(Arc::new(source));

    let mut ddl = sql_schema::Ddl::new(host, node, activity);
    super::done(Box::pin(sql_schema::execute(&mut ddl, statement, params)).await?)
}

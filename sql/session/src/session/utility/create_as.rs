//! CREATE TABLE AS as part of another statement: with EXECUTE, or under EXPLAIN.

use std::sync::Arc;

use sql_error::stack::{Deep, contained_async, with_room};
use sql_error::{SqlError, code};
use sql_parser::dml::{Body, Preparable};
use sql_parser::{Explain, Explained, NewRelation, Statement, StatementKind, TableStatement};
use sql_types::{Datum, PgType};
use sqlparser::ast;

use crate::session::{Outcome, Session};

/// The statement that stores the rows of a prepared query.
pub(super) fn of_prepared(
    prepared: &Statement,
    (new, with_data): &(NewRelation, bool),
) -> Result<Deep<StatementKind>, SqlError> {
    with_room(prepared.levels(), || {
        let query = match &**prepared.kind {
            StatementKind::Sql(ast::Statement::Query(query)) => Preparable::Query(query.clone()),
            StatementKind::Dml(dml) if matches!(dml.body, Body::Query(_)) => Preparable::Dml(dml.clone()),
            _ => return Err(SqlError::new(code::WRONG_OBJECT_TYPE, "prepared statement is not a SELECT")),
        };
        let creation = TableStatement::CreateAs { new: new.clone(), query, with_data: *with_data };
        Ok(Deep::new(prepared.levels(), creation.into()))
    })
}

/// The statement that stores the rows of an explained query, if there is one.
pub(super) fn of_explained(explain: &Explain, query: &Statement) -> Result<Option<Deep<StatementKind>>, SqlError> {
    match &explain.statement {
        Explained::Execute(execute) => execute.into.as_ref().map(|into| of_prepared(query, into)).transpose(),
        Explained::Statement(_) => {
            Ok(explain.creation.clone().map(|own| Deep::new(query.levels(), StatementKind::Table(own))))
        }
    }
}

/// The name of the relation that such a statement creates; `None` if IF NOT EXISTS skips it.
pub(super) async fn new_name(session: &mut Session, creation: &StatementKind) -> Result<Option<String>, SqlError> {
    if let StatementKind::Table(table) = creation
        && let TableStatement::CreateAs { new, .. } | TableStatement::CreateMaterialized { new, .. } = &**table
    {
        session.shared.manager.refresh().await?;
        session.adopt_catalog()?;
        return sql_schema::name_to_create(&mut session.ddl(), new);
    }
    Err(SqlError::internal("an explained statement creates no relation"))
}

/// Executes `creation` on behalf of the `outer` statement. It was built around `query`.
pub(super) async fn run(
    session: &mut Session,
    outer: &Statement,
    query: &Statement,
    creation: Deep<StatementKind>,
    given: &[Option<PgType>],
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    session.shared.manager.refresh().await?;
    session.adopt_catalog()?;

    let statement = Statement { kind: Arc::new(creation), sql: outer.sql.clone(), ..query.clone() };
    let planned = session.plan(&statement, given).await?;
    session.use_planned(&planned).await?;
    contained_async(planned.levels, Box::pin(session.run(&planned, &statement, params))).await
}

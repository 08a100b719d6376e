//! CREATE CHANGEFEED and SHOW CHANGEFEED JOBS.

use std::sync::Arc;

use sql_bind::{find_table, name_parts};
use sql_catalog::{Catalog, LOGICAL_REPLICATION};
use sql_changefeed::{JOB_KIND, Request, Status};
use sql_context::{Column, Row};
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_jobs::JobRecord;
use sql_parser::{ChangefeedStatement, CreateChangefeed, Statement};
use sql_types::{Datum, Interval, PgType};
use txn::Timestamp;

use super::backup::{self, evaluate_options, evaluate_text};
use crate::session::{Outcome, RowsTag, Session};

const SHOWN_COLUMNS: [(&str, PgType); 9] = [
    ("job_id", PgType::Int8),
    ("description", PgType::Text),
    ("user_name", PgType::Text),
    ("status", PgType::Text),
    ("slot_name", PgType::Text),
    ("high_water_timestamp", PgType::TimestampTz),
    ("lag", PgType::Interval),
    ("messages", PgType::Int8),
    ("error", PgType::Text),
];

pub(super) fn columns(syntax: &ChangefeedStatement) -> Arc<[Column]> {
    let shown = if matches!(syntax, ChangefeedStatement::Show) { &SHOWN_COLUMNS[..] } else { &SHOWN_COLUMNS[..1] };
    shown.iter().map(|(name, ty)| Column::computed(*name, *ty)).collect()
}

pub(super) async fn run(
    session: &mut Session,
    statement: &Statement,
    syntax: &ChangefeedStatement,
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    if let ChangefeedStatement::Create(syntax) = syntax {
        return create(session, statement, syntax, params).await;
    }

    let records = super::jobs::recent(&session.shared.jobs).await?;
    let (catalog, roles, now) = (session.catalog(), session.roles(), session.shared.database.now()?);
    let shown = records.iter().filter(|record| record.kind == JOB_KIND && roles.has(record.owner));
    let rows = shown.map(|record| row(record, &catalog, now)).collect::<Result<Vec<Row>, SqlError>>()?;
    Ok(Outcome::Rows { columns: columns(syntax), rows: RowStream::few(rows), tag: RowsTag::Fixed("SHOW") })
}

/// The statement returns only after the job has its slot, so that the stream has every later commit.
async fn create(
    session: &mut Session,
    statement: &Statement,
    syntax: &CreateChangefeed,
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    session.shared.cluster.require(LOGICAL_REPLICATION)?;
    if !backup::is_alone(session) {
        let message = "CREATE CHANGEFEED cannot run inside a transaction block";
        return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message).hint("Send it as a single statement."));
    }

    let transaction = session.handle().await?.transaction.clone();
    let (catalog, view) = (session.catalog(), session.view());
    let tables = syntax.tables.iter().map(|name| find_table(&catalog, &view, &name_parts(name)?));
    let request = Request {
        database: view.database_id,
        tables: tables.collect::<Result<_, _>>()?,
        sink: evaluate_text(session, statement, &syntax.sink, params)?,
        options: evaluate_options(session, statement, &syntax.options, params)?,
        owner: view.user().id,
        description: sql_parser::redacted_statement(statement).into_owned(),
    };

    let node = session.shared.backups.clone();
    let id = node.jobs.create(&transaction, sql_changefeed::prepare(&node, &catalog, request).await?).await?;
    Ok(backup::job_starting(session, id, "CREATE CHANGEFEED"))
}

fn row(record: &JobRecord, catalog: &Catalog, now: Timestamp) -> Result<Row, SqlError> {
    let Status { slot, high_water_ns, lag, error } = Status::of(record, now)?;
    Ok(vec![
        Datum::Int8(record.id.0.cast_signed()),
        Datum::Text(record.description.clone()),
        Datum::Text(catalog.role_name(record.owner)),
        Datum::Text(record.status.name().to_owned()),
        slot.map_or(Datum::Null, Datum::Text),
        high_water_ns.map_or(Datum::Null, |wall_ns| Datum::TimestampTz((wall_ns / 1_000).cast_signed())),
        lag.map_or(Datum::Null, |lag| Datum::Interval(Interval { months: 0, days: 0, micros: lag.as_micros() as i64 })),
        Datum::Int8(record.progress.done.cast_signed()),
        error.map_or(Datum::Null, Datum::Text),
    ])
}

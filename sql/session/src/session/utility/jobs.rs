//! SHOW, PAUSE, RESUME and CANCEL JOB. They act on the current records, outside the session's transaction.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use sql_catalog::pg_catalog::{self, Context, SystemTable};
use sql_context::Column;
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_jobs::{JobCommand, JobId, JobRecord, Jobs};
use sql_parser::{JobAction, JobStatement, Statement};
use sql_types::{Datum, PgType};

use crate::session::{Outcome, RowsTag, Session};

/// A plain SHOW JOBS omits the jobs that finished longer ago.
const SHOWN_HISTORY: Duration = Duration::from_secs(12 * 3_600);

/// Bounds the memory of one statement.
const SELECTED_MAX: usize = 10_000;

/// The statement's result columns, if it returns rows.
pub(super) fn columns(action: JobAction) -> Option<Arc<[Column]>> {
    matches!(action, JobAction::Show | JobAction::ShowWhenComplete).then(shown_columns)
}

pub(super) async fn run(
    session: &mut Session,
    statement: &Statement,
    about_jobs: &JobStatement,
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    let jobs = session.shared.jobs.clone();
    let context = Context { catalog: session.catalog(), session: session.view() };
    let Some(query) = &about_jobs.ids else { return Ok(show(&context, &recent(&jobs).await?)) };

    let ids = select_ids(session, &statement.inner(sql_parser::dml::Preparable::Query(query.clone())), params).await?;
    let mut records = Vec::with_capacity(ids.len());
    for id in &ids {
        let record = jobs.get(*id).await?;
        if !context.roles().has(record.owner) {
            return Err(SqlError::denied(format!("must be owner of job {id}")));
        }
        records.push(record);
    }

    let (command, tag) = match about_jobs.action {
        JobAction::Pause => (JobCommand::Pause, "PAUSE JOBS"),
        JobAction::Resume => (JobCommand::Resume, "RESUME JOBS"),
        JobAction::Cancel => (JobCommand::Cancel, "CANCEL JOBS"),
        JobAction::Show => return Ok(show(&context, &records)),
        JobAction::ShowWhenComplete => {
            for record in &mut records {
                let (manager, id) = (&session.shared.manager, record.id);
                let current = manager.current();
                let reserved =
                    current.tables().find(|table| table.pending.as_ref().is_some_and(|change| change.job == id.0));
                let lock = reserved.map_or(sql_catalog::job_lock_id(id.0), |table| table.id);
                *record = manager.wait_for_job(&context.session, lock, jobs.finished(id)).await?;
            }
            return Ok(show(&context, &records));
        }
    };
    jobs.control(&ids, command).await?;
    super::done(format!("{tag} {}", ids.len()))
}

/// Runs the query, and returns its distinct IDs in ascending order. NULL selects no job.
async fn select_ids(session: &mut Session, query: &Statement, params: &Arc<[Datum]>) -> Result<Vec<JobId>, SqlError> {
    let mismatch = || SqlError::new(code::DATATYPE_MISMATCH, "job IDs must be a single column of an integer type");

    session.handle().await?;
    let types: Vec<_> = params.iter().map(Datum::natural_type).collect();
    let planned = session.plan(query, &types).await?;
    if !matches!(planned.columns.as_deref(), Some([Column { ty: PgType::Int2 | PgType::Int4 | PgType::Int8, .. }])) {
        return Err(mismatch());
    }

    session.use_planned(&planned).await?;
    let Outcome::Rows { mut rows, .. } = Box::pin(session.run(&planned, query, params)).await? else {
        return Err(mismatch());
    };

    let mut ids = BTreeSet::new();
    while let Some(batch) = rows.next().await? {
        for id in batch.into_iter().filter_map(|row| row[0].as_i64()) {
            let negative = |_| SqlError::new(code::UNDEFINED_OBJECT, format!("job {id} does not exist"));
            ids.insert(JobId(u64::try_from(id).map_err(negative)?));
        }
        if ids.len() > SELECTED_MAX {
            let message = format!("a statement can select at most {SELECTED_MAX} jobs");
            return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
    }
    Ok(Vec::from_iter(ids))
}

pub(super) async fn recent(jobs: &Jobs) -> Result<Vec<JobRecord>, SqlError> {
    let since_ns = jobs.database().now()?.minus(SHOWN_HISTORY).wall_ns;
    let mut records = sql_jobs::list(jobs.database(), true).await?;
    records.retain(|record| !record.status.is_finished() || record.modified_ns >= since_ns);
    Ok(records)
}

fn show(context: &Context, records: &[JobRecord]) -> Outcome {
    let rows = RowStream::few(sql_pg_catalog::pg_jobs(relation(), context, records));
    Outcome::Rows { columns: shown_columns(), rows, tag: RowsTag::Fixed("SHOW") }
}

fn shown_columns() -> Arc<[Column]> {
    relation().columns.iter().map(|column| Column::computed(column.name, column.ty)).collect()
}

fn relation() -> &'static SystemTable {
    pg_catalog::table("pg_catalog", "pg_jobs").expect("layout.tsv defines it")
}

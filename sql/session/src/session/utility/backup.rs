//! BACKUP, and the arguments and job handling that it shares with RESTORE.
//!
//! The statement's transaction creates the job. Unless it is detached, the session waits after the commit, when it
//! holds no snapshot or lock.

mod restore;

use std::sync::Arc;

use kv_types::version::Feature;
use sql_backup::{Node, Options, Request, Scope};
use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr};
use sql_context::{CancelToken, Column, Deadline};
use sql_destination::Patience;
use sql_error::{SqlError, code};
use sql_execute::RowStream;
use sql_jobs::{JobId, JobRecord};
use sql_parser::{BackupAction, BackupOption, BackupStatement, BackupTargets, Statement, Subdirectory};
use sql_types::{Datum, PgType};
use sqlparser::ast;
use txn::Timestamp;

use crate::session::{Outcome, RowsTag, Session};

/// The evaluated arguments of a [`BackupStatement`].
pub(super) struct Arguments {
    pub collection: String,
    /// A path, or [`sql_backup::LATEST`].
    pub subdirectory: Option<String>,
    pub as_of: Option<Timestamp>,
    pub options: Options,
}

/// The job of a statement that is alone in its transaction.
pub(crate) struct CreatedJob {
    id: JobId,
    tag: &'static str,
    awaited: Awaited,
}

/// How far a statement waits for its job.
#[derive(Clone, Copy, PartialEq)]
enum Awaited {
    Nothing,
    FirstCheckpoint,
    End,
}

pub(super) fn columns(statement: &BackupStatement) -> Arc<[Column]> {
    match statement.action {
        BackupAction::Backup(_) | BackupAction::Restore(_) => job_columns(statement.is_detached()),
        BackupAction::ShowBackup => restore::backup_columns(),
        BackupAction::ShowBackups => restore::path_columns(),
    }
}

pub(super) async fn run(
    session: &mut Session,
    statement: &Statement,
    syntax: &BackupStatement,
    params: &Arc<[Datum]>,
) -> Result<Outcome, SqlError> {
    session.shared.cluster.require(Feature::BACKUP)?;
    let text = |expr: &ast::Expr| evaluate_text(session, statement, expr, params);
    let arguments = Arguments {
        collection: text(&syntax.collection)?,
        subdirectory: match &syntax.subdirectory {
            Some(Subdirectory::Latest) => Some(sql_backup::LATEST.to_owned()),
            Some(Subdirectory::Named(name)) => Some(text(name)?),
            None => None,
        },
        as_of: syntax.as_of.as_ref().map(|time| session.exact_timestamp(statement, time, params)).transpose()?,
        options: evaluate_options(session, statement, &syntax.options, params)?,
    };

    session.shared.backups.require_url_support(&arguments.collection)?;

    let action = async move {
        match &syntax.action {
            BackupAction::Backup(targets) => back_up(session, statement, targets, arguments).await,
            BackupAction::Restore(targets) => restore::restore(session, statement, targets, arguments).await,
            BackupAction::ShowBackup => restore::show_backup(session, arguments).await,
            BackupAction::ShowBackups => restore::show_backups(session, arguments).await,
        }
    };
    Patience::Statement.scope(action).await
}

async fn back_up(
    session: &mut Session,
    statement: &Statement,
    targets: &BackupTargets,
    Arguments { collection, subdirectory, as_of, mut options }: Arguments,
) -> Result<Outcome, SqlError> {
    let is_detached = take_detached(session, &mut options, "BACKUP")?;
    let has_history = options.flag("revision_history")?;
    let verifies_restore = options.flag("verify_restore")?;
    let passphrase = options.text("encryption_passphrase")?;
    options.finish()?;

    let node = node_of(session);
    let catalog = match as_of {
        Some(timestamp) => Arc::new(sql_backup::catalog_at(&node.database, timestamp).await?),
        None => session.catalog(),
    };
    let request = Request {
        scope: Scope::resolve(targets, &catalog, &session.view())?,
        collection,
        append_to: subdirectory,
        as_of,
        has_history,
        verifies_restore,
        passphrase,
        owner: session.view().user().id,
        description: sql_parser::redacted_statement(statement).into_owned(),
    };

    let prepared = sql_backup::prepare(&node, request).await?;
    for table in &prepared.confined_tables {
        session.notice(format!("the placement constraints of table \"{table}\" do not apply to its backup"));
    }

    let transaction = session.handle().await?.transaction.clone();
    let id = prepared.create(&node, &transaction).await?;
    Ok(job_created(session, id, "BACKUP", is_detached))
}

/// The node's services, with the external connections that the session's transaction has changed.
pub(super) fn node_of(session: &Session) -> Arc<Node> {
    let node = &session.shared.backups;
    let Some(handle) = &session.open.handle else { return node.clone() };

    let destinations = node.destinations.within(&handle.transaction, &session.roles());
    Arc::new(Node { destinations, ..Node::clone(node) })
}

/// Binds a string literal or a parameter.
pub(crate) fn bind_text(binder: &mut Binder<'_>, expr: &ast::Expr) -> Result<Expr, SqlError> {
    let bound = binder.bind(expr)?;
    binder.exprs.assign_to(bound, &PgType::Text.into(), || "a URL or option".to_owned())
}

pub(super) fn evaluate_text(
    session: &Session,
    statement: &Statement,
    expr: &ast::Expr,
    params: &Arc<[Datum]>,
) -> Result<String, SqlError> {
    let (catalog, view) = (session.catalog(), session.view());
    let context = sql_functions::FunctionContext { catalog: &catalog, session: &view };
    let types = Vec::from_iter(params.iter().map(Datum::natural_type));
    let bound = bind_text(&mut Binder::of_statement(context, statement, &types), expr)?;

    match bound.eval(&EvalContext { params, ..EvalContext::new(context) })? {
        Datum::Text(text) => Ok(text.to_string()),
        _ => Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "a URL or option cannot be null")),
    }
}

pub(super) fn evaluate_options(
    session: &Session,
    statement: &Statement,
    options: &[BackupOption],
    params: &Arc<[Datum]>,
) -> Result<Options, SqlError> {
    let mut evaluated = Options::default();
    for BackupOption { name, value } in options {
        let value = value.as_ref().map(|value| evaluate_text(session, statement, value, params)).transpose()?;
        evaluated.0.insert(name.clone(), value);
    }
    Ok(evaluated)
}

/// Takes the option `detached`. Without it, the statement must be alone in its transaction.
pub(super) fn take_detached(session: &Session, options: &mut Options, verb: &str) -> Result<bool, SqlError> {
    let is_detached = options.flag("detached")?;
    if is_detached || is_alone(session) {
        return Ok(is_detached);
    }

    let message = format!("{verb} cannot run inside a transaction block");
    Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message)
        .hint("Send it as a single statement, or add WITH detached."))
}

/// The outcome of a statement whose transaction has created a job. See [`CreatedJob::finish`].
pub(super) fn job_created(session: &mut Session, id: JobId, tag: &'static str, is_detached: bool) -> Outcome {
    let awaited = if is_detached { Awaited::Nothing } else { Awaited::End };
    session.created_job = is_alone(session).then_some(CreatedJob { id, tag, awaited });
    job_row(vec![Datum::Int8(id.0.cast_signed())], tag, true)
}

/// The same for a job without an end, whose statement waits for its first checkpoint. REQUIRES: [`is_alone`].
pub(super) fn job_starting(session: &mut Session, id: JobId, tag: &'static str) -> Outcome {
    session.created_job = Some(CreatedJob { id, tag, awaited: Awaited::FirstCheckpoint });
    job_row(vec![Datum::Int8(id.0.cast_signed())], tag, true)
}

impl CreatedJob {
    /// Starts the committed job. Unless it is detached, waits for its result, and cancels it if that is interrupted.
    pub(crate) async fn finish(
        self,
        session: &mut Session,
        cancel: &CancelToken,
        mut deadline: Deadline,
    ) -> Result<Outcome, SqlError> {
        let CreatedJob { id, tag, awaited } = self;
        let mut row = vec![Datum::Int8(id.0.cast_signed())];
        let jobs = session.shared.jobs.clone();
        jobs.start(id);

        if awaited != Awaited::Nothing {
            let is_reached =
                |record: &JobRecord| awaited == Awaited::FirstCheckpoint && !record.progress.state.is_null();
            session.awaited_job = Some(id);
            let waited = deadline.hold(cancel, Box::pin(jobs.finished_or(id, is_reached))).await;
            session.awaited_job = None;

            let record = waited.map_err(|error| {
                jobs.cancel_in_background(id);
                error.hint(format!("Job {id} may still complete. See SHOW JOBS."))
            })?;
            record.error().map_or(Ok(()), Err)?;
            for warning in record.progress.warnings {
                session.warning(SqlError::new(code::WARNING, warning));
            }

            if awaited == Awaited::End {
                let rows = Datum::Int8(record.progress.done.cast_signed());
                row.extend([Datum::Text(record.status.name().into()), Datum::Float8(1.0), rows]);
            }
        }
        Ok(job_row(row, tag, awaited != Awaited::End))
    }
}

pub(super) fn is_alone(session: &Session) -> bool {
    session.schema_jobs.is_some() && !session.calls.is_within()
}

fn job_row(row: Vec<Datum>, tag: &'static str, is_detached: bool) -> Outcome {
    Outcome::Rows { columns: job_columns(is_detached), rows: RowStream::few(vec![row]), tag: RowsTag::Fixed(tag) }
}

pub(super) fn job_columns(is_detached: bool) -> Arc<[Column]> {
    let all = [
        ("job_id", PgType::Int8),
        ("status", PgType::Text),
        ("fraction_completed", PgType::Float8),
        ("rows", PgType::Int8),
    ];
    let shown = if is_detached { &all[..1] } else { &all[..] };
    shown.iter().map(|(name, ty)| Column::computed(*name, *ty)).collect()
}

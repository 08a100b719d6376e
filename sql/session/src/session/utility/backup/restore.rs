//! The statements that read backups: RESTORE, SHOW BACKUP and SHOW BACKUPS.

use std::sync::Arc;

use sql_backup::Chain;
use sql_context::Column;
use sql_destination::Usage;
use sql_error::SqlError;
use sql_execute::RowStream;
use sql_jobs::NewJob;
use sql_parser::{BackupTargets, Statement};
use sql_restore::RestoreOptions;
use sql_types::{Datum, PgType};

use super::{Arguments, job_created, node_of, take_detached};
use crate::session::{Outcome, RowsTag, Session};

pub(super) async fn restore(
    session: &mut Session,
    statement: &Statement,
    targets: &BackupTargets,
    mut arguments: Arguments,
) -> Result<Outcome, SqlError> {
    let is_detached = take_detached(session, &mut arguments.options, "RESTORE")?;
    let options = RestoreOptions::take(&mut arguments.options, targets)?;
    let as_of = arguments.as_of;
    let chain = open_chain(session, arguments).await?;

    let (node, view) = (node_of(session), session.view());
    let (job, notices) = sql_restore::prepare(&node, &view, chain, targets, as_of, options).await?;
    notices.into_iter().for_each(|notice| session.notice(notice));

    let description = sql_parser::redacted_statement(statement).into_owned();
    let transaction = session.handle().await?.transaction.clone();
    let id = sql_restore::create_job(&session.shared.backups, &transaction, NewJob { description, ..job }).await?;
    Ok(job_created(session, id, "RESTORE", is_detached))
}

pub(super) async fn show_backup(session: &mut Session, mut arguments: Arguments) -> Result<Outcome, SqlError> {
    let checks_files = arguments.options.flag("check_files")?;
    let chain = open_chain(session, arguments).await?;
    if checks_files {
        let node = node_of(session);
        let notices = sql_restore::verify(&node, &chain).await?;
        notices.into_iter().for_each(|notice| session.notice(format!("in a restore: {notice}")));
    }

    let rows = session.shared.tasks.blocking(move || sql_restore::describe_backup(&chain)).await?;
    Ok(Outcome::Rows { columns: backup_columns(), rows: RowStream::few(rows), tag: RowsTag::Fixed("SHOW") })
}

pub(super) async fn show_backups(session: &mut Session, arguments: Arguments) -> Result<Outcome, SqlError> {
    arguments.options.finish()?;
    let (node, roles) = (node_of(session), session.roles());
    node.destinations.authorize(&roles, &arguments.collection, Usage::Read).await?;

    let paths = sql_backup::list(&node, &arguments.collection).await?;
    let rows = RowStream::few(Vec::from_iter(paths.into_iter().map(|path| vec![Datum::Text(path)])));
    Ok(Outcome::Rows { columns: path_columns(), rows, tag: RowsTag::Fixed("SHOW") })
}

pub(super) fn backup_columns() -> Arc<[Column]> {
    sql_restore::BACKUP_COLUMNS.iter().map(|(name, ty)| Column::computed(*name, *ty)).collect()
}

pub(super) fn path_columns() -> Arc<[Column]> {
    Arc::new([Column::computed("path", PgType::Text)])
}

/// Takes the passphrase, refuses the remaining options, and reads the manifests.
async fn open_chain(session: &mut Session, arguments: Arguments) -> Result<Chain, SqlError> {
    let Arguments { collection, subdirectory, mut options, .. } = arguments;
    let passphrase = options.text("encryption_passphrase")?;
    options.finish()?;
    let (node, roles) = (node_of(session), session.roles());
    node.destinations.authorize(&roles, &collection, Usage::Read).await?;

    let subdirectory = subdirectory.as_deref().unwrap_or(sql_backup::LATEST);
    Chain::open(&node, &collection, subdirectory, passphrase.as_deref()).await
}

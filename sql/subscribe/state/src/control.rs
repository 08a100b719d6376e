//! The steps that DDL takes in its own transaction.
//!
//! Each locks the job's record, so the job commits nothing until the DDL ends. After the DDL's commit the job notices
//! within a second, disconnects from the publisher, and starts again from the new descriptor unless it was stopped.

use sql_error::{SqlError, code};
use sql_jobs::{JobRecord, JobStatus, Jobs, NewJob};
use txn::Transaction;

use crate::record::{Control, TablePhase, TableState, format_lsn};
use crate::store::{self, CONTROL, PROGRESS, read_control, read_progress, read_tables, write_table};

/// The `job_type` of subscriptions. The payload is the subscription's OID.
pub const JOB_KIND: &str = "SUBSCRIPTION";

/// For CREATE and ALTER of a subscription that is enabled afterwards: creates its job, or restarts the existing one.
pub async fn start(
    jobs: &Jobs,
    transaction: &Transaction,
    subscription: u32,
    name: &str,
    owner: u32,
) -> Result<(), SqlError> {
    let control = read_control(transaction, subscription).await?;
    if let Some(job) = lock_job(transaction, &control).await? {
        return sql_jobs::set_owner(transaction, job, owner).await;
    }

    let description = format!("subscription \"{name}\"");
    let job = NewJob { kind: JOB_KIND, description, owner, payload: subscription.into(), ..NewJob::default() };
    let job = Some(jobs.create(transaction, job).await?);
    write_control(transaction, subscription, &Control { job, ..control }).await
}

/// Makes the job, if there is one, read the subscription's descriptor and tables again.
async fn restart(transaction: &Transaction, subscription: u32) -> Result<(), SqlError> {
    let control = read_control(transaction, subscription).await?;
    let Some(job) = lock_job(transaction, &control).await? else { return Ok(()) };
    let owner = job.owner;
    sql_jobs::set_owner(transaction, job, owner).await
}

/// For DISABLE: cancels the job, and keeps its progress. The job holds the publisher's slot until this has committed.
pub async fn stop(transaction: &Transaction, subscription: u32) -> Result<(), SqlError> {
    let control = read_control(transaction, subscription).await?;
    if let Some(job) = lock_job(transaction, &control).await? {
        sql_jobs::cancel(transaction, job).await?;
    }
    write_control(transaction, subscription, &Control { job: None, ..control }).await
}

/// For DROP: [stops](stop) the job, and deletes the subscription's state.
pub async fn remove(transaction: &Transaction, subscription: u32) -> Result<(), SqlError> {
    stop(transaction, subscription).await?;
    for table in read_tables(transaction, subscription).await?.into_keys() {
        transaction.delete(store::table_key(subscription, table)).await?;
    }

    transaction.delete(store::key(subscription, PROGRESS)).await?;
    Ok(transaction.delete(store::key(subscription, CONTROL)).await?)
}

/// Adds the tables that the subscription lacks, and restarts its job. The others keep their state.
pub async fn add_tables(
    transaction: &Transaction,
    subscription: u32,
    tables: &[u32],
    copies_data: bool,
) -> Result<(), SqlError> {
    restart(transaction, subscription).await?;

    let present = read_tables(transaction, subscription).await?;
    let state = TableState::new(if copies_data { TablePhase::Waiting } else { TablePhase::Ready });
    for table in tables.iter().filter(|table| !present.contains_key(table)) {
        write_table(transaction, subscription, *table, &state).await?;
    }
    Ok(())
}

/// Removes tables from the subscription, and restarts its job. Their rows stay.
pub async fn remove_tables(transaction: &Transaction, subscription: u32, tables: &[u32]) -> Result<(), SqlError> {
    restart(transaction, subscription).await?;
    for table in tables {
        transaction.delete(store::table_key(subscription, *table)).await?;
    }
    Ok(())
}

/// For SKIP: has the job skip the source transaction that commits at `lsn`. `None` withdraws that.
///
/// # Errors
/// 22023 if the job has passed the LSN.
pub async fn skip(transaction: &Transaction, subscription: u32, lsn: Option<u64>) -> Result<(), SqlError> {
    restart(transaction, subscription).await?;

    let applied = read_progress(transaction, subscription).await?.applied_lsn;
    if let Some(lsn) = lsn.filter(|lsn| *lsn < applied) {
        let (lsn, applied) = (format_lsn(lsn), format_lsn(applied));
        let message = format!("skip WAL location (LSN {lsn}) must be greater than origin LSN {applied}");
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    }

    let control = read_control(transaction, subscription).await?;
    write_control(transaction, subscription, &Control { skip_lsn: lsn, ..control }).await
}

/// Locks the subscription's job, unless that has ended or is being canceled.
async fn lock_job(transaction: &Transaction, control: &Control) -> Result<Option<JobRecord>, SqlError> {
    let Some(id) = control.job else { return Ok(None) };
    let job = match sql_jobs::lock(transaction, id).await {
        Err(error) if error.code == code::UNDEFINED_OBJECT => return Ok(None),
        locked => locked?,
    };
    Ok(matches!(job.status, JobStatus::Running | JobStatus::PauseRequested | JobStatus::Paused).then_some(job))
}

async fn write_control(transaction: &Transaction, subscription: u32, control: &Control) -> Result<(), SqlError> {
    store::write(transaction, store::key(subscription, CONTROL), control).await
}

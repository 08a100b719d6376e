//! Repeats a transaction's constraint checks at its commit timestamp, after others have written to what they read.
//!
//! Unrelated writes then cost only time, and a violation that no lock has prevented is reported as such. The commit keeps
//! its 40001 where the violation is not the true outcome: a referential action or ON CONFLICT would have handled the row.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use sql_catalog::Catalog;
use sql_context::Row;
use sql_error::{RetryScope, SqlError, code};
use sql_storage::unpack;
use sql_types::PgType;
use txn::{Recheck, Transaction};

use super::constraints::first_conflict;
use super::foreign_key::ForeignKey;
use super::rules::Rules;
use crate::Running;
use crate::deferred::{Check, CheckLog, Subject};
use crate::detached::{DetachedOptions, DetachedSessions};

/// The checks of a transaction that is about to commit. They can be repeated until this is dropped.
pub struct CommitChecks {
    running: Running,
    log: CheckLog,
    /// For the functions of indexes. The transaction's own session is busy with the commit.
    sessions: Arc<dyn DetachedSessions>,
    /// The error to report in place of the commit's 40001.
    failure: Mutex<Option<SqlError>>,
}

impl CommitChecks {
    /// Hands the logged checks to their transaction. REQUIRES: it writes no more rows.
    pub fn attach(running: Running, sessions: Arc<dyn DetachedSessions>) -> Arc<Self> {
        let log = std::mem::take(&mut *running.deferred.log.lock());
        let checks = Arc::new(CommitChecks { running, log, sessions, failure: Mutex::new(None) });

        let recheck: Arc<dyn Recheck> = checks.clone();
        checks.running.transaction.set_recheck(Arc::downgrade(&recheck));
        checks
    }

    /// The client's error for a failed commit.
    pub fn explain(checks: Option<&Self>, error: SqlError) -> SqlError {
        let failure = checks.and_then(|checks| checks.failure.lock().take());
        failure.filter(|_| error.code == code::SERIALIZATION_FAILURE).unwrap_or(error)
    }

    /// Fails with the first violation. Returns `false` if only another attempt can tell the outcome.
    async fn repeat(&self, reader: Arc<Transaction>) -> Result<bool, SqlError> {
        let running = Running { transaction: reader, deferred: Arc::default(), ..self.running.clone() };
        let mut offset = 0;
        while offset < self.log.mark() {
            for (position, packed) in self.log.page(&mut offset)? {
                let keys = packed.into_iter().map(unpack_key).collect::<Result<Vec<Row>, SqlError>>()?;
                let keys = Vec::from_iter(&keys);

                let (subject, logged_under) = &self.log.subjects[position];
                let holds = match subject.check {
                    Check::Exclusion => self.index_holds(&running, *subject, &keys).boxed().await?,
                    _ => foreign_key_holds(&running, *subject, logged_under, &keys).boxed().await?,
                };
                if !holds {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    async fn index_holds(&self, running: &Running, subject: Subject, keys: &[&Row]) -> Result<bool, SqlError> {
        let Some(table) = running.catalog.table(subject.table) else { return Ok(true) };
        let has_expressions = Rules::bind(table, running.functions())?.has_virtual_columns();
        let outcome = if has_expressions || table.shadow().is_some() {
            let options = DetachedOptions {
                transaction: running.transaction.clone(),
                catalog: running.catalog.clone(),
                database_id: running.view.database_id,
                role: table.owner,
                settings: Vec::new(),
            };
            let mut session = self.sessions.open(options).await?;

            // The client's privileges decide whether the error shows the keys.
            let running = Running { view: running.view.clone(), ..session.running() };
            session.serve(table.id, check_index(&running, subject, keys).boxed()).await
        } else {
            check_index(running, subject, keys).await
        };

        match outcome {
            Err(error) if is_violation(&error) && (self.log.has_upsert || error.retry_after_change().is_some()) => {
                Ok(false)
            }
            outcome => outcome.map(|()| true),
        }
    }
}

impl Recheck for CommitChecks {
    fn passes(&self, reader: Arc<Transaction>) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let error = match self.repeat(reader).await {
                Ok(passes) => return passes,
                Err(error) => error,
            };

            *self.failure.lock() = match error.code {
                // A single statement is executed again, since it may have an exception handler.
                _ if is_violation(&error) => Some(error.retrying(RetryScope::Transaction)),
                code::DEADLOCK_DETECTED | code::LOCK_NOT_AVAILABLE => Some(error),
                _ => None,
            };
            false
        })
    }
}

async fn check_index(running: &Running, subject: Subject, keys: &[&Row]) -> Result<(), SqlError> {
    first_conflict(running, subject, keys, false).await?.map_or(Ok(()), |(_, error)| Err(error))
}

async fn foreign_key_holds(
    running: &Running,
    subject: Subject,
    logged_under: &Catalog,
    keys: &[&Row],
) -> Result<bool, SqlError> {
    // DDL may have dropped or replaced the constraint, or changed the types of its keys.
    let Some(former) = ForeignKey::of(logged_under, subject.table, subject.constraint) else { return Ok(false) };
    let Some(key) = ForeignKey::of(&running.catalog, subject.table, subject.constraint) else {
        let mut keys = running.catalog.table(subject.table).into_iter().flat_map(|table| &table.foreign_keys);
        return Ok(!former.table.is_partitioned() && keys.all(|key| key.referenced_table != former.referenced.id));
    };
    if types_of(&former) != types_of(&key) {
        return Ok(false);
    }

    // On either side, a violation is a child without a parent.
    let Some(at) = key.first_violated(running, Check::Reference, keys).await? else { return Ok(true) };
    let error = key.violation(running.functions(), subject.check, keys[at]);
    let may_act = key.descriptor.on_delete.writes() || key.descriptor.on_update.writes();
    if (subject.check == Check::Removal && may_act) || error.retry_after_change().is_some() {
        return Ok(false);
    }
    Err(error)
}

fn types_of(key: &ForeignKey<'_>) -> Vec<(PgType, PgType)> {
    let positions = key.positions.iter().zip(&key.referenced_positions);
    positions.map(|(own, other)| (key.table.columns[*own].ty, key.referenced.columns[*other].ty)).collect()
}

fn is_violation(error: &SqlError) -> bool {
    error.code.starts_with("23")
}

fn unpack_key(packed: impl AsRef<[u8]>) -> Result<Row, SqlError> {
    let (mut input, mut key) = (packed.as_ref(), Row::new());
    while !input.is_empty() {
        key.push(unpack(&mut input)?);
    }
    Ok(key)
}

//! Opens the log for the first slot, and closes it after the last, so that a cluster without slots does no work.
//!
//! ```text
//!   closed ── a slot and the sequencer's job are stored together ─▶ open
//!     ▲                                                              │ no slot, no capture
//!     └── delete all records ◀─ log them ◀─ wait for the writers ◀───┘
//! ```
//!
//! Both transitions lock the log's state, so there is never a slot without a job.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{ANY_TABLE, JobLocks, LockMode};
use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_jobs::{NewJob, transact};
use txn::{LockStrength, Transaction};

use crate::log::Log;
use crate::page::State;
use crate::slots::{SEQUENCER_JOB, Slots};
use crate::{slot, trim};

/// How long one attempt to close the log waits for transactions that may have recorded changes.
const WRITER_PATIENCE: Duration = Duration::from_millis(100);

impl Slots {
    /// Locks the log's state for the creation of a slot, and opens the log if it is closed.
    pub(crate) async fn open_log(&self, transaction: &Transaction) -> Result<State, SqlError> {
        let state = Log::read(transaction, LockStrength::Exclusive).await?;
        if state.sequencer.is_some() {
            return Ok(state);
        }

        let job = NewJob {
            kind: SEQUENCER_JOB,
            description: "order the changes that replication slots read".to_owned(),
            owner: sql_catalog::SUPERUSER_OID,
            forbids_cancel: true,
            ..NewJob::default()
        };
        let job = self.jobs.create(transaction, job).await?;
        self.log.open(transaction, state, job).await
    }

    /// Closes the log, unless there is a slot, or a transaction that may still commit a record.
    pub(crate) async fn close_log(&self, deleted: &mut Lsn) -> Result<(), SqlError> {
        let (database, catalog) = (&self.log.database, self.manager.current());
        if catalog.databases().any(|database| !database.captures.is_empty()) {
            return Ok(());
        }

        let locks = JobLocks::new(&self.manager, &Arc::default(), &[]);
        match Box::pin(locks.wait_for_older_users(ANY_TABLE, LockMode::Share, Some(WRITER_PATIENCE))).await {
            Err(error) if error.code == code::LOCK_NOT_AVAILABLE => return Ok(()),
            waited => waited?,
        }
        self.log.advance(database.uncertainty_limit()).await?;

        // A slot that is created after this snapshot needs nothing up to its resolved timestamp.
        let (drained, slots) = self.snapshot().await?;
        if !slots.is_empty() {
            return Ok(());
        }
        trim::trim(database, deleted, Lsn(drained.end)).await?;
        trim::sweep(database, drained.resolved).await?;

        let version = catalog.version;
        transact(database, |transaction| async move {
            let state = Log::read(&transaction, LockStrength::Exclusive).await?;
            let is_unused = state.end == drained.end && slot::all(&transaction).await?.is_empty();

            // A slot that has come and gone meanwhile has changed the catalog.
            self.manager.refresh().await?;
            if is_unused && self.manager.version() == version {
                Log::close(&transaction, state).await?;
            }
            Ok(())
        })
        .await
    }
}

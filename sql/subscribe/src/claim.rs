//! One run of the job, and the fence around everything that it stores.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::SubscriptionDescriptor;
use sql_error::{RetryScope, SqlError};
use sql_jobs::Job;
use sql_subscribe_state::{
    Control, Progress, TableState, read_control, read_progress, read_tables, write_progress, write_table,
};
use txn::{Database, Transaction};

use crate::host::Host;

/// How often a record is written again after a conflict with another transaction of the job.
const ATTEMPTS_MAX: u32 = 64;

/// The job's claim, with the definition that it runs by.
pub(crate) struct Claim {
    pub job: Job,
    pub host: Arc<dyn Host>,
    pub database: Database,
    pub subscription: SubscriptionDescriptor,
}

/// The subscription's stored state.
pub(crate) struct Stored {
    pub control: Control,
    pub progress: Progress,
    pub tables: BTreeMap<u32, TableState>,
}

/// A change of that state.
pub(crate) struct Record<'a> {
    /// The job's `running_status`.
    pub phase: &'a str,
    /// New states of tables.
    pub tables: &'a BTreeMap<u32, TableState>,
    /// Changes the progress. It may be called repeatedly.
    pub progress: &'a (dyn Fn(&mut Progress) + Sync),
}

impl Claim {
    /// Reads the stored state. Writing the job's record settles an earlier attempt's ambiguous commit.
    pub async fn read(&self) -> Result<Stored, SqlError> {
        let id = self.subscription.id;
        sql_jobs::transact(&self.database, |transaction| async move {
            self.job.verify(&transaction).await?;
            Ok(Stored {
                control: read_control(&transaction, id).await?,
                progress: read_progress(&transaction, id).await?,
                tables: read_tables(&transaction, id).await?,
            })
        })
        .await
    }

    /// Adds a record to a session's transaction, which then commits only while the claim holds.
    pub async fn record_in(&self, transaction: &Transaction, record: &Record<'_>) -> Result<(), SqlError> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let mark = transaction.statement();
            match self.write(transaction, record).await {
                Err(error) if error.retry == RetryScope::Statement && attempts < ATTEMPTS_MAX => {
                    transaction.rewind(mark)?
                }
                result => return result,
            }
        }
    }

    /// Stores a record in a transaction of its own.
    pub async fn record(&self, record: &Record<'_>) -> Result<(), SqlError> {
        sql_jobs::transact(&self.database, |transaction| async move { self.write(&transaction, record).await }).await
    }

    /// The subscription's slot on the publisher.
    pub fn slot_name(&self) -> Result<&str, SqlError> {
        self.subscription.slot_name.as_deref().ok_or_else(|| SqlError::internal("the subscription has no slot"))
    }

    /// Microseconds since the Unix epoch.
    pub fn now_micros(&self) -> Result<i64, SqlError> {
        Ok((self.database.now()?.wall_ns / 1_000).cast_signed())
    }

    async fn write(&self, transaction: &Transaction, record: &Record<'_>) -> Result<(), SqlError> {
        self.job.checkpoint_in(transaction, |progress| record.phase.clone_into(&mut progress.phase)).await?;

        let id = self.subscription.id;
        let mut progress = read_progress(transaction, id).await?;
        (record.progress)(&mut progress);
        write_progress(transaction, id, &progress).await?;

        for (table, state) in record.tables {
            write_table(transaction, id, *table, state).await?;
        }
        Ok(())
    }
}

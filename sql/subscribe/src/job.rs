//! The job's attempts, and what happens between them.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use sql_catalog::{Catalog, SUPERUSER_OID, SubscriptionDescriptor};
use sql_error::SqlError;
use sql_jobs::{Job, JobKind, Jobs, transact};
use sql_subscribe_state::{JOB_KIND, Progress, TablePhase, TableState, read_control};
use sql_upstream::quote_identifier;
use tokio::time::{Instant, sleep};
use txn::{Database, Transaction};

use crate::change::Position;
use crate::claim::{Claim, Record};
use crate::copy::copy_tables;
use crate::failure::{Halt, Trouble, is_transient};
use crate::host::{Host, Purpose, Statement};
use crate::slot;
use crate::stream::follow;

/// The pause after an outage doubles between these bounds. The longer is PostgreSQL's `wal_retrieve_retry_interval`.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// An attempt that has failed for a lasting reason is followed by a pause of its own length, up to this.
const CONFLICT_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Lets this node run the jobs of subscriptions.
pub fn register(jobs: &Jobs, host: Arc<dyn Host>) {
    jobs.register(JOB_KIND, Arc::new(Subscriber { host, database: jobs.database().clone() }));
}

struct Subscriber {
    host: Arc<dyn Host>,
    database: Database,
}

#[async_methods]
impl JobKind for Subscriber {
    /// Returns only when its claim or its subscription is gone.
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let id: u32 = job.payload()?;
        let (mut suspects, mut pause) = (None, PAUSE_MIN);
        loop {
            let catalog = self.host.catalog().await?;
            let Some(subscription) = catalog.get::<SubscriptionDescriptor>(id).cloned() else {
                // It was removed together with its database.
                let remove =
                    |transaction: Arc<Transaction>| async move { sql_subscribe_state::remove(&transaction, id).await };
                return transact(&self.database, remove).await;
            };
            let (host, database) = (self.host.clone(), self.database.clone());
            let claim = Arc::new(Claim { job: job.clone(), host, database, subscription });

            let started = Instant::now();
            let Err(halt) = Box::pin(attempt(&claim, catalog, suspects.clone())).await;
            let trouble = match halt {
                Halt::Redefined => continue,
                Halt::Suspect(changes) => {
                    suspects = Some(widen(changes, suspects));
                    continue;
                }
                Halt::Failed(trouble) => trouble,
            };
            suspects = trouble.changes.clone().or(suspects);
            report(&claim, &trouble).await?;

            pause = match started.elapsed() {
                took if !is_transient(&trouble.error) => took.clamp(PAUSE_MAX, CONFLICT_PAUSE_MAX),
                took if took > PAUSE_MAX => PAUSE_MIN,
                _ => (2 * pause).min(PAUSE_MAX),
            };
            if trouble.forbids_retry || (claim.subscription.options.disables_on_error && !is_transient(&trouble.error))
            {
                return disable(&*self.host, &claim.subscription).await;
            }
            sleep(pause).await;
        }
    }

    /// CANCEL JOB disables the subscription. DDL that cancels the job has already disowned it.
    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        let id: u32 = job.payload()?;
        let control =
            transact(&self.database, |transaction| async move { read_control(&transaction, id).await }).await?;
        let catalog = self.host.catalog().await?;
        match catalog.get::<SubscriptionDescriptor>(id) {
            Some(subscription) if control.job == Some(job.id()) => disable(&*self.host, subscription).await,
            _ => Ok(()),
        }
    }
}

/// Copies the tables that need it, and then follows the stream.
async fn attempt(
    claim: &Arc<Claim>,
    catalog: Arc<Catalog>,
    suspects: Option<RangeInclusive<Position>>,
) -> Result<Infallible, Halt> {
    let mut stored = claim.read().await?;
    let uncopied = stored.tables.iter().filter(|(_, state)| state.phase < TablePhase::Copied).map(|(id, _)| *id);
    let (present, dropped): (Vec<u32>, Vec<u32>) = uncopied.partition(|id| catalog.table(*id).is_some());

    if !dropped.is_empty() {
        let tables = dropped.iter().map(|id| (*id, TableState::new(TablePhase::Ready))).collect();
        claim.record(&Record { phase: "copying", tables: &tables, progress: &|_| {} }).await?;
    }
    if !present.is_empty() {
        let tables = present.iter().filter_map(|id| catalog.table(*id).cloned()).collect();
        let connection = slot::connect(claim, &stored).await?;
        let copied = copy_tables(claim, connection, &catalog, tables).await;
        copied.map_err(|error| Halt::Failed(Box::new(Trouble { is_of_copy: true, ..error.into() })))?;
        stored = claim.read().await?;
    }

    drop(catalog);
    follow(claim, stored, suspects).await
}

/// Adds the earlier suspects, unless they have committed. Two parts of a transaction could otherwise alternate.
fn widen(changes: RangeInclusive<Position>, earlier: Option<RangeInclusive<Position>>) -> RangeInclusive<Position> {
    match earlier.filter(|earlier| earlier.end().commit_lsn >= changes.start().commit_lsn) {
        Some(earlier) => *earlier.start().min(changes.start())..=*earlier.end().max(changes.end()),
        None => changes,
    }
}

async fn report(claim: &Claim, trouble: &Trouble) -> Result<(), SqlError> {
    let (subscription, error) = (&claim.subscription.name, &trouble.error);
    let phase = if is_transient(error) { "retrying after an error" } else { "stopped by an error" };
    let phase = format!("{phase}: {}", error.message);

    let micros = claim.now_micros()?;
    let progress = |progress: &mut Progress| trouble.report(subscription, micros, progress);
    claim.record(&Record { phase: &phase, tables: &BTreeMap::new(), progress: &progress }).await?;

    let lsn = trouble.changes.as_ref().map(|changes| sql_upstream::format_lsn(changes.start().commit_lsn));
    tracing::warn!(subscription, lsn, %error, "a subscription failed");
    Ok(())
}

async fn disable(host: &dyn Host, subscription: &SubscriptionDescriptor) -> Result<(), SqlError> {
    let sql = format!("ALTER SUBSCRIPTION {} DISABLE", quote_identifier(&subscription.name));
    let mut session = host.open(subscription, Purpose::Utility)?;
    // With `password_required = false`, even the owner may not.
    session.execute(Statement::plain(sql, SUPERUSER_OID)).await?;
    session.commit(0).await
}

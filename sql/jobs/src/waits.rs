//! The reason why a job makes no progress, for `running_status`.
//!
//! A job declares its own waits with [`waiting_for`], and the cluster finds those for locks. The reason is stored beside
//! the job's record, so that reporting it neither conflicts with the job's transactions nor counts as progress.

use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;

use kv_types::keys;
use kv_types::protection::ProtectionRecord;
use parking_lot::Mutex;
use sql_error::{SqlError, shortened};
use tokio::time::{Instant, sleep};
use txn::{LockStrength, Span, TxnOptions};

use crate::job::Job;
use crate::store;

/// Shorter waits are not reported.
const REPORT_DELAY: Duration = Duration::from_secs(1);
const REASON_CHARACTERS_MAX: usize = 1_024;

/// A reason stays until it was missed this often in a row, because a request that times out soon waits again.
const MISSES_MAX: u32 = 3;

tokio::task_local! {
    static CURRENT: Waits;
}

/// A declared wait, which ends when this is dropped.
#[must_use]
pub struct Waiting {
    _wait: Arc<Wait>,
}

struct Wait {
    reason: String,
    since: Instant,
}

/// The declared waits of one attempt or task, oldest first.
#[derive(Clone, Default)]
pub struct Waits(Arc<Mutex<Vec<Weak<Wait>>>>);

/// Declares that the current job waits. The reason completes "waiting for", and must have no secrets.
///
/// It has no effect outside a [`Waits::scope`]. Of several waits that have lasted a second, the newest is shown.
pub fn waiting_for(reason: impl Into<String>) -> Waiting {
    let wait = Arc::new(Wait { reason: reason.into(), since: Instant::now() });
    let _ = CURRENT.try_with(|waits| {
        let mut waits = waits.0.lock();
        waits.retain(|other| other.strong_count() > 0);
        waits.push(Arc::downgrade(&wait));
    });
    Waiting { _wait: wait }
}

/// Runs a step of a job, and reports its waits meanwhile.
pub(crate) async fn observe<T>(job: &Job, step: impl Future<Output = T>) -> T {
    let waits = Waits::default();
    tokio::select! {
        biased;
        result = waits.scope(step) => result,
        never = Box::pin(waits.report(job)) => match never {},
    }
}

impl Waits {
    /// Collects the waits that a future declares.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), future)
    }

    async fn report(&self, job: &Job) -> Infallible {
        // After a retried error, the previous claim's reason is shown until it is replaced.
        let mut reported = job.claimed.retried_error.as_ref().map(|_| String::new());
        let mut misses = 0;
        loop {
            sleep(REPORT_DELAY).await;
            let blocker = find_blocker(job).await.unwrap_or_default();
            let reason =
                blocker.into_iter().chain(self.current()).reduce(|lock, other| format!("{lock}, and for {other}"));

            misses = if reason.is_some() { 0 } else { MISSES_MAX.min(misses + 1) };
            if reason != reported
                && (reason.is_some() || misses == MISSES_MAX)
                && write(job, reason.as_deref()).await.is_ok()
            {
                reported = reason;
            }
        }
    }

    /// The reason to show, if a wait has lasted long enough.
    pub fn current(&self) -> Option<String> {
        let waits = self.0.lock();
        let wait = waits.iter().rev().filter_map(Weak::upgrade).find(|wait| wait.since.elapsed() >= REPORT_DELAY)?;
        Some(shortened(&wait.reason, REASON_CHARACTERS_MAX))
    }
}

/// Looks for a lock in the job's way, unless it has just made a checkpoint: the search asks every node.
async fn find_blocker(job: &Job) -> Result<Option<String>, SqlError> {
    let now = job.database.now()?;
    let transaction = job.database.begin(TxnOptions { as_of: Some(now), ..TxnOptions::default() })?;
    transaction.set_non_blocking(true);
    if store::read(&transaction, job.id(), LockStrength::None).await?.modified_ns > now.minus(REPORT_DELAY).wall_ns {
        return Ok(None);
    }

    let protection = transaction.get(keys::protection(job.id().0), LockStrength::None).await?;
    let mut spans = protection.and_then(ProtectionRecord::from_value).map(|record| record.spans).unwrap_or_default();
    let record_key = store::key(store::ACTIVE, job.id());
    spans.push(Span { end: keys::next(&record_key), start: record_key });
    Ok(job.cluster.blocker(job.id(), spans).await)
}

async fn write(job: &Job, reason: Option<&str>) -> Result<(), SqlError> {
    let transaction = job.database.begin(TxnOptions::default())?;
    transaction.put(store::key(store::WAIT, job.id()), store::encode(&(job.epoch(), reason))?).await?;
    Ok(transaction.commit().await.map(drop)?)
}

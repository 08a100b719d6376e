//! Repeats requests that may succeed later, and tells the job what it is waiting for.

use std::time::Duration;

use sql_error::{SqlError, code};
use sql_jobs::waiting_for;
use tokio::time::{Instant, sleep, timeout};

/// The total pause before a store that should work is given up.
pub(crate) const RETRY_TIME: Duration = Duration::from_secs(25);

/// The same when the address is probably wrong.
pub(crate) const SHORT_RETRY_TIME: Duration = Duration::from_millis(700);

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_millis(3_200);

/// Bounds the retries when the attempts themselves are slow. A request that times out is repeated once.
const ELAPSED_MAX: Duration = Duration::from_secs(90);

const BRIEF_TIME: Duration = Duration::from_secs(10);

tokio::task_local! {
    static PATIENCE: Patience;
}

/// How long each request waits for a destination that is throttled or unavailable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Patience {
    /// About 25 s. It then fails with 58000, which jobs and schedules retry.
    #[default]
    Bounded,
    /// The same for a client's statement, where the outage of a bucket is an I/O error, 58030.
    Statement,
    /// Until the destination is back. For a job's coordinator, which is dropped when the job is paused or canceled.
    Endless,
    /// 10 s, even if the request hangs. For cleanup, which must not keep a job from ending.
    Brief,
}

impl Patience {
    /// Applies to the requests of a future, but not to those of tasks that it spawns.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        PATIENCE.scope(self, Box::pin(future))
    }
}

/// A failed attempt.
pub(crate) struct Failure {
    /// 58000 for an outage.
    pub error: SqlError,
    /// The total pause after which the request is given up.
    pub retry_time: Duration,
    /// Whether the server may accept the same operation in another form.
    pub may_be_unsupported: bool,
}

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Failure {
        Failure { error, retry_time: Duration::ZERO, may_be_unsupported: false }
    }
}

/// Runs one request to the destination with this name, which has no credentials.
pub(crate) async fn retrying<T, F>(destination: &str, attempt: impl Fn() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let patience = PATIENCE.try_with(|patience| *patience).unwrap_or_default();
    let attempts = repeat(destination, patience, attempt);
    if patience != Patience::Brief {
        return attempts.await;
    }

    let unavailable = |_| Err(SqlError::new(code::SYSTEM_ERROR, "the destination is unavailable").into());
    timeout(BRIEF_TIME, attempts).await.unwrap_or_else(unavailable)
}

async fn repeat<T, F>(destination: &str, patience: Patience, attempt: impl Fn() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let begun = Instant::now();
    let mut paused = Duration::ZERO;
    let mut reason = String::new();
    let _wait = waiting_for(format!("destination \"{destination}\""));
    let mut _wait_with_reason = None;

    loop {
        let mut failure = match attempt().await {
            Ok(value) => return Ok(value),
            Err(failure) => failure,
        };

        let is_outage = failure.error.code == code::SYSTEM_ERROR;
        let keeps_waiting = is_outage && matches!(patience, Patience::Endless | Patience::Brief);
        if !keeps_waiting && (paused >= failure.retry_time || begun.elapsed() >= ELAPSED_MAX) {
            if patience == Patience::Statement && !failure.retry_time.is_zero() {
                failure.error = SqlError::new(code::IO_ERROR, failure.error.message.clone());
            }
            return Err(failure);
        }

        if reason != failure.error.message {
            reason.clone_from(&failure.error.message);
            _wait_with_reason = Some(waiting_for(format!("destination \"{destination}\": {reason}")));
        }
        let pause = PAUSE_MAX.min(paused + PAUSE_MIN);
        sleep(pause).await;
        paused += pause;
    }
}

//! Limits for computations that run on the session's own thread.
//!
//! Casts, type input and cheap functions run there because they are nearly always short. During a long one, the
//! connection's task cannot watch its timer or its socket, so the checkpoints do that. They also move the thread's
//! other tasks to a new thread, so that other clients and cancel requests are still served.

use std::cell::RefCell;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use sql_error::SqlError;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::Instant;

use super::call_memory;
use crate::memory::{Pool, held_by_thread};
use crate::{CancelToken, cpu};

/// How often a long computation checks its client, and offers the thread's tasks to another thread.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// The time that the other thread gets to take them.
const HAND_OVER_TIME: Duration = Duration::from_micros(200);

/// The limits that apply to every statement of a session.
pub struct SessionLimits {
    pool: Arc<Pool>,
    is_disconnected: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
}

impl SessionLimits {
    /// Counts memory in this pool.
    pub fn new(pool: &Arc<Pool>) -> Arc<Self> {
        Arc::new(SessionLimits { pool: pool.clone(), is_disconnected: OnceLock::new() })
    }

    /// Whether the caller is polled as part of a statement, under that statement's limits.
    pub fn are_applied() -> bool {
        POLLED.with_borrow(Option::is_some)
    }

    /// Sets the function that tells, without blocking, whether the client has disconnected. The first one stays.
    pub fn watch_client(&self, is_disconnected: impl Fn() -> bool + Send + Sync + 'static) {
        self.is_disconnected.get_or_init(|| Box::new(is_disconnected));
    }
}

impl fmt::Debug for SessionLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionLimits").finish_non_exhaustive()
    }
}

/// The limits of one statement.
pub(crate) struct StatementLimits {
    pub session: Arc<SessionLimits>,
    pub cancel: CancelToken,
    /// With the error for passing it.
    pub deadline: Option<(Instant, fn() -> SqlError)>,
}

/// The state of one poll of a statement. It is filled in at the first check, which most polls never reach.
struct Polled {
    limits: StatementLimits,
    baseline_bytes: Option<i64>,
    probed_at: Option<Instant>,
}

thread_local! {
    static POLLED: RefCell<Option<Polled>> = const { RefCell::new(None) };
}

struct Restore(Option<Polled>);

impl Drop for Restore {
    fn drop(&mut self) {
        POLLED.set(self.0.take());
    }
}

impl StatementLimits {
    /// Applies the limits to the guarded computations in `work`.
    pub fn apply<T>(self, work: impl FnOnce() -> T) -> T {
        let _restore = Restore(POLLED.replace(Some(Polled { limits: self, baseline_bytes: None, probed_at: None })));
        work()
    }
}

pub(super) fn check(wanted_bytes: usize) -> Result<(), SqlError> {
    POLLED.with_borrow_mut(|polled| {
        let Some(Polled { limits, baseline_bytes, probed_at }) = polled else { return Ok(()) };
        let now = Instant::now();
        if now - *probed_at.get_or_insert(now) >= PROBE_INTERVAL {
            let is_overdue = || limits.deadline.is_some_and(|(end, _)| Instant::now() >= end);
            hand_over_tasks(|| cpu::pause_blocking(|| limits.cancel.is_cancelled() || is_overdue()));
            *probed_at = Some(Instant::now());
            if limits.session.is_disconnected.get().is_some_and(|is_disconnected| is_disconnected()) {
                limits.cancel.cancel();
            }
        }

        if let Some((_, error)) = limits.deadline.filter(|(end, _)| now >= *end) {
            return Err(error());
        }
        if limits.cancel.is_cancelled() {
            return Err(SqlError::cancelled());
        }

        *baseline_bytes = baseline_bytes.or_else(held_by_thread);
        call_memory::check(&limits.session.pool, *baseline_bytes, wanted_bytes)
    })
}

/// Tokio gives the tasks of a blocked worker to another thread, which keeps them while this one finishes its poll.
#[allow(clippy::disallowed_methods, reason = "the simulator's runtime has a single thread")]
fn hand_over_tasks(meanwhile: impl FnOnce()) {
    if Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(|| {
            std::thread::sleep(HAND_OVER_TIME);
            meanwhile();
        });
    }
}

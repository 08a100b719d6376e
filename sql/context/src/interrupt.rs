//! Telling what computes to stop, and what it holds to stay within bounds.
//!
//! ```text
//!   statement cancelled, out of time, its client gone ─▶ whoever waits for the result lets go ─▶ token
//!                                                                                               ▲ looked at by
//!                                    operators, join filters, functions, planning: check() ─────┤
//!                                                                                               ▼ looked at by
//!                                                                        what the query holds ─▶ account
//! ```
//!
//! A future can be dropped only where it waits. What computes for long looks, in its innermost loop, whether anybody still wants the result:
//! PostgreSQL's `CHECK_FOR_INTERRUPTS`. Token and account stand in the thread while the work is polled, since the loops are called
//! through DataFusion, which hands nothing of ours down to them.
//!
//! A single call of a function is stopped by [`guarded`], which runs the same checks at each checkpoint.
//!
//! Invariant: they are those of the work that is polled, whatever thread it is polled on, and none outside of it.

mod call_memory;
mod session_thread;

use std::cell::RefCell;
use std::future::Future;
use std::sync::Arc;

use sql_error::{SqlError, checkpoint};

use crate::memory::{Account, Pool};
use crate::{CancelToken, cpu};
pub use session_thread::SessionLimits;
pub(crate) use session_thread::StatementLimits;

/// What work answers to.
#[derive(Clone, Debug, Default)]
pub struct Work {
    /// Set when nobody wants the result any more.
    pub token: CancelToken,
    /// What it holds, where that is counted.
    pub account: Option<Arc<Account>>,
    /// Without an account, each [`guarded`] computation is counted separately in this pool.
    pub pool: Option<Arc<Pool>>,
}

thread_local! {
    static CURRENT: RefCell<Option<Work>> = const { RefCell::new(None) };
}

/// Puts back, when dropped, the work that stood in the thread before.
pub struct Entered(Option<Work>);

impl Work {
    /// Work of a token, whose memory is not counted.
    pub fn of(token: CancelToken) -> Self {
        Work { token, account: None, pool: None }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Puts work in the thread until the guard is dropped.
pub fn enter(work: &Work) -> Entered {
    Entered(CURRENT.replace(Some(work.clone())))
}

/// Puts work in a thread that does no other, for good.
pub fn adopt(work: &Work) {
    CURRENT.set(Some(work.clone()));
}

/// What a future comes to, with its work in the thread whenever it is polled.
pub async fn scope<F: Future>(work: Work, future: F) -> F::Output {
    let mut future = std::pin::pin!(future);
    std::future::poll_fn(|cx| {
        let _entered = enter(&work);
        future.as_mut().poll(cx)
    })
    .await
}

/// The token of the work that is polled; one that nobody sets where there is none.
pub fn current() -> CancelToken {
    CURRENT.with_borrow(|work| work.as_ref().map(|work| work.token.clone())).unwrap_or_default()
}

/// Whether to go on.
///
/// # Errors
/// 57014 when nobody wants the result any more, 53200 when the work holds too much.
pub fn check() -> Result<(), SqlError> {
    room_for(0)
}

/// What a loop within one value looks at after as many parts.
const LOOK_PARTS: usize = 1024;

/// Whether to go on, for a loop that has made so many parts: a part of one byte takes far more than its text did.
///
/// # Errors
/// As [`check`].
pub fn check_at(parts: usize) -> Result<(), SqlError> {
    if parts.is_multiple_of(LOOK_PARTS) { check() } else { Ok(()) }
}

/// Whether the work may allocate that much at once, for one value.
///
/// # Errors
/// As [`check`].
pub fn room_for(bytes: usize) -> Result<(), SqlError> {
    CURRENT.with_borrow(|work| match work.as_ref().inspect(|work| cpu::checkpoint(&work.token)) {
        Some(work) if work.token.is_cancelled() => Err(SqlError::cancelled()),
        Some(Work { account: Some(account), .. }) => account.reconcile().and_then(|()| account.room_for(bytes)),
        _ if !checkpoint::is_active() => Ok(()),
        Some(Work { pool: Some(pool), .. }) => call_memory::check(pool, None, bytes),
        Some(_) => Ok(()),
        None => session_thread::check(bytes),
    })
}

/// Runs a computation on values under the statement's memory budget, deadline and cancel token.
///
/// Only the outermost call catches an interruption. Its caller must not take that error for a property of the values.
///
/// REQUIRES: as [`checkpoint::catch`].
///
/// # Errors
/// Those of the computation; as [`check`].
#[inline]
pub fn guarded<T>(compute: impl FnOnce() -> Result<T, SqlError>) -> Result<T, SqlError> {
    if checkpoint::is_active() {
        return compute();
    }
    let _release = call_memory::Release;
    checkpoint::catch(room_for, compute)
}

#[cfg(test)]
mod tests;

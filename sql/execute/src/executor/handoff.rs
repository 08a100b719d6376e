//! Moves a running query from its session's thread to a thread of its own.
//!
//! ```text
//!   session's thread   poll ─▶ … ─▶ budget used: leave() ─┐ the same future
//!   query thread                                          └▶ arrive() ─▶ poll ─▶ …
//! ```
//!
//! Sessions share their threads, and memory is not counted there. The query is a future that owns its state, so it
//! moves without repeating any work. It does so only between requests to the store.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;

use futures::future::BoxFuture;
use sql_context::interrupt::Work;
use sql_context::memory::Account;

/// The steps of work after which a query leaves its session's thread: a millisecond or two.
pub(super) const BUDGET_STEPS: usize = 10_000;

/// Shared by a query and the code that polls it.
#[derive(Default)]
pub(super) struct Handoff {
    is_requested: AtomicBool,
    /// Set by the new thread.
    account: OnceLock<Option<Arc<Account>>>,
}

impl Handoff {
    /// Polls a query on the current thread. Returns `None` if it asks to move.
    pub async fn poll_here<T>(&self, query: &mut BoxFuture<'_, T>) -> Option<T> {
        poll_fn(|context| match query.as_mut().poll(context) {
            Poll::Pending if self.is_requested.load(Ordering::Relaxed) => Poll::Ready(None),
            polled => polled.map(Some),
        })
        .await
    }

    /// Lets the query continue. Call it on the new thread, before polling the query there.
    pub fn arrive(&self, work: &Work) {
        self.account.get_or_init(|| work.account.clone());
    }

    /// Called by the query. Returns on the new thread, with the account for its memory.
    pub async fn leave(&self) -> Option<Arc<Account>> {
        self.is_requested.store(true, Ordering::Relaxed);
        poll_fn(|context| {
            let Some(account) = self.account.get() else {
                // A combinator above might not poll this future again otherwise.
                context.waker().wake_by_ref();
                return Poll::Pending;
            };
            Poll::Ready(account.clone())
        })
        .await
    }
}

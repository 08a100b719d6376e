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
use sql_bind::tree::{AggregateCall, Traits};
use sql_context::interrupt::Work;
use sql_context::memory::Account;
use sql_plan::physical::{PhysicalNode, QueryPlan};

/// The steps of work after which a query leaves its session's thread: a millisecond or two.
pub(super) const BUDGET_STEPS: usize = 10_000;

/// The same for a query in a routine that has expressions of unbounded cost.
pub(super) const COSTLY_BUDGET_STEPS: usize = 500;

/// Two changes of thread for a routine call cost about as much as so many steps.
const STEPS_PER_CALL: usize = 256;

/// The size of the result that may accumulate on the session's thread.
const RESULT_BYTES_MAX: usize = 1 << 20;

/// Whether a query should stay beyond its budget: the session's routines take most of its time, and it holds little memory.
/// Routines yield to the thread's other tasks by themselves.
pub(super) fn stays_for_calls(plan: &QueryPlan, session_calls: usize, steps: usize, result_bytes: usize) -> bool {
    let is_small = |call: &AggregateCall| {
        matches!(call.function.name, "count" | "sum" | "avg" | "min" | "max" | "bool_and" | "bool_or")
            && call.user.is_none()
            && call.order.is_empty()
            && !call.is_distinct
    };

    let mut streams = plan.traits.has(Traits::EFFECTS) && !plan.traits.has(Traits::SUBQUERY | Traits::COSTLY);
    plan.root.walk(&mut |operator| {
        streams &= match &operator.node {
            _ if operator.modes.form.is_operator() => false,
            PhysicalNode::Aggregate(groups) => {
                groups.keys.is_empty() && groups.calls.iter().all(|(_, call)| is_small(call))
            }
            node => matches!(
                node,
                PhysicalNode::Scan(_)
                    | PhysicalNode::Functions { .. }
                    | PhysicalNode::Filter { .. }
                    | PhysicalNode::Map { .. }
            ),
        };
    });
    streams && steps / STEPS_PER_CALL <= session_calls && result_bytes <= RESULT_BYTES_MAX
}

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

//! Timeouts that expire on lack of progress.
//!
//! ```text
//!   router ─▶ transport ═══▶ handler ─▶ replica ─▶ log ═══▶ follower
//!      ◀──── each timeout on the way starts again ◀──── a piece of an entry has arrived
//! ```
//!
//! A [`report`] is seen by every future that is being polled around it, so the layers in between pass nothing along.
//! The transport forwards a handler's reports to its caller, and a [`Bridge`] forwards those of a spawned task.
//!
//! Reports are counted per thread, and an observer compares the count before and after one poll. A request that never
//! reports therefore allocates nothing.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::thread::LocalKey;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::unconstrained;
use tokio::time::{Sleep, sleep};

use crate::mutation::{self, Mutant};

/// How often [`sample`] checks. Well below the shortest timeout of a call.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

thread_local! {
    static PROGRESS: Cell<u64> = const { Cell::new(0) };
    static QUEUED: Cell<u64> = const { Cell::new(0) };
}

/// Reports progress to the futures around the caller.
pub fn report() {
    if !mutation::is(Mutant::TimeoutIgnoresProgress) {
        PROGRESS.set(PROGRESS.get() + 1);
    }
}

/// Runs `future` until it completes, or returns `None` once it has reported no progress for `limit`.
pub async fn timeout<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    let mut timer = pin!(None::<Sleep>);

    poll_fn(|context| {
        let before = PROGRESS.get();
        if let Poll::Ready(output) = future.as_mut().poll(context) {
            return Poll::Ready(Some(output));
        }
        if PROGRESS.get() != before {
            timer.set(None);
        }
        poll_timer(timer.as_mut(), limit, context).map(|()| None)
    })
    .await
}

/// Runs `future`, and calls `on_progress` after each poll in which it reported progress.
pub fn observe<F: Future>(future: F, on_progress: impl FnMut()) -> impl Future<Output = F::Output> {
    observe_count(&PROGRESS, future, on_progress)
}

/// Runs `future`, which waits for work done elsewhere, and reports progress at intervals while `is_moving` holds.
pub async fn sample<F: Future>(future: F, mut is_moving: impl FnMut() -> bool) -> F::Output {
    let mut future = pin!(future);
    let mut timer = pin!(None::<Sleep>);

    poll_fn(|context| {
        let polled = future.as_mut().poll(context);
        while polled.is_pending() && poll_timer(timer.as_mut(), SAMPLE_INTERVAL, context).is_ready() {
            timer.set(None);
            if is_moving() {
                report();
            }
        }
        polled
    })
    .await
}

/// Carries reports from one task to another. Clones are the same bridge.
#[derive(Clone, Debug, Default)]
pub struct Bridge(Arc<Signals>);

#[derive(Debug, Default)]
struct Signals {
    progress: AtomicBool,
    queued: AtomicBool,
    changed: Notify,
}

impl Bridge {
    /// Reports progress to the task in [`Bridge::receive`].
    pub fn report(&self) {
        self.0.progress.store(true, Ordering::Release);
        self.0.changed.notify_one();
    }

    /// Runs `future`, and repeats the bridge's reports meanwhile.
    pub async fn receive<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                output = &mut future => return output,
                () = self.0.changed.notified() => {}
            }
            if self.0.progress.swap(false, Ordering::Acquire) {
                report();
            }
            if self.0.queued.swap(false, Ordering::Acquire) {
                report_queued();
            }
        }
    }

    /// [`report_queued`], for the task in [`Bridge::receive`].
    pub(crate) fn report_queued(&self) {
        self.0.queued.store(true, Ordering::Release);
        self.0.changed.notify_one();
    }
}

/// Reports that all of a request is queued on its stream, so that later requests cannot overtake it.
pub(crate) fn report_queued() {
    QUEUED.set(QUEUED.get() + 1);
}

/// Runs `call`, and calls `on_queued` after its [`report_queued`].
pub(crate) fn observe_queued<F: Future>(call: F, on_queued: impl FnMut()) -> impl Future<Output = F::Output> {
    observe_count(&QUEUED, call, on_queued)
}

async fn observe_count<F: Future>(
    count: &'static LocalKey<Cell<u64>>,
    future: F,
    mut on_change: impl FnMut(),
) -> F::Output {
    let mut future = pin!(future);

    poll_fn(|context| {
        let before = count.get();
        let polled = future.as_mut().poll(context);
        if count.get() != before {
            on_change();
        }
        polled
    })
    .await
}

/// Polls a timer, starting it if necessary. It fires even if the task has used up its scheduling budget.
fn poll_timer(mut timer: Pin<&mut Option<Sleep>>, duration: Duration, context: &mut Context<'_>) -> Poll<()> {
    if timer.is_none() {
        timer.set(Some(sleep(duration)));
    }
    let running = pin!(unconstrained(timer.as_pin_mut().expect("the timer was started above")));
    running.poll(context)
}

#[cfg(test)]
mod tests;

//! Measures the CPU time of a role's work, and pauses the work while the role is ahead of its [share](crate::share).
//!
//! | work | measured by | pauses |
//! |---|---|---|
//! | a session's task | the thread's CPU clock around each poll | between messages and statements, in routines, between rows |
//! | a query thread | the thread's CPU clock | wherever it checks for interrupts |
//!
//! A session pauses only where it calls [`pause`], so never while it commits its writes or refreshes the catalog for others.

mod query_thread;

use std::cell::RefCell;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;

pub use query_thread::meter_thread;
pub(crate) use query_thread::{MeteredThread, checkpoint};

use crate::activity::Activity;
use crate::share::scheduler::Ticket;
use crate::share::{Limit, Share};

/// The work after which a session takes a ticket.
const SLICE: Duration = Duration::from_millis(1);
/// How often a session reports less work than that, which shows that its role is active.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
/// How far sessions go ahead of their role's query threads, so that its short statements keep their priority.
const SESSION_LEAD: Duration = Duration::from_millis(10);
/// How often a pause checks for cancellation and a new rate.
const PAUSE_STEP: Duration = Duration::from_millis(50);

/// Measures one session's task.
pub struct SessionMeter {
    share: Arc<Share>,
    activity: Arc<Activity>,
    /// The start of the part of the current poll that is not yet counted.
    polled_at: Instant,
    /// The thread's CPU time then, unless the role has no competitor: reading it takes a system call.
    thread_time: Option<Duration>,
    reported_at: Option<Instant>,
    unreported: Duration,
    since_ticket: Duration,
    /// Kept until it is due. Otherwise a short `statement_timeout` would skip the queue.
    ticket: Option<Ticket>,
}

/// A [`clock::TimeSlice`] that also pauses for other roles.
#[derive(Debug)]
pub struct TimeSlice(clock::TimeSlice);

thread_local! {
    /// The meter of the task that is being polled.
    static METER: RefCell<Option<Box<SessionMeter>>> = const { RefCell::new(None) };
}

/// Takes the meter back from the thread, even after a panic.
struct Polling<'a>(&'a mut Option<Box<SessionMeter>>);

impl Drop for Polling<'_> {
    fn drop(&mut self) {
        *self.0 = METER.take();
        if let Some(meter) = self.0.as_mut() {
            meter.count();
        }
    }
}

impl SessionMeter {
    /// A meter that charges this share. Its pauses end when the session is cancelled or terminated.
    pub fn new(share: &Arc<Share>, activity: &Arc<Activity>) -> Box<Self> {
        Box::new(SessionMeter {
            share: share.clone(),
            activity: activity.clone(),
            polled_at: Instant::now(),
            thread_time: None,
            reported_at: None,
            unreported: Duration::ZERO,
            // Reconnecting must not jump the queue.
            since_ticket: if share.is_superuser { Duration::ZERO } else { SLICE },
            ticket: None,
        })
    }

    /// Runs the session's work. Within another session's work, that one is charged instead.
    pub async fn run<F: Future + Unpin>(self: Box<Self>, mut work: F) -> F::Output {
        let mut own = Some(self);
        std::future::poll_fn(|context| {
            let work = std::pin::Pin::new(&mut work);
            let Some(mut meter) = own.take_if(|_| METER.with_borrow(Option::is_none)) else {
                return work.poll(context);
            };

            meter.polled_at = Instant::now();
            meter.thread_time = meter.share.scheduler.has_competitor(meter.share.role).then(thread_time);
            METER.set(Some(meter));
            let _polling = Polling(&mut own);
            work.poll(context)
        })
        .await
    }

    fn count(&mut self) {
        let now = Instant::now();
        // In simulation no time elapses, so the real CPU clock has no effect.
        let elapsed = now - self.polled_at;
        let worked = self.thread_time.map_or(elapsed, |before| thread_time().saturating_sub(before).min(elapsed));
        self.unreported += worked;
        self.since_ticket += worked;
        if self.since_ticket < SLICE && self.reported_at.is_some_and(|at| now - at < REPORT_INTERVAL) {
            return;
        }

        let ticket = charge(&self.share, std::mem::take(&mut self.unreported));
        self.reported_at = Some(now);
        if self.since_ticket >= SLICE {
            self.since_ticket = Duration::ZERO;
            self.ticket = ticket.and_then(|ticket| ticket.checked_sub(SESSION_LEAD));
        }
    }

    fn pending_ticket(&mut self) -> Option<Ticket> {
        self.ticket = self.ticket.filter(|ticket| next_step(&self.share, *ticket).is_some());
        self.ticket
    }

    fn is_interrupted(&self) -> bool {
        self.activity.termination.is_cancelled()
            || self.activity.state.lock().running.as_ref().is_some_and(|token| token.is_cancelled())
    }
}

impl TimeSlice {
    /// A slice that begins now.
    pub fn begin() -> Self {
        TimeSlice(clock::TimeSlice::begin())
    }

    /// Lets other tasks run if the slice is used up, and other roles if it is their turn.
    pub async fn give_way(&mut self) {
        self.0.give_way().await;
        pause().await;
    }
}

/// Whether the calling session has used up its slice while another role is active. It should yield and [`pause`].
pub fn must_yield() -> bool {
    let is_over = |meter: &SessionMeter| {
        meter.share.scheduler.has_competitor(meter.share.role) && meter.polled_at.elapsed() >= SLICE
    };
    METER.with_borrow(|meter| meter.as_deref().is_some_and(is_over))
}

/// Like [`must_yield`], but only while the session's role is ahead of its share.
pub fn is_overdrawn() -> bool {
    let is_ahead = |meter: &SessionMeter| {
        charge(&meter.share, Duration::ZERO).is_some_and(|ticket| next_step(&meter.share, ticket).is_some())
    };
    must_yield() && METER.with_borrow(|meter| meter.as_deref().is_some_and(is_ahead))
}

/// Waits until the calling session's role has earned the session's last slice.
///
/// REQUIRES: the caller holds no latch, and no mutex that sessions share.
pub async fn pause() {
    if let Some(ticket) = METER.with_borrow_mut(|meter| meter.as_mut()?.pending_ticket()) {
        Box::pin(wait_for(ticket)).await;
    }
}

async fn wait_for(ticket: Ticket) {
    let step = |meter: &SessionMeter| next_step(&meter.share, ticket).filter(|_| !meter.is_interrupted());
    let mut has_slept = false;
    while let Some(step) = METER.with_borrow(|meter| step(meter.as_deref()?)) {
        tokio::time::sleep(step).await;
        has_slept = true;
    }

    // The worker that fired the timer was the one that watched the sockets. A task that wakes itself makes Tokio wake an
    // idle worker, which watches them during the next slice.
    std::future::poll_fn(|context| {
        if !std::mem::take(&mut has_slept) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// [`pause`] within a long computation. REQUIRES: the thread has handed its other tasks over.
pub(crate) fn pause_blocking(is_stopped: impl Fn() -> bool) {
    METER.with_borrow_mut(|meter| {
        let Some(meter) = meter else { return };
        meter.count();
        if let Some(ticket) = meter.pending_ticket() {
            block(&meter.share, ticket, is_stopped);
        }
        meter.thread_time = Some(thread_time());
    });
}

fn charge(share: &Share, worked: Duration) -> Option<Ticket> {
    share.scheduler.charge(share.role, share.limit(Limit::Weight), worked, Instant::now())
}

fn next_step(share: &Share, ticket: Ticket) -> Option<Duration> {
    share.scheduler.delay(share.role, ticket, Instant::now()).map(|delay| delay.min(PAUSE_STEP))
}

#[allow(clippy::disallowed_methods, reason = "the simulator has no threads that block")]
fn block(share: &Share, ticket: Ticket, is_stopped: impl Fn() -> bool) {
    while let Some(step) = next_step(share, ticket).filter(|_| !is_stopped()) {
        std::thread::sleep(step);
    }
}

/// The CPU time of the calling thread.
fn thread_time() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is valid for the call, which writes only through it.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[cfg(test)]
mod tests;

//! Measures and pauses a thread that works for one role. While the role has no competitor, a checkpoint reads no clock.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{block, charge, thread_time};
use crate::CancelToken;
use crate::share::{Share, ThreadPermits};

/// The time between two pauses.
const SLICE: Duration = Duration::from_millis(2);

struct Meter {
    share: Arc<Share>,
    /// The start of the current slice, and the thread's CPU time then.
    slice: Option<(Instant, Duration)>,
}

thread_local! {
    static METER: RefCell<Option<Meter>> = const { RefCell::new(None) };
}

/// A pooled thread while it works for a role. Create and drop it on that thread.
pub(crate) struct MeteredThread {
    _permits: Option<ThreadPermits>,
}

impl MeteredThread {
    pub fn begin(share: Option<&Arc<Share>>, permits: Option<ThreadPermits>) -> Self {
        share.into_iter().for_each(meter_thread);
        MeteredThread { _permits: permits }
    }
}

impl Drop for MeteredThread {
    fn drop(&mut self) {
        if let Some(Meter { share, slice: Some((_, before)) }) = METER.take() {
            charge(&share, thread_time().saturating_sub(before));
        }
    }
}

/// Charges the calling thread's CPU time to a share from now on.
pub fn meter_thread(share: &Arc<Share>) {
    let slice = share.scheduler.has_competitor(share.role).then(begin_slice);
    METER.set(Some(Meter { share: share.clone(), slice }));
}

/// Ends the slice if it is used up, and blocks until the role has earned it or the work is cancelled.
pub(crate) fn checkpoint(token: &CancelToken) {
    METER.with_borrow_mut(|meter| {
        let Some(Meter { share, slice }) = meter else { return };
        if !share.scheduler.has_competitor(share.role) {
            *slice = None;
            return;
        }

        let (begun, before) = *slice.get_or_insert_with(begin_slice);
        if begun.elapsed() >= SLICE {
            if let Some(ticket) = charge(share, thread_time().saturating_sub(before)) {
                block(share, ticket, || token.is_cancelled());
            }
            *slice = Some(begin_slice());
        }
    });
}

fn begin_slice() -> (Instant, Duration) {
    (Instant::now(), thread_time())
}

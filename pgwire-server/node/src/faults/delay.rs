//! A delay that can be changed while threads wait for it.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

#[derive(Default)]
pub(super) struct Delay {
    duration: Mutex<Duration>,
    changed: Condvar,
}

impl Delay {
    /// Waiting threads start over with the new duration, so zero releases them.
    pub fn set(&self, duration: Duration) {
        *self.duration.lock() = duration;
        self.changed.notify_all();
    }

    pub fn is_zero(&self) -> bool {
        self.duration.lock().is_zero()
    }

    /// Blocks the thread, as a slow disk does.
    pub fn wait(&self) {
        let mut guard = self.duration.lock();
        loop {
            let duration = *guard;
            if duration.is_zero() || self.changed.wait_for(&mut guard, duration).timed_out() {
                return;
            }
        }
    }
}

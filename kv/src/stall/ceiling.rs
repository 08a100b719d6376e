//! Writes the clock's ceiling on a separate thread, so that callers can stop waiting for a stalled disk.
//!
//! Once the ceiling is used up, every thread that needs a timestamp waits for its write. None would be left to give
//! clients an error. The ceiling rises every two seconds or so, which also makes it the probe of an idle node's disk.

#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};

use clock::{CeilingStore, Timestamp};

use super::calls::Operation;
use super::detector::SAMPLE_INTERVAL;
use super::monitor::StallMonitor;

/// A ceiling to write, and where to send the result.
type Write = (Timestamp, mpsc::Sender<io::Result<()>>);

/// A [`CeilingStore`] that fails instead of blocking while the node is withdrawn. Not for simulated nodes.
pub struct MonitoredCeiling {
    /// Executed in order, so an abandoned write never lands over a later one.
    writes: mpsc::Sender<Write>,
    monitor: Arc<StallMonitor>,
}

impl MonitoredCeiling {
    /// Starts the thread, which ends when the result is dropped.
    #[allow(clippy::disallowed_methods, reason = "the thread does not run under simulation")]
    pub fn start(store: Arc<dyn CeilingStore>, monitor: &Arc<StallMonitor>) -> Arc<Self> {
        let (writes, queue) = mpsc::channel::<Write>();
        let tracker = Arc::clone(monitor);
        std::thread::spawn(move || {
            for (ceiling, result) in queue {
                let _ = result.send(tracker.calls.track(Operation::Ceiling, || store.persist(ceiling)));
            }
        });
        Arc::new(MonitoredCeiling { writes, monitor: Arc::clone(monitor) })
    }
}

impl CeilingStore for MonitoredCeiling {
    fn persist(&self, ceiling: Timestamp) -> io::Result<()> {
        // If only the log or the engine hangs, the clock keeps working.
        let check = || match self.monitor.check() {
            Err(reason) if self.monitor.calls.is_in_flight(Operation::Ceiling) => Err(io::Error::other(reason)),
            _ => Ok(()),
        };
        check()?;

        let (sender, result) = mpsc::channel();
        self.writes.send((ceiling, sender)).map_err(io::Error::other)?;
        loop {
            match result.recv_timeout(SAMPLE_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => check()?,
                received => return received.map_err(io::Error::other)?,
            }
        }
    }
}

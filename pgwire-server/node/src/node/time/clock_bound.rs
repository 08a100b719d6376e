//! The error bound that AWS's ClockBound daemon publishes in shared memory.
//!
//! It knows more than the kernel: the error of the host's hardware clock, and that a virtual machine was moved.

use std::io;
use std::time::Duration;

use clock::{KernelClock, KernelReading, SystemTime, TimeSource};
use clock_bound_client::{CLOCKBOUND_SHM_DEFAULT_PATH, ClockBoundClient};
use clock_bound_shm::ClockStatus;

/// Asks the daemon in the kernel's place.
#[derive(Clone, Debug)]
pub struct ClockBound {
    /// The file of its segment.
    path: String,
}

impl Default for ClockBound {
    fn default() -> Self {
        ClockBound { path: CLOCKBOUND_SHM_DEFAULT_PATH.to_owned() }
    }
}

impl KernelClock for ClockBound {
    fn read(&self) -> io::Result<KernelReading> {
        // Opened each time, which is ten times a second: a client cannot be shared between threads.
        let mut client = ClockBoundClient::new_with_path(&self.path).map_err(|error| io::Error::other(error.detail))?;
        let wall_ns = || i128::from(SystemTime::with_error(Duration::ZERO).now().latest_ns);
        let (before, window, after) = (wall_ns(), client.now(), wall_ns());
        let window = window.map_err(|error| io::Error::other(error.detail))?;
        let [earliest, latest] = [window.earliest, window.latest]
            .map(|time| i128::from(time.tv_sec()) * 1_000_000_000 + i128::from(time.tv_nsec()));
        // True time was in the window at some moment between the two readings of the wall clock.
        let bound_ns = (after - earliest).max(latest - before);
        Ok(KernelReading {
            max_error: Duration::from_nanos(u64::try_from(bound_ns).unwrap_or(u64::MAX)),
            offset: Duration::ZERO,
            synchronised: matches!(window.clock_status, ClockStatus::Synchronized | ClockStatus::FreeRunning),
        })
    }
}

#[cfg(test)]
mod tests {
    use clock_bound_shm::{ClockErrorBound, ShmWrite, ShmWriter};

    use super::*;

    #[test]
    fn the_bound_is_the_daemons_while_it_vouches_for_it() {
        let dir = tempfile::tempdir().expect("a directory is made");
        let path = dir.path().join("shm0");
        let source = ClockBound { path: path.display().to_string() };
        assert!(source.read().is_err(), "no daemon runs");
        // The daemon's own writer. What it says holds from the host's start on, without drift.
        let mut daemon = ShmWriter::new(&path).expect("a segment is made");
        let mut told = |status, void_after_s| {
            let at = |tv_sec| libc::timespec { tv_sec, tv_nsec: 0 }.into();
            daemon.write(&ClockErrorBound::new(at(0), at(void_after_s), 40_000_000_000, 0, 0, status, false));
            source.read().expect("it answers")
        };
        let kept = told(ClockStatus::Synchronized, 1 << 32);
        assert_eq!((kept.synchronised, kept.max_error.as_secs() / 10), (true, 4));
        assert!(!told(ClockStatus::Disrupted, 1 << 32).synchronised);
        assert!(!told(ClockStatus::Synchronized, 1).synchronised, "its word is void by now");
    }
}

//! Ends the process after a fatal disk stall, if the ordinary exit is itself blocked by the disk.

use std::sync::Arc;
use std::time::Duration;

use kv::stall::StallMonitor;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long the ordinary exit may take.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Watches until the monitor is dropped.
#[allow(clippy::disallowed_methods, reason = "every thread of the runtimes may be blocked")]
pub(super) fn start(monitor: &Arc<StallMonitor>) {
    let monitor = Arc::downgrade(monitor);
    std::thread::spawn(move || {
        while let Some(monitor) = monitor.upgrade() {
            std::thread::sleep(POLL_INTERVAL);
            if let Some(failure) = monitor.failure() {
                std::thread::sleep(EXIT_TIMEOUT);
                tracing::error!("exiting immediately: {failure}");
                shut_down_sockets();
                // SAFETY: _exit(2) takes no pointers. Unlike exit(3), it runs no handlers that could block.
                unsafe { libc::_exit(1) }
            }
        }
    });
}

/// The kernel keeps a process's sockets open while any thread is in uninterruptible I/O, and clients would hang on them.
fn shut_down_sockets() {
    let entries = std::fs::read_dir("/dev/fd").into_iter().flatten().flatten();
    let descriptors = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    for descriptor in descriptors.filter(|descriptor| *descriptor > libc::STDERR_FILENO) {
        // SAFETY: shutdown(2) takes no pointers, leaves the descriptor open, and fails on anything but a socket.
        unsafe { libc::shutdown(descriptor, libc::SHUT_RDWR) };
    }
}

//! Detects a disconnected client without reading from its socket, for computations that occupy the connection's task.

use std::any::Any;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;

use tokio::net::TcpStream;

/// Reported when the peer has closed its side, even if unread data remains.
#[cfg(target_os = "linux")]
const CLOSED: libc::c_short = libc::POLLRDHUP;
#[cfg(not(target_os = "linux"))]
const CLOSED: libc::c_short = libc::POLLHUP;

/// Returns a function that tells whether the peer of a TCP socket has disconnected.
///
/// The function stops probing when the returned guard is dropped. Drop it with the socket, whose descriptor is then reused.
pub(super) fn probe(socket: &dyn Any) -> (Arc<Option<RawFd>>, impl Fn() -> bool + Send + Sync + use<>) {
    let guard = Arc::new(socket.downcast_ref::<TcpStream>().map(AsRawFd::as_raw_fd));
    let descriptor = Arc::downgrade(&guard);
    (guard, move || descriptor.upgrade().and_then(|descriptor| *descriptor).is_some_and(is_closed))
}

fn is_closed(descriptor: RawFd) -> bool {
    let mut request = libc::pollfd { fd: descriptor, events: CLOSED, revents: 0 };
    // SAFETY: the pointer is to one valid `pollfd`, and the call neither blocks nor changes the socket.
    unsafe { libc::poll(&raw mut request, 1, 0) > 0 }
}

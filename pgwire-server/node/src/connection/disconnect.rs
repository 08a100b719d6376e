//! Detects a disconnected client without reading from its socket, for computations that occupy the connection's task.

use std::os::fd::{AsRawFd, RawFd};

use raft_groups::network::SocketHandle;

/// Reported when the peer has closed its side, even if unread data remains.
#[cfg(target_os = "linux")]
const CLOSED: libc::c_short = libc::POLLRDHUP;
#[cfg(not(target_os = "linux"))]
const CLOSED: libc::c_short = libc::POLLHUP;

/// Returns a function that tells whether the peer of a TCP socket has disconnected.
pub(super) fn probe(socket: Option<SocketHandle>) -> impl Fn() -> bool + Send + Sync {
    move || {
        socket.as_ref().is_some_and(|socket| socket.with(|stream| Ok(is_closed(stream.as_raw_fd()))).unwrap_or(false))
    }
}

fn is_closed(descriptor: RawFd) -> bool {
    let mut request = libc::pollfd { fd: descriptor, events: CLOSED, revents: 0 };
    // SAFETY: the pointer is to one valid `pollfd`, and the call neither blocks nor changes the socket.
    unsafe { libc::poll(&raw mut request, 1, 0) > 0 }
}

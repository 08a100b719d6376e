//! Ends the session of a client that vanished without closing its connection.
//!
//! The kernel's keep-alive probes cover a quiet connection. A periodic check covers two gaps:
//!
//! - The kernel sends no such probes while output is outstanding, and retransmits for about 15 minutes. A default
//!   `TCP_USER_TIMEOUT` would end that, but also a live client that pauses reading, as in `pg_dump | less`.
//! - A connection stops reading while a statement runs and much input is buffered, so it would miss the error.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_groups::network::SocketHandle;
use socket2::{SockRef, TcpKeepalive};
use sql::settings::TcpSettings;
use sql::{Session, SqlError};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::Shared;

/// Watches a session's socket until dropped.
pub(super) struct Keepalive {
    socket: SocketHandle,
    settings: watch::Sender<TcpSettings>,
}

impl Keepalive {
    pub fn start(socket: SocketHandle, session: &Session, shared: &Shared) -> Keepalive {
        let (settings, changes) = watch::channel(session.tcp_settings());
        let keepalive = Keepalive { socket: socket.clone(), settings };
        keepalive.apply(session.tcp_settings());

        let activity = Arc::downgrade(&session.view().activity);
        drop(shared.tasks.spawn("watch client", async move {
            if client_vanishes(socket, changes).await
                && let Some(activity) = activity.upgrade()
            {
                tracing::info!(pid = activity.backend_pid, "ending a session: connection to client lost");
                activity.terminate(SqlError::new("08006", "connection to client lost"));
            }
        }));
        keepalive
    }

    /// Applies the session's settings if they have changed.
    pub fn follow(&self, settings: TcpSettings) {
        if *self.settings.borrow() != settings {
            self.apply(settings);
        }
    }

    fn apply(&self, settings: TcpSettings) {
        if let Err(error) = self.socket.with(|stream| set_options(stream, settings)) {
            tracing::warn!(%error, "failed to set TCP keep-alive options");
        }
        self.settings.send_replace(settings);
    }
}

/// Returns true once the client is gone, and false if the session ends first.
async fn client_vanishes(socket: SocketHandle, mut changes: watch::Receiver<TcpSettings>) -> bool {
    loop {
        let settings = *changes.borrow_and_update();
        let is_gone = |stream: &TcpStream| Ok(stream.peer_addr().is_err() || is_unresponsive(stream, settings));
        match tokio::time::timeout(seconds(settings.interval_seconds), changes.changed()).await {
            Ok(Err(_closed)) => return false,
            Err(_elapsed) if socket.with(is_gone).unwrap_or(false) => return true,
            _ => {}
        }
    }
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}

fn set_options(stream: &TcpStream, settings: TcpSettings) -> io::Result<()> {
    let socket = SockRef::from(stream);
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(Duration::from_millis(settings.user_timeout_ms.into())))?;

    let keepalive = TcpKeepalive::new()
        .with_time(seconds(settings.idle_seconds))
        .with_interval(seconds(settings.interval_seconds))
        .with_retries(settings.probes);
    socket.set_tcp_keepalive(&keepalive)
}

/// Whether retransmissions or window probes have gone unanswered for as long as keep-alive probes may.
#[cfg(target_os = "linux")]
fn is_unresponsive(stream: &TcpStream, settings: TcpSettings) -> bool {
    use std::os::fd::AsRawFd;

    if settings.user_timeout_ms > 0 {
        // The kernel enforces that limit instead.
        return false;
    }

    // SAFETY: the structure holds only integers, so zeroes are valid.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: the descriptor is open, and the kernel writes at most `length` bytes to `info`.
    let status = unsafe {
        libc::getsockopt(stream.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut length)
    };

    // The answer to a single attempt may still be on its way.
    let is_retransmitting = info.tcpi_retransmits > 1 && info.tcpi_last_data_sent < info.tcpi_last_ack_recv;
    let silence = Duration::from_millis(info.tcpi_last_ack_recv.into());
    let limit = seconds(settings.idle_seconds + settings.interval_seconds * settings.probes);
    status == 0 && (is_retransmitting || info.tcpi_probes > 1) && silence >= limit
}

/// Other systems leave unacknowledged output to the kernel's retransmission limit.
#[cfg(not(target_os = "linux"))]
fn is_unresponsive(_stream: &TcpStream, _settings: TcpSettings) -> bool {
    false
}

//! A TCP listener on which leaked sockets can neither exhaust file descriptors nor lock out other clients.
//!
//! ```text
//!   accept ─▶ pending ─┬─ its owner admits it, after a login for example ─▶ admitted: never evicted
//!                      └─ the port is full, and its grace period is over ─▶ evicted: shut down for the newcomer
//! ```
//!
//! While the port is full and no socket can be evicted, newcomers wait in the kernel's backlog, where they take no
//! descriptor. The SQL, HTTP and RPC ports all use this listener. It knows nothing of their protocols.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

/// How long a new socket is safe from eviction before it has sent anything.
const SILENT_GRACE: Duration = Duration::from_millis(100);
/// How long it is safe after its first bytes: enough for TLS and authentication.
const HANDSHAKE_GRACE: Duration = Duration::from_secs(2);
/// How long to wait for an address that a killed process may still hold.
const BIND_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(25);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// How many sockets a port may have open.
#[derive(Clone, Copy, Debug)]
pub struct SocketLimits {
    /// Room for admitted sockets, which pending ones may use while it is free. Only the owner limits admissions.
    pub admitted: usize,
    /// Further room that only pending sockets use; at least 1.
    pub pending: usize,
}

/// A listening port.
pub struct BoundedListener {
    listener: TcpListener,
    address: SocketAddr,
    limits: SocketLimits,
    registry: Arc<Registry>,
    /// Accepted, and waiting for room.
    newcomer: Option<(TcpStream, SocketAddr)>,
    last_id: u64,
    last_warning: Option<Instant>,
}

/// A connection that counts against its port's limits until it is dropped.
pub struct AcceptedSocket {
    stream: Arc<Mutex<TcpStream>>,
    handle: SocketHandle,
    has_received: bool,
}

/// Refers to an [`AcceptedSocket`] without keeping it open.
#[derive(Clone)]
pub struct SocketHandle {
    id: u64,
    stream: Weak<Mutex<TcpStream>>,
    registry: Arc<Registry>,
}

#[derive(Default)]
struct Registry {
    sockets: Mutex<OpenSockets>,
    /// A socket was closed or admitted.
    changed: Notify,
}

#[derive(Default)]
struct OpenSockets {
    admitted: usize,
    pending: BTreeMap<u64, PendingSocket>,
}

struct PendingSocket {
    stream: Weak<Mutex<TcpStream>>,
    safe_until: Instant,
    is_evicted: bool,
}

impl BoundedListener {
    /// Listens on an address.
    ///
    /// # Errors
    /// When it cannot be bound, or stays in use.
    pub async fn bind(address: SocketAddr, limits: SocketLimits) -> io::Result<Self> {
        let deadline = Instant::now() + BIND_TIMEOUT;
        let listener = loop {
            match TcpListener::bind(address).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                    sleep(RETRY_PAUSE).await
                }
                bound => break bound?,
            }
        };

        let address = listener.local_addr()?;
        Ok(BoundedListener {
            listener,
            address,
            limits,
            registry: Arc::default(),
            newcomer: None,
            last_id: 0,
            last_warning: None,
        })
    }

    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The next connection and its peer. Errors are logged and retried. Cancel safe.
    pub async fn accept(&mut self) -> (AcceptedSocket, SocketAddr) {
        loop {
            let has_room = self.registry.sockets.lock().has_room(self.limits);
            if let Some((stream, peer)) = self.newcomer.take_if(|_| has_room) {
                return (self.register(stream), peer);
            }

            if self.newcomer.is_some() {
                self.warn("too many sockets are open: closing the oldest that have not authenticated");
                self.registry.sockets.lock().evict_one();
                let _ = timeout(RETRY_PAUSE, self.registry.changed.notified()).await;
                continue;
            }

            match self.listener.accept().await {
                Ok(newcomer) => self.newcomer = Some(newcomer),
                Err(error) => {
                    self.warn(&format!("failed to accept a connection: {error}"));
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    fn register(&mut self, stream: TcpStream) -> AcceptedSocket {
        // This fails only on a broken connection, which its first read reports.
        let _ = stream.set_nodelay(true);
        let stream = Arc::new(Mutex::new(stream));
        self.last_id += 1;
        let handle =
            SocketHandle { id: self.last_id, stream: Arc::downgrade(&stream), registry: Arc::clone(&self.registry) };

        let pending = PendingSocket {
            stream: Arc::downgrade(&stream),
            safe_until: Instant::now() + SILENT_GRACE,
            is_evicted: false,
        };
        self.registry.sockets.lock().pending.insert(handle.id, pending);
        AcceptedSocket { stream, handle, has_received: false }
    }

    /// Logs a problem of this port, unless one was logged recently: clients must not be able to flood the log.
    pub(super) fn warn(&mut self, problem: &str) {
        if self.last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL) {
            self.last_warning = Some(Instant::now());
            tracing::warn!(port = self.address.port(), "{problem}");
        }
    }
}

impl OpenSockets {
    fn has_room(&self, limits: SocketLimits) -> bool {
        self.pending.len() < limits.pending + limits.admitted.saturating_sub(self.admitted)
    }

    /// Shuts down the socket whose grace period ended first, if any has. Its owner sees the end of the stream.
    fn evict_one(&mut self) {
        let now = Instant::now();
        let candidates = self.pending.values_mut().filter(|socket| !socket.is_evicted && socket.safe_until <= now);
        let Some(victim) = candidates.min_by_key(|socket| socket.safe_until) else { return };

        victim.is_evicted = true;
        if let Some(stream) = victim.stream.upgrade() {
            // The peer may have closed it already.
            let _ = SockRef::from(&*stream.lock()).shutdown(Shutdown::Both);
        }
    }
}

impl SocketHandle {
    /// Protects the socket from eviction.
    pub fn admit(&self) {
        let mut sockets = self.registry.sockets.lock();
        if sockets.pending.remove(&self.id).is_some() {
            sockets.admitted += 1;
            self.registry.changed.notify_one();
        }
    }

    /// Reads or sets options of the socket.
    ///
    /// # Errors
    /// Those of `action`; `NotConnected` once the socket is closed.
    pub fn with<T>(&self, action: impl FnOnce(&TcpStream) -> io::Result<T>) -> io::Result<T> {
        let stream = self.stream.upgrade().ok_or(io::ErrorKind::NotConnected)?;
        let stream = stream.lock();
        action(&stream)
    }
}

impl AcceptedSocket {
    /// A handle that stays usable when the socket is wrapped in TLS.
    pub fn handle(&self) -> SocketHandle {
        self.handle.clone()
    }
}

impl Drop for AcceptedSocket {
    fn drop(&mut self) {
        let mut sockets = self.handle.registry.sockets.lock();
        if sockets.pending.remove(&self.handle.id).is_none() {
            sockets.admitted -= 1;
        }
        self.handle.registry.changed.notify_one();
    }
}

impl AsyncRead for AcceptedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // The stream is unlocked before the registry is locked: eviction takes them in the other order.
        let result = Pin::new(&mut *self.stream.lock()).poll_read(context, buffer);
        if result.is_ready() && !self.has_received {
            self.has_received = true;
            if let Some(pending) = self.handle.registry.sockets.lock().pending.get_mut(&self.handle.id) {
                pending.safe_until = Instant::now() + HANDSHAKE_GRACE;
            }
        }
        result
    }
}

impl AsyncWrite for AcceptedSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream.lock()).poll_write(context, data)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream.lock()).poll_write_vectored(context, data)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A TCP stream has no buffer of its own.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.lock()).poll_shutdown(context)
    }
}

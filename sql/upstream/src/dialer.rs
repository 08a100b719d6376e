//! The network and the files of a node, as outbound connections use them. The simulator replaces both.

use std::fmt::Debug;
use std::io;
use std::time::Duration;

use async_trait::async_trait;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;

/// The largest certificate or key file that is read.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// A connected byte stream.
pub trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Socket for T {}

/// The settings of TCP's keepalive probes.
#[derive(Clone, Copy, Debug)]
pub struct Keepalive {
    /// The silence before the first probe.
    pub idle: Duration,
    /// The time between probes.
    pub interval: Duration,
    /// How many may be lost.
    pub count: u32,
}

/// Opens outbound connections.
#[async_trait]
pub trait Dialer: Debug + Send + Sync {
    /// Connects to a host name or an address.
    async fn dial(&self, host: &str, port: u16, keepalive: Option<Keepalive>) -> io::Result<Box<dyn Socket>>;

    /// Reads a certificate or a key.
    async fn read_file(&self, _path: &str) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::NotFound.into())
    }
}

/// Reaches nothing, for nodes that were given no network.
#[derive(Debug)]
pub struct OfflineDialer;

#[async_trait]
impl Dialer for OfflineDialer {
    async fn dial(&self, _host: &str, _port: u16, _keepalive: Option<Keepalive>) -> io::Result<Box<dyn Socket>> {
        Err(io::ErrorKind::NetworkUnreachable.into())
    }
}

/// The operating system's network and files.
#[derive(Debug)]
pub struct TcpDialer;

#[async_trait]
impl Dialer for TcpDialer {
    async fn dial(&self, host: &str, port: u16, keepalive: Option<Keepalive>) -> io::Result<Box<dyn Socket>> {
        let socket = TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        if let Some(Keepalive { idle, interval, count }) = keepalive {
            let probes = TcpKeepalive::new().with_time(idle).with_interval(interval).with_retries(count);
            SockRef::from(&socket).set_tcp_keepalive(&probes)?;
        }
        Ok(Box::new(socket))
    }

    async fn read_file(&self, path: &str) -> io::Result<Vec<u8>> {
        // Opening a pipe would block a thread for ever.
        if !tokio::fs::metadata(path).await?.is_file() {
            return Err(io::Error::other("not a regular file"));
        }

        let mut content = Vec::new();
        tokio::fs::File::open(path).await?.take(MAX_FILE_BYTES).read_to_end(&mut content).await?;
        Ok(content)
    }
}

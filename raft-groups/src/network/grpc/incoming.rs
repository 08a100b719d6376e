//! Connections to the RPC port, from `accept` to the end of the TLS handshake.
//!
//! We do the handshake rather than tonic, whose server cannot change its certificates.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{BoxStream, FuturesUnordered};
use futures::{FutureExt, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

use super::tls::{self, ReloadableTls};
use crate::network::listener::{AcceptedSocket, BoundedListener, SocketHandle};

/// A connection that is ready for HTTP/2.
pub(super) struct Incoming {
    io: Pin<Box<dyn Io>>,
    caller: Caller,
}

/// What tonic attaches to each request of a connection.
#[derive(Clone)]
pub(super) struct Caller {
    socket: SocketHandle,
    /// It showed a node's certificate, or the port requires none.
    is_node: bool,
}

trait Io: AsyncRead + AsyncWrite + Send {}

impl<T: AsyncRead + AsyncWrite + Send> Io for T {}

struct Acceptor {
    listener: BoundedListener,
    tls: Option<ReloadableTls>,
    timeout: Duration,
    handshakes: FuturesUnordered<BoxFuture<'static, (SocketAddr, io::Result<Incoming>)>>,
}

/// The connections of a port. The stream never fails or ends.
pub(super) fn connections(
    listener: BoundedListener,
    tls: Option<ReloadableTls>,
    timeout: Duration,
) -> BoxStream<'static, io::Result<Incoming>> {
    let acceptor = Acceptor { listener, tls, timeout, handshakes: FuturesUnordered::new() };
    Box::pin(futures::stream::unfold(acceptor, |mut acceptor: Acceptor| async move {
        let connection = acceptor.accept().await;
        Some((Ok::<_, io::Error>(connection), acceptor))
    }))
}

/// Whether a request comes from a node. If so, its connection is protected from eviction.
pub(super) fn admit<B>(request: &http::Request<B>) -> bool {
    let Some(caller) = request.extensions().get::<Caller>().filter(|caller| caller.is_node) else { return false };
    caller.socket.admit();
    true
}

impl Acceptor {
    async fn accept(&mut self) -> Incoming {
        loop {
            tokio::select! {
                biased;
                Some((peer, outcome)) = self.handshakes.next() => match outcome {
                    Ok(connection) => return connection,
                    Err(error) => {
                        if let Some(reason) = tls::explain(&error) {
                            self.listener.warn(&format!("TLS handshake with {peer} failed: {reason}"));
                        }
                    }
                },
                (socket, peer) = self.listener.accept() => {
                    let started = handshake(socket, self.tls.clone(), self.timeout);
                    self.handshakes.push(async move { (peer, started.await) }.boxed());
                }
            }
        }
    }
}

async fn handshake(
    socket: AcceptedSocket,
    certificates: Option<ReloadableTls>,
    timeout: Duration,
) -> io::Result<Incoming> {
    let handle = socket.handle();
    let Some(certificates) = certificates else {
        return Ok(Incoming { io: Box::pin(socket), caller: Caller { socket: handle, is_node: true } });
    };

    let stream = tokio::time::timeout(timeout, certificates.acceptor().accept(socket)).await??;
    let is_node = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).is_some_and(tls::is_node_certificate);
    Ok(Incoming { io: Box::pin(stream), caller: Caller { socket: handle, is_node } })
}

impl Connected for Incoming {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

impl AsyncRead for Incoming {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.io.as_mut().poll_read(context, buffer)
    }
}

impl AsyncWrite for Incoming {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.io.as_mut().poll_write(context, data)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.io.as_mut().poll_write_vectored(context, data)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.io.as_mut().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.io.as_mut().poll_shutdown(context)
    }
}

//! Accepts HTTP and, on a node with certificates, HTTPS on the same port. The first byte tells them apart.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use meridian_console::Client;
use raft_groups::network::{AcceptedSocket, BoundedListener};
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::access::{Access, ClientTls, user_of};
use crate::connection::Socket;

/// The content type of a TLS handshake record. No HTTP method starts with it.
const TLS_HANDSHAKE: u8 = 22;

type Accepted = (Box<dyn Socket>, Client);

/// Admits no socket, so the oldest connections make room when the port is full. That also ends stuck handshakes.
pub(super) struct HttpListener {
    listener: BoundedListener,
    access: Arc<Access>,
    handshakes: FuturesUnordered<BoxFuture<'static, io::Result<Accepted>>>,
}

impl HttpListener {
    pub fn new(listener: BoundedListener, access: Arc<Access>) -> Self {
        HttpListener { listener, access, handshakes: FuturesUnordered::new() }
    }
}

impl axum::serve::Listener for HttpListener {
    type Io = Box<dyn Socket>;
    type Addr = Client;

    async fn accept(&mut self) -> Accepted {
        loop {
            tokio::select! {
                biased;
                Some(finished) = self.handshakes.next() => match finished {
                    Ok(accepted) => return accepted,
                    Err(error) => tracing::debug!(%error, "TLS handshake failed on the HTTP port"),
                },
                (socket, address) = self.listener.accept() => match self.access.client_tls() {
                    Some(tls) => self.handshakes.push(negotiate(socket, address, tls).boxed()),
                    None => return (Box::new(socket), unencrypted(address)),
                },
            }
        }
    }

    fn local_addr(&self) -> io::Result<Client> {
        Ok(unencrypted(self.listener.address()))
    }
}

fn unencrypted(address: SocketAddr) -> Client {
    Client { address, is_encrypted: false, certified_user: None }
}

async fn negotiate(socket: AcceptedSocket, address: SocketAddr, tls: ClientTls) -> io::Result<Accepted> {
    let mut socket = BufReader::new(socket);
    if socket.fill_buf().await?.first() != Some(&TLS_HANDSHAKE) {
        return Ok((Box::new(socket), unencrypted(address)));
    }

    let stream = tls.acceptor.accept(socket).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let certified_user = certificate.map(|certificate| user_of(certificate).unwrap_or_default());
    Ok((Box::new(stream), Client { address, is_encrypted: true, certified_user }))
}

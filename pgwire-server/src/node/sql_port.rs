//! The SQL port: one task for each client.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::connection::{self, Shared};

/// Listens.
pub(super) async fn bind(address: SocketAddr) -> Result<TcpListener> {
    TcpListener::bind(address).await.with_context(|| format!("cannot listen for clients on {address}"))
}

/// Accepts clients until the tasks that they share are ended, their connections among them.
pub(super) fn serve(listener: TcpListener, shared: Arc<Shared>) -> JoinHandle<()> {
    let tasks = shared.tasks.clone();
    tasks.spawn("sql port", async move {
        let mut connections = FuturesUnordered::new();
        let mut open = Some((listener, shared.shutdown.listen()));
        loop {
            let arrival = async {
                match &mut open {
                    Some((listener, shutdown_listener)) => tokio::select! {
                        biased;
                        () = shutdown_listener.announced() => None,
                        accepted = listener.accept() => Some(accepted),
                    },
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                arrived = arrival => match arrived {
                    Some(Ok((socket, peer))) => {
                        let shared = Arc::clone(&shared);
                        let serving = serve_one(socket, peer, Arc::clone(&shared));
                        connections.push(shared.tasks.spawn("connection", serving));
                    }
                    Some(Err(error)) => {
                        // Out of file descriptors, say: those that are open go on, and some will close.
                        tracing::warn!(%error, "a client was not accepted");
                        tokio::time::sleep(Duration::from_millis(50)).await;
                    }
                    // The node stops.
                    None => open = None,
                },
                Some(ended) = connections.next(), if !connections.is_empty() => {
                    if let Err(error) = ended
                        && error.is_panic()
                    {
                        tracing::error!(%error, "a connection ended in a panic");
                    }
                }
            }
        }
    })
}

async fn serve_one(socket: tokio::net::TcpStream, peer: SocketAddr, shared: Arc<Shared>) {
    let local = match socket.set_nodelay(true).and_then(|()| socket.local_addr()) {
        Ok(local) => local,
        Err(error) => return tracing::debug!(%error, "a client left at once"),
    };
    let metrics = Arc::clone(&shared.metrics);
    metrics.connection_opened();
    connection::serve(socket, peer, local, shared).await;
    metrics.connection_closed();
}

//! The SQL port: one task for each client, from before the node has started until it stops.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clock::Tasks;
use raft_groups::network::{AcceptedSocket, BoundedListener};
use sql::SqlError;
use tokio::net::TcpStream;
use tokio::sync::SetOnce;

use super::startup_status::StartupStatus;
use crate::access::Access;
use crate::connection::{self, Shared};
use crate::metrics::Metrics;

/// How long a client waits for a starting node before it may be refused. Longer than the backoff of a link to another
/// node, and shorter than libpq's smallest `connect_timeout`.
const STARTUP_POLL: Duration = Duration::from_millis(1_250);

/// What the port needs to answer clients.
pub(super) struct SqlPort {
    node: SetOnce<Arc<Shared>>,
    startup: StartupStatus,
    access: Arc<Access>,
    metrics: Arc<Metrics>,
}

impl SqlPort {
    /// Accepts clients until the node announces its shutdown. Stopping the tasks ends their connections.
    pub fn start(
        listener: BoundedListener,
        startup: StartupStatus,
        access: Arc<Access>,
        metrics: Arc<Metrics>,
        tasks: &Tasks,
    ) -> Arc<SqlPort> {
        let port = Arc::new(SqlPort { node: SetOnce::new(), startup, access, metrics });
        drop(tasks.spawn("sql port", Arc::clone(&port).accept(listener, tasks.clone())));
        port
    }

    /// Lets clients in, including those that are waiting. Only the first call counts.
    pub fn open(&self, node: Arc<Shared>) {
        let _ = self.node.set(node);
    }

    async fn accept(self: Arc<Self>, mut listener: BoundedListener, tasks: Tasks) {
        let mut stopping = std::pin::pin!(async { self.node.wait().await.shutdown.listen().announced().await });
        loop {
            tokio::select! {
                biased;
                () = &mut stopping => return,
                (socket, peer) = listener.accept() => {
                    drop(tasks.spawn("connection", Arc::clone(&self).serve(socket, peer)));
                }
            }
        }
    }

    async fn serve(self: Arc<Self>, socket: AcceptedSocket, peer: SocketAddr) {
        let handle = socket.handle();
        let Ok(local) = handle.with(TcpStream::local_addr) else { return };

        self.metrics.connection_opened();
        match self.started().await {
            Ok(node) => connection::serve(socket, Some(handle), peer, local, node).await,
            Err(error) => {
                self.metrics.clients.refused(error.code);
                connection::refuse(socket, self.access.client_tls(), &error).await;
            }
        }
        self.metrics.connection_closed();
    }

    async fn started(&self) -> Result<Arc<Shared>, SqlError> {
        let refused = async {
            loop {
                tokio::time::sleep(STARTUP_POLL).await;
                if let Some(error) = self.startup.refusal().await {
                    return error;
                }
            }
        };
        tokio::select! {
            biased;
            node = self.node.wait() => Ok(Arc::clone(node)),
            error = refused => Err(error),
        }
    }
}

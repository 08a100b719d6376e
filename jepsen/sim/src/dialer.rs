//! The outbound connections of a simulated node. Port `n` of any host is the client port of node `n`.
//!
//! A connection has no delays, and breaks when either node goes down.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use clock::Tasks;
use sql::upstream::{Dialer, Keepalive, Socket};
use tokio::io::{copy_bidirectional, duplex};

use crate::session::SimDatabase;

const BUFFER_BYTES: usize = 16 << 10;

/// How long the end of a node takes to reach its peer.
const RESET_DELAY: Duration = Duration::from_millis(100);

pub(crate) struct SimDialer {
    pub nodes: SimDatabase,
    /// The index and the life of the node that dials.
    pub own: (usize, u64),
    /// Tasks that outlive the nodes.
    pub network: Tasks,
}

#[async_trait]
impl Dialer for SimDialer {
    async fn dial(&self, _host: &str, port: u16, _keepalive: Option<Keepalive>) -> io::Result<Box<dyn Socket>> {
        let ((client, mut near), (mut far, server)) = (duplex(BUFFER_BYTES), duplex(BUFFER_BYTES));
        let index = usize::from(port) - 1;
        let life = self.nodes.accept(index, server).ok_or(io::ErrorKind::ConnectionRefused)?;

        let (nodes, ends) = (self.nodes.clone(), [self.own, (index, life)]);
        self.network.spawn("connection between nodes", async move {
            let reset = async {
                while ends.iter().all(|(index, life)| nodes.is_in_life(*index, *life)) {
                    tokio::time::sleep(RESET_DELAY).await;
                }
            };
            tokio::select! {
                biased;
                () = reset => {}
                _ = copy_bidirectional(&mut near, &mut far) => {}
            }
        });
        Ok(Box::new(client))
    }
}

impl std::fmt::Debug for SimDialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimDialer").field("own", &self.own).finish_non_exhaustive()
    }
}

//! The traffic of `--with-load`: one paced client for each node.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use clock::Random;
use tokio::time::sleep;
use tokio_postgres::Client;

use super::sample::{Sample, with_session};

const PAUSE: Duration = Duration::from_millis(100);
const RECONNECT_PAUSE: Duration = Duration::from_millis(500);

/// How one client's statements ended.
#[derive(Default)]
pub(super) struct Load {
    pub succeeded: Cell<u64>,
    pub failed: Cell<u64>,
}

impl Load {
    /// Never returns.
    pub async fn run(&self, node: SocketAddr, sample: &Sample) {
        loop {
            let ended = with_session(node, sample.database, async |client| self.send(client, sample).await).await;
            tracing::debug!(%node, ?ended, "the demo's load lost its connection");
            sleep(RECONNECT_PAUSE).await;
        }
    }

    async fn send(&self, client: &Client, sample: &Sample) -> Result<()> {
        let random = Random::from_entropy();
        let statements = futures::future::try_join_all(sample.load.iter().map(|sql| client.prepare(sql))).await?;
        for statement in statements.iter().cycle().take_while(|_| !client.is_closed()) {
            let outcome = client.execute(statement, &[&((random.next_u64() % 1_000) as i32)]).await;
            let count = if outcome.is_ok() { &self.succeeded } else { &self.failed };
            count.set(count.get() + 1);
            sleep(PAUSE).await;
        }
        Ok(())
    }
}

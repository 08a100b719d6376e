//! The end of a node, as its clients see it: every one of them is told before its connection closes.
//!
//! ```text
//!   draining   no new clients; a session gets FATAL 57P01 as soon as it is between transactions
//!      ▼ all have left, or the grace period is over
//!   stopping   statements are cancelled, unless they commit; every session gets FATAL 57P01
//! ```
//!
//! Sources: CockroachDB's drain, and PostgreSQL's fast shutdown.

use std::time::Duration;

use sql::SqlError;
use tokio::sync::watch;

/// How long clients have to hear it.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Serving,
    Draining,
    Stopping,
}

/// Tells clients that the node stops.
#[derive(Debug)]
pub struct Shutdown(watch::Sender<Phase>);

/// A client that is to be told. Dropped when its connection is closed.
#[derive(Debug)]
pub struct ShutdownListener(watch::Receiver<Phase>);

impl Default for Shutdown {
    fn default() -> Self {
        Shutdown(watch::Sender::new(Phase::Serving))
    }
}

impl Shutdown {
    /// A client has come.
    pub fn listen(&self) -> ShutdownListener {
        ShutdownListener(self.0.subscribe())
    }

    /// Lets open transactions finish for at most `grace`, then tells the remaining sessions to end.
    pub async fn drain(&self, grace: Duration) {
        self.0.send_modify(|phase| *phase = Phase::Draining.max(*phase));
        if !grace.is_zero() && tokio::time::timeout(grace, self.0.closed()).await.is_err() {
            tracing::warn!(?grace, "the grace period is over: aborting the transactions that are still open");
        }
        self.0.send_replace(Phase::Stopping);
    }

    /// Returns once all have left; those who do not hear it are not waited for.
    pub async fn all_left(&self) {
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, self.0.closed()).await.is_err() {
            tracing::info!(clients = self.0.receiver_count(), "timed out waiting for clients to disconnect");
        }
    }
}

impl ShutdownListener {
    /// Whether the node stops.
    pub fn is_announced(&self) -> bool {
        *self.0.borrow() >= Phase::Draining
    }

    /// Whether open transactions must end too.
    pub fn is_grace_over(&self) -> bool {
        *self.0.borrow() == Phase::Stopping
    }

    /// Returns once open transactions must end too. Cancel safe.
    pub async fn grace_over(&mut self) {
        let _ = self.0.wait_for(|phase| *phase == Phase::Stopping).await;
    }

    /// Returns once the node stops. Cancel safe.
    pub async fn announced(&mut self) {
        // Without the node there is nobody left to stay for either.
        let _ = self.0.wait_for(|phase| *phase >= Phase::Draining).await;
    }
}

/// What a client is told who comes too late.
pub fn shutting_down() -> SqlError {
    SqlError::new("57P03", "the database system is shutting down")
}

#[cfg(test)]
mod tests;

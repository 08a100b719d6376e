//! The end of a node, as its clients see it: every one of them is told before its connection closes.
//!
//! ```text
//!   stop ─▶ no new clients ─▶ waiting for a statement: FATAL 57P01
//!                             running one: cancelled, unless it commits, then FATAL 57P01
//!           until all have left, or for so long
//! ```
//!
//! Source: what PostgreSQL does on a fast shutdown.

use std::time::Duration;

use sql::SqlError;
use tokio::sync::watch;

/// How long clients have to hear it.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Tells clients that the node stops.
#[derive(Debug)]
pub struct Shutdown(watch::Sender<bool>);

/// A client that is to be told. Dropped when its connection is closed.
#[derive(Debug)]
pub struct ShutdownListener(watch::Receiver<bool>);

impl Default for Shutdown {
    fn default() -> Self {
        Shutdown(watch::Sender::new(false))
    }
}

impl Shutdown {
    /// A client has come.
    pub fn listen(&self) -> ShutdownListener {
        ShutdownListener(self.0.subscribe())
    }

    /// Tells everybody.
    pub fn announce(&self) {
        self.0.send_replace(true);
    }

    /// Returns once all have left; those who do not hear it are not waited for.
    pub async fn all_left(&self) {
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, self.0.closed()).await.is_err() {
            tracing::info!(clients = self.0.receiver_count(), "some clients have not left in time");
        }
    }
}

impl ShutdownListener {
    /// Whether the node stops.
    pub fn is_announced(&self) -> bool {
        *self.0.borrow()
    }

    /// Returns once the node stops. Cancel safe.
    pub async fn announced(&mut self) {
        // Without the node there is nobody left to stay for either.
        let _ = self.0.wait_for(|stopping| *stopping).await;
    }
}

/// What a client is told who comes too late.
pub fn shutting_down() -> SqlError {
    SqlError::new("57P03", "the database system is shutting down")
}

#[cfg(test)]
mod tests;

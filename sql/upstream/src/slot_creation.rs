//! Creates a slot that is dropped again unless its subscription commits. A forgotten slot fills the publisher's disk.
//!
//! The work belongs to a task, because the publisher goes on with it when a statement is cancelled.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use sql_error::SqlError;
use tokio::sync::{oneshot, watch};

use crate::connection::Connection;
use crate::dialer::Dialer;
use crate::errors::{connection_lost, is_connection_failure};
use crate::publisher::NewSlot;

/// How long [`SlotCreation::discard`] waits. The task goes on after that.
const DISCARD_WAIT: Duration = Duration::from_secs(5);

/// A slot that is being created. Dropping this keeps a finished slot, and cancels an unfinished one.
pub struct SlotCreation {
    /// Closed when the task has ended.
    result: watch::Receiver<Option<Result<(), SqlError>>>,
    discard: oneshot::Sender<()>,
}

impl SlotCreation {
    /// The handle, and the task that the caller must spawn.
    pub fn new(
        dialer: Arc<dyn Dialer>,
        mut connection: Connection,
        name: String,
        fails_over: bool,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (report, result) = watch::channel(None);
        let (discard, mut discarded) = oneshot::channel();
        let task = async move {
            let canceler = connection.canceler();
            let (created, is_cancelled) = {
                let mut create =
                    pin!(connection.create_slot(NewSlot { name: &name, fails_over, ..NewSlot::default() }));
                tokio::select! {
                    biased;
                    created = &mut create => (created, false),
                    _ = &mut discarded => {
                        canceler.cancel(&*dialer).await;
                        (create.await, true)
                    }
                }
            };

            let exists = created.is_ok();
            report.send_replace(Some(created.map(drop).map_err(|error| explain(error, &name))));
            if exists
                && (is_cancelled || discarded.await.is_ok())
                && let Err(error) = connection.drop_slot(&name).await
            {
                tracing::warn!(%error, slot = %name, "failed to drop the slot of a failed subscription; drop it on the publisher");
            }
            connection.close().await;
        };
        (SlotCreation { result, discard }, task)
    }

    /// Waits until the slot exists.
    ///
    /// # Errors
    /// As [`Connection::create_slot`].
    pub async fn created(&mut self) -> Result<(), SqlError> {
        let result = self.result.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
        result.unwrap_or_else(|| Err(connection_lost("the node is shutting down")))
    }

    /// Cancels the creation or drops the slot, and waits a while for that.
    pub async fn discard(self) {
        let SlotCreation { mut result, discard } = self;
        // The task may have ended with an error.
        let _ = discard.send(());
        let _ = tokio::time::timeout(DISCARD_WAIT, async { while result.changed().await.is_ok() {} }).await;
    }
}

fn explain(error: SqlError, name: &str) -> SqlError {
    let error = error.context(format!("creating replication slot \"{name}\" on the publisher"));
    if is_connection_failure(&error) {
        error.hint("The slot may exist. If so, drop it on the publisher.")
    } else {
        error
    }
}

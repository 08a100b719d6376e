//! Outcome keys: a durable record of how a transaction ended, for those that ask for one.
//!
//! | The transaction | Its key gets | When |
//! |---|---|---|
//! | commits writes, or is prepared | [`Outcome::Committed`] | among those writes, so at the same timestamp |
//! | commits without writes | [`Outcome::Committed`] | in another transaction, so that it needs no refresh |
//! | rolls back | [`Outcome::Aborted`] | afterwards, unless its node fails first |
//!
//! Invariant (`outcome_is_final`): the key is written only if it is absent. So anyone may declare the transaction
//! [abandoned](Outcome::Abandoned), which keeps it from committing.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::RetryReason;

use super::{Phase, Transaction, TxnOptions};
use crate::buffer::Condition;
use crate::gateway::Gateway;
use crate::mutation::{self, Mutant};
use crate::{Conflict, Error};

/// How long a rollback waits for its outcome to be written. The write goes on after that.
const ROLLBACK_WAIT: Duration = Duration::from_secs(1);

/// The value of an outcome key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Outcome {
    /// The transaction has committed.
    Committed = b'c',
    /// Its gateway has rolled it back.
    Aborted = b'a',
    /// No gateway claimed it. It may still try to commit, so the key must stay.
    Abandoned = b'x',
}

impl Outcome {
    /// The stored form.
    pub fn encode(self) -> Bytes {
        Bytes::copy_from_slice(&[self as u8])
    }

    /// Reads the stored form.
    pub fn decode(value: &[u8]) -> Option<Self> {
        [Outcome::Committed, Outcome::Aborted, Outcome::Abandoned].into_iter().find(|known| value == [*known as u8])
    }
}

/// A transaction's outcome key, and the write of its rollback.
pub(super) struct OutcomeKey {
    key: Bytes,
    aborting: Option<tokio::sync::oneshot::Receiver<()>>,
}

impl Transaction {
    /// Gives the transaction its outcome key, which no savepoint undoes. Returns the transaction that will write it,
    /// which is the root of a fork. REQUIRES: it has none yet.
    pub fn set_outcome_key(&self, key: Bytes) -> Weak<Transaction> {
        if let Some(root) = self.root() {
            return root.set_outcome_key(key);
        }
        self.state.lock().outcome = Some(Box::new(OutcomeKey { key, aborting: None }));
        self.this.clone()
    }

    /// Whether this gateway may still commit it, or is doing so.
    pub fn may_commit(&self) -> bool {
        matches!(self.state.lock().phase, Phase::Active | Phase::Committing)
    }

    fn outcome_key(&self) -> Option<Bytes> {
        self.state.lock().outcome.as_ref().map(|outcome| outcome.key.clone())
    }

    /// Adds the outcome to the writes that are about to commit. Returns whether there is one.
    pub(super) fn buffer_outcome(&self) -> Result<bool, Error> {
        let Some(key) = self.outcome_key() else { return Ok(false) };

        // Outcome keys are adjacent, so their range would otherwise get all the records too.
        self.state.lock().choose_anchor();
        self.insert_outcome(key, Outcome::Committed).map(|()| true)
    }

    fn insert_outcome(&self, key: Bytes, outcome: Outcome) -> Result<(), Error> {
        let expects_absent = !mutation::is(Mutant::OutcomeOverwritten);
        self.buffer(key, Some(outcome.encode()), Condition { expects_absent, ..Condition::default() }).map(drop)
    }

    /// Writes the outcome of a commit without writes.
    pub(super) async fn write_outcome_apart(&self) -> Result<(), Error> {
        let Some(key) = self.outcome_key() else { return Ok(()) };
        write_alone(self.gateway.clone(), key, Outcome::Committed).await
    }

    /// Starts to write the outcome of a rollback.
    pub(super) fn start_aborting(&self) {
        let Some(key) = self.outcome_key() else { return };
        let (done, aborting) = tokio::sync::oneshot::channel();
        self.state.lock().outcome = Some(Box::new(OutcomeKey { key: key.clone(), aborting: Some(aborting) }));

        let gateway = self.gateway.clone();
        self.gateway.tasks.spawn("write the outcome of a rollback", async move {
            if let Err(error) = write_alone(gateway, key, Outcome::Aborted).await {
                tracing::debug!(%error, "failed to write the outcome of a rollback");
            }
            let _ = done.send(());
        });
    }

    pub(super) async fn wait_for_aborting(&self) {
        let aborting = self.state.lock().outcome.as_mut().and_then(|outcome| outcome.aborting.take());
        if let Some(aborting) = aborting {
            let _ = Box::pin(tokio::time::timeout(ROLLBACK_WAIT, aborting)).await;
        }
    }

    /// Turns the refusal of the outcome's write into a request to retry.
    pub(super) fn explain_outcome(&self, error: Error) -> Error {
        if !matches!(&error, Error::KeyExists(key) if Some(key) == self.outcome_key().as_ref()) {
            return error;
        }
        let message = "its node was silent for too long, and its transaction ID was declared aborted".to_owned();
        Error::Retry(Box::new(Conflict { reason: RetryReason::Aborted, message, ..Conflict::pushed(Timestamp::MIN) }))
    }
}

/// Boxed, because a commit is part of it and it is part of a commit.
fn write_alone(
    gateway: Arc<Gateway>,
    key: Bytes,
    outcome: Outcome,
) -> futures::future::BoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        let lock_timeout = Some(gateway.settings.request_timeout);
        // No commit wait: a snapshot that misses this outcome only counts the transaction as running a little longer.
        let writer = Transaction::start(gateway, TxnOptions { relaxed: true, lock_timeout, ..TxnOptions::default() })?;
        writer.insert_outcome(key, outcome)?;
        writer.commit().await.map(drop)
    })
}

//! Collects messages into batches, delivers those in order, and stores how far the sink has acknowledged them.

use std::time::Duration;

use sql_backup::Node;
use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_jobs::Job;
use sql_slots::Claim;
use tokio::time::{Instant, sleep};

use crate::access;
use crate::definition::Definition;
use crate::mutation::{self, Mutant};
use crate::sink::{Batch, Sink};
use crate::state::{Position, State};

/// Bounds the duplicates after a restart.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// The same when only the high-water mark has advanced.
const IDLE_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);

/// While more input is ready, a batch may grow at least this long.
const BUSY_BATCH_INTERVAL: Duration = Duration::from_millis(250);

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// The output of one attempt of a job. It holds at most one batch.
pub(crate) struct Delivery<'a> {
    node: &'a Node,
    job: &'a Job,
    definition: &'a Definition,
    claim: &'a Claim,
    sink: Sink<'a>,
    /// The messages of the open batch.
    pub lines: Vec<u8>,
    /// The position after those messages.
    pub position: Position,
    /// When the open batch got its first message.
    opened_at: Option<Instant>,
    acknowledged: State,
    closed_batches: u64,
    acknowledged_batches: u64,
    /// Used only by [`Mutant::RetryOvertakes`].
    postponed: Option<Batch>,
    checkpoint_at: Instant,
    checkpoint_messages: u64,
}

impl<'a> Delivery<'a> {
    pub fn new(
        node: &'a Node,
        job: &'a Job,
        definition: &'a Definition,
        claim: &'a Claim,
        state: State,
    ) -> Result<Self, SqlError> {
        Ok(Delivery {
            node,
            job,
            definition,
            claim,
            sink: Sink::new(node, definition, job, &state.start)?,
            lines: Vec::new(),
            position: state.position.clone(),
            opened_at: None,
            closed_batches: 0,
            acknowledged_batches: 0,
            postponed: None,
            checkpoint_at: Instant::now(),
            checkpoint_messages: state.position.messages,
            acknowledged: state,
        })
    }

    /// Sends the open batch and makes a checkpoint, if they are due. `is_idle` says that no more input is ready.
    /// REQUIRES: `position` describes `lines`.
    pub async fn advance(&mut self, is_idle: bool) -> Result<(), SqlError> {
        if self.lines.is_empty() || self.is_batch_due(is_idle) {
            self.flush().await?;
        }

        let has_delivered = self.acknowledged.position.messages > self.checkpoint_messages;
        let interval = if has_delivered { CHECKPOINT_INTERVAL } else { IDLE_CHECKPOINT_INTERVAL };
        if self.checkpoint_at.elapsed() >= interval {
            access::check(self.node, self.definition, self.job.owner()).await?;
            self.checkpoint().await?;
        }
        Ok(())
    }

    /// Returns when the sink has acknowledged everything up to `position`.
    pub async fn flush(&mut self) -> Result<(), SqlError> {
        if !self.lines.is_empty() {
            let batch = Batch { number: self.closed_batches, lines: std::mem::take(&mut self.lines).into() };
            self.closed_batches += 1;
            self.opened_at = None;

            let overtaken = self.postponed.take();
            for batch in [batch].into_iter().chain(overtaken) {
                Box::pin(self.deliver(batch)).await?;
            }
        }
        self.acknowledged.position.clone_from(&self.position);
        Ok(())
    }

    /// Stores the acknowledged position, and lets the slot release the changes before it.
    pub async fn checkpoint(&mut self) -> Result<(), SqlError> {
        let state = &self.acknowledged;
        self.job.checkpoint(|progress| state.store(progress)).await?;
        self.claim.confirm(Lsn(state.position.resume_lsn)).await?;

        self.checkpoint_at = Instant::now();
        self.checkpoint_messages = state.position.messages;
        Ok(())
    }

    fn is_batch_due(&mut self, is_idle: bool) -> bool {
        let Definition { batch_messages, batch_bytes, batch_interval_ms, .. } = *self.definition;
        let messages = self.position.messages - self.acknowledged.position.messages;
        let interval = Duration::from_millis(batch_interval_ms);
        let age = self.opened_at.get_or_insert_with(Instant::now).elapsed();

        messages >= batch_messages
            || self.lines.len() as u64 >= batch_bytes
            || (age >= interval && (is_idle || age >= BUSY_BATCH_INTERVAL))
    }

    /// Retries for as long as it takes. Even a refusal may end, when the receiver or the credentials are repaired.
    async fn deliver(&mut self, batch: Batch) -> Result<(), SqlError> {
        let mut backoff = BACKOFF_MIN;
        loop {
            access::check(self.node, self.definition, self.job.owner()).await?;
            let error = match self.sink.send(&batch).await {
                Ok(()) => break,
                Err(error) if error.code == code::PROGRAM_LIMIT_EXCEEDED => return Err(error),
                Err(error) => error,
            };
            if mutation::is(Mutant::RetryOvertakes) {
                self.postponed = Some(batch);
                return Ok(());
            }

            if self.acknowledged.error.replace(error.message.clone()).is_none() {
                tracing::info!(job = %self.job.id(), %error, "a changefeed's sink failed; retrying");
            }
            // It shows the error, renews the scan's protected timestamp, and notices a lost slot.
            if self.checkpoint_at.elapsed() >= CHECKPOINT_INTERVAL {
                self.checkpoint().await?;
            }
            sleep(backoff).await;
            backoff = BACKOFF_MAX.min(2 * backoff);
        }

        assert!(batch.number == self.acknowledged_batches, "sink_keeps_order: batch {} is out of order", batch.number);
        self.acknowledged_batches += 1;
        self.acknowledged.error = None;
        Ok(())
    }
}

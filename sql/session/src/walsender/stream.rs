//! Streams a slot's changes to one consumer.
//!
//! ```text
//!   decoder task: Reader ─▶ Plugin ─▶ one batch ─▶ connection ─▶ consumer
//!   confirmer task: Claim::confirm ◀─ the newest flush position ◀─┘
//! ```
//!
//! The decoder waits while the connection takes no batch, so memory does not depend on a transaction's size.
//!
//! Invariant (`keepalive_is_behind_unsent`): no transaction commits below a position that an earlier batch has
//! announced. Consumers confirm such positions, and would lose that transaction when they reconnect.

use std::sync::Arc;
use std::time::Duration;

use clock::TimeSlice;
use sql_catalog::pg_catalog::Context;
use sql_changes::Lsn;
use sql_context::memory::{ClientMemory, Hold};
use sql_context::{CancelToken, SessionBase};
use sql_decoding::{Output, Plugin, PluginOption};
use sql_error::SqlError;
use sql_slots::{Claim, Event, Reader};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::progress::{Feedback, Progress, Sample};
use crate::mutation::{self, Mutant};
use crate::shared::{Shared, view_of};

/// A batch ends at the first event that reaches either limit.
const BATCH_BYTES: usize = 64 << 10;
const BATCH_DURATION: Duration = Duration::from_millis(100);
/// The pause between two confirmations, each of which costs a consensus round.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(250);

/// Messages for a consumer.
#[derive(Debug, Default)]
pub struct ChangeBatch {
    /// In order. There are none if only the position has advanced, or the session has a warning.
    pub outputs: Vec<Output>,
    /// The log has nothing more for now.
    pub is_caught_up: bool,
    position: u64,
    last_commit: Option<Sample>,
}

/// A running `START_REPLICATION`. Call [`ChangeStream::finish`] to end it.
pub struct ChangeStream {
    shared: Arc<Shared>,
    claim: Arc<Claim>,
    batches: mpsc::Receiver<Result<ChangeBatch, SqlError>>,
    decoder: JoinHandle<()>,
    flushed: watch::Sender<Lsn>,
    /// `None` once it has failed.
    confirmer: Option<JoinHandle<Result<(), SqlError>>>,
    ending: CancelToken,
    progress: Progress,
    /// Counts the messages in the connection's buffer.
    buffered: Vec<Hold>,
    timeout: Option<Duration>,
}

impl ChangeStream {
    pub(crate) fn start(
        shared: &Arc<Shared>,
        settings: &Arc<SessionBase>,
        memory: &ClientMemory,
        claim: &Arc<Claim>,
        start: Lsn,
        options: &[PluginOption],
    ) -> Result<Self, SqlError> {
        let slot = claim.slot();
        let context = context_of(shared, settings);
        let plugin = sql_decoding::open(&slot.plugin, options, &context, memory)?;
        let reader = claim.read(start);
        let progress = Progress::start(settings.activity.clone(), reader.position().0);

        let (sender, batches) = mpsc::channel(1);
        let decoder = Decoder { shared: shared.clone(), reader, plugin, context, announced: None };
        let (flushed, updates) = watch::channel(slot.confirmed);
        let ending = CancelToken::new();
        let confirmer = confirm(claim.clone(), updates, ending.clone());
        let timeout_ms = settings.settings.integer("wal_sender_timeout").filter(|ms| *ms > 0);
        Ok(ChangeStream {
            shared: shared.clone(),
            claim: claim.clone(),
            batches,
            decoder: shared.tasks.spawn("decode changes", decoder.run(sender)),
            flushed,
            confirmer: Some(shared.tasks.spawn("confirm changes", confirmer)),
            ending,
            progress,
            buffered: Vec::new(),
            timeout: timeout_ms.map(|ms| Duration::from_millis(ms as u64)),
        })
    }

    /// The next batch, which counts as sent. Without `has_room` it waits only for an error. Cancel safe.
    ///
    /// # Errors
    /// When the slot is lost or taken over, or a change cannot be read or decoded.
    pub async fn next(&mut self, has_room: bool) -> Result<ChangeBatch, SqlError> {
        if has_room {
            self.buffered.clear();
        }

        let confirmer = self.confirmer.as_mut().ok_or_else(stopped)?;
        let mut batch = tokio::select! {
            biased;
            result = confirmer => {
                self.confirmer = None;
                return Err(result.ok().and_then(Result::err).unwrap_or_else(stopped));
            }
            batch = self.batches.recv(), if has_room => batch.ok_or_else(stopped)??,
        };
        self.buffered.extend(batch.outputs.iter_mut().filter_map(|output| output.memory.take()));
        self.progress.sent(batch.position, batch.is_caught_up, batch.last_commit);
        Ok(batch)
    }

    /// The position for a keepalive: every transaction that commits below it was in an earlier batch.
    pub fn position(&self) -> u64 {
        self.progress.position()
    }

    /// `wal_sender_timeout`.
    pub fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// Microseconds since the Unix epoch; 0 if the clock cannot tell.
    pub fn now_micros(&self) -> i64 {
        self.shared.database.now().map_or(0, |now| (now.wall_ns / 1_000).cast_signed())
    }

    /// Records a status update. The slot advances to its flush position in the background.
    pub fn receive(&mut self, feedback: Feedback) {
        // A later position may be one of another server, and would make the slot skip unsent changes.
        let flushed = Lsn(feedback.positions[1].min(self.position()));
        if flushed > *self.flushed.borrow() {
            self.flushed.send_replace(flushed);
        }
        self.progress.received(feedback, self.now_micros());
    }

    /// Stores the last flush position, and then releases the slot.
    ///
    /// # Errors
    /// If that position could not be stored.
    pub async fn finish(self) -> Result<(), SqlError> {
        let ChangeStream { claim, batches, decoder, flushed, confirmer, ending, .. } = self;
        drop((batches, flushed));
        ending.cancel();

        // A panic of the decoder was reported by `next`, or no longer matters.
        let _ = decoder.await;
        let confirmed = match confirmer {
            Some(confirmer) => confirmer.await.unwrap_or_else(|_| Err(stopped())),
            None => Ok(()),
        };
        if let Some(claim) = Arc::into_inner(claim) {
            claim.release().await;
        }
        confirmed
    }
}

/// Ends after the last update, once its sender is dropped.
async fn confirm(claim: Arc<Claim>, mut updates: watch::Receiver<Lsn>, ending: CancelToken) -> Result<(), SqlError> {
    while updates.changed().await.is_ok() {
        let flushed = *updates.borrow_and_update();
        claim.confirm(flushed).await?;
        let _ = tokio::time::timeout(CONFIRM_INTERVAL, ending.cancelled()).await;
    }
    Ok(())
}

struct Decoder {
    shared: Arc<Shared>,
    reader: Reader,
    plugin: Box<dyn Plugin>,
    context: Context,
    /// The position of the last batch, and whether it was caught up.
    announced: Option<(u64, bool)>,
}

impl Decoder {
    /// Ends after an error, or when the receiver is dropped.
    async fn run(mut self, batches: mpsc::Sender<Result<ChangeBatch, SqlError>>) {
        tokio::select! {
            biased;
            () = batches.closed() => {}
            error = self.send_batches(&batches) => drop(batches.send(Err(error)).await),
        }
    }

    async fn send_batches(&mut self, batches: &mpsc::Sender<Result<ChangeBatch, SqlError>>) -> SqlError {
        loop {
            let mut batch = ChangeBatch::default();
            self.follow_catalog();
            let result = self.fill(&mut batch).await;

            // The changes before an error are sent too, so that the consumer stops right at it.
            let is_caught_up = batch.is_caught_up;
            let state = Some((batch.position, is_caught_up));
            let has_warnings = !self.context.session.activity.state.lock().warnings.is_empty();
            if std::mem::replace(&mut self.announced, state) != state || !batch.outputs.is_empty() || has_warnings {
                let _ = batches.send(Ok(batch)).await;
            }
            match result {
                Err(error) => return error,
                Ok(()) if is_caught_up => self.reader.wait().await,
                Ok(()) => {}
            }
        }
    }

    async fn fill(&mut self, batch: &mut ChangeBatch) -> Result<(), SqlError> {
        let (begun, mut slice, mut bytes) = (Instant::now(), TimeSlice::begin(), 0);
        batch.position = self.announced.map_or(self.reader.position().0, |(position, _)| position);

        while !batch.is_caught_up && bytes < BATCH_BYTES && begun.elapsed() < BATCH_DURATION {
            match self.reader.next().await? {
                Some(event) => bytes += self.decode(&event, batch)?,
                None => batch.is_caught_up = true,
            }
            batch.position = batch.position.max(self.reader.position().0);
            slice.give_way().await;
        }
        if mutation::is(Mutant::KeepalivePassesUnsent) {
            batch.position = self.shared.slots.sequenced_lsn().await?.0;
        }
        Ok(())
    }

    /// Returns the size of the event's messages.
    fn decode(&mut self, event: &Event, batch: &mut ChangeBatch) -> Result<usize, SqlError> {
        match event {
            Event::Begin(_) => self.follow_catalog(),
            Event::Commit(commit) => {
                assert!(
                    batch.position <= commit.commit_lsn.0,
                    "keepalive_is_behind_unsent: {} was announced before the commit at {}",
                    Lsn(batch.position),
                    commit.commit_lsn
                );
                batch.last_commit = Some((commit.end_lsn.0, (commit.timestamp.wall_ns / 1_000).cast_signed()));
            }
            Event::Entry { .. } => {}
        }

        let before = batch.outputs.len();
        self.plugin.decode(event, &self.context, &mut batch.outputs)?;
        Ok(batch.outputs[before..].iter().map(|output| output.data.len()).sum())
    }

    fn follow_catalog(&mut self) {
        if !Arc::ptr_eq(&self.context.catalog, &self.shared.manager.current()) {
            self.context = context_of(&self.shared, &self.context.session.base);
            self.plugin.follow_catalog(&self.context);
        }
    }
}

fn context_of(shared: &Shared, settings: &Arc<SessionBase>) -> Context {
    let catalog = shared.manager.current();
    Context { session: view_of(settings.clone(), &catalog), catalog }
}

fn stopped() -> SqlError {
    SqlError::internal("a task of the replication stream has stopped")
}

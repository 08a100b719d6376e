//! The rows of a WITH query that is executed apart from its statement.
//!
//! ```text
//!   reader, on any thread ── request ──▶ producer, in the statement's task: writes one more row
//!                it waits ◀── reply ───┘ and waits for the next request
//! ```
//!
//! Invariant: a producer runs only while a reader waits for it, so one part of a statement runs at a time.

use std::sync::Arc;

use futures::TryStreamExt;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use sql_context::Row;
use sql_context::memory::ClientMemory;
use sql_error::SqlError;
use tokio::sync::{mpsc, oneshot};

use crate::KeptRows;

/// The reply says whether a row was added.
type Request = oneshot::Sender<bool>;

/// Rows that are complete, produced on demand, spooled from a query, or streamed to a single reader.
#[derive(Debug)]
pub struct StepRows {
    rows: Mutex<KeptRows>,
    requests: Option<mpsc::UnboundedSender<Request>>,
    stream: Option<tokio::sync::Mutex<Streamed>>,
    spool: Option<tokio::sync::Mutex<Spool>>,
    has_effects: bool,
}

/// The part of a query's result that no reader has reached.
struct Spool {
    /// `None` at the end. An error stays, because a reader that was reading ahead may not report it.
    rest: Result<Option<Batches>, SqlError>,
}

impl std::fmt::Debug for Spool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Spool").finish_non_exhaustive()
    }
}

impl Spool {
    /// Adds batches to `kept` until it has the row at `index`, or the query ends.
    async fn fill(&mut self, kept: &Mutex<KeptRows>, index: usize) -> Result<(), SqlError> {
        let lacks_row = || kept.lock().rows().len() <= index;
        while lacks_row() {
            let Some(rest) = self.rest.as_mut().map_err(|error| error.clone())? else { break };
            match rest.try_next().await {
                Ok(Some(batch)) => {
                    if let Err(error) = batch.into_iter().try_for_each(|row| kept.lock().push(row)) {
                        self.rest = Err(error);
                    }
                }
                ended => self.rest = ended.map(|_| None),
            }
        }
        Ok(())
    }
}

/// It must be fused.
type Batches = BoxStream<'static, Result<Vec<Row>, SqlError>>;

struct Streamed {
    batch: std::vec::IntoIter<Row>,
    rest: Batches,
    next_index: usize,
}

impl std::fmt::Debug for Streamed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Streamed").field("next_index", &self.next_index).finish_non_exhaustive()
    }
}

impl Streamed {
    async fn take(&mut self, index: usize) -> Result<Option<Row>, SqlError> {
        if index != self.next_index {
            return Err(SqlError::internal("streamed rows were read twice"));
        }
        if self.batch.as_slice().is_empty() {
            let Some(batch) = self.rest.try_next().await? else { return Ok(None) };
            self.batch = batch.into_iter();
        }
        self.next_index += 1;
        Ok(self.batch.next())
    }
}

/// The rows of transition tables: those that one command has changed in one table.
#[derive(Debug)]
pub struct TransitionRows {
    pub(crate) old: Arc<StepRows>,
    pub(crate) new: Arc<StepRows>,
}

impl TransitionRows {
    pub(crate) fn new(memory: &ClientMemory) -> Arc<Self> {
        let empty = || StepRows::complete(KeptRows::new(memory));
        Arc::new(TransitionRows { old: empty(), new: empty() })
    }

    pub(crate) fn push(&self, old: Option<Row>, new: Option<Row>) -> Result<(), SqlError> {
        old.into_iter().try_for_each(|row| self.old.rows.lock().push(row))?;
        new.into_iter().try_for_each(|row| self.new.rows.lock().push(row))
    }
}

/// The writing end of rows that are produced on demand.
#[derive(Debug)]
pub(crate) struct StepProducer {
    step: Arc<StepRows>,
    requests: mpsc::UnboundedReceiver<Request>,
    current: Option<Request>,
}

impl StepRows {
    fn new(rows: KeptRows) -> Self {
        StepRows { rows: Mutex::new(rows), requests: None, stream: None, spool: None, has_effects: false }
    }

    /// Whether reading another row may cause side effects that would not happen otherwise.
    pub(crate) fn has_effects(&self) -> bool {
        self.has_effects
    }

    /// Rows that are read once, in order, and not kept.
    pub(crate) fn streamed(rows: Batches, memory: &ClientMemory) -> Arc<Self> {
        let stream = Streamed { batch: Vec::new().into_iter(), rest: rows, next_index: 0 };
        Arc::new(StepRows { stream: Some(stream.into()), ..Self::new(KeptRows::new(memory)) })
    }

    /// Rows that are computed when a reader first reaches them, and kept for the other readers.
    pub(crate) fn spooled(rows: Batches, has_effects: bool, memory: &ClientMemory) -> Arc<Self> {
        let spool = Some(Spool { rest: Ok(Some(rows)) }.into());
        Arc::new(StepRows { spool, has_effects, ..Self::new(KeptRows::new(memory)) })
    }

    /// Computes all rows. After an error, readers still get the rows before it.
    pub(crate) async fn read_ahead(&self) -> Result<(), SqlError> {
        self.get(usize::MAX).await.map(drop)
    }

    pub(crate) fn is_streamed(&self) -> bool {
        self.stream.is_some()
    }

    pub(crate) fn complete(rows: KeptRows) -> Arc<Self> {
        Arc::new(Self::new(rows))
    }

    pub(crate) fn on_demand(has_effects: bool, memory: &ClientMemory) -> (Arc<Self>, StepProducer) {
        let (sender, requests) = mpsc::unbounded_channel();
        let step = Arc::new(StepRows { requests: Some(sender), has_effects, ..Self::new(KeptRows::new(memory)) });
        (step.clone(), StepProducer { step, requests, current: None })
    }

    pub(crate) fn is_on_demand(&self) -> bool {
        self.requests.is_some()
    }

    /// The row at an index, or `None` past the end.
    pub(crate) async fn get(&self, index: usize) -> Result<Option<Row>, SqlError> {
        if let Some(stream) = &self.stream {
            return stream.lock().await.take(index).await;
        }
        if let Some(spool) = self.spool.as_ref().filter(|_| self.rows.lock().rows().len() <= index) {
            spool.lock().await.fill(&self.rows, index).await?;
        }
        loop {
            let row = self.rows.lock().rows().get(index).cloned();
            if row.is_some() || !self.advance().await? {
                return Ok(row);
            }
        }
    }

    /// Has one more row produced. Returns false at the end.
    pub(crate) async fn advance(&self) -> Result<bool, SqlError> {
        let Some(requests) = &self.requests else { return Ok(false) };
        let (request, reply) = oneshot::channel();

        // The producer is gone only if the statement has ended.
        requests.send(request).map_err(|_| SqlError::cancelled())?;
        reply.await.map_err(|_| SqlError::cancelled())
    }
}

impl StepProducer {
    pub async fn wait_for_request(&mut self) {
        self.current = self.requests.recv().await;
    }

    /// Hands over a row, and waits until the next one is needed.
    pub async fn push(&mut self, row: Row) -> Result<(), SqlError> {
        self.step.rows.lock().push(row)?;
        self.reply(true).await;
        Ok(())
    }

    /// Tells every reader from now on that there are no more rows. Runs until it is dropped.
    pub async fn finish(&mut self) {
        while self.current.is_some() {
            self.reply(false).await;
        }
    }

    async fn reply(&mut self, has_row: bool) {
        if let Some(request) = self.current.take() {
            // The reader may have been cancelled.
            let _ = request.send(has_row);
        }
        self.wait_for_request().await;
    }
}

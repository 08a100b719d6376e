//! The batches of one partition on their way to another node: a stream of Arrow IPC, which its consumer pulls a piece at a time.
//!
//! ```text
//!   task ─▶ outbox: a piece ahead ◀─ pull 0, 1, 2, … ── consumer
//!                                 ── a piece, which may be empty, and whether it is the last ─▶
//! ```
//!
//! No piece is sent twice, so a pull that is lost, or comes twice, fails the stream.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::buffer::Buffer;
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::writer::StreamWriter;
use bytes::BytesMut;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::MemoryReservation;
use futures::{Stream, TryStreamExt, stream};
use parking_lot::Mutex;
use prost::Message;
use sql_error::SqlError;
use sql_peers::Service;
use tokio::sync::Notify;

use super::shared::{Flow, Piece, Pull, Request, Setup};
use crate::columns::copy_batch;
use crate::engine::from_datafusion;
use crate::executor::Result;
use crate::mutation::{self, Mutant};

const PIECE_BYTES_MAX: usize = 1 << 20;

/// A pull waits for so much, or for the end, so that a short stream takes one round trip.
const PIECE_BYTES_MIN: usize = PIECE_BYTES_MAX / 2;

/// A pull that has waited so long gets a short or empty piece, by which its sender knows that the node lives.
const PULL_WAIT: Duration = Duration::from_secs(1);

/// The producer's end.
#[derive(Default)]
pub(super) struct Outbox {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    bytes: BytesMut,
    end: Option<Result<()>>,
    pulls: u64,
}

impl Outbox {
    /// Puts in all batches, as room is made for them.
    pub async fn fill(&self, mut batches: SendableRecordBatchStream, reservation: MemoryReservation) -> Result<()> {
        let mut writer = StreamWriter::try_new(Vec::new(), &batches.schema()).map_err(SqlError::internal)?;
        while let Some(batch) = batches.try_next().await.map_err(from_datafusion)? {
            writer.write(&batch).map_err(SqlError::internal)?;
            let held_bytes = self.append(writer.get_mut());
            reservation.try_resize(held_bytes).map_err(from_datafusion)?;
            clock::wait_for(&self.changed, || (self.state.lock().bytes.len() < PIECE_BYTES_MAX).then_some(())).await;
        }
        self.append(&mut writer.into_inner().map_err(SqlError::internal)?);
        Ok(())
    }

    /// Returns how many bytes both take.
    fn append(&self, written: &mut Vec<u8>) -> usize {
        let mut state = self.state.lock();
        state.bytes.extend_from_slice(written);
        written.clear();
        self.changed.notify_waiters();
        state.bytes.capacity() + written.capacity()
    }

    /// Says what filling it came to.
    pub fn close(&self, end: Result<()>) {
        self.state.lock().end = Some(end);
        self.changed.notify_waiters();
    }

    /// Answers a pull.
    pub async fn take(&self, sequence: u64) -> Result<Piece> {
        let has_news = || {
            Some(self.state.lock())
                .filter(|state| state.end.is_some() || state.bytes.len() >= PIECE_BYTES_MIN)
                .map(drop)
        };
        _ = tokio::time::timeout(PULL_WAIT, clock::wait_for(&self.changed, has_news)).await;
        let mut state = self.state.lock();
        if sequence != state.pulls {
            return Err(SqlError::internal("a piece was asked for out of turn"));
        }
        state.pulls += 1;
        let is_closed = state.end.clone().transpose()?.is_some();
        let count = state.bytes.len().min(PIECE_BYTES_MAX);
        let bytes = state.bytes.split_to(count).freeze();
        self.changed.notify_waiters();
        Ok(Piece { bytes, is_last: is_closed && state.bytes.is_empty(), ..Piece::default() })
    }
}

/// The consumer's end of a partition of a node's task.
pub(super) fn receive(
    flow: Arc<Flow>,
    node: u64,
    stage: u64,
    partition: u64,
) -> impl Stream<Item = Result<RecordBatch>> {
    decode(move |sequence| pull(flow.clone(), node, Pull { stage, partition, sequence }))
}

async fn pull(flow: Arc<Flow>, node: u64, pull: Pull) -> Result<Piece> {
    let rounds = pull.sequence as u32 + 1;
    let mut piece: Piece = match flow.setup.get().filter(|_| pull.sequence == 0) {
        Some(setup) => {
            let task = clock::wait_for(&flow.tasks_changed, || flow.unsent_tasks.lock().remove(&node)).await;
            let setup = Setup { task: Some(task), ..setup.clone() };
            flow.ask(node, Service::FlowSetup, setup.encode_to_vec().into()).await?
        }
        None => flow.call(node, Request::Pull(pull)).await?,
    };

    if let Some(span) = piece.conflict.take() {
        flow.conflict.get_or_init(|| span);
        return Err(SqlError::internal(format!("node {node}: a scan met a lock or an uncertain row")));
    }
    if let Some(report) = piece.report.take() {
        flow.reports.lock().insert(node, (report, rounds));
    }
    flow.bytes_received.fetch_add(piece.bytes.len() as u64, Ordering::Relaxed);
    Ok(piece)
}

/// The batches of the pieces that `pull` brings by their numbers.
fn decode<P>(pull: impl FnMut(u64) -> P) -> impl Stream<Item = Result<RecordBatch>>
where
    P: Future<Output = Result<Piece>>,
{
    let inbox =
        Inbox { pull, pulls: 0, number: None, decoder: StreamDecoder::new(), bytes: Buffer::default(), is_last: false };
    stream::try_unfold(inbox, |mut inbox| async move { Ok(inbox.next().await?.map(|batch| (batch, inbox))) })
}

struct Inbox<F> {
    pull: F,
    pulls: u64,
    /// Of the flow that sent the first piece.
    number: Option<u64>,
    decoder: StreamDecoder,
    /// What is left of the piece at hand.
    bytes: Buffer,
    is_last: bool,
}

impl<F: FnMut(u64) -> P, P: Future<Output = Result<Piece>>> Inbox<F> {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(batch) = self.decoder.decode(&mut self.bytes).map_err(SqlError::internal)? {
                // Its columns share one buffer, all of which DataFusion would count for each.
                return copy_batch(&batch).map(Some);
            }
            if self.is_last {
                return self.decoder.finish().map(|()| None).map_err(SqlError::internal);
            }
            let piece = match (self.pull)(self.pulls).await {
                Err(_) if mutation::is(Mutant::FailedStreamEnds) => return Ok(None),
                piece => piece?,
            };
            if *self.number.get_or_insert(piece.number) != piece.number {
                return Err(SqlError::internal("a piece came from a flow that a duplicate setup started"));
            }
            (self.pulls, self.bytes, self.is_last) = (self.pulls + 1, piece.bytes.into(), piece.is_last);
        }
    }
}

#[cfg(test)]
mod formats;
#[cfg(test)]
mod tests;

//! A range's data on its way to another node, and its switch into place there.
//!
//! ```text
//!   source   a view of the engine ─▶ chunk {descriptor, entries} ─▶ chunk {entries} …
//!
//!   sink     first chunk: the span is claimed
//!            small: kept in memory ─────────────────────▶ one batch: old out, new in
//!            large, for a replica without data ────────▶ straight into place ([`direct`])
//!            large: \x01 i <range> z d <install> <n>     staged beside the live data, as it came
//!                   \x01 i <range> z m                   mark: from here on the switch rolls forward, crash or not
//!                   old out, new ingested as sorted runs ─▶ record, mark removed ─▶ staging cleared
//!            meanwhile the replica serves nothing, and then reads its bounds and threshold anew
//! ```
//!
//! Invariants: `install_rolls_forward` (a marked install is completed by [`complete_marked`] before its replica starts;
//! an unmarked one leaves nothing but staging to clear); `span_claimed` (data is never installed over the span of another
//! range of the same store: a split that is still to be applied here owns it, or a removal that still clears it);
//! `half_installed_is_unseen` (no request is evaluated from the first byte replaced until the bounds and the threshold that belong
//! to the new data are in force).

use std::sync::Arc;

use async_methods::async_methods;
use bytes::Bytes;
use prost::Message;
use raft_groups::{AppliedState, SnapshotSink, StateMachineError};

use self::direct::DirectInstall;
use super::data::{self, EngineSpan, Steps};
use crate::descriptor::RangeDescriptor;
use crate::engine::{Engine, EngineError, Reader, WriteBatch};
use crate::keys::{self, RangeLocal};
use crate::replica::{RangeState, ReplicaRecord};

mod direct;
#[cfg(test)]
mod formats;
#[cfg(test)]
mod tests;

/// How much is put into place as one sorted run.
const RUN_BYTES: usize = 32 << 20;

/// A piece of a snapshot.
#[derive(Clone, PartialEq, Message)]
struct Chunk {
    /// In the first piece: which range it is.
    #[prost(message, optional, tag = "1")]
    descriptor: Option<RangeDescriptor>,
    /// Engine entries.
    #[prost(message, required, tag = "2")]
    entries: WriteBatch,
}

/// That an install must be completed.
#[derive(Clone, PartialEq, Message)]
struct InstallMark {
    /// Under which name it was staged.
    #[prost(fixed64, tag = "1")]
    install_id: u64,
    /// The replica it is for.
    #[prost(uint64, tag = "2")]
    replica_id: u64,
    /// The range afterwards.
    #[prost(message, required, tag = "3")]
    descriptor: RangeDescriptor,
    /// The range before; its data goes.
    #[prost(message, required, tag = "4")]
    former: RangeDescriptor,
}

fn mark_key(range_id: u64) -> Bytes {
    staging_prefix(range_id, b'm', &[])
}

fn staging_prefix(range_id: u64, kind: u8, rest: &[u8]) -> Bytes {
    [&keys::range_local(range_id, RangeLocal::Staging)[..], &[kind], rest].concat().into()
}

fn staged_span(range_id: u64, install_id: u64) -> EngineSpan {
    let prefix = staging_prefix(range_id, b'd', &install_id.to_be_bytes());
    let end = keys::prefix_end(&prefix);
    (prefix, end)
}

/// A consistent view of a range, read chunk by chunk.
#[derive(Clone)]
pub(super) struct RangeSource {
    reader: Arc<dyn Reader>,
    state: RangeState,
    spans: Vec<EngineSpan>,
    /// Which span, and from where in it; `None` before the first chunk.
    position: Option<(usize, Bytes)>,
}

impl RangeSource {
    /// Opens a view of what the engine holds of the range now.
    ///
    /// # Errors
    /// When the engine fails, or holds no replica of the range.
    pub fn open(engine: &dyn Engine, range_id: u64) -> Result<Self, StateMachineError> {
        let reader: Arc<dyn Reader> = engine.snapshot().into();
        let (_, state) = RangeState::load(&*reader, range_id)
            .map_err(StateMachineError::new)?
            .ok_or_else(|| StateMachineError::new(format!("the store holds no data of range {range_id}")))?;
        let mut spans = vec![data::id_span(range_id)];
        spans.extend(data::key_spans(&state.descriptor));
        Ok(RangeSource { reader, state, spans, position: None })
    }

    /// What the view holds of the log.
    pub fn applied_state(&self) -> AppliedState {
        self.state.applied.clone()
    }

    /// Bytes of the range's keys and values.
    pub fn bytes(&self) -> usize {
        usize::try_from(self.state.stats.total_bytes()).unwrap_or(0)
    }

    /// The next chunk, `None` after the last. Blocks.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, StateMachineError> {
        let is_first = self.position.is_none();
        let (mut span, mut start) = self.position.take().unwrap_or_else(|| (0, self.spans[0].0.clone()));
        let mut chunk = Chunk { descriptor: is_first.then(|| self.state.descriptor.clone()), ..Chunk::default() };
        while let Some((_, end)) = self.spans.get(span) {
            let (entries, next) = data::page(&*self.reader, &start, end).map_err(StateMachineError::new)?;
            entries.into_iter().for_each(|(key, value)| chunk.entries.put(key, value));
            match next {
                Some(next) => {
                    start = next;
                    break;
                }
                None => {
                    span += 1;
                    start = self.spans.get(span).map(|(start, _)| start.clone()).unwrap_or_default();
                }
            }
        }
        self.position = Some((span, start));
        let is_empty = chunk.entries.is_empty() && !is_first;
        Ok((!is_empty).then(|| Bytes::from(chunk.encode_to_vec())))
    }
}

/// What a snapshot takes the place of.
#[derive(Default)]
pub(super) struct Replaced {
    /// The replica's bounds so far, with those of a neighbour that the snapshot has merged; without replicas when it has none.
    pub former: RangeDescriptor,
    /// What is written in one batch with the first step that cannot be undone.
    pub batch: WriteBatch,
}

/// What a sink asks of the store whose replica it is for.
pub(super) trait InstallHost: Send + Sync + 'static {
    /// Claims the span of the data, unless something stands in the way: the sentence says what.
    fn claim(&self, descriptor: &RangeDescriptor) -> Result<(), String>;

    /// Keeps the claimed span for rows that are written before the switch, even if the replica is removed meanwhile. Returns `false`
    /// if the replica has data, or the claim is gone.
    fn reserve(&self, _range_id: u64) -> bool {
        false
    }

    /// Nothing more is written to the reserved span. Unless the snapshot was switched to, the span is to be cleared.
    fn release(&self, _range_id: u64) {}

    /// The data is about to be replaced: from now on nothing is served from it.
    ///
    /// # Errors
    /// When the snapshot has come too late: the words say why.
    fn begin_switch(&self, descriptor: &RangeDescriptor) -> Result<Replaced, String>;

    /// The data is in place.
    ///
    /// # Errors
    /// When it cannot be read.
    fn installed(&self, descriptor: &RangeDescriptor) -> Result<(), StateMachineError>;

    /// The snapshot is given up, and what was staged of it, if anything, is to be cleared.
    fn abandoned(&self, range_id: u64, staged: Option<EngineSpan>);
}

/// A snapshot on its way in.
pub(super) struct RangeSink {
    pub steps: Steps,
    pub host: Arc<dyn InstallHost>,
    /// The replica it is for.
    pub replica_id: u64,
    pub range_id: u64,
    pub install_id: u64,
    /// Bytes kept in memory at most.
    pub batch_bytes: usize,
    pub state: SinkState,
}

/// How far a sink is.
#[derive(Default)]
pub(super) struct SinkState {
    descriptor: Option<RangeDescriptor>,
    kept: WriteBatch,
    kept_bytes: usize,
    direct: Option<DirectInstall>,
    is_staged: bool,
    /// How many pieces it was staged in.
    pieces: u64,
    /// From here on there is no way back.
    is_switching: bool,
}

impl RangeSink {
    /// Moves what is kept in memory to the engine: into place if that is possible, else to the staging area.
    async fn write_kept(&mut self) -> Result<(), StateMachineError> {
        if let Some(descriptor) = &self.state.descriptor
            && !self.state.is_staged
            && self.state.direct.is_none()
            && self.host.reserve(self.range_id)
        {
            let direct =
                DirectInstall::new(self.steps.clone(), self.host.clone(), descriptor.clone(), self.batch_bytes);
            if !direct.begin().await.map_err(StateMachineError::new)? {
                return Err(StateMachineError::refused("the span holds data of no range, which is cleared first"));
            }
            self.state.direct = Some(direct);
        }

        let written = match &mut self.state.direct {
            Some(direct) => {
                self.state.kept_bytes = 0;
                direct.add(std::mem::take(&mut self.state.kept)).await
            }
            None => self.stage().await,
        };
        written.map_err(StateMachineError::new)
    }

    /// Moves what is kept in memory to the staging area.
    async fn stage(&mut self) -> Result<(), EngineError> {
        self.state.is_staged = true;
        self.state.kept_bytes = 0;
        self.state.pieces += 1;
        let (prefix, _) = staged_span(self.range_id, self.install_id);
        let (key, kept) =
            ([&prefix[..], &self.state.pieces.to_be_bytes()].concat(), std::mem::take(&mut self.state.kept));
        if kept.is_empty() {
            return Ok(());
        }
        let put_aside = move |engine: &dyn Engine| {
            let mut batch = WriteBatch::new();
            batch.put(key, kept.encode_to_vec());
            engine.write(batch)
        };
        self.steps.run(put_aside).await
    }

    /// One batch does it all, if both the old and the new data are small.
    async fn install_at_once(
        &mut self,
        descriptor: &RangeDescriptor,
        replaced: &Replaced,
    ) -> Result<bool, EngineError> {
        if self.state.is_staged {
            return Ok(false);
        }
        let mut spans = vec![data::id_span(self.range_id)];
        spans.extend(data::key_spans(&replaced.former));
        spans.extend(data::key_spans(descriptor));
        let old = self.steps.run(move |engine| data::few_keys(&*engine.snapshot(), &spans)).await?;
        let Some(old) = old else { return Ok(false) };
        let mut batch = replaced.batch.clone();
        old.into_iter().for_each(|key| batch.delete(key));
        batch.append(std::mem::take(&mut self.state.kept));
        put_record(self.replica_id, descriptor, &mut batch);
        self.steps.run(move |engine| engine.write(batch)).await?;
        Ok(true)
    }

    async fn install_staged(&mut self, descriptor: &RangeDescriptor, replaced: Replaced) -> Result<(), EngineError> {
        self.stage().await?;
        let mark = InstallMark {
            install_id: self.install_id,
            replica_id: self.replica_id,
            descriptor: descriptor.clone(),
            former: replaced.former,
        };
        let mut batch = replaced.batch;
        batch.put(mark_key(self.range_id), mark.encode_to_vec());
        self.steps.run(move |engine| engine.write(batch)).await?;
        roll_forward(&self.steps, &mark).await
    }
}

impl Drop for RangeSink {
    fn drop(&mut self) {
        if !self.state.is_switching {
            let staged = self.state.is_staged.then(|| staged_span(self.range_id, self.install_id));
            self.host.abandoned(self.range_id, staged);
        }
    }
}

#[async_methods]
impl SnapshotSink for RangeSink {
    async fn write_chunk(&mut self, chunk: Bytes) -> Result<(), StateMachineError> {
        let chunk = Chunk::decode(chunk).map_err(StateMachineError::refused)?;
        if let Some(descriptor) = chunk.descriptor {
            if descriptor.range_id != self.range_id {
                return Err(StateMachineError::refused("the snapshot is of another range"));
            }
            self.host.claim(&descriptor).map_err(StateMachineError::refused)?;
            self.state.descriptor = Some(descriptor);
        }
        self.state.kept_bytes += chunk.entries.size_bytes();
        self.state.kept.append(chunk.entries);
        if self.state.kept_bytes > self.batch_bytes || self.state.direct.is_some() {
            self.write_kept().await?;
        }
        Ok(())
    }

    async fn prepare(&mut self) -> Result<(), StateMachineError> {
        if self.state.descriptor.is_none() {
            return Err(StateMachineError::refused("the snapshot names no range"));
        }
        if let Some(direct) = &mut self.state.direct {
            direct.flush().await.map_err(StateMachineError::new)?;
        } else if self.state.is_staged {
            self.stage().await.map_err(StateMachineError::new)?;
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>) -> Result<(), StateMachineError> {
        let Some(descriptor) = self.state.descriptor.take() else {
            return Err(StateMachineError::refused("the snapshot names no range"));
        };
        let replaced = self.host.begin_switch(&descriptor).map_err(StateMachineError::refused)?;
        self.state.is_switching = true;
        if let Some(direct) = self.state.direct.take() {
            direct.finish(self.replica_id, replaced.batch).await.map_err(StateMachineError::new)?;
        } else if !self.install_at_once(&descriptor, &replaced).await.map_err(StateMachineError::new)? {
            self.install_staged(&descriptor, replaced).await.map_err(StateMachineError::new)?;
        }
        self.steps.sync().await.map_err(StateMachineError::new)?;
        self.host.installed(&descriptor)
    }
}

/// Says that this store holds this replica of the range.
pub(super) fn put_record(replica_id: u64, descriptor: &RangeDescriptor, batch: &mut WriteBatch) {
    let record = ReplicaRecord { replica_id, descriptor: descriptor.clone() };
    batch.put(keys::range_local(descriptor.range_id, RangeLocal::Replica), record.encode_to_vec());
}

/// Puts a marked install into place. Doing it twice is doing it once, until the mark is gone.
async fn roll_forward(steps: &Steps, mark: &InstallMark) -> Result<(), EngineError> {
    let range_id = mark.descriptor.range_id;
    let mut spans = vec![data::id_span(range_id)];
    spans.extend(data::key_spans(&mark.former));
    spans.extend(data::key_spans(&mark.descriptor));
    steps.clear(&spans).await?;
    let (prefix, end) = staged_span(range_id, mark.install_id);
    let mut next = Some(prefix.clone());
    while let Some(start) = next {
        let (prefix, end) = (prefix.clone(), end.clone());
        let put_into_place = move |engine: &dyn Engine| {
            let (batch, next) = staged_run(&*engine.snapshot(), prefix.len(), &start, &end)?;
            engine.ingest(&batch.sorted()).map(|()| next)
        };
        next = steps.run(put_into_place).await?;
    }
    let mut batch = WriteBatch::new();
    put_record(mark.replica_id, &mark.descriptor, &mut batch);
    batch.delete(mark_key(range_id));
    steps.run(move |engine| engine.write(batch)).await?;
    steps.clear_all(&[(prefix, end)]).await
}

/// Whether a snapshot of the range is half-way in place: what the engine holds of it is neither the old data nor the new.
///
/// # Errors
/// When the engine fails.
pub fn is_half_installed(reader: &dyn Reader, range_id: u64) -> Result<bool, EngineError> {
    Ok(reader.get(&mark_key(range_id))?.is_some())
}

/// The entries of the staged pieces from `start` on, up to a run's worth; and where to go on, `None` at the end.
fn staged_run(
    reader: &dyn Reader,
    prefix_len: usize,
    start: &[u8],
    end: &[u8],
) -> Result<(WriteBatch, Option<Bytes>), EngineError> {
    let (mut cursor, mut run, mut bytes) = (reader.cursor(start, end, false), WriteBatch::new(), 0);
    while cursor.advance()? {
        if bytes >= RUN_BYTES {
            return Ok((run, Some(Bytes::copy_from_slice(cursor.key()))));
        }
        bytes += cursor.value().len();
        match &cursor.key()[prefix_len..] {
            [0, ..] => run
                .merge(cursor.value_bytes())
                .map_err(|error| EngineError::Corrupt(format!("a staged piece: {error}")))?,
            // An earlier version has staged each entry under its own key.
            key => run.put(key.to_vec(), cursor.value_bytes()),
        }
    }
    Ok((run, None))
}

/// At start: completes the marked install of a range, if there is one, and clears what others left in staging.
///
/// # Errors
/// When the engine fails; the replica must not start then.
pub(super) async fn complete_marked(steps: &Steps, range_id: u64) -> Result<(), EngineError> {
    let staging = keys::range_local(range_id, RangeLocal::Staging);
    if !steps.engine.snapshot().cursor(&staging, &keys::prefix_end(&staging), false).advance()? {
        return Ok(());
    }
    let marked = steps.engine.snapshot().get(&mark_key(range_id))?;
    if let Some(bytes) = marked {
        let mark = InstallMark::decode(bytes)
            .map_err(|error| EngineError::Corrupt(format!("install mark of range {range_id}: {error}")))?;
        roll_forward(steps, &mark).await?;
        steps.sync().await?;
    }
    let prefix = staging_prefix(range_id, b'd', &[]);
    let end = keys::prefix_end(&prefix);
    steps.clear_all(&[(prefix, end)]).await
}

//! A write-back buffer in front of an engine: of many writes to one key, the engine gets the last.
//!
//! ```text
//!   small batches ─▶ buffer ── full, a sync, or a large batch ──▶ one sorted batch ─▶ engine
//!   a reader = the buffer up to its last batch ⊕ the engine's snapshot from when the buffer was empty
//! ```
//!
//! Most of what replicas write is replaced within moments: applied positions, statistics, intents, staging records. A log-structured merge
//! tree would journal, insert and flush each of them, and have cursors step over them.
//!
//! The buffer is lost with the process, and the Raft log has it applied again. It goes to the engine as one batch, so `batch_atomic` and
//! `prefix_survives` hold as they do there.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use kv_engine::{SpanSizes, longer_keys};
use parking_lot::{Mutex, RwLock};

use super::merged::merged;
use super::{Cursor, Engine, EngineError, EngineStats, Head, Reader, Run, WriteBatch, WriteOp};

/// What a write takes in the buffer beside its key and value.
const WRITE_BYTES: usize = 100;

/// A batch that would take more than this part of the buffer goes past it.
const BUFFERED_PART: usize = 4;

/// See the module. REQUIRES: nothing is written past it.
pub struct BufferedEngine<E> {
    /// What a new reader gets. Dropped before the engine that it reads.
    newest: Mutex<BufferedReader>,
    /// Held by whoever writes to the buffer or empties it. Readers never take it.
    fill: Mutex<Fill>,
    capacity_bytes: usize,
    engine: E,
}

#[derive(Default)]
struct Fill {
    bytes: usize,
    /// The engine may have lost a batch: none may follow it.
    has_failed: bool,
}

struct Buffer {
    writes: RwLock<Writes>,
    below: Box<dyn Reader>,
}

#[derive(Default)]
struct Writes {
    /// Oldest first.
    all: Vec<Write>,
    /// Where the last write to each key is among them.
    last: BTreeMap<Bytes, usize>,
}

struct Write {
    value: Option<Bytes>,
    /// The write before it to its key.
    previous: Option<usize>,
}

impl Writes {
    /// The write that stood in the place of this one when there were only so many.
    fn as_of(&self, mut at: usize, seen: usize) -> Option<&Write> {
        while at >= seen {
            at = self.all[at].previous?;
        }
        Some(&self.all[at])
    }
}

impl<E: Engine> BufferedEngine<E> {
    /// Buffers about so many bytes.
    pub fn new(engine: E, capacity_bytes: usize) -> Self {
        BufferedEngine {
            newest: Mutex::new(BufferedReader::of(&engine)),
            fill: Mutex::default(),
            capacity_bytes,
            engine,
        }
    }

    /// Hands the buffer to the engine, and begins an empty one on all that the engine holds then.
    fn flush(&self, fill: &mut Fill) -> Result<(), EngineError> {
        fill.check()?;
        let buffer = self.newest.lock().buffer.clone();
        let writes = buffer.writes.read();
        let last = |(key, at): (&Bytes, &usize)| WriteOp { key: key.clone(), value: writes.all[*at].value.clone() };
        let batch = WriteBatch { ops: writes.last.iter().map(last).collect() };
        if !batch.is_empty() {
            self.engine.write(batch).inspect_err(|_| fill.has_failed = true)?;
        }
        *self.newest.lock() = BufferedReader::of(&self.engine);
        fill.bytes = 0;
        Ok(())
    }

    /// Changes the engine itself, after all that was written so far. Small batches do not wait for it.
    fn bypass(&self, change: impl FnOnce(&E) -> Result<(), EngineError>) -> Result<(), EngineError> {
        self.flush(&mut self.fill.lock())?;
        change(&self.engine).inspect_err(|_| self.fill.lock().has_failed = true)?;
        self.flush(&mut self.fill.lock())
    }
}

impl Fill {
    fn check(&self) -> Result<(), EngineError> {
        if self.has_failed { Err(EngineError::Storage("an earlier write has failed".into())) } else { Ok(()) }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the engine does")]
impl<E: Engine> Engine for BufferedEngine<E> {
    fn snapshot(&self) -> Box<dyn Reader> {
        Box::new(self.newest.lock().clone())
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let bytes = batch.size_bytes() + batch.len() * WRITE_BYTES;
        if bytes > self.capacity_bytes / BUFFERED_PART {
            return self.bypass(|engine| engine.write(batch));
        }
        let mut fill = self.fill.lock();
        fill.check()?;
        if fill.bytes >= self.capacity_bytes {
            self.flush(&mut fill)?;
        }
        fill.bytes += bytes;
        let buffer = self.newest.lock().buffer.clone();
        let Writes { all, last } = &mut *buffer.writes.write();
        for WriteOp { key, value } in batch.ops {
            all.push(Write { value, previous: last.insert(key, all.len()) });
        }
        self.newest.lock().seen = all.len();
        Ok(())
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        self.bypass(|engine| engine.ingest(run))
    }

    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        self.bypass(|engine| engine.drop_tables(start, end))
    }

    fn is_behind(&self) -> bool {
        self.engine.is_behind()
    }

    fn has_backlog(&self) -> bool {
        self.engine.has_backlog()
    }

    fn is_prompt(&self) -> bool {
        self.fill.try_lock().is_some_and(|fill| fill.bytes < self.capacity_bytes) && self.engine.is_prompt()
    }

    /// Also lets go of the engine's snapshot, which would keep old files on a node where nothing is written.
    fn compact_if_due(&self, has_room: bool) -> Result<(), EngineError> {
        if has_room {
            self.flush(&mut self.fill.lock())?;
        }
        self.engine.compact_if_due(has_room)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.flush(&mut self.fill.lock())?;
        self.engine.sync().inspect_err(|_| self.fill.lock().has_failed = true)
    }

    fn probe(&self) -> Result<(), EngineError> {
        self.engine.probe()
    }

    fn note_garbage(&self, start: &[u8], end: &[u8], bytes: u64) {
        self.engine.note_garbage(start, end, bytes);
    }

    fn stats(&self) -> EngineStats {
        self.engine.stats()
    }
}

#[derive(Clone)]
struct BufferedReader {
    buffer: Arc<Buffer>,
    /// How many of its writes there were.
    seen: usize,
}

impl BufferedReader {
    fn of(engine: &impl Engine) -> Self {
        BufferedReader { buffer: Arc::new(Buffer { writes: RwLock::default(), below: engine.snapshot() }), seen: 0 }
    }

    /// The first or the last write that it sees between two bounds.
    fn outermost(&self, bounds: (Bound<&[u8]>, Bound<&[u8]>), reverse: bool) -> Option<WriteOp> {
        let writes = self.buffer.writes.read();
        let mut seen = writes.last.range::<[u8], _>(bounds).filter_map(|(key, at)| {
            writes.as_of(*at, self.seen).map(|write| WriteOp { key: key.clone(), value: write.value.clone() })
        });
        if reverse { seen.next_back() } else { seen.next() }
    }
}

impl Reader for BufferedReader {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let writes = self.buffer.writes.read();
        if let Some(write) = writes.last.get(key).and_then(|at| writes.as_of(*at, self.seen)) {
            return Ok(write.value.clone());
        }
        drop(writes);
        self.buffer.below.get(key)
    }

    fn head(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        let (_, end) = longer_keys(prefix);
        match self.outermost((Bound::Included(prefix), Bound::Excluded(&end)), false) {
            None => self.buffer.below.head(prefix),
            Some(_) => Head::read(self, prefix),
        }
    }

    fn span_sizes(&self, start: &[u8], end: &[u8]) -> Result<SpanSizes<'_>, EngineError> {
        self.buffer.below.span_sizes(start, end)
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        let below = self.buffer.below.cursor(start, end, reverse);
        if !end.is_empty() && start >= end {
            return below;
        }
        let (start, end) =
            (Bound::Included(start), if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(end) });
        let Some(first) = self.outermost((start, end), reverse) else { return below };
        let far = if reverse { start } else { end }.map(<[u8]>::to_vec);
        // Sought anew at each step, so that a cursor holds no lock.
        let above = std::iter::successors(Some(first), move |last| {
            let (near, far) = (Bound::Excluded(&last.key[..]), far.as_ref().map(Vec::as_slice));
            self.outermost(if reverse { (far, near) } else { (near, far) }, reverse)
        });
        merged(below, above, reverse)
    }
}

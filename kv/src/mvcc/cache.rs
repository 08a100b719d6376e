//! The row cache: the intent, the newest version and the replicated locks of the keys that were asked for lately, in front of an engine.
//!
//! ```text
//!   reader    notes how many writes have ended ─▶ takes the engine's snapshot ─▶ may use entries that were last changed by those
//!   writer    hides the entries of its keys, and changes them ─▶ writes the engine ─▶ ends, as the next one ─▶ shows them again
//! ```
//!
//! An entry that shows has not been written since, so every reader that came after it would find the same in its snapshot. What a
//! reader had to look up is entered only if no write to its shard has been under way since that reader came:
//!
//! ```text
//!   snapshot ─▶ the key is written, and has no entry to change ─▶ the reader enters what it saw ─▶ all who follow read the past
//! ```
//!
//! Only readers add keys, so followers keep next to nothing. Scans use it only for the keys that the live-key index lists, which
//! this engine also tells of every write.
//!
//! Invariant: `cache_is_coherent` (a reader gets what its snapshot holds). Source: RocksDB's row cache; S3-FIFO decides what stays.

#[cfg(test)]
mod tests;

use std::any::Any;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use foldhash::fast::FixedState;
use kv_engine::SpanSizes;
use parking_lot::Mutex;
use quick_cache::unsync::{Cache, DefaultLifecycle};

use super::key;
use crate::engine::{Cursor, Engine, EngineError, EngineStats, Head, Reader, Run, WriteBatch, WriteOp};
use crate::keys;
use crate::live_index::{LiveIndex, LiveView, PendingWrite, Tuning};
use crate::mutation::{self, Mutant};

/// As many as a word has bits, so that a set of them is one.
const SHARDS: usize = u64::BITS as usize;

/// A key with its values is not kept if it takes more.
const KEPT_BYTES_MAX: usize = 4 << 10;

/// What an entry takes beside its key and values.
const ENTRY_BYTES: usize = 200;

/// The keys of a smaller run are looked up one by one, which takes less than a walk over a full cache and keeps the entries between them.
const SMALL_RUN_BYTES: usize = 1 << 20;

/// An engine whose readers answer [`Reader::head`] from memory where they can. REQUIRES: nothing is written past it.
pub struct CachedEngine {
    engine: Arc<dyn Engine>,
    cache: Arc<RowCache>,
}

struct RowCache {
    shards: [Mutex<Shard>; SHARDS],
    hasher: FixedState,
    /// How many writes have begun, and how many have ended.
    begun: AtomicU64,
    ended: AtomicU64,
    live: LiveIndex,
}

struct Shard {
    entries: Cache<Box<[u8]>, Entry, EntryBytes, FixedState>,
    /// How many writes to its keys are under way, and as which the last has ended.
    writers: u32,
    written: u64,
}

struct Entry {
    head: Head,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// For readers that came after so many writes had ended.
    Shown(u64),
    /// By the write that began as this one.
    Hidden(u64),
}

#[derive(Clone)]
struct EntryBytes;

impl quick_cache::Weighter<Box<[u8]>, Entry> for EntryBytes {
    fn weight(&self, prefix: &Box<[u8]>, entry: &Entry) -> u64 {
        (ENTRY_BYTES + prefix.len() + size_of_values(&entry.head)) as u64
    }
}

fn size_of_values(Head { own, first }: &Head) -> usize {
    own.as_ref().map_or(0, Bytes::len) + first.as_ref().map_or(0, |(_, value)| value.len())
}

/// A write between its beginning and its end.
struct Write {
    number: u64,
    /// The shards that it writes to, a bit each.
    shards: u64,
    hidden: Vec<(usize, Bytes)>,
}

impl CachedEngine {
    /// Keeps about so many bytes of rows, and half as many for the live-key index. The seed is that of its hashes.
    pub fn new(engine: Arc<dyn Engine>, bytes: u64, seed: u64) -> Self {
        CachedEngine::tuned(engine, bytes, seed, Tuning::DEFAULT)
    }

    /// The same with other thresholds for the live-key index.
    pub(crate) fn tuned(engine: Arc<dyn Engine>, bytes: u64, seed: u64, tuning: Tuning) -> Self {
        let live = LiveIndex::new(bytes as usize / 2, tuning);
        let shard = |_| {
            let (bytes, hasher) = (bytes / SHARDS as u64, FixedState::with_seed(!seed));
            let items = bytes as usize / (2 * ENTRY_BYTES);
            let entries = Cache::with(items.max(1), bytes, EntryBytes, hasher, DefaultLifecycle::default());
            Mutex::new(Shard { entries, writers: 0, written: 0 })
        };
        let (shards, hasher) = (std::array::from_fn(shard), FixedState::with_seed(seed));
        CachedEngine { engine, cache: Arc::new(RowCache { shards, hasher, begun: 0.into(), ended: 0.into(), live }) }
    }

    #[cfg(test)]
    pub(super) fn live_index_bytes(&self) -> usize {
        self.cache.live.span_bytes()
    }

    fn list_batch(&self, batch: &WriteBatch) -> Option<PendingWrite<'_>> {
        self.cache.live.begin_write(batch.ops.iter().filter_map(|op| versioned_prefix(&op.key)))
    }

    fn list_run(&self, run: &dyn Run, start: &[u8], end: &[u8]) -> Result<PendingWrite<'_>, EngineError> {
        let (write, is_indexed) = self.cache.live.begin_span_write(start, bounded(end));
        if is_indexed {
            run.try_for_each(&mut |engine_key, _| {
                versioned_prefix(engine_key).into_iter().for_each(|prefix| write.list(prefix));
                Ok(())
            })?;
        }
        Ok(write)
    }
}

impl RowCache {
    fn shard_of(&self, prefix: &[u8]) -> usize {
        self.hasher.hash_one(prefix) as usize % SHARDS
    }

    fn begin(&self, batch: &WriteBatch) -> Write {
        let mut write = Write { number: self.begun.fetch_add(1, Ordering::Relaxed), shards: 0, hidden: Vec::new() };
        for op in &batch.ops {
            let Some(length) = entry_len(&op.key) else { continue };
            let at = self.shard_of(&op.key[..length]);
            let mut shard = self.shards[at].lock();
            shard.writers += u32::from(write.shards & 1 << at == 0);
            write.shards |= 1 << at;
            if shard.change(op, length, write.number) {
                write.hidden.push((at, op.key.slice(..length)));
            }
        }
        write
    }

    /// For a write of any keys in `[start, end)`; an empty end is the end of the keyspace. Removes their entries, and lets none in until
    /// it ends.
    fn begin_over(&self, start: &[u8], end: &[u8]) -> Write {
        let is_apart =
            |prefix: &[u8]| (prefix < start && !start.starts_with(prefix)) || (!end.is_empty() && end <= prefix);
        for shard in &self.shards {
            let mut shard = shard.lock();
            shard.writers += 1;
            shard.entries.retain(|prefix, _| is_apart(prefix));
        }
        Write { number: self.begun.fetch_add(1, Ordering::Relaxed), shards: u64::MAX, hidden: Vec::new() }
    }

    /// After a write that failed, nobody knows what the engine holds.
    fn end(&self, write: Write, written: Result<(), EngineError>) -> Result<(), EngineError> {
        let ended = self.ended.fetch_add(1, Ordering::SeqCst) + 1;
        for (at, prefix) in write.hidden {
            let mut shard = self.shards[at].lock();
            if written.is_err() {
                shard.entries.remove(&prefix[..]);
            } else if let Some(mut entry) = shard.entries.peek_mut(&prefix[..])
                && entry.state == State::Hidden(write.number)
            {
                entry.state = State::Shown(ended);
            }
        }
        for at in (0..SHARDS).filter(|at| write.shards & 1 << at != 0) {
            let mut shard = self.shards[at].lock();
            (shard.writers, shard.written) = (shard.writers - 1, shard.written.max(ended));
        }
        written
    }
}

impl Shard {
    /// Hides the entry of a key that is being written, and makes it what it will be; or removes it, where that cannot be told. Answers
    /// whether there is one.
    fn change(&mut self, WriteOp { key, value }: &WriteOp, length: usize, write: u64) -> bool {
        let (prefix, suffix) = key.split_at(length);
        let Some(mut entry) = self.entries.peek_mut(prefix) else { return false };
        let is_first = !suffix.is_empty() && entry.head.first.as_ref().is_none_or(|(first, _)| suffix <= &first[..]);
        let is_raced = matches!(entry.state, State::Hidden(other) if other != write);
        if is_raced || value.as_ref().map_or(is_first, |value| value.len() > KEPT_BYTES_MAX) {
            drop(entry);
            self.entries.remove(prefix);
            return false;
        }
        entry.state = State::Hidden(write);
        // Copied: a value may be a piece of a whole command, which would be kept for it.
        let value = || value.as_deref().map(Bytes::copy_from_slice);
        if is_first {
            entry.head.first = value().map(|value| (Bytes::copy_from_slice(suffix), value));
        } else if suffix.is_empty() && !mutation::is(Mutant::CacheMissesIntents) {
            entry.head.own = value();
        }
        true
    }
}

/// How much of an engine key names its entry; `None` for a key that has none.
fn entry_len(engine_key: &[u8]) -> Option<usize> {
    match is_versioned(engine_key) {
        true => key::prefix_len(engine_key).ok(),
        false => keys::may_be_replicated_locks(engine_key).then_some(engine_key.len()),
    }
}

fn versioned_prefix(engine_key: &[u8]) -> Option<&[u8]> {
    let length = is_versioned(engine_key).then(|| key::prefix_len(engine_key).ok())??;
    Some(&engine_key[..length])
}

/// Replaces the empty end of a span by one above all indexed keys.
fn bounded(end: &[u8]) -> &[u8] {
    if end.is_empty() { keys::MAX } else { end }
}

fn is_versioned(engine_key: &[u8]) -> bool {
    engine_key.first().is_some_and(|first| *first > keys::LOCAL)
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the engine does")]
impl Engine for CachedEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        let after = self.cache.ended.load(Ordering::SeqCst);
        let live_position = self.cache.live.position();
        Box::new(CachedReader { reader: self.engine.snapshot(), cache: self.cache.clone(), after, live_position })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let _listed = self.list_batch(&batch);
        let begun = self.cache.begin(&batch);
        self.cache.end(begun, self.engine.write(batch))
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        let Some((start, end)) = run.span() else { return Ok(()) };
        let (_listed, begun) = if run.size_bytes_up_to(SMALL_RUN_BYTES) < SMALL_RUN_BYTES {
            let batch = run.to_batch();
            (self.list_batch(&batch), self.cache.begin(&batch))
        } else {
            (Some(self.list_run(run, &start, &end)?), self.cache.begin_over(&start, &end))
        };
        self.cache.end(begun, self.engine.ingest(run))
    }

    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        let (write, _) = self.cache.live.begin_span_write(start, bounded(end));
        write.forget(start, bounded(end));
        let begun = self.cache.begin_over(start, end);
        self.cache.end(begun, self.engine.drop_tables(start, end))
    }

    fn is_behind(&self) -> bool {
        self.engine.is_behind()
    }

    fn has_backlog(&self) -> bool {
        self.engine.has_backlog()
    }

    fn is_prompt(&self) -> bool {
        self.engine.is_prompt()
    }

    fn compact_if_due(&self, has_room: bool) -> Result<(), EngineError> {
        self.engine.compact_if_due(has_room)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.engine.sync()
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

struct CachedReader {
    reader: Box<dyn Reader>,
    cache: Arc<RowCache>,
    /// So many writes had ended before its snapshot was taken.
    after: u64,
    /// The position of its snapshot in the live-key index.
    live_position: u64,
}

/// The store's live-key index as this reader may use it, if it has one.
pub(crate) fn live_index(reader: &dyn Reader) -> Option<LiveView<'_>> {
    let cached: &CachedReader = reader.attachment()?.downcast_ref()?;
    Some(cached.cache.live.view(cached.live_position))
}

impl Reader for CachedReader {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if !keys::may_be_replicated_locks(key) {
            return self.reader.get(key);
        }
        Ok(self.cached(key, || Ok(Head { own: self.reader.get(key)?, first: None }))?.own)
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        self.reader.cursor(start, end, reverse)
    }

    fn span_sizes(&self, start: &[u8], end: &[u8]) -> Result<SpanSizes<'_>, EngineError> {
        self.reader.span_sizes(start, end)
    }

    fn attachment(&self) -> Option<&dyn Any> {
        Some(self)
    }

    /// REQUIRES: the prefix is that of a versioned key's versions, or no versioned key begins with it.
    fn head(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        if is_versioned(prefix) { self.cached(prefix, || self.reader.head(prefix)) } else { self.reader.head(prefix) }
    }
}

impl CachedReader {
    fn cached(&self, prefix: &[u8], read: impl Fn() -> Result<Head, EngineError>) -> Result<Head, EngineError> {
        let shard = &self.cache.shards[self.cache.shard_of(prefix)];
        let shows = |entry: &&Entry| matches!(entry.state, State::Shown(since) if since <= self.after);
        let known = shard.lock().entries.get(prefix).filter(shows).map(|entry| entry.head.clone());
        if let Some(head) = known {
            debug_assert_eq!(head, read()?, "cache_is_coherent: at {}", prefix.escape_ascii());
            return Ok(head);
        }
        let head = read()?;
        let mut shard = shard.lock();
        let is_current = shard.writers == 0 && shard.written <= self.after;
        if is_current && prefix.len() + size_of_values(&head) <= KEPT_BYTES_MAX {
            let state = State::Shown(shard.written);
            shard.entries.insert(prefix.into(), Entry { head: head.clone(), state });
        }
        Ok(head)
    }
}

//! Pending writes on top of a reader, so that the later requests of a batch see the earlier ones.
//!
//! ```text
//!   Overlay = reader ⊕ writes        get: writes first, then the reader
//!                                    cursor: the two merged, deletions hiding what lies below
//! ```
//!
//! While nothing is pending, reads go straight to the reader. Many keys that lie close together can be prefetched by one cursor: to
//! seek in a log-structured merge tree costs more than all else about a row that is loaded.

use std::any::Any;
use std::collections::HashMap;

use bytes::{Bytes, BytesMut};
use kv_engine::longer_keys;

use super::pending::PendingWrites;
use super::{Cursor, EngineError, Head, Reader, WriteBatch};

const PREFETCHED_BYTES_MAX: usize = 8 << 20;

/// Prefetched heads share buffers of this size.
const BUFFER_BYTES: usize = 8 << 10;

/// Cursor steps that each prefetched key may cost on average, which is less than a seek costs.
const STEPS_PER_KEY: usize = 16;

/// The most steps that can be saved up for one gap between keys.
const SAVED_STEPS_MAX: usize = 256;

/// A reader with writes on top of it.
pub struct Overlay<'a> {
    reader: &'a dyn Reader,
    writes: PendingWrites,
    /// Bytes of all values that were put, those that were replaced among them.
    put_bytes: usize,
    /// In the order of their starts.
    prefetched: Vec<Prefetched>,
    /// The reader's heads, by prefix.
    heads: HashMap<Bytes, Head, foldhash::fast::RandomState>,
    prefetched_bytes: usize,
}

/// All that the reader holds in `[start, end)`, in order.
struct Prefetched {
    start: Bytes,
    end: Bytes,
    entries: Vec<(Bytes, Bytes)>,
}

impl<'a> Overlay<'a> {
    /// The reader with no writes yet.
    pub fn new(reader: &'a dyn Reader) -> Self {
        Overlay {
            reader,
            writes: PendingWrites::default(),
            heads: HashMap::default(),
            put_bytes: 0,
            prefetched: Vec::new(),
            prefetched_bytes: 0,
        }
    }

    /// Reads the heads of ascending prefixes with one cursor, for as long as they lie close together. Returns how many it has read.
    /// REQUIRES: no prefix begins with another.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    pub fn prefetch_heads(&mut self, prefixes: &[Bytes]) -> Result<usize, EngineError> {
        let (Some(first), Some(last)) = (prefixes.first(), prefixes.last()) else { return Ok(0) };
        let mut buffer = BytesMut::new();
        let mut copy = |part: &[u8]| {
            if buffer.capacity() < part.len() {
                buffer = BytesMut::with_capacity(part.len().max(BUFFER_BYTES));
            }
            buffer.extend_from_slice(part);
            buffer.split().freeze()
        };

        let mut cursor = self.reader.cursor(first, &longer_keys(last).1, false);
        let mut has_entry = cursor.advance()?;
        let mut steps_left = STEPS_PER_KEY;
        for (done, prefix) in prefixes.iter().enumerate() {
            steps_left = SAVED_STEPS_MAX.min(steps_left + STEPS_PER_KEY);
            while has_entry && cursor.key() < &prefix[..] {
                if steps_left == 0 {
                    return Ok(done);
                }
                steps_left -= 1;
                has_entry = cursor.advance()?;
            }
            if self.prefetched_bytes > PREFETCHED_BYTES_MAX {
                return Ok(done);
            }

            let mut head = Head::default();
            if has_entry && cursor.key() == &prefix[..] {
                self.prefetched_bytes += cursor.value().len();
                head.own = Some(copy(cursor.value()));
                has_entry = cursor.advance()?;
            }
            if has_entry && let Some(suffix) = cursor.key().strip_prefix(&prefix[..]) {
                self.prefetched_bytes += cursor.value().len();
                head.first = Some((copy(suffix), copy(cursor.value())));
            }
            self.heads.insert(prefix.clone(), head);
        }
        Ok(prefixes.len())
    }

    /// Reads up to `max_entries` of `[start, end)` ahead, so that gets there cost no lookup. Returns the entries if
    /// they are all that the reader holds there.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    pub fn prefetch(
        &mut self,
        start: Bytes,
        end: Bytes,
        max_entries: usize,
    ) -> Result<Option<&[(Bytes, Bytes)]>, EngineError> {
        let (mut cursor, mut entries) = (self.reader.cursor(&start, &end, false), Vec::new());
        let mut stopped_at = None;
        while cursor.advance()? {
            let key = Bytes::copy_from_slice(cursor.key());
            self.prefetched_bytes += key.len() + cursor.value().len();
            if self.prefetched_bytes > PREFETCHED_BYTES_MAX || entries.len() == max_entries {
                stopped_at = Some(key);
                break;
            }
            entries.push((key, cursor.value_bytes()));
        }
        let at = self.prefetched.partition_point(|span| span.start <= start);
        let is_complete = stopped_at.is_none();
        self.prefetched.insert(at, Prefetched { start, end: stopped_at.unwrap_or(end), entries });
        Ok(is_complete.then_some(&self.prefetched[at].entries[..]))
    }

    /// Drops all that was prefetched, to make room for more.
    pub fn forget_prefetched(&mut self) {
        self.heads.clear();
        self.prefetched.clear();
        self.prefetched_bytes = 0;
    }

    /// The reader's entries from a key on, if all that begin with it were prefetched.
    fn prefetched_from(&self, key: &[u8]) -> Option<&[(Bytes, Bytes)]> {
        let before = &self.prefetched[..self.prefetched.partition_point(|span| span.start <= key)];
        let entries = &before.last().filter(|span| key < span.end && !span.end.starts_with(key))?.entries;
        Some(&entries[entries.partition_point(|(other, _)| other < key)..])
    }

    fn head_below(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        self.heads.get(prefix).map_or_else(|| self.reader.head(prefix), |head| Ok(head.clone()))
    }

    /// Sets a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let value = value.into();
        self.put_bytes += value.len();
        self.writes.insert(key.into(), Some(value));
    }

    /// Deletes a key, which need not exist.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        self.writes.insert(key.into(), None);
    }

    /// Takes on all writes of a run.
    pub fn write_run(&mut self, run: &dyn super::Run) {
        for super::WriteOp { key, value } in run.to_batch().ops {
            match value {
                Some(value) => self.put(key, value),
                None => self.delete(key),
            }
        }
    }

    /// Whether a key is put or deleted here.
    pub fn is_written(&self, key: &[u8]) -> bool {
        self.writes.get(key).is_some()
    }

    /// Whether nothing is pending.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// How many keys are written.
    pub fn len(&self) -> usize {
        self.writes.len()
    }

    /// An upper bound of what the values take.
    pub fn put_bytes(&self) -> usize {
        self.put_bytes
    }

    /// Forgets the writes.
    pub fn clear(&mut self) {
        self.writes = PendingWrites::default();
    }

    /// The writes in key order, one a key.
    pub fn into_batch(self) -> WriteBatch {
        WriteBatch { ops: self.writes.into_sorted() }
    }
}

impl Reader for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None if let Some(entries) = self.prefetched_from(key) => {
                Ok(entries.first().filter(|(found, _)| found == key).map(|(_, value)| value.clone()))
            }
            None => self.reader.get(key),
        }
    }

    fn head(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        // The keys of a large batch ascend.
        if self.writes.are_below(prefix) {
            return self.head_below(prefix);
        }
        let longer = self.writes.first_after(prefix).filter(|(key, _)| key.starts_with(prefix));
        // What follows a deletion takes a cursor to find.
        if matches!(longer, Some((_, None))) {
            return Head::read(self, prefix);
        }
        let mut head = self.head_below(prefix)?;
        if let Some(own) = self.writes.get(prefix) {
            head.own.clone_from(own);
        }
        if let Some((key, Some(value))) = longer
            && head.first.as_ref().is_none_or(|(first, _)| key[prefix.len()..] <= first[..])
        {
            head.first = Some((key.slice(prefix.len()..), value.clone()));
        }
        Ok(head)
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        self.writes.over(self.reader.cursor(start, end, reverse), start, end, reverse)
    }

    fn attachment(&self) -> Option<&dyn Any> {
        self.reader.attachment()
    }

    fn pending_keys(&self, start: &[u8], end: &[u8]) -> Vec<Bytes> {
        let mut keys = self.reader.pending_keys(start, end);
        self.writes.collect_keys(start, end, &mut keys);
        keys
    }
}

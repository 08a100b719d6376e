//! Pending writes on top of a reader, so that the later requests of a batch see the earlier ones.
//!
//! ```text
//!   Overlay = reader ⊕ writes        get: writes first, then the reader
//!                                    cursor: the two merged, deletions hiding what lies below
//! ```
//!
//! While nothing is pending, reads go straight to the reader. Many keys that lie close together can be prefetched by one cursor: to
//! seek in a log-structured merge tree costs more than all else about a row that is loaded.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::merged::merged;
use super::{Cursor, EngineError, Head, Reader, Run, WriteBatch, WriteOp};

const PREFETCHED_BYTES_MAX: usize = 4 << 20;

/// A reader with writes on top of it.
pub struct Overlay<'a> {
    reader: &'a dyn Reader,
    writes: BTreeMap<Bytes, Option<Bytes>>,
    /// Bytes of all values that were put, those that were replaced among them.
    put_bytes: usize,
    /// In the order of their starts.
    prefetched: Vec<Prefetched>,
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
        Overlay { reader, writes: BTreeMap::new(), put_bytes: 0, prefetched: Vec::new(), prefetched_bytes: 0 }
    }

    /// Reads `[start, end)` ahead, up to the first key that it is not worth going on to after so many entries. Gets and heads there cost
    /// no seek afterwards. Answers whether it has come to the end.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    pub fn prefetch(
        &mut self,
        start: Bytes,
        end: Bytes,
        is_worth: impl Fn(&[u8], usize) -> bool,
    ) -> Result<bool, EngineError> {
        let (mut cursor, mut entries) = (self.reader.cursor(&start, &end, false), Vec::new());
        let mut stopped_at = None;
        while cursor.advance()? {
            let key = Bytes::copy_from_slice(cursor.key());
            self.prefetched_bytes += key.len() + cursor.value().len();
            if self.prefetched_bytes > PREFETCHED_BYTES_MAX || !is_worth(&key, entries.len()) {
                stopped_at = Some(key);
                break;
            }
            entries.push((key, cursor.value_bytes()));
        }
        let is_whole = stopped_at.is_none();
        let at = self.prefetched.partition_point(|span| span.start <= start);
        self.prefetched.insert(at, Prefetched { start, end: stopped_at.unwrap_or(end), entries });
        Ok(is_whole)
    }

    /// The reader's entries from a key on, if all that begin with it were prefetched.
    fn prefetched_from(&self, key: &[u8]) -> Option<&[(Bytes, Bytes)]> {
        let before = &self.prefetched[..self.prefetched.partition_point(|span| span.start <= key)];
        let entries = &before.last().filter(|span| key < span.end && !span.end.starts_with(key))?.entries;
        Some(&entries[entries.partition_point(|(other, _)| other < key)..])
    }

    fn head_below(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        let Some(entries) = self.prefetched_from(prefix) else { return self.reader.head(prefix) };
        let mut entries = entries.iter().take_while(|(key, _)| key.starts_with(prefix)).peekable();
        let own = entries.next_if(|(key, _)| key == prefix).map(|(_, value)| value.clone());
        Ok(Head { own, first: entries.next().map(|(key, value)| (key.slice(prefix.len()..), value.clone())) })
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
    pub fn write_run(&mut self, run: &dyn Run) {
        for WriteOp { key, value } in run.to_batch().ops {
            match value {
                Some(value) => self.put(key, value),
                None => self.delete(key),
            }
        }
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
        self.writes.clear();
    }

    /// The writes in key order, one a key.
    pub fn into_batch(self) -> WriteBatch {
        let ops = self.writes.into_iter().map(|(key, value)| WriteOp { key, value }).collect();
        WriteBatch { ops }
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
        if self.writes.last_key_value().is_none_or(|(last, _)| last < prefix) {
            return self.head_below(prefix);
        }
        let longer = self.writes.range::<[u8], _>((Bound::Excluded(prefix), Bound::Unbounded)).next();
        let longer = longer.filter(|(key, _)| key.starts_with(prefix));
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
        let below = self.reader.cursor(start, end, reverse);
        if self.writes.is_empty() || (!end.is_empty() && start >= end) {
            return below;
        }
        let upper = if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(end) };
        let range = self.writes.range::<[u8], _>((Bound::Included(start), upper));
        let above = range.map(|(key, value)| WriteOp { key: key.clone(), value: value.clone() });
        if reverse { merged(below, above.rev(), reverse) } else { merged(below, above, reverse) }
    }
}

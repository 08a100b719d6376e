//! The write buffer: a transaction's writes that no range knows of yet.
//!
//! ```text
//!   entries      a=1  b=2  c=⌫       what the transaction sees
//!   undo         b→(none)  c→3       what the statement in hand has changed, and from what
//!   enclosing    d→(none)            the same of the statements that it is nested in, up to where the next one began
//!   savepoints   a→(none)            what was changed since each savepoint, up to the next one or the statement in hand
//! ```
//!
//! Every write has a number. What is spilled becomes an intent, which remembers each write by its number, so that going back is
//! then a matter of ignoring numbers. For that, a spill takes along what `undo` and `savepoints` keep.
//!
//! Invariant: restoring `undo`, then layers of `enclosing` and `savepoints` from the last one down, gives the buffer as it was at the mark or the
//! savepoint, but for what has become an intent since: there the intents' writes of that time are what the transaction sees.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{Delete, KeyValue, Put, Request, RequestKind};

/// Buffered writes; see the module.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    entries: BTreeMap<Bytes, Write>,
    undo: Layer,
    enclosing: Vec<Layer>,
    savepoints: Vec<Layer>,
    bytes: usize,
    /// What the layers of savepoints hold.
    layer_bytes: usize,
}

/// Keys that were written, and what stood in the buffer before.
type Layer = BTreeMap<Bytes, Option<Write>>;

/// One write: a value, or a deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Write {
    value: Option<Bytes>,
    sequence: u32,
    condition: Condition,
}

/// What a range is to check before a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    /// See [`Put::read_at`]: that of the first of the writes that this one stands for.
    pub read_at: Option<Timestamp>,
    /// See [`Put::expects_absent`]. Such a write is sent before its key is written again.
    pub expects_absent: bool,
}

/// What a write costs besides its key and value.
const WRITE_OVERHEAD_BYTES: usize = 96;

/// What a write costs in the buffer.
pub(crate) fn write_cost(key: &[u8], value_bytes: usize) -> usize {
    WRITE_OVERHEAD_BYTES + key.len() + value_bytes
}

fn cost(key: &Bytes, write: &Write) -> usize {
    write_cost(key, write.value.as_ref().map_or(0, Bytes::len))
}

/// What a layer keeps of a key.
fn kept_cost(key: &Bytes, former: &Option<Write>) -> usize {
    former.as_ref().map_or(write_cost(key, 0), |write| cost(key, write))
}

fn layer_cost(layer: &Layer) -> usize {
    layer.iter().map(|(key, former)| kept_cost(key, former)).sum()
}

impl WriteBuffer {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Bytes of keys and values, of what savepoints keep too, overhead included.
    pub fn bytes(&self) -> usize {
        self.bytes + self.layer_bytes
    }

    /// Whether a savepoint stands, or the statement in hand is nested in another.
    pub fn can_be_undone_in_part(&self) -> bool {
        !self.savepoints.is_empty() || !self.enclosing.is_empty()
    }

    /// Keys in order.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.entries.keys()
    }

    pub fn first_key(&self) -> Option<&Bytes> {
        self.entries.keys().next()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.entries.contains_key(key)
    }

    /// Buffers a write, in place of an older one of the same key.
    pub fn write(&mut self, key: Bytes, value: Option<Bytes>, sequence: u32, condition: Condition) {
        let mut write = Write { value, sequence, condition };
        self.bytes += cost(&key, &write);
        let former = match self.entries.entry(key.clone()) {
            Entry::Vacant(place) => {
                place.insert(write);
                None
            }
            Entry::Occupied(mut place) => {
                write.condition.read_at = place.get().condition.read_at.or(condition.read_at);
                Some(place.insert(write))
            }
        };
        if let Some(former) = &former {
            self.bytes -= cost(&key, former);
        }
        self.undo.entry(key).or_insert(former);
    }

    /// The buffered write of a key: `None` when there is none, `Some(None)` when it deletes.
    pub fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.entries.get(key).map(|write| write.value.clone())
    }

    /// Likewise, as scans see it: `before_statement` leaves out what the statement in hand has written.
    pub fn get_as_seen(&self, key: &[u8], before_statement: bool) -> Option<Option<Bytes>> {
        let (key, write) = self.entries.get_key_value(key)?;
        self.as_seen(key, write, before_statement).map(|(_, write)| write.value.clone())
    }

    /// A copy of the writes that were buffered when the current statement began, for reading only.
    pub fn before_statement(&self) -> WriteBuffer {
        let seen = self.entries.iter().filter_map(|(key, write)| self.as_seen(key, write, true));
        WriteBuffer {
            entries: seen.map(|(key, write)| (key.clone(), write.clone())).collect(),
            ..WriteBuffer::default()
        }
    }

    /// Starts a statement: what was written so far will not be undone by a rewind.
    pub fn mark(&mut self) {
        self.unnest(0);
        let undo = std::mem::take(&mut self.undo);
        if let Some(layer) = self.savepoints.last_mut() {
            for (key, former) in undo {
                if let Entry::Vacant(place) = layer.entry(key) {
                    self.layer_bytes += kept_cost(place.key(), &former);
                    place.insert(former);
                }
            }
        }
    }

    /// Undoes what was written since the mark.
    pub fn rewind(&mut self) {
        self.undo_from(0);
    }

    /// Starts a statement within the one in hand.
    pub fn nest(&mut self) {
        self.enclosing.push(std::mem::take(&mut self.undo));
    }

    /// Ends nested statements until so many are left. What they have written counts as written by the one around them.
    pub fn unnest(&mut self, depth: usize) {
        while self.enclosing.len() > depth {
            let outer = self.enclosing.pop().expect("there are more than that");
            for (key, former) in std::mem::replace(&mut self.undo, outer) {
                self.undo.entry(key).or_insert(former);
            }
        }
    }

    /// Undoes what was written since the statement began that is nested so deep, which is the one in hand then.
    pub fn undo_from(&mut self, depth: usize) {
        self.unnest(depth);
        let undo = std::mem::take(&mut self.undo);
        self.restore(undo);
    }

    /// Sets a savepoint, and marks. Answers how many there were.
    pub fn set_savepoint(&mut self) -> usize {
        self.mark();
        self.savepoints.push(Layer::default());
        self.savepoints.len() - 1
    }

    /// Undoes what was written since a savepoint, which stays; later ones are gone.
    pub fn roll_back_to(&mut self, savepoint: usize) {
        self.rewind();
        while self.savepoints.len() > savepoint {
            let layer = self.savepoints.pop().expect("there are more than that");
            self.restore(layer);
        }
        self.savepoints.push(Layer::default());
        self.layer_bytes = self.savepoints.iter().map(layer_cost).sum();
    }

    /// Forgets a savepoint and all later ones; what was written since stays.
    pub fn release(&mut self, savepoint: usize) {
        self.mark();
        for layer in self.savepoints.split_off(savepoint) {
            let Some(below) = self.savepoints.last_mut() else { continue };
            for (key, former) in layer {
                below.entry(key).or_insert(former);
            }
        }
        self.layer_bytes = self.savepoints.iter().map(layer_cost).sum();
    }

    fn restore(&mut self, layer: Layer) {
        for (key, former) in layer {
            let undone = match former {
                Some(write) => {
                    self.bytes += cost(&key, &write);
                    self.entries.insert(key.clone(), write)
                }
                None => self.entries.remove(&key),
            };
            if let Some(undone) = undone {
                self.bytes -= cost(&key, &undone);
            }
        }
    }

    /// All that a rewind or a savepoint may need, as requests in key order, cut into batches of about `batch_bytes`.
    pub fn to_spill(&self, batch_bytes: usize) -> Vec<Vec<Request>> {
        let kept = self.savepoints.iter().chain(&self.enclosing).chain([&self.undo]).flatten();
        let mut writes: Vec<(&Bytes, &Write)> =
            kept.filter_map(|(key, former)| Some((key, former.as_ref()?))).chain(&self.entries).collect();
        writes.sort_by_key(|(key, write)| (*key, write.sequence));
        batches(writes.into_iter(), batch_bytes)
    }

    /// The writes as requests, in key order, cut into batches of about `batch_bytes`.
    pub fn to_batches(&self, batch_bytes: usize) -> Vec<Vec<Request>> {
        batches(self.entries.iter(), batch_bytes)
    }

    /// The writes as requests, in key order, with room for one more request.
    pub fn to_requests(&self) -> Vec<Request> {
        let mut requests = Vec::with_capacity(self.entries.len() + 1);
        requests.extend(self.entries.iter().map(|(key, write)| to_request(key, write)));
        requests
    }

    /// Removes the writes of some keys, and returns the last value of each.
    pub fn extract(&mut self, matches: impl Fn(&[u8]) -> bool) -> Vec<(Bytes, Option<Bytes>)> {
        for layer in self.savepoints.iter_mut().chain(&mut self.enclosing).chain([&mut self.undo]) {
            layer.retain(|key, _| !matches(key));
        }
        self.layer_bytes = self.savepoints.iter().map(layer_cost).sum();

        let extracted: Vec<_> = self.entries.extract_if(.., |key, _| matches(key)).collect();
        self.bytes -= extracted.iter().map(|(key, write)| cost(key, write)).sum::<usize>();
        extracted.into_iter().map(|(key, write)| (key, write.value)).collect()
    }

    /// Forgets every write at or below a sequence number: it became an intent.
    pub fn forget_through(&mut self, sequence: u32) {
        let entries = &mut self.entries;
        // Mostly nothing is left, and a map is sooner made anew than emptied key by key.
        *entries = std::mem::take(entries).into_iter().filter(|(_, write)| write.sequence > sequence).collect();
        self.bytes = entries.iter().map(|(key, write)| cost(key, write)).sum();
        for layer in self.savepoints.iter_mut().chain(&mut self.enclosing).chain([&mut self.undo]) {
            let left = std::mem::take(layer).into_iter().filter(|(key, _)| entries.contains_key(key));
            *layer = left.map(|(key, former)| (key, former.filter(|write| write.sequence > sequence))).collect();
        }
        self.layer_bytes = self.savepoints.iter().map(layer_cost).sum();
    }

    /// Lays the buffered writes of `[start, end)` over rows that a range returned of it, in the direction of the scan.
    ///
    /// `before_statement` leaves out what the statement in hand has written.
    pub fn overlay(
        &self,
        rows: Vec<KeyValue>,
        (start, end): (&[u8], &[u8]),
        reverse: bool,
        before_statement: bool,
    ) -> Vec<KeyValue> {
        if start >= end {
            return rows;
        }
        let mut own = self
            .entries
            .range::<[u8], _>((Bound::Included(start), Bound::Excluded(end)))
            .filter_map(|(key, write)| self.as_seen(key, write, before_statement))
            .peekable();
        if own.peek().is_none() {
            return rows;
        }
        let own: Vec<(&Bytes, &Write)> = own.collect();
        if reverse { merge(rows, own.into_iter().rev(), true) } else { merge(rows, own.into_iter(), false) }
    }

    /// Whether it holds a write in `[start, end)`.
    pub fn has_any(&self, (start, end): (&[u8], &[u8])) -> bool {
        self.entries
            .range::<[u8], _>((Bound::Included(start), Bound::Unbounded))
            .next()
            .is_some_and(|(key, _)| key < end)
    }

    fn as_seen<'a>(
        &'a self,
        key: &'a Bytes,
        write: &'a Write,
        before_statement: bool,
    ) -> Option<(&'a Bytes, &'a Write)> {
        if !before_statement {
            return Some((key, write));
        }
        match self.undo.get(key) {
            Some(former) => former.as_ref().map(|write| (key, write)),
            None => Some((key, write)),
        }
    }
}

fn batches<'a>(writes: impl Iterator<Item = (&'a Bytes, &'a Write)>, batch_bytes: usize) -> Vec<Vec<Request>> {
    let mut batches = Vec::new();
    let (mut batch, mut size) = (Vec::new(), 0);
    for (key, write) in writes {
        size += cost(key, write);
        batch.push(to_request(key, write));
        if size >= batch_bytes {
            batches.push(std::mem::take(&mut batch));
            size = 0;
        }
    }
    if !batch.is_empty() {
        batches.push(batch);
    }
    batches
}

fn to_request(key: &Bytes, write: &Write) -> Request {
    let (key, sequence, Condition { read_at, expects_absent }) = (key.clone(), write.sequence, write.condition);
    match write.value.clone() {
        Some(value) => RequestKind::Put(Put { key, value, sequence, read_at, expects_absent, ..Put::default() }).into(),
        None => RequestKind::Delete(Delete { key, sequence, read_at, ..Delete::default() }).into(),
    }
}

fn merge<'a>(rows: Vec<KeyValue>, own: impl Iterator<Item = (&'a Bytes, &'a Write)>, reverse: bool) -> Vec<KeyValue> {
    let mut merged = Vec::with_capacity(rows.len() + own.size_hint().0);
    let mut own = own.peekable();
    let push_own = |merged: &mut Vec<KeyValue>, (key, write): (&Bytes, &Write)| {
        if let Some(value) = &write.value {
            merged.push(KeyValue { key: key.clone(), value: value.clone() });
        }
    };
    for row in rows {
        let mut replaced = false;
        while let Some((key, _)) = own.peek() {
            let order = if reverse { row.key.cmp(key) } else { key.cmp(&&row.key) };
            if order == Ordering::Greater {
                break;
            }
            replaced |= order == Ordering::Equal;
            push_own(&mut merged, own.next().expect("it was just looked at"));
        }
        if !replaced {
            merged.push(row);
        }
    }
    own.for_each(|write| push_own(&mut merged, write));
    merged
}

#[cfg(test)]
mod tests;

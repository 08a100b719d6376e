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

mod key;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{Delete, KeyValue, Put, Request, RequestKind};

use key::AbbreviatedKey;

/// The most that commits in one phase, in keys and in bytes of keys and values. Its range applies no other command meanwhile.
const COMMAND_KEYS_MAX: usize = 400_000;
const COMMAND_BYTES_MAX: usize = 16 << 20;

/// Buffered writes; see the module.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    /// Copied on the next write if [`WriteBuffer::share`] has shared them.
    entries: Arc<BTreeMap<AbbreviatedKey, Write>>,
    undo: Layer,
    enclosing: Vec<Layer>,
    savepoints: Vec<Layer>,
    bytes: usize,
    /// What the layers of savepoints hold.
    layer_bytes: usize,
    /// The sequence number of the newest write.
    latest: u32,
}

/// What is needed to undo the writes since a statement began or a savepoint was set.
#[derive(Debug, Default)]
struct Layer {
    /// The sequence number of the last write before it.
    since: u32,
    /// Keys that were not buffered then.
    added: Vec<Bytes>,
    /// The writes of that time that have been overwritten.
    replaced: BTreeMap<Bytes, Write>,
    bytes: usize,
}

impl Layer {
    fn after(since: u32) -> Self {
        Layer { since, ..Layer::default() }
    }

    /// Records a write, with the buffered write that it replaces.
    fn record(&mut self, key: Bytes, former: Option<Write>) {
        match former {
            None => {
                self.bytes += write_cost(&key, 0);
                self.added.push(key);
            }
            Some(former) if former.sequence <= self.since => {
                self.bytes += cost(&key, &former);
                self.replaced.insert(key, former);
            }
            Some(_) => {}
        }
    }

    fn into_records(self) -> impl Iterator<Item = (Bytes, Option<Write>)> {
        let replaced = self.replaced.into_iter().map(|(key, former)| (key, Some(former)));
        replaced.chain(self.added.into_iter().map(|key| (key, None)))
    }

    /// Takes over the next layer, and returns by how many bytes it has grown.
    fn absorb(&mut self, next: Layer) -> usize {
        let before = self.bytes;
        next.into_records().for_each(|(key, former)| self.record(key, former));
        self.bytes - before
    }
}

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

impl WriteBuffer {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Bytes of keys and values, of what savepoints keep too, overhead included.
    pub fn bytes(&self) -> usize {
        self.bytes + self.layer_bytes
    }

    /// Whether the writes are few enough to commit in one phase.
    pub fn fits_one_command(&self) -> bool {
        let keys = self.entries.len();
        keys <= COMMAND_KEYS_MAX && self.bytes - keys * WRITE_OVERHEAD_BYTES <= COMMAND_BYTES_MAX
    }

    fn writes(&self) -> impl Iterator<Item = (&Bytes, &Write)> {
        self.entries.iter().map(|(key, write)| (&key.bytes, write))
    }

    /// Whether a savepoint stands, or the statement in hand is nested in another.
    pub fn can_be_undone_in_part(&self) -> bool {
        !self.savepoints.is_empty() || !self.enclosing.is_empty()
    }

    /// Keys in order.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.entries.keys().map(|key| &key.bytes)
    }

    pub fn first_key(&self) -> Option<&Bytes> {
        self.keys().next()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.entries.contains_key(key)
    }

    /// Buffers a write, in place of an older one of the same key.
    pub fn write(&mut self, key: Bytes, value: Option<Bytes>, sequence: u32, condition: Condition) {
        let mut write = Write { value, sequence, condition };
        self.bytes += cost(&key, &write);
        let former = match Arc::make_mut(&mut self.entries).entry(key.clone().into()) {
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
        self.latest = sequence;
        self.undo.record(key, former);
    }

    /// Changes the conditions of a key's writes in the current statement and those around it.
    pub fn change_conditions(&mut self, key: &[u8], change: impl Fn(&mut Condition)) {
        let layers = self.enclosing.iter_mut().chain([&mut self.undo]);
        for write in
            layers.filter_map(|layer| layer.replaced.get_mut(key)).chain(Arc::make_mut(&mut self.entries).get_mut(key))
        {
            change(&mut write.condition);
        }
    }

    /// The buffered write of a key: `None` when there is none, `Some(None)` when it deletes.
    pub fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.entries.get(key).map(|write| write.value.clone())
    }

    /// Likewise, as scans see it: `before_statement` leaves out what the statement in hand has written.
    pub fn get_as_seen(&self, key: &[u8], before_statement: bool) -> Option<Option<Bytes>> {
        let (key, write) = self.entries.get_key_value(key)?;
        self.as_seen(&key.bytes, write, before_statement).map(|(_, write)| write.value.clone())
    }

    /// A copy of the writes that were buffered when the current statement began.
    pub fn copy_for_reading(&self) -> WriteBuffer {
        let seen = self.writes().filter_map(|(key, write)| self.as_seen(key, write, true));
        WriteBuffer {
            entries: Arc::new(seen.map(|(key, write)| (key.clone().into(), write.clone())).collect()),
            undo: Layer::after(self.latest),
            ..WriteBuffer::default()
        }
    }

    /// A read-only view of all writes so far, in constant time.
    pub fn share(&self) -> WriteBuffer {
        WriteBuffer { entries: self.entries.clone(), undo: Layer::after(self.latest), ..WriteBuffer::default() }
    }

    /// Starts a statement: what was written so far will not be undone by a rewind.
    pub fn mark(&mut self) {
        self.unnest(0);
        let undo = self.take_undo();
        self.add_to_savepoint(undo);
    }

    fn take_undo(&mut self) -> Layer {
        std::mem::replace(&mut self.undo, Layer::after(self.latest))
    }

    fn add_to_savepoint(&mut self, layer: Layer) {
        if let Some(savepoint) = self.savepoints.last_mut() {
            self.layer_bytes += savepoint.absorb(layer);
        }
    }

    /// Undoes what was written since the mark.
    pub fn rewind(&mut self) {
        self.undo_from(0);
    }

    /// Starts a statement within the one in hand.
    pub fn nest(&mut self) {
        let undo = self.take_undo();
        self.enclosing.push(undo);
    }

    /// Ends nested statements until so many are left. What they have written counts as written by the one around them.
    pub fn unnest(&mut self, depth: usize) {
        while self.enclosing.len() > depth {
            let outer = self.enclosing.pop().expect("there are more than that");
            let inner = std::mem::replace(&mut self.undo, outer);
            self.undo.absorb(inner);
        }
    }

    /// Undoes what was written since the statement began that is nested so deep, which is the one in hand then.
    pub fn undo_from(&mut self, depth: usize) {
        self.unnest(depth);
        let undo = self.take_undo();
        self.restore(undo);
    }

    /// Sets a savepoint, and marks. Answers how many there were.
    pub fn set_savepoint(&mut self) -> usize {
        self.mark();
        self.savepoints.push(Layer::after(self.latest));
        self.savepoints.len() - 1
    }

    /// Undoes what was written since a savepoint, which stays; later ones are gone.
    pub fn roll_back_to(&mut self, savepoint: usize) {
        self.rewind();
        while self.savepoints.len() > savepoint {
            let layer = self.savepoints.pop().expect("there are more than that");
            self.layer_bytes -= layer.bytes;
            self.restore(layer);
        }
        self.savepoints.push(Layer::after(self.latest));
    }

    /// Forgets a savepoint and all later ones; what was written since stays.
    pub fn release(&mut self, savepoint: usize) {
        self.mark();
        for layer in self.savepoints.split_off(savepoint) {
            self.layer_bytes -= layer.bytes;
            self.add_to_savepoint(layer);
        }
    }

    fn restore(&mut self, layer: Layer) {
        for (key, former) in layer.into_records() {
            let undone = match former {
                Some(write) => {
                    self.bytes += cost(&key, &write);
                    Arc::make_mut(&mut self.entries).insert(key.clone().into(), write)
                }
                None => Arc::make_mut(&mut self.entries).remove(&key[..]),
            };
            if let Some(undone) = undone {
                self.bytes -= cost(&key, &undone);
            }
        }
    }

    /// All that a rewind or a savepoint may need, as requests in key order.
    pub fn to_spill(&self) -> Vec<Request> {
        let layers = self.savepoints.iter().chain(&self.enclosing).chain([&self.undo]);
        let mut writes = Vec::from_iter(layers.flat_map(|layer| &layer.replaced).chain(self.writes()));
        writes.sort_by_key(|(key, write)| (*key, write.sequence));
        writes.into_iter().map(|(key, write)| to_request(key, write)).collect()
    }

    /// The writes as requests, in key order, with room for one more request.
    pub fn to_requests(&self) -> Vec<Request> {
        let mut requests = Vec::with_capacity(self.entries.len() + 1);
        requests.extend(self.writes().map(|(key, write)| to_request(key, write)));
        requests
    }

    /// Removes the writes of some keys, and returns the last value of each.
    pub fn extract(&mut self, matches: impl Fn(&[u8]) -> bool) -> Vec<(Bytes, Option<Bytes>)> {
        let extracted: Vec<_> = Arc::make_mut(&mut self.entries).extract_if(.., |key, _| matches(&key.bytes)).collect();
        self.bytes -= extracted.iter().map(|(key, write)| cost(&key.bytes, write)).sum::<usize>();
        if !extracted.is_empty() {
            self.prune_layers(0);
        }
        extracted.into_iter().map(|(key, write)| (key.bytes, write.value)).collect()
    }

    /// Forgets every write at or below a sequence number: it became an intent.
    pub fn forget_through(&mut self, sequence: u32) {
        let entries = Arc::make_mut(&mut self.entries);
        // Mostly nothing is left, and a map is sooner made anew than emptied key by key.
        *entries = std::mem::take(entries).into_iter().filter(|(_, write)| write.sequence > sequence).collect();
        self.bytes = entries.iter().map(|(key, write)| cost(&key.bytes, write)).sum();
        self.prune_layers(sequence);
    }

    /// Removes from the layers the keys that have left the buffer, and the writes at or below a sequence number.
    fn prune_layers(&mut self, through: u32) {
        for layer in self.savepoints.iter_mut().chain(&mut self.enclosing).chain([&mut self.undo]) {
            let records = std::mem::replace(layer, Layer::after(layer.since)).into_records();
            for (key, former) in records.filter(|(key, _)| self.entries.contains_key(&key[..])) {
                layer.record(key, former.filter(|write| write.sequence > through));
            }
        }
        self.layer_bytes = self.savepoints.iter().map(|layer| layer.bytes).sum();
    }

    /// Lays the buffered writes of `[start, end)` over rows that a range returned of it, in the direction of the scan.
    ///
    /// `before_statement` leaves out what the statement in hand has written. Only the first `max_rows` rows of the result
    /// are valid; it is longer than that if there are more.
    pub fn overlay(
        &self,
        rows: Vec<KeyValue>,
        (start, end): (&[u8], &[u8]),
        reverse: bool,
        before_statement: bool,
        max_rows: usize,
    ) -> Vec<KeyValue> {
        if start >= end {
            return rows;
        }
        let mut own = self
            .entries
            .range::<[u8], _>((Bound::Included(start), Bound::Excluded(end)))
            .filter_map(|(key, write)| self.as_seen(&key.bytes, write, before_statement))
            .peekable();
        if own.peek().is_none() {
            return rows;
        }

        let mut values = 0;
        let is_needed = |(_, write): &(&Bytes, &Write)| {
            let is_needed = values <= max_rows;
            values += usize::from(write.value.is_some());
            is_needed
        };
        if reverse {
            merge(rows, own.rev().take_while(is_needed), true)
        } else {
            merge(rows, own.take_while(is_needed), false)
        }
    }

    /// Whether it holds a write in `[start, end)`.
    pub fn has_any(&self, (start, end): (&[u8], &[u8])) -> bool {
        self.entries
            .range::<[u8], _>((Bound::Included(start), Bound::Unbounded))
            .next()
            .is_some_and(|(key, _)| key.bytes < end)
    }

    fn as_seen<'a>(
        &'a self,
        key: &'a Bytes,
        write: &'a Write,
        before_statement: bool,
    ) -> Option<(&'a Bytes, &'a Write)> {
        if !before_statement || write.sequence <= self.undo.since {
            return Some((key, write));
        }
        self.undo.replaced.get(key).map(|former| (key, former))
    }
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

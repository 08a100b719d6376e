//! The keys of the most recent writes to the engine, by which a reader's snapshot is reconciled with the index.

use std::collections::VecDeque;
use std::ops::Range;

/// Memory used by a write beside its keys.
const WRITE_BYTES: usize = 64;

/// Bounds the time that a search of the log takes.
const LOG_BYTES_MAX: usize = 2 << 20;

/// What one write touches.
pub(super) enum Written {
    /// Each key follows its length.
    Keys(Vec<u8>),
    /// Any keys in `[start, end)`.
    Span(Box<[u8]>, Box<[u8]>),
}

impl Written {
    /// `None` if there are no keys.
    pub fn of_keys<'k>(prefixes: impl Iterator<Item = &'k [u8]>) -> Option<Written> {
        let mut packed = Vec::new();
        let mut last: &[u8] = &[];
        for prefix in prefixes.filter(|prefix| std::mem::replace(&mut last, prefix) != *prefix) {
            packed.reserve(size_of::<u32>() + prefix.len());
            packed.extend_from_slice(&(prefix.len() as u32).to_ne_bytes());
            packed.extend_from_slice(prefix);
        }
        (!packed.is_empty()).then_some(Written::Keys(packed))
    }

    /// The keys that it names one by one.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest: &[u8] = if let Written::Keys(packed) = self { packed } else { &[] };
        std::iter::from_fn(move || {
            let (length, tail) = rest.split_first_chunk()?;
            let (key, tail) = tail.split_at(u32::from_ne_bytes(*length) as usize);
            rest = tail;
            Some(key)
        })
    }

    fn bytes(&self) -> usize {
        match self {
            Written::Keys(packed) => WRITE_BYTES + packed.capacity(),
            Written::Span(start, end) => WRITE_BYTES + start.len() + end.len(),
        }
    }
}

/// Writes are numbered in the order in which they begin.
pub(super) struct WriteLog {
    writes: VecDeque<Written>,
    /// The number of the oldest write that is remembered.
    first: u64,
    /// The writes that have not ended, ascending.
    pending: Vec<u64>,
    bytes: usize,
    bytes_max: usize,
}

impl WriteLog {
    pub fn new(bytes_max: usize) -> Self {
        let bytes_max = bytes_max.min(LOG_BYTES_MAX);
        WriteLog { writes: VecDeque::new(), first: 0, pending: Vec::new(), bytes: 0, bytes_max }
    }

    fn next_number(&self) -> u64 {
        self.first + self.writes.len() as u64
    }

    /// Returns the write's number.
    pub fn begin(&mut self, written: Written) -> u64 {
        let number = self.next_number();
        self.pending.push(number);
        self.bytes += written.bytes();
        self.writes.push_back(written);

        while self.bytes > self.bytes_max
            && let Some(oldest) = self.writes.pop_front()
        {
            self.bytes -= oldest.bytes();
            self.first += 1;
        }
        number
    }

    /// Returns the number below which all writes have ended.
    pub fn end(&mut self, number: u64) -> u64 {
        self.pending.retain(|other| *other != number);
        self.pending.first().copied().unwrap_or_else(|| self.next_number())
    }

    /// The keys in `[start, end)` that these writes touch, sorted; `None` if they are not known.
    pub fn keys_written(&self, numbers: Range<u64>, start: &[u8], end: &[u8]) -> Option<Vec<&[u8]>> {
        let mut keys = Vec::new();
        for number in numbers.start..numbers.end.min(self.next_number()) {
            match &self.writes[number.checked_sub(self.first)? as usize] {
                Written::Span(from, to) if **from < *end && *start < **to => return None,
                written => keys.extend(written.keys().filter(|key| start <= *key && *key < end)),
            }
        }
        keys.sort_unstable();
        Some(keys)
    }
}

//! A stable external merge sort of byte strings, for the row executor.

use shortcuts::Shortcut;

use super::{Execution, Result};
use crate::external_sort::{Merge, RunFile};
use crate::spill::{DiskUsage, file_error};

/// A bounded sort gathers at least twice this many entries before it drops those beyond its limit.
const GATHERED_MIN: usize = 16;

/// The memory that an entry takes besides its bytes, including unused capacity and the sort's scratch space.
const ENTRY_BYTES: usize = 64;

/// The lengths of a key and a value in a run.
const LENGTHS_BYTES: usize = 8;

/// A key followed by its value.
pub(super) struct Entry {
    bytes: Box<[u8]>,
    key_len: usize,
}

impl Entry {
    pub fn key(&self) -> &[u8] {
        &self.bytes[..self.key_len]
    }

    pub fn value(&self) -> &[u8] {
        &self.bytes[self.key_len..]
    }
}

pub(super) struct Sorter {
    /// Entries after this many may be dropped.
    limit: usize,
    /// A key that at least `limit` entries do not exceed.
    cutoff: Option<Vec<u8>>,
    entries: Vec<Entry>,
    entry_bytes: usize,
    disk: Option<(RunFile, DiskUsage)>,
}

impl Sorter {
    pub fn new(limit: Option<usize>) -> Self {
        let limit = limit.unwrap_or(usize::MAX).max(1);
        Sorter { limit, cutoff: None, entries: Vec::new(), entry_bytes: 0, disk: None }
    }

    /// Whether an entry with this key could be within the limit.
    pub fn wants(&self, key: &[u8]) -> bool {
        self.cutoff.as_deref().is_none_or(|cutoff| key < cutoff)
    }

    /// Adds an entry whose first `key_len` bytes are its key.
    pub fn push(&mut self, bytes: &[u8], key_len: usize, run: &Execution<'_>) -> Result<()> {
        self.entries.push(Entry { bytes: bytes.into(), key_len });
        self.entry_bytes += bytes.len();
        if self.entries.len() / 2 >= self.limit && Shortcut::TopNSort.is_taken_at(self.entries.len(), 2 * GATHERED_MIN)
        {
            self.sort();
        }

        if let Some(space) = run.overflow(self.entry_bytes + ENTRY_BYTES * self.entries.len()) {
            self.disk.get_or_insert_with(|| (RunFile::new(space.is_encrypted()), space.usage()));
            self.end_run()?;
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<Sorted> {
        self.end_run()?;
        let Some((mut file, usage)) = self.disk else { return Ok(Sorted::Memory(self.entries.into_iter())) };
        Ok(Sorted::Disk { merge: file.merge().map_err(|error| file_error(&error))?, _usage: usage })
    }

    fn sort(&mut self) {
        self.entries.sort_by(|one, other| one.key().cmp(other.key()));
        if self.entries.len() > self.limit {
            self.entry_bytes -= self.entries.drain(self.limit..).map(|entry| entry.bytes.len()).sum::<usize>();
            self.cutoff = self.entries.last().map(|last| last.key().to_vec());
        }
    }

    /// Sorts the entries in memory, and moves them to the file if there is one.
    fn end_run(&mut self) -> Result<()> {
        self.sort();
        let Some((file, usage)) = self.disk.as_mut().filter(|_| !self.entries.is_empty()) else { return Ok(()) };

        let entries = std::mem::take(&mut self.entries);
        let bytes = std::mem::take(&mut self.entry_bytes) + LENGTHS_BYTES * entries.len();
        let run = entries.iter().map(|entry| (entry.key(), entry.value()));
        usage.grow(bytes as u64).and_then(|()| file.append(run)).map_err(|error| file_error(&error))
    }
}

/// The entries of a [`Sorter`], in order.
pub(super) enum Sorted {
    Memory(std::vec::IntoIter<Entry>),
    Disk { merge: Merge, _usage: DiskUsage },
}

impl Sorted {
    pub fn pop(&mut self) -> Result<Option<Entry>> {
        match self {
            Sorted::Memory(entries) => Ok(entries.next()),
            Sorted::Disk { merge, .. } => {
                let (mut key, mut value) = (Vec::new(), Vec::new());
                let found = merge.pop(&mut key, &mut value).map_err(|error| file_error(&error))?;
                Ok(found.then(|| Entry { key_len: key.len(), bytes: [key, value].concat().into() }))
            }
        }
    }
}

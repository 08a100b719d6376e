//! Sorted runs in one temporary file, and their merge. A key or a value is its length in four bytes, then itself.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::ops::Range;
use std::sync::Arc;

use txn::BulkBatch;

use crate::temp_file::TempFile;

/// What is read of a run at a time.
const READ_BYTES: usize = 32 << 10;

/// The file is made for the first run.
pub(crate) struct RunFile {
    pub(super) runs: Vec<Run>,
    pub(super) is_encrypted: bool,
}

/// The unread part of a run. Writing extends it.
pub(super) struct Run {
    pub(super) file: Arc<TempFile>,
    bytes: Range<u64>,
}

impl RunFile {
    pub fn new(is_encrypted: bool) -> Self {
        RunFile { runs: Vec::new(), is_encrypted }
    }

    pub fn runs(&self) -> usize {
        self.runs.len()
    }

    /// Adds a sorted run. On failure it has the runs that it had.
    pub fn append<'a>(&mut self, run: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> io::Result<()> {
        let (file, start) = match self.runs.last() {
            Some(last) => (last.file.clone(), last.file.align(last.bytes.end)),
            None => (Arc::new(TempFile::unnamed(&std::env::temp_dir(), self.is_encrypted)?), 0),
        };

        let mut writer = BufWriter::with_capacity(READ_BYTES, Run { file, bytes: start..start });
        for part in run.flat_map(|(key, value)| [key, value]) {
            writer.write_all(&u32::try_from(part.len()).map_err(io::Error::other)?.to_le_bytes())?;
            writer.write_all(part)?;
        }
        self.runs.push(writer.into_inner()?);
        Ok(())
    }

    /// Hands all runs to a merge. The next run begins a new file.
    pub fn merge(&mut self) -> io::Result<Merge> {
        let mut runs: Vec<_> = self.runs.drain(..).map(|run| BufReader::with_capacity(READ_BYTES, run)).collect();
        let mut heads = BinaryHeap::new();
        for (place, run) in runs.iter_mut().enumerate() {
            let mut key = Vec::new();
            read_part(run, &mut key)?;
            heads.push(Reverse((key, place)));
        }
        Ok(Merge { runs, heads })
    }
}

impl Read for Run {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = (self.bytes.end - self.bytes.start).min(into.len() as u64) as usize;
        self.file.read_at(&mut into[..count], self.bytes.start)?;
        self.bytes.start += count as u64;
        Ok(count)
    }
}

impl Write for Run {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(bytes, self.bytes.end)?;
        self.bytes.end += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) struct Merge {
    runs: Vec<BufReader<Run>>,
    /// The next key of each run that has one, with the run's place. Its value is yet to be read.
    heads: BinaryHeap<Reverse<(Vec<u8>, usize)>>,
}

impl Merge {
    /// The least entries, about so many bytes of them; none at the end.
    pub fn take(&mut self, bytes: usize) -> io::Result<BulkBatch> {
        let mut batch = BulkBatch::default();
        let (mut key, mut value) = (Vec::new(), Vec::new());
        while batch.bytes() < bytes && self.pop(&mut key, &mut value)? {
            batch.push(&key, &value);
        }
        Ok(batch)
    }

    /// Reads the least entry, from the earliest run that has its key. Returns false at the end.
    pub fn pop(&mut self, key: &mut Vec<u8>, value: &mut Vec<u8>) -> io::Result<bool> {
        let Some(mut head) = self.heads.peek_mut() else { return Ok(false) };
        let Reverse((next_key, place)) = &mut *head;
        let run = &mut self.runs[*place];
        std::mem::swap(key, next_key);
        read_part(run, value)?;

        if run.fill_buf()?.is_empty() {
            PeekMut::pop(head);
        } else {
            read_part(run, next_key)?;
        }
        Ok(true)
    }
}

fn read_part(run: &mut impl Read, part: &mut Vec<u8>) -> io::Result<()> {
    let mut length = [0; 4];
    run.read_exact(&mut length)?;
    part.resize(u32::from_le_bytes(length) as usize, 0);
    run.read_exact(part)
}

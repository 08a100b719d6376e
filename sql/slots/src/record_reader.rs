//! Decodes one record from fetched chunks, merging the streams of its regions by offset.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_changes::{Entry, Frames, Head, Lsn, Origin};
use sql_error::SqlError;

/// How many chunks of a large record are fetched together.
const CHUNKS_AT_ONCE: u32 = 16;

/// Fetched chunks by key; `None` for one that was rolled back.
pub type Chunks = BTreeMap<Bytes, Option<Bytes>>;

pub struct RecordReader {
    head: Head,
    start: Lsn,
    pub origin: Option<Arc<Origin>>,
    /// For each stream, the number of its next chunk and what is left of the earlier ones.
    streams: Vec<(u32, Frames)>,
}

pub enum Step {
    Entry(Lsn, Entry),
    /// These chunks must be fetched first.
    Fetch(Vec<Bytes>),
    End,
}

impl RecordReader {
    pub fn new(mut head: Head, start: Lsn) -> Self {
        let streams = head.streams.iter().map(|_| Default::default()).collect();
        RecordReader { origin: head.origin.take().map(Arc::new), head, start, streams }
    }

    /// The position after the record.
    pub fn end(&self) -> Lsn {
        Lsn(self.start.0 + self.head.bytes)
    }

    pub fn step(&mut self, chunks: &mut Chunks) -> Result<Step, SqlError> {
        for (stream, (next, frames)) in self.head.streams.iter().zip(&mut self.streams) {
            while frames.next_offset().is_none() && *next < stream.chunks {
                let Some(chunk) = chunks.remove(&self.head.chunk_key(stream, *next)) else {
                    let numbers = *next..stream.chunks.min(next.saturating_add(CHUNKS_AT_ONCE));
                    return Ok(Step::Fetch(numbers.map(|number| self.head.chunk_key(stream, number)).collect()));
                };
                frames.push(&chunk.unwrap_or_default());
                *next += 1;
            }
        }

        // A stream that ends inside an entry has no offset, so it comes first and fails.
        let unread = self.streams.iter_mut().map(|(_, frames)| frames).filter(|frames| !frames.is_empty());
        let Some(frames) = unread.min_by_key(|frames| frames.next_offset()) else { return Ok(Step::End) };
        let lsn = Lsn(self.start.0 + frames.next_offset().unwrap_or(0));
        Ok(Step::Entry(lsn, frames.take()?))
    }
}

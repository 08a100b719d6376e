//! The versions of a bulk load, made without a look-up for each key, and replicated as they came.
//!
//! ```text
//!   leaseholder   one cursor goes along with the run to find the keys that exist; mostly it ends at its first step
//!   log           the other keys with their values, packed as in the request, and one timestamp for all
//!   each replica  makes a version of each, on the way into the engine's file
//! ```

use clock::Timestamp;

use super::value::{MARKS_LEN, put_version};
use super::{MvccStats, key};
use crate::api::Ingest;
use crate::engine::{EngineError, Reader, Run, RunVisitor};

/// Entries that are stepped over on the way to a key before it is sought.
const STEPS_BEFORE_SEEK: usize = 16;

type Entry<'a> = (&'a [u8], &'a [u8]);

/// The first versions of keys, all of one timestamp.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Ingested {
    #[prost(message, required, tag = "1")]
    timestamp: Timestamp,
    /// Each lies above the one before it, and none is empty.
    #[prost(message, repeated, tag = "2")]
    runs: Vec<Ingest>,
}

impl Ingested {
    /// None so far.
    pub fn at(timestamp: Timestamp) -> Self {
        Ingested { timestamp, runs: Vec::new() }
    }

    /// Whether it has no version.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Whether a run is well formed, and lies above all so far.
    pub fn may_add(&self, run: &Ingest) -> bool {
        run.is_well_formed() && self.runs.last().is_none_or(|last| last.span.end <= run.span.start)
    }

    /// Adds a version for each key of which the reader holds nothing. Answers the other entries, which are left to
    /// [`write`](super::write()). REQUIRES: [it may](Ingested::may_add).
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    pub fn add<'a>(
        &mut self,
        reader: &dyn Reader,
        run: &'a Ingest,
        stats: &mut MvccStats,
    ) -> Result<Vec<Entry<'a>>, EngineError> {
        let existing = find_existing(reader, run)?;
        let new = match existing.is_empty() {
            true => run.entries().next().map(|_| run.clone()),
            false => {
                let mut existing = existing.iter().peekable();
                Ingest::of(run.entries().filter(|(key, _)| existing.next_if(|(other, _)| other == key).is_none()))
            }
        };
        for (key, value) in new.iter().flat_map(Ingest::entries) {
            stats.key(1, key.len());
            stats.version(1, MARKS_LEN + value.len());
            stats.live(1, key.len(), MARKS_LEN + value.len());
        }
        self.runs.extend(new);
        Ok(existing)
    }

    /// The keys with their values, in order.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.runs.iter().flat_map(Ingest::entries)
    }
}

impl Run for Ingested {
    fn span(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        Some(key::span(&self.runs.first()?.span.start, &self.runs.last()?.span.end))
    }

    fn size_bytes_up_to(&self, most: usize) -> usize {
        let beside = key::version(&[], self.timestamp).len() + MARKS_LEN;
        let add = |sum, (key, value): Entry<'_>| Some(sum + key.len() + value.len() + beside).filter(|sum| *sum < most);
        self.entries().try_fold(0, add).unwrap_or(most)
    }

    fn try_for_each(&self, visit: &mut RunVisitor<'_>) -> Result<(), EngineError> {
        let mut encoded = Vec::new();
        self.entries().try_for_each(|(key, value)| {
            encoded.clear();
            key::put_prefix(&mut encoded, key);
            key::put_timestamp(&mut encoded, self.timestamp);
            let key_len = encoded.len();
            put_version(&mut encoded, Some(value), false);
            visit(&encoded[..key_len], Some(&encoded[key_len..]))
        })
    }
}

/// The entries of whose keys the reader holds anything.
fn find_existing<'a>(reader: &dyn Reader, run: &'a Ingest) -> Result<Vec<Entry<'a>>, EngineError> {
    let (from, to) = key::span(&run.span.start, &run.span.end);
    let mut cursor = reader.cursor(&from, &to, false);
    let (mut existing, mut prefix) = (Vec::new(), Vec::new());
    if !cursor.advance()? {
        return Ok(existing);
    }
    for (key, value) in run.entries() {
        prefix.clear();
        key::put_prefix(&mut prefix, key);
        let mut steps = 0;
        while cursor.key() < &prefix[..] {
            steps += 1;
            if steps == STEPS_BEFORE_SEEK {
                cursor = reader.cursor(&prefix, &to, false);
            }
            if !cursor.advance()? {
                return Ok(existing);
            }
        }
        if cursor.key().starts_with(&prefix) {
            existing.push((key, value));
        }
    }
    Ok(existing)
}

#[cfg(test)]
mod tests;

//! Inserts: writes of keys that must not exist.
//!
//! | the transaction | the keys are | what keeps them absent until the commit |
//! |---|---|---|
//! | is small | read, and buffered | they are among its read spans |
//! | would have its read spans condensed | read, and buffered | each write says when its key was read |
//! | has more than it may buffer, and brings many | not read, but written at once | each write is conditional, and leaves an intent |
//!
//! A condensed span covers the keys between those that were read, so two who load different keys into one table would fail each other.
//!
//! Only a read span outlasts the write. So that is the only way while the write can be undone and the transaction go on, with a client
//! that has learned that the key was absent.
//!
//! Invariant: `insert_finds_absent` (no insert commits over a value). Source: CockroachDB's conditional put.

use bytes::Bytes;
use clock::Timestamp;

use super::{GetOptions, ReadKind, State, Transaction};
use crate::buffer::{Condition, write_cost};
use crate::spans::point_cost;
use crate::{Error, Settings};

/// See the module.
enum Way {
    ReadSpans,
    ReadAt,
    Conditional,
}

impl Transaction {
    /// Writes keys that must not exist, and others that may. REQUIRES: none of the former comes twice.
    ///
    /// # Errors
    /// [`Error::KeyExists`], after which some of them may be written: the statement must be undone. As [`Transaction::get`] and
    /// [`Transaction::put`].
    pub async fn insert(&self, unique: Vec<(Bytes, Bytes)>, others: Vec<(Bytes, Bytes)>) -> Result<(), Error> {
        let mut condition = Condition::default();
        if !unique.is_empty() {
            let way = self.state.lock().way_to_insert(&unique, &others, &self.gateway.settings);
            match way {
                Way::ReadSpans => _ = Box::pin(self.check_absent(&unique, ReadKind::Snapshot)).await?,
                Way::ReadAt => {
                    condition.read_at = Some(Box::pin(self.check_absent(&unique, ReadKind::Unverified)).await?)
                }
                Way::Conditional => return Box::pin(self.put_conditionally(unique, others)).await,
            }
        }
        for (key, value, condition) in with_conditions(unique, condition, others) {
            self.write(key, Some(value), condition).await?;
        }
        Ok(())
    }

    /// Answers a snapshot at which all of them were absent.
    async fn check_absent(&self, unique: &[(Bytes, Bytes)], kind: ReadKind) -> Result<Timestamp, Error> {
        let mut keys = Vec::from_iter(unique.iter().map(|(key, _)| key.clone()));
        let options = GetOptions { lock: self.lock_for_insert(), kind, ..GetOptions::default() };
        loop {
            let snapshot = self.read_timestamp();
            if let Some(at) = self.get_within(&keys, options, usize::MAX).await?.iter().position(Option::is_some) {
                return Err(Error::KeyExists(keys.swap_remove(at)));
            }
            if kind == ReadKind::Snapshot || snapshot == self.read_timestamp() {
                return Ok(snapshot);
            }
        }
    }

    async fn put_conditionally(&self, unique: Vec<(Bytes, Bytes)>, others: Vec<(Bytes, Bytes)>) -> Result<(), Error> {
        // The ranges must know all that it has written, to judge by that.
        self.finish_bulk().await?;
        self.spill().await?;
        let condition = Condition { expects_absent: true, ..Condition::default() };
        for (key, value, condition) in with_conditions(unique, condition, others) {
            self.buffer(key, Some(value), condition)?;
        }
        self.spill().await
    }
}

/// The unique ones last, so that none is replaced by a write without its condition.
fn with_conditions(
    unique: Vec<(Bytes, Bytes)>,
    condition: Condition,
    others: Vec<(Bytes, Bytes)>,
) -> impl Iterator<Item = (Bytes, Bytes, Condition)> {
    let others = others.into_iter().map(|(key, value)| (key, value, Condition::default()));
    others.chain(unique.into_iter().map(move |(key, value)| (key, value, condition)))
}

impl State {
    fn way_to_insert(&self, unique: &[(Bytes, Bytes)], others: &[(Bytes, Bytes)], settings: &Settings) -> Way {
        if self.buffer.can_be_undone_in_part() {
            return Way::ReadSpans;
        }
        let bytes: usize = unique.iter().chain(others).map(|(key, value)| write_cost(key, value.len())).sum();
        let is_large = self.spills > 0 || self.buffer.bytes() + bytes > settings.write_buffer_bytes;
        // Fewer are not worth a round of consensus.
        if is_large && bytes >= settings.write_batch_bytes.min(settings.write_buffer_bytes) {
            return Way::Conditional;
        }
        let span_bytes: usize = unique.iter().map(|(key, _)| point_cost(key)).sum();
        // Half is left for its other reads.
        let fits = self.reads.bytes() + self.statement_reads.bytes() + span_bytes <= settings.read_span_bytes / 2;
        if fits { Way::ReadSpans } else { Way::ReadAt }
    }
}

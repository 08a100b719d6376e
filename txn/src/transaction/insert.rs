//! Inserts: writes of keys that must not exist.
//!
//! | the transaction | the keys are | what keeps them absent until the commit |
//! |---|---|---|
//! | is small | read, and buffered | they are among its read spans |
//! | would have its read spans condensed | read, and buffered | each write says when its key was read |
//! | has more than it may buffer, and brings many | not read, but written at once, as sorted runs | each write is conditional, and leaves an intent |
//!
//! A condensed span covers the keys between those that were read, so two who load different keys into one table would fail each other.
//!
//! Only a read span outlasts the write. So that is the only way while the write can be undone and the transaction go on, with a client
//! that has learned that the key was absent.
//!
//! Invariant: `insert_finds_absent` (no insert commits over a value). Source: CockroachDB's conditional put.

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{Ingest, Isolation};
use shortcuts::Shortcut;

use super::bulk::in_index_of;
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
                Way::Conditional if unique.iter().chain(&others).any(|(key, _)| self.local_table_of(key).is_some()) => {
                    Box::pin(self.check_absent(&unique, ReadKind::Snapshot)).await?;
                }
                Way::Conditional if !self.borrows_for(&unique, &others) => {
                    return Box::pin(self.put_conditionally(unique, others)).await;
                }
                // READ COMMITTED needs no read span, which would restart the statement when a taken key is given up.
                Way::ReadSpans if self.isolation() != Isolation::ReadCommitted => {
                    _ = Box::pin(self.check_absent(&unique, ReadKind::Snapshot)).await?
                }
                Way::ReadSpans | Way::ReadAt | Way::Conditional => {
                    condition.read_at = Some(Box::pin(self.check_absent(&unique, ReadKind::Unverified)).await?)
                }
            }
        }
        for (key, value, condition) in with_conditions(unique, condition, others) {
            self.write(key, Some(value), condition).await?;
        }
        Ok(())
    }

    /// Borrows room for writes that are mostly entries of secondary indexes. Those are scattered, so their runs would
    /// overlap, and few keys have to be read to buffer them instead.
    fn borrows_for(&self, unique: &[(Bytes, Bytes)], others: &[(Bytes, Bytes)]) -> bool {
        others.len() > unique.len()
            && self.gateway.settings.shared_buffer_bytes > 0
            && self.may_buffer(self.buffered_bytes() + cost_of(unique) + cost_of(others))
    }

    /// Answers a snapshot at which all of them were absent.
    async fn check_absent(&self, unique: &[(Bytes, Bytes)], kind: ReadKind) -> Result<Timestamp, Error> {
        let mut keys = Vec::from_iter(unique.iter().map(|(key, _)| key.clone()));
        let options = GetOptions { kind, ..GetOptions::claim(self.lock_for_insert()) };
        loop {
            let snapshot = self.read_timestamp();
            let values = self.get_within(&keys, options, usize::MAX).await?;
            let taken = values.into_iter().enumerate().find_map(|(at, value)| Some((at, value?)));
            if let Some((at, value)) = taken {
                let is_own = self.state.lock().buffer.contains(&keys[at]);
                if !is_own && Box::pin(self.is_given_up((&keys[at], &value), options, snapshot)).await? {
                    continue;
                }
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
        let writes = in_order(with_conditions(unique, condition, others).collect());
        writes.iter().try_for_each(|(key, value, _)| self.check_size(key, Some(value)))?;
        let (mut rest, mut runs) = (&writes[..], Vec::new());
        let (settings, mut has_intents) = (&self.gateway.settings, !self.state.lock().intents.is_empty());
        while !rest.is_empty() {
            // The least key goes the usual way, which anchors the transaction, and sends that one ahead of all others.
            let is_first = !std::mem::replace(&mut has_intents, true);
            let (run, later) = rest.split_at(if is_first { 1 } else { run_length(rest, settings) });
            if is_first || !Shortcut::SortedRuns.is_taken_at(run.len(), settings.run_keys_min) {
                for (key, value, condition) in run.iter().cloned() {
                    self.buffer(key, Some(value), condition)?;
                }
            } else {
                let packed = Ingest::of(run.iter().map(|(key, value, _)| (&key[..], &value[..])));
                runs.extend(packed.map(|packed| (packed, run[0].2)));
            }
            rest = later;
        }
        drop(writes);
        self.spill().await?;
        if runs.is_empty() { Ok(()) } else { self.write_runs(runs).await }
    }
}

fn cost_of(writes: &[(Bytes, Bytes)]) -> usize {
    writes.iter().map(|(key, value)| write_cost(key, value.len())).sum()
}

/// A key, its value, and what its range is to check.
type Write = (Bytes, Bytes, Condition);

/// The last write of each key, by key.
fn in_order(mut writes: Vec<Write>) -> Vec<Write> {
    writes.reverse();
    writes.sort_by(|one, other| one.0.cmp(&other.0));
    writes.dedup_by(|one, other| one.0 == other.0);
    writes
}

/// How many of the first writes can be one run: they are of one index, and have one condition. REQUIRES: there is one.
fn run_length(writes: &[Write], settings: &Settings) -> usize {
    let ((first, _, condition), mut bytes) = (&writes[0], 0);
    let is_in_index = in_index_of(first);
    let joins = |(key, value, own): &&Write| {
        let has_room = bytes == 0 || bytes < settings.bulk_batch_bytes;
        bytes += write_cost(key, value.len());
        has_room && own == condition && is_in_index(key)
    };
    writes.iter().take_while(joins).count()
}

/// The unique ones last, so that none is replaced by a write without its condition.
fn with_conditions(
    unique: Vec<(Bytes, Bytes)>,
    condition: Condition,
    others: Vec<(Bytes, Bytes)>,
) -> impl Iterator<Item = Write> {
    let others = others.into_iter().map(|(key, value)| (key, value, Condition::default()));
    others.chain(unique.into_iter().map(move |(key, value)| (key, value, condition)))
}

impl State {
    fn way_to_insert(&self, unique: &[(Bytes, Bytes)], others: &[(Bytes, Bytes)], settings: &Settings) -> Way {
        if self.buffer.can_be_undone_in_part() {
            return Way::ReadSpans;
        }
        let bytes = cost_of(unique) + cost_of(others);
        let is_large = self.spills > 0 || self.buffer.bytes() + bytes > settings.write_buffer_bytes;
        // Fewer are not worth a round of consensus.
        let pays = is_large && bytes >= settings.write_batch_bytes.min(settings.write_buffer_bytes);
        if (pays || unique.len() > 1) && Shortcut::ConditionalInserts.is_taken_if(pays) {
            return Way::Conditional;
        }
        if self.has_room_for_reads(unique.iter().map(|(key, _)| key), settings) { Way::ReadSpans } else { Way::ReadAt }
    }

    /// Whether these keys fit among the read spans. Half of the room is left for other reads.
    pub(super) fn has_room_for_reads<'k>(&self, keys: impl Iterator<Item = &'k Bytes>, settings: &Settings) -> bool {
        let span_bytes: usize = keys.map(|key| point_cost(key)).sum();
        let bytes = self.reads.bytes() + self.statement_reads.bytes() + span_bytes;
        !Shortcut::UnlistedInsertReads.is_taken_if(bytes > settings.read_span_bytes / 2)
    }
}

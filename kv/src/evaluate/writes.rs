//! Put, Delete, Ingest and EnterRange.

use bytes::Bytes;
use clock::Timestamp;
use prost::Message;

use super::{Evaluation, LaterCause, LockUpdate, Refusal, Stand, end_txn};
use crate::api::*;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::mutation::{self, Mutant};
use crate::mvcc::{self, ReadAt, ScanLimits, WriteMode, WriteOutcome};

/// From so many requests on, a commit in one phase checks its timestamp for all keys before it writes any.
const LARGE_COMMIT_REQUESTS: usize = 4_096;

impl Evaluation<'_> {
    /// A large commit must not lose its work to a read of its last key, or to a low-water mark that rises meanwhile. Its
    /// latches keep new reads away, and whoever closes a timestamp waits for them.
    pub(super) fn place_large_commit(&mut self) -> Result<(), Refusal> {
        let requests = &self.input.batch.requests;
        if !self.stand.direct || self.txn.is_none() || requests.len() < LARGE_COMMIT_REQUESTS {
            return Ok(());
        }
        for request in requests {
            if let Some(RequestKind::Put(Put { key, .. }) | RequestKind::Delete(Delete { key, .. })) = &request.kind {
                self.check_writable(key)?;
            }
        }
        self.are_writes_placed = true;
        Ok(())
    }

    fn check_writable(&self, key: &Bytes) -> Result<(), Refusal> {
        let at = self.first_writable(key);
        if at > self.stand.write {
            Err(Refusal::Later { key: key.clone(), at, cause: LaterCause::Read })
        } else {
            Ok(())
        }
    }

    /// A condition is judged last: only a write that meets neither a lock nor a newer version knows that its snapshot has what it found.
    pub(super) fn put(&mut self, put: &Put) -> Result<(), Refusal> {
        self.check_lock_held(&put.key, LockStrength::of_write(false), put.locked_at)?;
        match self.write(&put.key, Some(put.value.clone()), put.sequence, put.read_at)? {
            Some(actual) if put.expects_absent && !mutation::is(Mutant::ConditionUnchecked) => {
                Err(KvError::KeyExists(error_detail::Conflict {
                    key: put.key.clone(),
                    actual,
                    other: None,
                    waited_micros: 0,
                })
                .into())
            }
            _ => Ok(()),
        }
    }

    /// Answers since when the key had a value, as [`WriteOutcome::Written`] does.
    pub(super) fn write(
        &mut self,
        key: &Bytes,
        value: Option<Bytes>,
        sequence: u32,
        read_at: Option<Timestamp>,
    ) -> Result<Option<Timestamp>, Refusal> {
        self.heed_locks(key, LockStrength::of_write(value.is_none()))?;
        if let Some(read_at) = read_at.filter(|_| !mutation::is(Mutant::OverwriteUnchecked)) {
            self.check_unwritten_since(key, read_at)?;
        }
        if self.stand.direct { self.write_direct(key, value) } else { self.write_intent(key, value, sequence) }
    }

    /// The first committer wins. Below the threshold a deletion may have left no trace.
    fn check_unwritten_since(&self, key: &Bytes, read_at: Timestamp) -> Result<(), Refusal> {
        let conflict = |actual| error_detail::Conflict { key: key.clone(), actual, other: None, waited_micros: 0 };
        if read_at < self.input.gc_threshold {
            return Err(KvError::BelowGcThreshold(conflict(self.input.gc_threshold)).into());
        }
        match mvcc::newest_version(&self.overlay, key)?.filter(|newest| *newest > read_at) {
            Some(newest) => Err(KvError::Overwritten(conflict(newest)).into()),
            None => Ok(()),
        }
    }

    pub(super) fn write_direct(&mut self, key: &Bytes, value: Option<Bytes>) -> Result<Option<Timestamp>, Refusal> {
        if !self.are_writes_placed {
            self.check_writable(key)?;
        }
        let relaxed = self.txn.is_some_and(|txn| txn.relaxed);
        let commit_timestamp = self.stand.write;
        let mode = WriteMode::Committed { commit_timestamp, relaxed, txn: self.txn };
        match mvcc::write(&mut self.overlay, &mut self.stats, key, value, mode)? {
            WriteOutcome::Written { live_since, .. } => {
                self.check_placement(key, commit_timestamp);
                Ok(live_since)
            }
            WriteOutcome::TooOld { newest } => {
                Err(Refusal::Later { key: key.clone(), at: newest.next(), cause: LaterCause::Version })
            }
            WriteOutcome::Blocked(intent) => Err(Refusal::Intents(vec![intent])),
            WriteOutcome::StaleEpoch => Err(self.stale_epoch()),
        }
    }

    fn write_intent(&mut self, key: &Bytes, value: Option<Bytes>, sequence: u32) -> Result<Option<Timestamp>, Refusal> {
        let Some(txn) = self.txn else {
            return Err(Refusal::Error(KvError::invalid("an intent needs a transaction")));
        };
        let (asked, writable) = (Stand::of(self.input).write, self.first_writable(key));
        // Where its own intent stands nobody has read since. Were it moved up, and the answer lost, others would read below it and
        // pass, and what it held before would be committed lower still.
        let is_held =
            writable > asked && mvcc::find_intent(&self.overlay, key)?.is_some_and(|intent| intent.txn.id == txn.id);
        let meta = TxnMeta { write_timestamp: if is_held { asked } else { writable }, ..txn.clone() };
        let mode = WriteMode::Intent { txn: &meta, sequence };
        match mvcc::write(&mut self.overlay, &mut self.stats, key, value, mode)? {
            // At the read timestamp too: a write that arrives a second time, after its transaction committed, must not
            // leave an intent again.
            WriteOutcome::Written { newest, .. } if newest >= txn.read_timestamp && !newest.is_min() => {
                let conflict =
                    error_detail::Conflict { key: key.clone(), actual: newest.next(), other: None, waited_micros: 0 };
                Err(Refusal::Error(KvError::WriteTooOld(conflict)))
            }
            WriteOutcome::Written { write_timestamp, live_since, .. } => {
                if !is_held {
                    self.check_placement(key, write_timestamp);
                }
                self.stand.write = self.stand.write.max(write_timestamp);
                if end_txn::of(self.input.batch).is_none() {
                    self.out.lock_updates.push(LockUpdate::Intent { key: key.clone(), txn: txn.id });
                }
                self.written.push(key.clone());
                Ok(live_since)
            }
            WriteOutcome::TooOld { newest } => {
                let conflict =
                    error_detail::Conflict { key: key.clone(), actual: newest.next(), other: None, waited_micros: 0 };
                Err(Refusal::Error(KvError::WriteTooOld(conflict)))
            }
            WriteOutcome::Blocked(intent) => Err(Refusal::Intents(vec![intent])),
            WriteOutcome::StaleEpoch => Err(self.stale_epoch()),
        }
    }

    /// Where a write may stand: above every read served of its key, and not below the garbage collection threshold, below which
    /// the tombstone that it would have to find may be gone (`write_above_threshold`).
    pub(super) fn first_writable(&self, key: &[u8]) -> Timestamp {
        let at = self.stand.write.max(self.input.gc_threshold);
        self.input.cache.first_writable(key, at, self.txn_id())
    }

    /// Panics unless a write stands where [`Self::first_writable`] allows it.
    pub(super) fn check_placement(&mut self, key: &Bytes, written: Timestamp) {
        self.out.oldest_write = Some(self.out.oldest_write.map_or(written, |oldest| oldest.min(written)));
        let threshold = self.input.gc_threshold;
        assert!(written >= threshold, "write_above_threshold: a write at {written} would land below {threshold}");
        self.input.cache.check_read_protected(key, written, self.txn_id());
    }

    /// Writes where nobody can look yet. A repeated request finds its own version, and leaves it. It may land below the closed
    /// timestamp: the commit that lets others look lies above.
    pub(super) fn ingest(&mut self, run: &Ingest) -> Result<(), Refusal> {
        if !self.ingested.may_add(run) {
            return Err(
                KvError::invalid("the keys of a run must ascend within its span, above the runs before it").into()
            );
        }
        let existing = self.ingested.add(self.input.reader, run, &mut self.stats)?;
        if self.input.batch.header.backfill {
            return self.backfill(existing);
        }
        existing.into_iter().try_for_each(|(key, value)| self.ingest_over(key, Some(Bytes::copy_from_slice(value))))
    }

    /// Backfills keys that have versions or intents, without hiding a later write (`backfill_is_online`).
    fn backfill(&mut self, entries: Vec<(&[u8], &[u8])>) -> Result<(), Refusal> {
        let mut intents = Vec::new();
        for (key, value) in entries {
            match mvcc::backfill(&mut self.overlay, &mut self.stats, key, value, self.stand.write)? {
                WriteOutcome::Blocked(intent) => intents.push(intent),
                WriteOutcome::TooOld { newest } if mutation::is(Mutant::BackfillRevivesDeleted) => {
                    mvcc::backfill(&mut self.overlay, &mut self.stats, key, value, newest.next())?;
                }
                _ => {}
            }
        }
        if intents.is_empty() { Ok(()) } else { Err(Refusal::Intents(intents)) }
    }

    fn ingest_over(&mut self, key: &[u8], value: Option<Bytes>) -> Result<(), Refusal> {
        let mut commit_timestamp = self.stand.write;
        loop {
            let mode = WriteMode::Committed { commit_timestamp, relaxed: false, txn: self.txn };
            match mvcc::write(&mut self.overlay, &mut self.stats, key, value.clone(), mode)? {
                WriteOutcome::Written { .. } => {
                    self.stand.write = self.stand.write.max(commit_timestamp);
                    return Ok(());
                }
                WriteOutcome::TooOld { newest } if newest == commit_timestamp => return Ok(()),
                WriteOutcome::TooOld { newest } => commit_timestamp = newest.next(),
                WriteOutcome::Blocked(intent) => return Err(Refusal::Intents(vec![intent])),
                WriteOutcome::StaleEpoch => return Err(self.stale_epoch()),
            }
        }
    }

    /// An entry of the directory only ever rises: whoever was held up with an older descriptor changes nothing any more.
    pub(super) fn enter_range(&mut self, EnterRange { span, descriptor }: &EnterRange) -> Result<(), Refusal> {
        let is_by_key = span.start < keys::meta_end();
        let own = if is_by_key { keys::meta(&descriptor.end) } else { keys::range_entry(descriptor.range_id) };
        let scan = |start: &[u8], end: &[u8], max_rows| {
            let limits = ScanLimits { max_rows, max_bytes: 0 };
            mvcc::scan(&self.overlay, start, end, false, &ReadAt::timestamp(Timestamp::MAX), limits)
        };
        let inside = scan(&span.start, &span.end, 0)?.rows;
        // A range that this one was merged into ends later. Should that entry lie in the next range of the directory, a stale one gets
        // in: readers prefer the newer, and its next repair removes this one.
        let end = Some(self.input.descriptor.end.clone()).filter(|end| end.starts_with(&[keys::META]));
        let end = end.unwrap_or_else(keys::meta_end);
        let next = if span.end < end { scan(&span.end, &end, 1)?.rows } else { Vec::new() };
        let mut known = inside.iter().chain(&next).filter_map(|row| RangeDescriptor::decode(row.value.clone()).ok());
        if known.any(|known| known.overlaps(descriptor) && known.generation >= descriptor.generation) {
            return Ok(());
        }
        // Those that end inside it were merged away.
        for merged in inside.iter().filter(|row| row.key != own) {
            self.write_direct(&merged.key, None)?;
        }
        if own < span.end {
            self.write_direct(&own, Some(descriptor.encode_to_vec().into()))?;
        }
        Ok(())
    }

    fn stale_epoch(&self) -> Refusal {
        let message = "the transaction was restarted since this request was sent".to_owned();
        Refusal::Error(KvError::TxnAborted(error_detail::Ended { message, other: None }))
    }
}

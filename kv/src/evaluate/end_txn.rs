//! The end of a transaction.
//!
//! ```text
//!   one phase:   writes as committed versions ⧺ outcome record                      one command
//!   two phases:  intents, here and elsewhere, in earlier batches; then EndTxn:
//!                COMMITTED record ⧺ intents of this range resolved, where it knows the keys   one command
//!                the coordinator resolves the others, named in the record, behind
//!   in parallel: the same, with a STAGING record beside the intents: see `staging`
//! ```
//!
//! Every commit, one-phase too, leaves its record in its batch. Looking at it first is what makes a retry idempotent:
//! a commit that is found done says so ([`KvError::AlreadyCommitted`]) and writes nothing.

use bytes::Bytes;
use clock::Timestamp;

use super::declare::is_span_within;
use super::records::{StoredRecord, TxnRecordStore, forgotten};
use super::{Evaluation, LaterCause, LockUpdate, Refusal};
use crate::api::*;
use crate::engine::{EngineError, Reader};
use crate::mutation::{self, Mutant};
use crate::mvcc::{self, Resolution};

/// Intents that are resolved in the batch of the end itself; those beyond, and spans, are left to the coordinator.
const RESOLVED_AT_ONCE: usize = 4_096;
/// Bytes of values after which no more of them are.
const RESOLVED_BYTES: usize = 4 << 20;

/// The end that a batch contains.
pub(super) fn of(batch: &BatchRequest) -> Option<&EndTxn> {
    match batch.requests.last()?.kind.as_ref()? {
        RequestKind::EndTxn(end) => Some(end),
        _ => None,
    }
}

/// Whether the batch is a commit that is done already. REQUIRES: its latches, so that no earlier attempt is on its way.
pub(crate) fn find_outcome(batch: &BatchRequest, reader: &dyn Reader) -> Result<Option<KvError>, EngineError> {
    let (Some(EndTxn { commit: true, .. }), Some(txn)) = (of(batch), &batch.header.txn) else { return Ok(None) };
    if mutation::is(Mutant::CommitTwice) {
        return Ok(None);
    }
    let record = TxnRecordStore::load(reader, &txn.anchor, txn.id)?;
    Ok(record.filter(|record| record.status() == TxnStatus::Committed).map(|record| {
        let actual = record.write_timestamp;
        KvError::AlreadyCommitted(error_detail::Conflict {
            key: txn.anchor.clone(),
            actual,
            other: None,
            waited_micros: 0,
        })
    }))
}

impl Evaluation<'_> {
    /// Looks at the record before anything is written.
    pub(super) fn prepare_end(&mut self) -> Result<(), Refusal> {
        let (Some(end), Some(txn)) = (of(self.input.batch), self.txn) else { return Ok(()) };
        self.record = TxnRecordStore::load(&self.overlay, &txn.anchor, txn.id)?;
        let status = self.record.as_ref().map(StoredRecord::status);
        match (status, end.commit) {
            (Some(TxnStatus::Committed), true) if mutation::is(Mutant::CommitTwice) => {
                self.record = None;
                Ok(())
            }
            (Some(TxnStatus::Committed), _) => {
                let actual = self.record.as_ref().map_or(Timestamp::MIN, |record| record.write_timestamp);
                let conflict =
                    error_detail::Conflict { key: txn.anchor.clone(), actual, other: None, waited_micros: 0 };
                Err(Refusal::Error(KvError::AlreadyCommitted(conflict)))
            }
            // A commit whose answer was lost may have come before.
            (Some(TxnStatus::Aborted), _) if self.record.as_ref().is_some_and(|record| record.presumed) => {
                Err(forgotten("it is presumed aborted, after longer than records are kept"))
            }
            (Some(TxnStatus::Aborted), true) => {
                let message = "another transaction ended it, or its coordinator was silent for too long".to_owned();
                Err(Refusal::Error(KvError::TxnAborted(error_detail::Ended { message, other: None })))
            }
            (_, true) => self.rise_to_commit(txn, end),
            // It may have committed, and that be forgotten: nothing may say otherwise.
            (None, false) => self.check_remembered(txn, !end.intents.is_empty() || !end.locks.is_empty()),
            (Some(_), false) => Ok(()),
        }
    }

    /// The commit stands above every push, of the record or remembered in its place.
    fn rise_to_commit(&mut self, txn: &TxnMeta, end: &EndTxn) -> Result<(), Refusal> {
        let pushed_to = match &self.record {
            Some(record) => record.write_timestamp,
            None => self.first_timestamp_of_record(txn, !end.one_phase)?,
        };
        if pushed_to <= self.stand.write {
            return Ok(());
        }
        if self.stand.direct {
            return Err(Refusal::Later { key: txn.anchor.clone(), at: pushed_to, cause: LaterCause::Read });
        }
        self.stand.write = pushed_to;
        Ok(())
    }

    pub(super) fn end_txn(&mut self, end: &EndTxn) -> Result<ResponseKind, Refusal> {
        let txn = self.txn.expect("the shape of the batch was checked");
        if end.commit && end.one_phase && !end.intents.is_empty() {
            let message = "it left intents in earlier batches".to_owned();
            return Err(Refusal::Error(KvError::NotOnePhase(error_detail::Ended { message, other: None })));
        }
        let commit_timestamp = self.stand.write;
        let is_unrefreshed = commit_timestamp > self.stand.read && !end.can_forward_timestamp;
        let is_late = end.deadline.is_some_and(|deadline| commit_timestamp > deadline);
        if end.stage {
            return Ok(self.stage(txn, end, !is_unrefreshed && !is_late));
        }
        if let Some(record) = self.record.as_ref().filter(|record| end.commit && record.is_prepared()) {
            return Ok(super::prepared::acknowledge(record));
        }
        if end.commit && (is_unrefreshed || is_late) {
            let conflict = error_detail::Conflict {
                key: txn.anchor.clone(),
                actual: commit_timestamp,
                other: None,
                waited_micros: 0,
            };
            return Err(Refusal::Error(KvError::CommitPushed(conflict)));
        }
        if end.prepare.is_some() {
            return Ok(self.prepare_txn(txn, end));
        }
        let status = if end.commit { TxnStatus::Committed } else { TxnStatus::Aborted };
        let (timestamp, ignored) = (commit_timestamp, txn.ignored.clone());
        let resolution = Resolution { txn: txn.id, epoch: txn.epoch, status, timestamp, ignored };
        let mut intents = if self.stand.direct { Vec::new() } else { self.resolve_own(end, &resolution)? };
        for (at, span) in end.locks.iter().enumerate() {
            if at < RESOLVED_AT_ONCE && span.end.is_empty() && is_span_within(span, self.input.descriptor) {
                self.resolve_locks(&span.start, &resolution)?;
            } else {
                intents.push(span.clone());
            }
        }
        let is_resolved = intents.is_empty();
        let record = StoredRecord {
            status: status as i32,
            epoch: txn.epoch,
            write_timestamp: commit_timestamp,
            intents,
            ended: Some(self.input.now),
            ignored: txn.ignored.clone(),
            ..StoredRecord::default()
        };
        self.put_record(&txn.anchor, txn.id, &record);
        self.out.lock_updates.push(LockUpdate::Txn { txn: txn.id });
        Ok(ResponseKind::Ended(Ended {
            status: status as i32,
            commit_timestamp,
            one_phase: self.stand.direct,
            is_resolved,
        }))
    }

    /// Resolves the intents that lie in this range, in the same batch; returns the spans that are left.
    fn resolve_own(&mut self, end: &EndTxn, resolution: &Resolution) -> Result<Vec<Span>, Refusal> {
        let mut left = Vec::new();
        let mut budget = RESOLVED_AT_ONCE;
        let written = std::mem::take(&mut self.written);
        for key in &written {
            mvcc::resolve_key(&mut self.overlay, &mut self.stats, key, resolution)?;
        }
        for span in &end.intents {
            // A span is wide, and may hold few of them: walking over it is not what a commit should wait for.
            let is_point = span.end.is_empty();
            let is_enough = budget == 0 || self.overlay.put_bytes() >= RESOLVED_BYTES;
            if is_enough || !is_point || !is_span_within(span, self.input.descriptor) {
                left.push(span.clone());
            } else {
                let found = mvcc::resolve_key(&mut self.overlay, &mut self.stats, &span.start, resolution)?;
                if !found && end.commit && end.all_written && !written.contains(&span.start) {
                    return Err(self.intent_gone(&span.start));
                }
                budget -= 1;
            }
        }
        Ok(left)
    }

    /// Only whoever ended a transaction removes its intents.
    fn intent_gone(&self, key: &Bytes) -> Refusal {
        let message = format!("what it wrote to {} is gone: another transaction ended it", key.escape_ascii());
        Refusal::Error(KvError::TxnAborted(error_detail::Ended { message, other: None }))
    }
}

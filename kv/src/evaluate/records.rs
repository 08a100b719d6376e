//! Transaction records: heartbeat, push, query.
//!
//! ```text
//!            none ──heartbeat──▶ PENDING ──EndTxn──▶ COMMITTED
//!             │                     └────────push───▶ ABORTED (a tombstone)
//!             ├──EndTxn─────────────────────────────▶ COMMITTED
//!             └──push of a silent one───────────────▶ ABORTED
//! ```
//!
//! For STAGING, see `staging`. For prepared transactions, see `prepared`.
//!
//! A record is created only by its coordinator, or as a tombstone by a pusher. A coordinator creates none once somebody may have
//! ended its transaction, and that may have been forgotten since:
//!
//! ```text
//!   first lock or intent ────▶ ended by a pusher ────▶ tombstone forgotten        now
//!           └───────────── record_retention ─────────────┘                         └ no record is created any more
//! ```
//!
//! That it began or read later does not help: a coordinator that stalled refreshes its snapshot first. A transaction that holds
//! nothing was in nobody's way, and is only bound by how long its commit may be under way, counted from when that is first sent.
//!
//! A push of a transaction without a record is remembered in the timestamp cache at the record's key; a record created later
//! starts above it.
//!
//! A pusher that finds no record after that long ends the transaction too, but its tombstone proves less:
//!
//! ```text
//!   committed ──▶ intents resolved ──▶ record forgotten ──▶ pushed by one that had met an intent long before: PRESUMED aborted
//! ```
//!
//! The pusher may go on: where the transaction committed, no leaseholder has an intent of it any more that could be taken for an
//! aborted one. Its coordinator, should it still ask, is not told that nothing happened.
//!
//! Invariants: `forgotten_is_final` (no transaction commits, or goes on, whose end may have been forgotten), `push_stands` (what a
//! pusher is told stays so).

use bytes::Bytes;
use clock::Timestamp;
use prost::Message;
use std::time::Duration;

use super::{Evaluation, Refusal};
use crate::api::*;
use crate::concurrency::timestamp_cache::ReadMark;
use crate::engine::{EngineError, Reader};
use crate::keys;
use crate::mutation::{self, Mutant};

/// A transaction record as it stands in the engine, under the anchor and the transaction's ID.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct StoredRecord {
    /// Where it stands.
    #[prost(enumeration = "TxnStatus", tag = "1")]
    pub status: i32,
    /// The epoch it speaks of.
    #[prost(uint32, tag = "2")]
    pub epoch: u32,
    /// The commit timestamp, or where its writes stand, pushes included.
    #[prost(message, required, tag = "3")]
    pub write_timestamp: Timestamp,
    /// When its coordinator was last heard of; until it has ended.
    #[prost(message, optional, tag = "4")]
    pub heartbeat: Option<Timestamp>,
    /// Where intents and replicated locks may be left, once it ended; while it is staging, the keys that it writes.
    #[prost(message, repeated, tag = "5")]
    pub intents: Vec<Span>,
    /// What it was begun with.
    #[prost(uint32, tag = "6")]
    pub priority: u32,
    /// When it ended; finished records only.
    #[prost(message, optional, tag = "7")]
    pub ended: Option<Timestamp>,
    /// Its writes that do not count, although it committed.
    #[prost(message, repeated, tag = "8")]
    pub ignored: Vec<SequenceSpan>,
    /// It was aborted by a pusher that found no record, after so long that one of a commit might have been forgotten.
    #[prost(bool, tag = "9")]
    pub presumed: bool,
    /// Where it has replicated locks, from when it was to be staged until it ends.
    #[prost(message, repeated, tag = "10")]
    pub locks: Vec<Span>,
    /// It does not become STAGING any more.
    #[prost(bool, tag = "11")]
    pub withdrawn: bool,
    /// Non-blocking reads wait for it.
    #[prost(bool, tag = "12")]
    pub committing: bool,
    /// Present if it is or was prepared.
    #[prost(message, optional, boxed, tag = "13")]
    pub prepared: Option<Box<Prepared>>,
}

impl StoredRecord {
    /// Whether it is committed or aborted, for good.
    fn is_final(&self) -> bool {
        matches!(self.status(), TxnStatus::Committed | TxnStatus::Aborted)
    }

    /// Whether it is prepared, and has not ended.
    pub(super) fn is_prepared(&self) -> bool {
        self.prepared.is_some() && !self.is_final()
    }

    /// Ends it, for somebody who is not its coordinator.
    pub(super) fn end(&mut self, status: TxnStatus, now: Timestamp) {
        (self.status, self.heartbeat, self.ended) = (status as i32, None, Some(now));
        self.intents.append(&mut self.locks);
        if let Some(prepared) = &mut self.prepared {
            prepared.reads.clear();
        }
    }
}

/// Access to records by key.
pub(crate) struct TxnRecordStore;

impl TxnRecordStore {
    /// The record of a transaction.
    pub fn load(reader: &dyn Reader, anchor: &[u8], id: TxnId) -> Result<Option<StoredRecord>, EngineError> {
        match reader.get(&keys::txn_record(anchor, id))? {
            Some(bytes) => TxnRecordStore::decode(bytes).map(Some),
            None => Ok(None),
        }
    }

    /// A record from its bytes.
    pub fn decode(bytes: Bytes) -> Result<StoredRecord, EngineError> {
        StoredRecord::decode(bytes)
            .map_err(|error| EngineError::Corrupt(format!("a transaction record does not decode: {error}")))
    }
}

impl Evaluation<'_> {
    pub(super) fn put_record(&mut self, anchor: &[u8], id: TxnId, record: &StoredRecord) {
        self.overlay.put(keys::txn_record(anchor, id), record.encode_to_vec());
    }

    /// A PENDING record with all that another node needs to end the transaction.
    pub(super) fn pending_record(&self, txn: &TxnMeta, end: &EndTxn) -> StoredRecord {
        StoredRecord {
            write_timestamp: self.stand.write,
            heartbeat: Some(self.input.now),
            intents: end.intents.clone(),
            locks: end.locks.clone(),
            ignored: txn.ignored.clone(),
            ..self.record_to_be(txn)
        }
    }

    /// Refuses to create a record for a transaction whose end may have been forgotten (`forgotten_is_final`). `holds` tells that
    /// it has left something behind in earlier batches, whether or not its coordinator says since when.
    pub(super) fn check_remembered(&self, txn: &TxnMeta, holds: bool) -> Result<(), Refusal> {
        let retention = Duration::from_millis(self.input.settings.record_retention_ms);
        let since = match txn.held_since {
            _ if mutation::is(Mutant::RetentionFromSnapshot) => txn.begin_timestamp.max(txn.read_timestamp),
            Some(since) => since,
            None if holds => txn.begin_timestamp,
            None => txn.begin_timestamp.max(txn.read_timestamp),
        };
        if since.plus(retention) >= self.input.now {
            return Ok(());
        }
        Err(forgotten("it lasted longer than records are kept, and has none"))
    }

    /// A record that does not exist yet starts above every push that was remembered.
    pub(super) fn first_timestamp_of_record(&self, txn: &TxnMeta, holds: bool) -> Result<Timestamp, Refusal> {
        self.check_remembered(txn, holds)?;
        let record_key = keys::txn_record(&txn.anchor, txn.id);
        let at = txn.write_timestamp.max(txn.read_timestamp);
        Ok(self.input.cache.first_writable(&record_key, at, Some(txn.id)))
    }

    pub(super) fn heartbeat_txn(&mut self, heartbeat: &HeartbeatTxn) -> Result<ResponseKind, Refusal> {
        let txn = self.txn.expect("the shape of the batch was checked");
        let now = heartbeat.now.min(self.input.now).max(txn.begin_timestamp);
        let mut record = match TxnRecordStore::load(&self.overlay, &txn.anchor, txn.id)? {
            Some(record) if record.is_final() => {
                return Ok(answer(txn, &record, true));
            }
            Some(record) => StoredRecord {
                heartbeat: record.heartbeat.max(Some(now)),
                epoch: record.epoch.max(txn.epoch),
                ..record
            },
            None => StoredRecord {
                status: TxnStatus::Pending as i32,
                epoch: txn.epoch,
                write_timestamp: self.first_timestamp_of_record(txn, true)?,
                heartbeat: Some(now),
                intents: Vec::new(),
                priority: txn.priority,
                ..StoredRecord::default()
            },
        };
        record.committing |= heartbeat.committing;
        if heartbeat.withdraw {
            (record.status, record.withdrawn) = (TxnStatus::Pending as i32, true);
        }
        self.put_record(&txn.anchor, txn.id, &record);
        Ok(answer(txn, &record, true))
    }

    pub(super) fn query_txn(&mut self, query: &QueryTxn) -> Result<ResponseKind, Refusal> {
        let now = self.input.now;
        if let Some(edge) = &query.note {
            let until = now.plus(Duration::from_millis(self.input.settings.request_timeout_ms));
            self.input.waits.note(query.id, edge, now, until);
        }
        let record = TxnRecordStore::load(&self.overlay, &query.anchor, query.id)?;
        let exists = record.is_some();
        let txn = TxnMeta { id: query.id, anchor: query.anchor.clone(), ..TxnMeta::default() };
        let waits = self.input.waits.of(query.id, now);
        Ok(ResponseKind::Record(TxnRecord { waits, ..told(&txn, &record.unwrap_or_default(), exists) }))
    }

    pub(super) fn push_txn(&mut self, push: &PushTxn) -> Result<ResponseKind, Refusal> {
        let pushee = &push.pushee;
        if pushee.anchor.is_empty() {
            return Err(Refusal::Error(KvError::invalid("a pushed transaction has an anchor")));
        }
        let found = TxnRecordStore::load(&self.overlay, &pushee.anchor, pushee.id)?;
        if let Some(record) = found.as_ref().filter(|record| record.is_final()) {
            return Ok(answer(pushee, record, true));
        }
        let heard = found.as_ref().and_then(|record| record.heartbeat).unwrap_or(Timestamp::MIN);
        let heard =
            heard.max(pushee.begin_timestamp).max(push.last_active).max(self.input.heartbeats.newest(pushee.id));
        let patience = Duration::from_millis(self.input.settings.txn_heartbeat_ms) * MISSED_HEARTBEATS;
        let silent = heard.plus(patience) < self.input.now;
        if let Some(record) = found.as_ref().filter(|record| record.status() == TxnStatus::Staging) {
            return Ok(ResponseKind::Record(TxnRecord { needs_recovery: silent, ..told(pushee, record, true) }));
        }
        if let Some(record) = found.as_ref().filter(|record| record.is_prepared())
            && !(silent && mutation::is(Mutant::PreparedNeedsHeartbeats))
        {
            return Ok(self.push_prepared(push, record));
        }
        let outranked = push.pusher.as_ref().is_some_and(|pusher| pusher.priority > pushee.priority);
        // Below SERIALIZABLE it is moved at no cost, and its client is not prepared for it to be aborted.
        let (wants_end, is_serializable) = (push.push_to.is_min(), pushee.isolation() == Isolation::Serializable);
        if push.force || silent || (outranked && wants_end && is_serializable) {
            return Ok(self.abort_pushee(pushee, found));
        }
        // A commit verifies its checks again after each push, at every level, and might never catch up.
        // So it yields only to the highest priority, which no client can ask for.
        let yields = match found.as_ref().is_some_and(|record| record.committing) {
            true => push.pusher.as_ref().is_some_and(|pusher| pusher.priority == u32::MAX),
            false => outranked || push.non_blocking || !is_serializable,
        };
        // Not to ahead of the clock, where the end of a reader's uncertainty may lie: the next lease would begin below, and nobody may
        // commit there yet. The pusher comes again.
        if !wants_end && yields && push.push_to <= self.stand.write {
            return Ok(self.move_pushee(pushee, found, push.push_to));
        }
        let exists = found.is_some();
        let record = found.unwrap_or_else(|| self.record_to_be(pushee));
        Ok(answer(pushee, &record, exists))
    }

    fn abort_pushee(&mut self, pushee: &TxnMeta, found: Option<StoredRecord>) -> ResponseKind {
        let retention = Duration::from_millis(self.input.settings.record_retention_ms);
        let presumed = found.is_none() && pushee.begin_timestamp.plus(retention) < self.input.now;
        let former = found.unwrap_or_else(|| self.record_to_be(pushee));
        assert!(!former.is_prepared(), "prepared_is_durable: a push aborts {}", pushee.id);
        let mut record = StoredRecord { epoch: former.epoch.max(pushee.epoch), presumed, ..former };
        record.end(TxnStatus::Aborted, self.input.now);
        if !mutation::is(Mutant::AbortWithoutTombstone) {
            self.put_record(&pushee.anchor, pushee.id, &record);
        }
        answer(pushee, &record, true)
    }

    fn move_pushee(&mut self, pushee: &TxnMeta, found: Option<StoredRecord>, push_to: Timestamp) -> ResponseKind {
        let to = push_to.next();
        match found {
            Some(record) => {
                let record = StoredRecord { write_timestamp: record.write_timestamp.max(to), ..record };
                self.put_record(&pushee.anchor, pushee.id, &record);
                answer(pushee, &record, true)
            }
            None => {
                let record_key = keys::txn_record(&pushee.anchor, pushee.id);
                if !mutation::is(Mutant::PushForgotten) {
                    self.input.cache.add_key(&record_key, ReadMark { timestamp: push_to, owner: None });
                }
                let record = self.record_to_be(pushee);
                let record = StoredRecord { write_timestamp: record.write_timestamp.max(to), ..record };
                answer(pushee, &record, false)
            }
        }
    }

    fn record_to_be(&self, txn: &TxnMeta) -> StoredRecord {
        StoredRecord {
            status: TxnStatus::Pending as i32,
            epoch: txn.epoch,
            write_timestamp: txn.write_timestamp,
            priority: txn.priority,
            ..StoredRecord::default()
        }
    }
}

pub(super) fn answer(txn: &TxnMeta, record: &StoredRecord, exists: bool) -> ResponseKind {
    ResponseKind::Record(told(txn, record, exists))
}

pub(super) fn told(txn: &TxnMeta, record: &StoredRecord, exists: bool) -> TxnRecord {
    let txn = TxnMeta {
        epoch: record.epoch.max(txn.epoch),
        write_timestamp: record.write_timestamp,
        priority: txn.priority.max(record.priority),
        ignored: record.ignored.clone(),
        ..txn.clone()
    };
    TxnRecord {
        txn,
        status: record.status,
        heartbeat: record.heartbeat.unwrap_or(Timestamp::MIN),
        intents: record.intents.clone(),
        exists,
        waits: Vec::new(),
        presumed_at: record.ended.filter(|_| record.presumed),
        needs_recovery: false,
        prepared: record.prepared.clone(),
    }
}

/// The refusal of a coordinator whose transaction may have ended either way.
pub(super) fn forgotten(message: &str) -> Refusal {
    Refusal::Error(KvError::Forgotten(error_detail::Ended { message: message.to_owned(), other: None }))
}

/// A record that is to go.
#[derive(Clone, Debug)]
pub(crate) struct OldRecord {
    /// Where it stands.
    pub key: Bytes,
    anchor: Bytes,
    id: TxnId,
    record: StoredRecord,
}

/// What a walk over records found.
#[derive(Debug)]
pub(crate) struct OldRecords {
    /// Those to go.
    pub records: Vec<OldRecord>,
    /// When the oldest of those that stay ended, or was heard of; `MAX` if none stays.
    pub oldest_left: Timestamp,
    /// Where to go on, when there were too many.
    pub resume: Option<Bytes>,
}

/// Looks in an engine span for records of transactions that ended before a time, or were last heard of before it: at most so many.
pub(crate) fn find_old_records(
    reader: &dyn Reader,
    from: &[u8],
    to: &[u8],
    before: Timestamp,
    max: usize,
) -> Result<OldRecords, EngineError> {
    let mut found = OldRecords { records: Vec::new(), oldest_left: Timestamp::MAX, resume: None };
    if from >= to {
        return Ok(found);
    }
    let mut cursor = reader.cursor(from, to, false);
    while cursor.advance()? {
        let Some((anchor, id)) = keys::decode_txn_record(cursor.key()) else { continue };
        if found.records.len() >= max {
            found.resume = Some(Bytes::copy_from_slice(cursor.key()));
            break;
        }
        let record = TxnRecordStore::decode(cursor.value_bytes())?;
        if record.is_prepared() {
            continue;
        }
        let lived_until = record.ended.or(record.heartbeat).unwrap_or(Timestamp::MIN);
        if lived_until < before {
            let key = Bytes::copy_from_slice(cursor.key());
            found.records.push(OldRecord { key, anchor: anchor.into(), id, record });
        } else {
            found.oldest_left = found.oldest_left.min(lived_until);
        }
    }
    Ok(found)
}

impl OldRecord {
    /// Whether the transaction has ended, so that the record never changes again.
    pub fn has_ended(&self) -> bool {
        self.record.ended.is_some()
    }

    /// What must be done before the record may go: intents are resolved; a transaction that nobody has ended is pushed, which
    /// gives it an end to be remembered first.
    pub fn resolving_requests(&self) -> Vec<Request> {
        let OldRecord { anchor, id, record, .. } = self;
        if !self.has_ended() {
            let txn = TxnMeta { id: *id, anchor: anchor.clone(), ..TxnMeta::default() };
            let (epoch, priority, write_timestamp) = (record.epoch, record.priority, record.write_timestamp);
            let pushee = TxnMeta { epoch, priority, write_timestamp, ..txn };
            return vec![RequestKind::PushTxn(Box::new(PushTxn { pushee, ..PushTxn::default() })).into()];
        }
        let resolve = |span: &Span| {
            let resolve = ResolveIntents {
                span: span.clone(),
                txn: *id,
                epoch: record.epoch,
                status: record.status,
                timestamp: record.write_timestamp,
                ignored: record.ignored.clone(),
            };
            RequestKind::ResolveIntents(resolve).into()
        };
        record.intents.iter().map(resolve).collect()
    }
}

#[cfg(test)]
mod formats;

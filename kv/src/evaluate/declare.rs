//! Which keys a batch touches, and how: what to latch, what to look up in the lock table, and where it must be routed.

use bytes::Bytes;
use clock::Timestamp;

use crate::api::*;
use crate::concurrency::latches::{LatchAccess, LatchSpan};
use crate::concurrency::lock_table::{LockAccess, LockSpan};
use crate::descriptor::RangeDescriptor;
use crate::keys;

/// What a batch touches.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Declared {
    pub latches: Vec<LatchSpan>,
    pub locks: Vec<LockSpan>,
    /// It may write.
    pub writes: bool,
}

/// The key or span by which a request is addressed; the end is `None` for one key.
fn addressed(kind: &RequestKind) -> (&[u8], Option<&[u8]>) {
    fn of(span: &Span) -> (&[u8], Option<&[u8]>) {
        (&span.start, (!span.end.is_empty()).then_some(&span.end[..]))
    }
    match kind {
        RequestKind::Get(get) => (&get.key, None),
        RequestKind::Scan(scan) => (&scan.start, Some(&scan.end)),
        RequestKind::Put(put) => (&put.key, None),
        RequestKind::Ingest(run) => of(&run.span),
        RequestKind::PutRun(put) => of(&put.run.span),
        RequestKind::Delete(delete) => (&delete.key, None),
        RequestKind::AcquireLock(lock) => (&lock.key, None),
        RequestKind::EndTxn(_) | RequestKind::HeartbeatTxn(_) => (&[], None),
        RequestKind::Refresh(refresh) => of(&refresh.span),
        RequestKind::PushTxn(push) => (&push.pushee.anchor, None),
        RequestKind::QueryTxn(query) => (&query.anchor, None),
        RequestKind::ResolveIntents(resolve) => of(&resolve.span),
        RequestKind::QueryIntent(query) => (&query.key, None),
        RequestKind::MarkCommitted(mark) => (&mark.key, None),
        RequestKind::RecoverTxn(recover) => (&recover.txn.anchor, None),
        RequestKind::UpdatePrepared(update) => (&update.txn.anchor, None),
        RequestKind::ReleaseLocks(release) => of(&release.span),
        RequestKind::ClearSpan(clear) => of(&clear.span),
        RequestKind::CollectGarbage(collect) => (&collect.key, None),
        RequestKind::SplitRange(split) => (&split.key, None),
        RequestKind::UnsplitRange(unsplit) => (&unsplit.key, None),
        RequestKind::DecideMerge(merge) => (&merge.key, None),
        RequestKind::TransferLease(transfer) => (&transfer.key, None),
        RequestKind::Increment(increment) => (&increment.key, None),
        RequestKind::EnterRange(enter) => of(&enter.span),
    }
}

/// Whether every request of the batch lies within the range.
pub(crate) fn is_within(batch: &BatchRequest, range: &RangeDescriptor) -> bool {
    batch.requests.iter().filter_map(|request| request.kind.as_ref()).all(|kind| {
        let anchor = batch.header.txn.as_ref().map_or(&[][..], |txn| &txn.anchor);
        match (kind, addressed(kind)) {
            (RequestKind::EndTxn(_) | RequestKind::HeartbeatTxn(_), _) => range.contains(anchor),
            (_, (start, None)) => range.contains(start),
            (_, (start, Some(end))) => {
                range.contains(start) && (range.end.is_empty() || (!end.is_empty() && end <= &range.end[..]))
            }
        }
    })
}

/// Whether the batch makes sense, whatever the data.
pub(crate) fn check_shape(batch: &BatchRequest) -> Result<(), KvError> {
    let refuse = |message: &str| Err(KvError::invalid(message));
    let last = batch.requests.len().saturating_sub(1);
    let anchored = batch.header.txn.as_ref().is_some_and(|txn| !txn.anchor.is_empty());
    for (at, request) in batch.requests.iter().enumerate() {
        let Some(kind) = &request.kind else { return refuse("a request of an unknown kind: the sender is newer") };
        let needs_txn = match kind {
            RequestKind::EndTxn(_) if at != last => return refuse("EndTxn is the last request of its batch"),
            RequestKind::EndTxn(end) if end.stage && (!end.commit || end.one_phase) => {
                return refuse("only a commit in two phases is staged");
            }
            RequestKind::EndTxn(end) if end.prepare.is_some() && (!end.commit || end.one_phase || end.stage) => {
                return refuse("only a plain two-phase commit can be prepared");
            }
            RequestKind::Scan(Scan { export: Some(_), reverse, .. })
                if *reverse || last > 0 || !batch.header.historical || batch.header.max_bytes == 0 =>
            {
                return refuse("an export must be a single historical forward scan with a byte limit");
            }
            RequestKind::Scan(Scan { sampling: Some(sampling), .. })
                if last > 0 || !batch.header.historical || sampling.stride_bytes < sampling.part_bytes =>
            {
                return refuse("a sample must be a single historical scan whose parts fit into its stride");
            }
            RequestKind::Get(Get { lock, .. })
            | RequestKind::Scan(Scan { lock, .. })
            | RequestKind::AcquireLock(AcquireLock { strength: lock, .. }) => match LockStrength::try_from(*lock) {
                Ok(LockStrength::None) if !matches!(kind, RequestKind::AcquireLock(_)) => false,
                Ok(LockStrength::None) | Err(_) => return refuse("a lock of an unknown strength"),
                Ok(_) => true,
            },
            RequestKind::PutRun(_) if last > 0 => return refuse("a run of puts is alone in its batch"),
            RequestKind::EndTxn(_) | RequestKind::HeartbeatTxn(_) | RequestKind::PutRun(_) => true,
            RequestKind::Increment(_) | RequestKind::EnterRange(_) if batch.header.txn.is_some() => {
                return refuse("counters and the directory are not part of a transaction");
            }
            RequestKind::Put(_) | RequestKind::Delete(_) => batch.header.txn.is_some(),
            _ => false,
        };
        if needs_txn && !anchored {
            return refuse("the request needs a transaction with an anchor");
        }
    }
    let is_in_order = |pair: &[Request]| match (&pair[0].kind, &pair[1].kind) {
        (Some(RequestKind::Ingest(one)), Some(RequestKind::Ingest(next))) => one.span.end <= next.span.start,
        (Some(RequestKind::Ingest(_)), _) | (_, Some(RequestKind::Ingest(_))) => false,
        _ => true,
    };
    if !batch.requests.windows(2).all(is_in_order) {
        return refuse("runs are ingested in ascending order, and with no other request");
    }
    if batch.header.historical && (batch.header.txn.is_some() || batch.header.read_timestamp.is_min()) {
        return refuse("a historical read names its timestamp and no transaction");
    }
    if batch.header.non_blocking && !batch.only_reads() {
        return refuse("only reads without locks are non-blocking");
    }
    if batch.header.follower_read && !batch.suits_follower() {
        return refuse("a follower serves nothing but reads at a given timestamp, without locks");
    }
    Ok(())
}

/// Declares what the batch touches. `read` and `write` are where it begins; writes only ever move up from there.
pub(crate) fn declare(
    batch: &BatchRequest,
    range: &RangeDescriptor,
    read: Timestamp,
    write: Timestamp,
    uncertainty_limit: Timestamp,
) -> Declared {
    let count = batch.requests.len();
    let mut out = Declared { latches: Vec::with_capacity(count), locks: Vec::with_capacity(count), writes: false };
    let reading = LockAccess::Read { read, uncertainty_limit };
    for kind in batch.requests.iter().filter_map(|request| request.kind.as_ref()) {
        match kind {
            RequestKind::Get(get) if batch.header.claims && get.lock() != LockStrength::None => out.claim(get),
            RequestKind::Get(get) => out.read(get.key.clone(), None, get.lock(), read, reading),
            RequestKind::Scan(scan) if batch.header.lists_locks => out.exclude_lockers(&scan.start, Some(&scan.end)),
            RequestKind::Scan(scan) => {
                out.read(scan.start.clone(), Some(scan.end.clone()), scan.lock(), read, reading);
            }
            RequestKind::Refresh(refresh) => {
                let end = (!refresh.span.end.is_empty()).then(|| refresh.span.end.clone());
                out.read(refresh.span.start.clone(), end, LockStrength::None, read, reading);
            }
            RequestKind::Ingest(Ingest { span, .. }) => {
                let (start, end) = (span.start.clone(), Some(span.end.clone()));
                out.latch(&start, end.clone(), LatchAccess::Write(write));
                // Like a read, a backfill waits only for intents that may commit at or below its timestamp.
                out.locks.extend(batch.header.backfill.then_some(LockSpan { start, end, access: reading }));
            }
            RequestKind::PutRun(put) => out.put_run(put, write),
            RequestKind::Put(put) => out.write(&put.key, write, LockStrength::of_write(false)),
            RequestKind::Delete(delete) => out.write(&delete.key, write, LockStrength::of_write(true)),
            RequestKind::Increment(increment) => out.write(&increment.key, Timestamp::MIN, LockStrength::Exclusive),
            // It is in no reader's way.
            RequestKind::AcquireLock(lock) => out.write(&lock.key, Timestamp::MAX, lock.strength()),
            RequestKind::EndTxn(end) => {
                out.record(batch.header.txn.as_ref(), LatchAccess::Write(Timestamp::MIN));
                let resolved = end.intents.iter().chain(&end.locks).filter(|_| !end.stage && end.prepare.is_none());
                let points = resolved.filter(|span| span.end.is_empty() && is_span_within(span, range));
                points.for_each(|point| out.latch(&point.start, None, LatchAccess::Write(Timestamp::MIN)));
            }
            RequestKind::HeartbeatTxn(_) => out.record(batch.header.txn.as_ref(), LatchAccess::Write(Timestamp::MIN)),
            RequestKind::UpdatePrepared(update) => out.record(Some(&update.txn), LatchAccess::Write(Timestamp::MIN)),
            RequestKind::PushTxn(push) => out.record(Some(&push.pushee), LatchAccess::Write(Timestamp::MIN)),
            RequestKind::RecoverTxn(recover) => out.record(Some(&recover.txn), LatchAccess::Write(Timestamp::MIN)),
            RequestKind::QueryTxn(query) => {
                let record = keys::txn_record(&query.anchor, query.id);
                out.latches.push(LatchSpan::key(record, LatchAccess::Read(Timestamp::MAX)));
            }
            RequestKind::QueryIntent(QueryIntent { key, .. })
            | RequestKind::MarkCommitted(MarkCommitted { key, .. }) => {
                out.latch(key, None, LatchAccess::Write(Timestamp::MIN));
            }
            // Reads and refreshes take those intents for the versions that they become.
            RequestKind::ResolveIntents(resolve)
                if resolve.status() == TxnStatus::Committed && !resolve.span.end.is_empty() =>
            {
                out.latch(&resolve.span.start, Some(resolve.span.end.clone()), LatchAccess::Write(Timestamp::MAX));
            }
            RequestKind::ClearSpan(ClearSpan { span, .. }) => out.clear(span),
            RequestKind::ResolveIntents(resolve) => out.latch_exclusively(&resolve.span),
            RequestKind::EnterRange(enter) => out.latch_exclusively(&enter.span),
            RequestKind::ReleaseLocks(_) => out.wait_for_moves(),
            // They latch what they need by themselves, or nothing.
            RequestKind::CollectGarbage(_)
            | RequestKind::SplitRange(_)
            | RequestKind::UnsplitRange(_)
            | RequestKind::DecideMerge(_)
            | RequestKind::TransferLease(_) => {}
        }
    }
    out
}

/// Whether all of a span lies within the range.
pub(crate) fn is_span_within(span: &Span, range: &RangeDescriptor) -> bool {
    let (start, end) = keys::bounds(span);
    range.contains(&start) && (range.end.is_empty() || end <= range.end)
}

impl Declared {
    fn latch(&mut self, start: &Bytes, end: Option<Bytes>, access: LatchAccess) {
        self.writes |= matches!(access, LatchAccess::Write(_));
        self.latches.push(LatchSpan { start: start.clone(), end, access });
    }

    fn latch_exclusively(&mut self, span: &Span) {
        let end = (!span.end.is_empty()).then(|| span.end.clone());
        self.latch(&span.start, end, LatchAccess::Write(Timestamp::MIN));
    }

    fn read(&mut self, start: Bytes, end: Option<Bytes>, lock: LockStrength, read: Timestamp, reading: LockAccess) {
        if lock == LockStrength::None {
            self.latches.push(LatchSpan { start: start.clone(), end: end.clone(), access: LatchAccess::Read(read) });
            self.locks.push(LockSpan { start, end, access: reading });
        } else {
            self.exclude_lockers(&start, end.as_ref());
            self.locks.push(LockSpan { start, end, access: LockAccess::Lock(lock) });
        }
    }

    fn claim(&mut self, get: &Get) {
        self.exclude_lockers(&get.key, None);
        self.locks.push(LockSpan { start: get.key.clone(), end: None, access: LockAccess::Claim(get.lock()) });
    }

    /// Latches against writers and other lockers, but not against readers.
    fn exclude_lockers(&mut self, start: &Bytes, end: Option<&Bytes>) {
        let access = LatchAccess::Write(Timestamp::MAX);
        self.latches.push(LatchSpan { start: start.clone(), end: end.cloned(), access });
    }

    fn write(&mut self, key: &Bytes, write: Timestamp, lock: LockStrength) {
        self.latch(key, None, LatchAccess::Write(write));
        self.locks.push(LockSpan { start: key.clone(), end: None, access: LockAccess::Lock(lock) });
    }

    /// Conflicts only with a latch on the whole range, under which a split or lease transfer exports locks.
    fn wait_for_moves(&mut self) {
        let latch = LatchSpan::key(Bytes::new(), LatchAccess::Read(Timestamp::MAX));
        if self.latches.last() != Some(&latch) {
            self.latches.push(latch);
        }
    }

    /// Requests between its keys do not conflict with it.
    fn put_run(&mut self, put: &PutRun, at: Timestamp) {
        for write in put.writes() {
            self.write(&put.run.share(write.key), at, LockStrength::of_write(write.value.is_none()));
        }
    }

    fn clear(&mut self, span: &Span) {
        let (start, end) = (span.start.clone(), (!span.end.is_empty()).then(|| span.end.clone()));
        self.latch(&start, end.clone(), LatchAccess::Write(Timestamp::MIN));
        self.locks.push(LockSpan { start, end, access: LockAccess::Lock(LockStrength::Exclusive) });
    }

    fn record(&mut self, txn: Option<&TxnMeta>, access: LatchAccess) {
        if let Some(txn) = txn {
            self.latch(&keys::txn_record(&txn.anchor, txn.id), None, access);
        }
    }
}

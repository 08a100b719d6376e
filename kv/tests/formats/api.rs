//! Requests to a range, and their responses.

use clock::Timestamp;
use golden::Golden;
use golden::samples::*;
use kv::api::*;
use kv::descriptor::RangeDescriptor;

#[test]
fn requests() {
    let mut golden = golden::open!("requests");

    golden::fields! { golden:
        BatchRequest {
            header: BatchHeader { read_timestamp: TIMESTAMP, ..Default::default() }, requests: vec![Request::default()],
        }
        BatchHeader {
            txn: Some(TxnMeta::default()), read_timestamp: TIMESTAMP, timeout_ms: U64, range_id: U64, max_rows: U64,
            max_bytes: U64, no_wait: true, historical: true, lock_timeout_ms: U64,
            companion: Some(Box::<TxnMeta>::default()), follower_read: true, min_timestamp: Some(TIMESTAMP),
            non_blocking: true, work_class: WorkClass::Bulk.into(), backfill: true, inconsistent: true,
            min_closed: Some(TIMESTAMP), claims: true, lists_locks: true, skips_absent: true, reads_backfill: true,
        }
        Request { kind: Some(RequestKind::Get(Get::default())) }
        Get { key: blob(), lock: LockStrength::KeyShare.into() }
        Scan {
            start: blob(), end: blob(), reverse: true, lock: LockStrength::KeyShare.into(), wants_validator: true,
            cached: Some(Box::<Validator>::default()), export: Some(Box::<Export>::default()), max_rows: U64,
            max_bytes: U64, sampling: Some(Box::<Sampling>::default()),
        }
        Put {
            key: blob(), value: blob(), sequence: U32, expects_lock: true, read_at: Some(TIMESTAMP),
            expects_absent: true, locked_at: Some(U32),
        }
        Delete { key: blob(), sequence: U32, expects_lock: true, read_at: Some(TIMESTAMP), locked_at: Some(U32) }
        CarriedLocks { txn: TxnMeta { anchor: blob(), ..Default::default() }, locks: vec![CarriedLock::default()] }
        CarriedLock { key: blob(), strength: LockStrength::KeyShare.into(), locked_at: U32 }
        EndTxn {
            commit: true, intents: vec![Span::default()], can_forward_timestamp: true, one_phase: true,
            all_written: true, deadline: Some(TIMESTAMP), locks: vec![Span::default()], stage: true,
            prepare: Some(Box::<Prepared>::default()),
        }
        Span { start: blob(), end: blob() }
        Refresh {
            span: Span { start: blob(), ..Default::default() }, from: TIMESTAMP, only_deletions: true,
            locked_at: Some(U32),
        }
        HeartbeatTxn { now: TIMESTAMP, withdraw: true, committing: true }
        PushTxn {
            pushee: TxnMeta { anchor: blob(), ..Default::default() }, pusher: Some(TxnMeta::default()),
            push_to: TIMESTAMP, force: true, last_active: TIMESTAMP, non_blocking: true,
        }
        QueryTxn { id: TxnId { high: U64, ..Default::default() }, anchor: blob(), note: Some(WaitEdge::default()) }
        WaitEdge { wait: U64, blockers: vec![TxnMeta::default()], key: blob(), is_soft: true }
        ResolveIntents {
            span: Span { start: blob(), ..Default::default() }, txn: TxnId { high: U64, ..Default::default() },
            epoch: U32, status: TxnStatus::Staging.into(), timestamp: TIMESTAMP, ignored: vec![SequenceSpan::default()],
        }
        QueryIntent { key: blob(), txn: TxnMeta { anchor: blob(), ..Default::default() } }
        RecoverTxn { txn: TxnMeta { anchor: blob(), ..Default::default() }, committed: true }
        MarkCommitted { key: blob(), txn: TxnId { high: U64, ..Default::default() }, timestamp: TIMESTAMP }
        ReleaseLocks {
            txn: TxnId { high: U64, ..Default::default() }, span: Span { start: blob(), ..Default::default() },
            kept: LockStrength::KeyShare.into(),
        }
    }
    range_requests(&mut golden);
}

fn range_requests(golden: &mut Golden) {
    golden::fields! { golden:
        ClearSpan { span: Span { start: blob(), ..Default::default() }, unused_since: TIMESTAMP }
        CollectGarbage { key: blob(), threshold: TIMESTAMP }
        SplitRange { key: blob(), is_sticky: true }
        UnsplitRange { key: blob() }
        DecideMerge { key: blob(), right: FrozenRange { gc_threshold: TIMESTAMP, ..Default::default() }, commit: true }
        FrozenRange {
            descriptor: RangeDescriptor { range_id: U64, ..Default::default() },
            stats: MvccStats { key_count: I64, ..Default::default() }, gc_threshold: TIMESTAMP,
            locks: vec![CarriedLocks::default()], future_limit: Some(TIMESTAMP),
            newest_write: Some(NewestWrite::default()),
        }
        TransferLease { key: blob(), target_node: U64 }
        Increment { key: blob(), by: I64, reserve_max: U32 }
        EnterRange {
            span: Span { start: blob(), ..Default::default() },
            descriptor: RangeDescriptor { range_id: U64, ..Default::default() },
        }
    }
}

#[test]
fn prepared_transactions() {
    let mut golden = golden::open!("prepared_transactions");

    golden::fields! { golden:
        Prepared { reads: vec![Refresh::default()], unreplicated_locks: vec![Span::default()] }
        UpdatePrepared { txn: TxnMeta { anchor: blob(), ..Default::default() }, status: TxnStatus::Committed.into() }
    }
}

#[test]
fn request_kinds() {
    let mut golden = golden::open!("request_kinds");

    let variants = golden::variants! { RequestKind:
        Get(Get::default()), Scan(Scan::default()), Put(Put::default()), Delete(Delete::default()),
        EndTxn(EndTxn::default()), Refresh(Refresh::default()), HeartbeatTxn(HeartbeatTxn::default()),
        PushTxn(Box::default()), QueryTxn(QueryTxn::default()), ResolveIntents(ResolveIntents::default()),
        QueryIntent(QueryIntent::default()), RecoverTxn(Box::default()), ReleaseLocks(ReleaseLocks::default()),
        ClearSpan(ClearSpan::default()), CollectGarbage(CollectGarbage::default()), SplitRange(SplitRange::default()),
        TransferLease(TransferLease::default()), Increment(Increment::default()), EnterRange(Box::default()),
        DecideMerge(Box::<DecideMerge>::default()), UnsplitRange(UnsplitRange::default()),
        AcquireLock(AcquireLock::default()), MarkCommitted(MarkCommitted::default()), Ingest(Ingest::default()),
        PutRun(Box::<PutRun>::default()), UpdatePrepared(Box::default()),
    };
    golden.oneof(|kind| Request { kind }, variants);

    golden.enumeration(golden::variants!(WorkClass: Normal, LockHolder, Bulk));
}

#[test]
fn responses() {
    let mut golden = golden::open!("responses");

    golden::fields! { golden:
        BatchResponse {
            responses: vec![Response::default()], write_timestamp: TIMESTAMP, observed_timestamp: TIMESTAMP,
            ranges: vec![U64], read_timestamp: TIMESTAMP, cost: Cost { network_rounds: U32, ..Default::default() },
            observed_strict: Some(TIMESTAMP), visible_at: Some(TIMESTAMP),
            descriptor: Some(Box::<RangeDescriptor>::default()),
        }
        Response { kind: Some(ResponseKind::Done(Done {})) }
        Value { value: Some(blob()) }
        Rows {
            rows: vec![KeyValue::default()], resume: Some(Span::default()),
            validator: Some(Box::<Validator>::default()), is_unchanged: true,
        }
        KeyValue { key: blob(), value: blob() }
        Ended { status: TxnStatus::Staging.into(), commit_timestamp: TIMESTAMP, one_phase: true, is_resolved: true }
        TxnRecord {
            txn: TxnMeta { anchor: blob(), ..Default::default() }, status: TxnStatus::Staging.into(),
            heartbeat: TIMESTAMP, intents: vec![Span::default()], exists: true, waits: vec![WaitEdge::default()],
            presumed_at: Some(TIMESTAMP), needs_recovery: true, prepared: Some(Box::<Prepared>::default()),
        }
        IntentFound { found: true }
        Counter { value: I64 }
        SplitDone { right_range_id: U64 }
        Cost {
            network_rounds: U32, consensus_rounds: U32, log_syncs: U32, lease_waits: U32, follower_reads: U32,
            lock_wait_micros: U64,
        }
        Validator { node_id: U64, opened: TIMESTAMP, index: U64, newest: TIMESTAMP }
    }

    let variants = golden::variants! { ResponseKind:
        Done(Done {}), Value(Value::default()), Rows(Rows::default()), Ended(Ended::default()),
        Record(TxnRecord::default()), IntentFound(IntentFound::default()), Counter(Counter::default()),
        Split(SplitDone::default()), NotBegun(NotBegun {}), Merged(true), Exported(Exported::default()),
        Sampled(Sampled::default()),
    };
    golden.oneof(|kind| Response { kind }, variants);
}

#[test]
fn transactions() {
    let mut golden = golden::open!("transactions");

    golden::fields! { golden:
        Timestamp { wall_ns: U64, logical: U32 }
        TxnId { high: U64, low: U64 }
        TxnMeta {
            id: TxnId { high: U64, ..Default::default() }, anchor: blob(), epoch: U32, priority: U32,
            read_timestamp: TIMESTAMP, write_timestamp: TIMESTAMP, uncertainty_limit: TIMESTAMP,
            begin_timestamp: TIMESTAMP, relaxed: true, sequence: U32, gateway: U64,
            ignored: vec![SequenceSpan::default()], held_since: Some(TIMESTAMP),
            isolation: Isolation::RepeatableRead.into(),
        }
        SequenceSpan { above: U32, through: U32 }
        AcquireLock {
            key: blob(), strength: LockStrength::KeyShare.into(), sequence: U32, skip_if_written_after: Some(TIMESTAMP),
        }
    }

    golden.enumeration(golden::variants!(TxnStatus: Pending, Staging, Committed, Aborted));

    golden.enumeration(golden::variants!(Isolation: Serializable, RepeatableRead, ReadCommitted));

    golden.enumeration(golden::variants!(LockStrength: None, KeyShare, Share, NoKeyUpdate, Exclusive));
}

#[test]
fn exports() {
    let mut golden = golden::open!("exports");
    golden::fields! { golden:
        Export { since: TIMESTAMP, includes_base: true, all_versions: true, resume_at: Some(TIMESTAMP) }
        ExportPosition { key: blob(), newest: Some(TIMESTAMP) }
        Exported { versions: blob(), count: U64, next: ExportPosition::before(blob()), examined_bytes: U64 }
    }

    for (label, timestamp, value) in [
        ("ExportedVersion, value", None, Some(&b"value"[..])),
        ("ExportedVersion, empty value", None, Some(&b""[..])),
        ("ExportedVersion, tombstone with timestamp", Some(TIMESTAMP), None),
    ] {
        let version = ExportedVersion { key: b"key", timestamp, value };
        let mut encoded = Vec::new();
        version.encode(&mut encoded);
        assert_eq!(ExportedVersion::take(&mut &golden.bytes(label, encoded)[..]), Some(version));
    }
}

#[test]
fn samples() {
    let mut golden = golden::open!("samples");
    golden::fields! { golden:
        Sampling { part_bytes: U64, stride_bytes: U64, phase: U64 }
        Sampled { parts: vec![Span::default()], bytes: U64, end: blob() }
    }
}

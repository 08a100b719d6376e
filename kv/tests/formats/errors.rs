//! Errors as they are sent between nodes.

use golden::samples::*;
use kv::api::error_detail::*;
use kv::api::{KvError, TxnId, WireError};
use kv::descriptor::RangeDescriptor;

#[test]
fn errors() {
    let mut golden = golden::open!("errors");

    golden::fields! { golden:
        WireError { kind: Some(KvError::NotLeaseholder(NotLeaseholder::default())) }
        NotLeaseholder { range_id: U64, node: U64, holder: U64, descriptor: Some(RangeDescriptor::default()) }
        RangeMismatch { descriptors: vec![RangeDescriptor::default()] }
        Conflict { key: blob(), actual: TIMESTAMP, other: Some(TxnId::default()), waited_micros: U64 }
        Deadlock { cycle: vec![Wait::default()] }
        Wait { key: blob(), blocker: TxnId { high: U64, ..Default::default() } }
        Ended { message: text(), other: Some(TxnId::default()) }
        TooLarge { bytes: U64, limit: U64 }
        Unavailable { range_id: U64, message: text(), missing_nodes: vec![U64], key: blob() }
    }

    let variants = golden::variants! { KvError:
        NotLeaseholder(NotLeaseholder::default()), RangeMismatch(RangeMismatch::default()),
        WriteTooOld(Conflict::default()), Uncertain(Conflict::default()), RefreshFailed(Conflict::default()),
        CommitPushed(Conflict::default()), TxnAborted(Ended::default()), AlreadyCommitted(Conflict::default()),
        Deadlock(Deadlock::default()), LockUnavailable(Conflict::default()), Unavailable(Unavailable::default()),
        Ambiguous(Ended::default()), BelowGcThreshold(Conflict::default()), NotOnePhase(Ended::default()),
        DiskFull(Ended::default()), Invalid(Ended::default()), Forgotten(Ended::default()),
        TooLarge(TooLarge::default()), LockLost(Conflict::default()), Overwritten(Conflict::default()),
        NotClosed(Conflict::default()), KeyExists(Conflict::default()),
    };
    golden.oneof(|kind| WireError { kind }, variants);
}

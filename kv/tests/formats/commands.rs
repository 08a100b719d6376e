//! Replicated commands, and the range state that they carry.

use golden::samples::*;
use kv::api::{FrozenRange, MvccStats, NewestWrite, Span};
use kv::command::*;
use kv::descriptor::*;
use kv::engine::{WriteBatch, WriteOp};
use kv::lease::*;
use kv::mvcc::Ingested;

#[test]
fn commands() {
    let mut golden = golden::open!("commands");

    golden::fields! { golden:
        Command {
            proposal: U64, lease_sequence: U64, batch: WriteBatch { ops: vec![WriteOp::default()] },
            stats_delta: Some(MvccStats::default()), trigger: Some(Trigger::Lease(LeaseChange::default())),
            closed_timestamp: Some(TIMESTAMP), ingested: Some(Box::<Ingested>::default()),
            locks: vec![Default::default()],
        }
        Split {
            left: RangeDescriptor { range_id: U64, ..Default::default() },
            right: RangeDescriptor { range_id: U64, ..Default::default() },
            right_stats: MvccStats { key_count: I64, ..Default::default() }, right_locks: vec![Default::default()],
        }
        DescriptorChange {
            expected_generation: U64, descriptor: RangeDescriptor { range_id: U64, ..Default::default() },
        }
        GcThreshold { threshold: TIMESTAMP }
        NewestWriteChange { expected_generation: U64, found: Some(TIMESTAMP) }
        Check { check_id: U64, keep_view: true }
        Condemn { replicas: vec![U64], words: text() }
        WriteOp { key: blob(), value: Some(blob()) }
        WriteBatch { ops: vec![WriteOp::default()] }
    }

    let variants = golden::variants! { Trigger:
        Lease(LeaseChange::default()), Split(Split::default()), Descriptor(DescriptorChange::default()),
        GcThreshold(GcThreshold::default()), Check(Check::default()), Condemn(Condemn::default()),
        Merge(FrozenRange::default()), Clear(Span::default()), NewestWrite(NewestWriteChange::default()),
    };
    golden.oneof(|trigger| Command { trigger, ..Default::default() }, variants);
}

#[test]
fn ranges() {
    let mut golden = golden::open!("ranges");

    golden::fields! { golden:
        RangeDescriptor {
            range_id: U64, start: blob(), end: blob(), generation: U64, replicas: vec![ReplicaDescriptor::default()],
            next_replica_id: U64, is_sticky: true, freeze: Some(Box::<Freeze>::default()), lead_ms: U32,
        }
        Freeze { left_range_id: U64, left_start: blob(), left_generation: U64 }
        ReplicaDescriptor { replica_id: U64, node_id: U64, role: ReplicaRole::Learner.into(), replaces: U64 }
        Lease {
            sequence: U64, holder: U64, node: U64, start: TIMESTAMP, expiration: TIMESTAMP, term: U64,
            is_leader_lease: true, future_limit: Some(TIMESTAMP), is_short: true,
        }
        LeaseChange {
            expected_sequence: U64, proposer: U64, lease: Lease { sequence: U64, ..Default::default() },
            follows_leader_lease: true,
        }
        MvccStats {
            key_count: I64, key_bytes: I64, version_count: I64, value_bytes: I64, live_count: I64, live_bytes: I64,
            intent_count: I64, intent_bytes: I64,
        }
        NewestWrite { timestamp: TIMESTAMP, is_complete: true }
    }

    golden.enumeration(golden::variants!(ReplicaRole: Voter, Learner, NonVoter));
}

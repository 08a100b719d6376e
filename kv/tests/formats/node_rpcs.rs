//! RPCs between nodes, and from the command line to a node.

use golden::samples::*;
use kv::api::{BatchRequest, BatchResponse, WireError};
use kv::consistency::{Digest, Entry, Piece};
use kv::descriptor::RangeDescriptor;
use kv::liveness::*;
use kv::locality::*;
use kv::message::*;
use kv::replica::ClosedTimestamp;
use kv::settings::SettingRow;
use kv::version::VersionRecord;
use traces::{Attribute, SpanRecord};

#[test]
fn node_rpcs() {
    let mut golden = golden::open!("node_rpcs");

    golden::fields! { golden:
        NodeRequest { kind: Some(NodeRequestKind::Batch(BatchRequest::default())), is_traced: true }
        NodeAnswer { kind: Some(NodeAnswerKind::Batch(BatchResponse::default())), scheduler_delay_us: U64, spans: vec![SpanRecord::default()] }
        SpanRecord {
            id: U32, parent_id: U32, node_id: U64, name: text(), start_micros: U64, duration_micros: U64,
            attributes: vec![Attribute::default()],
        }
        Attribute { name: text(), value: text() }
        ClockReading { earliest_ns: U64, latest_ns: U64, is_shared: true }
        Join {
            address: text(), locality: Locality { tiers: vec![Tier::default()] }, format_version: U32,
            newest_version: U32,
        }
        Joined {
            cluster_id_high: U64, cluster_id_low: U64, node_id: U64, max_clock_error_ns: U64,
            known: Known { first_range: Some(RangeDescriptor::default()), ..Default::default() },
            versions: Some(VersionRecord::default()),
        }
        Known {
            first_range: Some(RangeDescriptor::default()), nodes: vec![NodeDescriptor::default()],
            settings: vec![SettingRow::default()],
        }
        Announce { node: NodeDescriptor { node_id: U64, ..Default::default() } }
        Removed { descriptor: RangeDescriptor { range_id: U64, ..Default::default() } }
        Hibernate { range_id: U64, index: U64 }
        AwaitReplicas { range_ids: vec![U64] }
        AskClosed { range_ids: vec![U64] }
        ClosedTimestamps { ranges: vec![ClosedTimestamp::default()] }
        Measure { range_id: U64 }
        Measured {
            leaseholder: U64, bytes: U64, keys: U64, descriptor: Some(RangeDescriptor::default()),
            lease_expiration: TIMESTAMP, live_voters: vec![U64], requests: 1.5, gc_threshold: TIMESTAMP, busy_ms: 1.5,
            catching_up: vec![U64],
        }
        ClosedTimestamp { range_id: U64, index: U64, timestamp: TIMESTAMP }
        ClosedDelta {
            is_question: true, is_whole: true, shared: vec![TIMESTAMP], changed: vec![ClosedEntry::default()],
            removed: vec![U64], checksum: U64,
        }
        ClosedEntry { range_id: U64, index: U64, shared: U32, own: Some(TIMESTAMP) }
        Discover { only_first_range: true }
        ClosedDeltaAnswer { is_understood: true, unconfirmed: vec![U64] }
        LivenessSummary {
            read_timestamp: TIMESTAMP, age_ms: U64, digest: U32, statuses: vec![NodeStatus::default()],
            silent: vec![U64], heartbeat: TIMESTAMP, protected: TIMESTAMP,
        }
    }

    let variants = golden::variants! { NodeRequestKind:
        Batch(BatchRequest::default()), Ping(Ping {}), Join(Join::default()), Discover(Discover::default()),
        Announce(Announce::default()), Removed(Removed::default()), Measure(Measure::default()), Init(Ping {}),
        ReadClock(Ping {}), CheckRange(CheckRange::default()), AskCheck(AskCheck::default()),
        ReadChecked(ReadChecked::default()), ListNodes(Ping {}), ReadZones(Ping {}),
        SetMembership(SetMembership::default()),
        Drain(DrainRequest::default()), Explain(Explain::default()), PrepareMerge(RangeDescriptor::default()),
        ConfirmIdle(ClosedTimestamps::default()),
        Hibernate(Hibernate::default()), AwaitReplicas(AwaitReplicas::default()), Peer(blob()),
        AskClosed(AskClosed::default()), PushClosed(ClosedTimestamps::default()), SummarizeLiveness(TIMESTAMP),
        ClosedDelta(ClosedDelta::default()), InitWithDefaults("a=b".to_owned()),
    };
    golden.oneof(|kind| NodeRequest { kind, is_traced: false }, variants);

    let variants = golden::variants! { NodeAnswerKind:
        Batch(BatchResponse::default()), Error(WireError::default()), Joined(Joined::default()),
        Known(Known::default()), Done(Pong {}), Measured(Measured::default()), Clock(ClockReading::default()),
        RangeChecked(RangeChecked::default()), Check(CheckState::default()), Piece(Piece::default()),
        Nodes(NodeList::default()), MembershipSet(MembershipSet::default()), Drained(Drained::default()),
        Explained(Explained::default()), Peer(blob()), Closed(ClosedTimestamps::default()),
        Liveness(LivenessSummary::default()), ClosedDelta(ClosedDeltaAnswer::default()),
    };
    golden.oneof(|kind| NodeAnswer { kind, ..Default::default() }, variants);
}

#[test]
fn admin_rpcs() {
    let mut golden = golden::open!("admin_rpcs");

    golden::fields! { golden:
        CheckRange { range_id: U64 }
        RangeChecked { is_alike: true, is_whole: true, detail: text() }
        AskCheck { range_id: U64, replica_id: U64, check_id: U64 }
        CheckState { is_begun: true, index: U64, digest: Some(Digest::default()), refused: Some(text()) }
        ReadChecked {
            check: AskCheck { range_id: U64, ..Default::default() }, start: blob(), end: blob(), entries_max: U64,
            with_entries: true,
        }
        Explain { range_id: U64 }
        Explained { decisions: vec![Explanation::default()] }
        Explanation { at: Some(TIMESTAMP), action: text(), reason: text() }
        SetMembership { node_id: U64, membership: Membership::Decommissioning.into() }
        MembershipSet { replicas: U64 }
        DrainRequest { force: true }
        Drained { leases: U64, has_clients: true, outage: Some(text()) }
        NodeList { nodes: vec![NodeRecord::default()] }
        NodeRecord {
            descriptor: NodeDescriptor { node_id: U64, ..Default::default() }, status: Some(NodeStatus::default()),
            live: true, membership: Membership::Decommissioning.into(),
        }
        Digest { crc: U32, entries: U64, bytes: U64 }
        Entry { key: blob(), value_bytes: U64, value_crc: U32, value_begin: blob() }
        Piece { digest: Digest { crc: U32, ..Default::default() }, next: Some(blob()), entries: vec![Entry::default()] }
    }
}

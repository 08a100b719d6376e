//! Golden bytes of Raft RPCs, votes, memberships and log entries.

use golden::samples::*;
use openraft::{EntryPayload, Membership};

use crate::LogPosition;
use crate::group::codec::*;
use crate::group::log_store::{decode_entry, encode_entry};
use crate::group::types::{Command, Entry, VoteRecord, log_id};
use crate::group::wire::*;

#[test]
fn raft_rpcs() {
    let mut golden = golden::open!("raft_rpcs");

    golden::fields! { golden:
        RaftRequest {
            group: U64, to_replica: U64, from_replica: U64, call: Some(RaftCall::Append(Append::default())),
            heartbeats: vec![RaftRequest::default()], probes: vec![Probe::default()],
        }
        Probe { group: U64, to_replica: U64, term: U64 }
        ProbeAnswer { applied: Some(U64) }
        Append {
            vote: VoteRecord { term: U64, ..Default::default() }, previous: Some(PositionRecord::default()),
            leader_commit: Some(PositionRecord::default()), entries: vec![EntryRecord::default()],
        }
        EntryRecord { position: PositionRecord { term: U64, ..Default::default() }, kind: U32, data: blob() }
        VoteAsk {
            vote: VoteRecord { term: U64, ..Default::default() }, last: Some(PositionRecord::default()),
            transfer_from: Some(VoteRecord::default()),
        }
        Transfer {
            from_leader: VoteRecord { term: U64, ..Default::default() }, to_replica: U64,
            last: Some(PositionRecord::default()),
        }
        RaftAnswer {
            outcome: Some(RaftOutcome::Appended(Nothing {})), heartbeats: vec![RaftAnswer::default()],
            probes: vec![ProbeAnswer::default()],
        }
        Conflict { hint: vec![PositionRecord::default()] }
        VoteAnswer {
            vote: VoteRecord { term: U64, ..Default::default() }, is_granted: true,
            last: Some(PositionRecord::default()),
        }
        TransferRejection { vote: Some(VoteRecord::default()), log: Some(PositionRecord::default()) }
        SnapshotRequest {
            group: U64, to_replica: U64, from_replica: U64, transfer_id: U64,
            step: Some(SnapshotStep::Begin(SnapshotHead::default())),
        }
        SnapshotHead {
            vote: VoteRecord { term: U64, ..Default::default() }, last: Some(PositionRecord::default()),
            membership: blob(),
        }
        SnapshotChunk { sequence: U64, running_checksum: U32, data: blob() }
        SnapshotTail { chunks: U64, running_checksum: U32 }
        SnapshotAnswer { vote: Some(VoteRecord::default()) }
    }

    let variants = golden::variants! { RaftCall:
        Append(Append::default()), Vote(VoteAsk::default()), PreVote(VoteAsk::default()), Transfer(Transfer::default()),
    };
    golden.oneof(|call| RaftRequest { call, ..Default::default() }, variants);

    let variants = golden::variants! { RaftOutcome:
        Appended(Nothing {}), Conflict(Conflict::default()), HigherVote(VoteRecord::default()),
        Vote(VoteAnswer::default()), TransferAccepted(Nothing {}), TransferRejected(TransferRejection::default()),
    };
    golden.oneof(|outcome| RaftAnswer { outcome, ..Default::default() }, variants);

    let variants = golden::variants! { SnapshotStep:
        Begin(SnapshotHead::default()), Chunk(SnapshotChunk::default()), Finish(SnapshotTail::default()),
    };
    golden.oneof(|step| SnapshotRequest { step, ..Default::default() }, variants);
}

#[test]
fn raft_state() {
    let mut golden = golden::open!("raft_state");

    golden::fields! { golden:
        MembershipRecord {
            position: Some(PositionRecord::default()), voter_sets: vec![VoterSet::default()],
            members: vec![Member::default()],
        }
        VoterSet { replicas: vec![U64] }
        Member { replica: U64, node: U64 }
        PositionRecord { term: U64, leader: U64, index: U64 }
        VoteRecord { term: U64, voted_for: U64, is_granted: true }
    }
}

#[test]
fn log_entries() {
    let mut golden = golden::open!("log_entries");
    let nodes = std::collections::BTreeMap::from([(1, 11), (2, 12), (3, 13)]);
    let joint = Membership::new(vec![[1].into(), [1, 2].into()], nodes).unwrap();

    type Payload = EntryPayload<Command, Membership<u64, u64>>;
    for (label, payload) in golden::variants!(Payload: Blank, Normal(Command(blob())), Membership(joint)) {
        let entry = Entry { log_id: log_id(LogPosition::new(4, 0, 5)), payload };
        let encoded = encode_entry(entry.clone());
        golden.bytes(label, &encoded.payload);
        assert_eq!(decode_entry(encoded).unwrap(), entry);
    }
}

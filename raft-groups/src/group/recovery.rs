//! The log of a stopped group whose quorum may be lost for good: who votes by it, and how one replica goes on alone.
//!
//! Source: etcd's `--force-new-cluster`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use openraft::{EntryPayload, Membership};
use tokio::sync::oneshot;

use super::log_store::{decode_entry, encode_entry};
use super::state_machine_adapter::meta_of;
use super::types::{Entry, VoteRecord, decode_vote, encode_vote, log_id};
use crate::state_machine::AppliedState;
use crate::wal::{GroupLog, WalError};
use crate::{LogPosition, NodeId, ReplicaId};

/// The newest entry that a replica has, in its log or in its applied state.
pub fn last_position(log: &GroupLog, applied: &AppliedState) -> LogPosition {
    log.state().last.max(applied.last_applied).unwrap_or_default()
}

/// The nodes of the voters by the newest membership that a replica has: one set, or two in joint consensus. A quorum is a majority of each.
///
/// # Errors
/// When the log or the applied state cannot be read.
pub fn voter_sets(log: &GroupLog, applied: &AppliedState) -> io::Result<Vec<Vec<NodeId>>> {
    let mut membership = meta_of(applied)?.last_membership.membership().clone();
    for index in applied.last_applied.unwrap_or_default().index + 1..=last_position(log, applied).index {
        for entry in log.read(index..index + 1).map_err(io::Error::other)? {
            if let EntryPayload::Membership(newer) = decode_entry(entry)?.payload {
                membership = newer;
            }
        }
    }
    let nodes =
        |set: &BTreeSet<u64>| set.iter().filter_map(|id| membership.get_node(id)).copied().map(NodeId).collect();
    Ok(membership.get_joint_config().iter().map(nodes).collect())
}

/// Whether the log has a vote as recent as the applied state. A replica saves a leader's vote before it accepts entries
/// or a snapshot from it, so only a log that has lost synced records has none.
pub fn has_vote_for(log: &GroupLog, applied: &AppliedState) -> bool {
    let vote = log.state().vote.and_then(|vote| decode_vote(vote).ok());
    vote.map_or(0, |vote| vote.leader_id.term) >= applied.last_applied.unwrap_or_default().term
}

/// Makes an empty log continue from the applied state, durably. REQUIRES: the applied state is durable.
///
/// # Errors
/// When the log fails.
pub async fn restart_log(log: &GroupLog, applied: &AppliedState, replica: ReplicaId) -> Result<(), WalError> {
    let Some(last) = applied.last_applied else { return Ok(()) };
    log.purge(last);

    let vote = VoteRecord { term: last.term + 1, voted_for: replica.0, is_granted: false };
    log.save_vote(encode_vote(&vote.into())).await
}

/// Makes a replica its group's only member, durably. Once started it elects itself, and commits all that its log has.
///
/// REQUIRES: the group is stopped, the applied state is durable, and no quorum of the former voters ever runs again. What they had
/// committed beyond this log is lost.
///
/// # Errors
/// When the log fails.
pub async fn force_sole_voter(
    log: &GroupLog,
    applied: &AppliedState,
    replica: ReplicaId,
    node: NodeId,
) -> io::Result<()> {
    let (state, last) = (log.state(), last_position(log, applied));
    if state.last < Some(last) {
        // A snapshot has overruled all of it. Later writes tell if this one fails.
        log.truncate_after(Some(last.index), Box::new(drop));
        log.purge(last);
    }
    let voted = state.vote.map(decode_vote).transpose().map_err(io::Error::other)?;
    let term = voted.map_or(0, |vote| vote.leader_id.term).max(last.term) + 1;
    let vote = VoteRecord { term, voted_for: replica.0, is_granted: false };
    log.save_vote(encode_vote(&vote.into())).await.map_err(io::Error::other)?;
    let alone = Membership::new(vec![BTreeSet::from([replica.0])], BTreeMap::from([(replica.0, node.0)]));
    let payload = EntryPayload::Membership(alone.map_err(io::Error::other)?);
    let entry = Entry { log_id: log_id(LogPosition::new(term, 0, last.index + 1)), payload };
    let (send, synced) = oneshot::channel();
    log.append(vec![encode_entry(entry)], Box::new(move |result| drop(send.send(result))));
    synced.await.unwrap_or(Err(WalError::Closed)).map_err(io::Error::other)
}

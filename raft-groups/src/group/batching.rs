//! What no proposal waits for is sent to a follower in batches.
//!
//! ```text
//!   openraft offers each      [7] [committed 7] [8] [committed 8] [9] [committed 9]
//!   one in the quorum gets    [7]               [8]               [9]                 …  [committed 9]
//!   a spare one gets                                                                  …  [7 8 9, committed 9]
//! ```
//!
//! A follower is *spare* when entries have lately been committed before its answers came. Its entries are held back for as long as the
//! others commit them. When one stays uncommitted for over twice the follower's round trip, it is sent, and the follower is spare no more.
//! So a write costs the messages and syncs of a quorum, and all followers apply many entries at a time.
//!
//! To Raft this is a slow link, so that its safety is not in question. Nothing is held back until a command that
//! [is urgent](crate::StateMachine::is_urgent) is known to be committed:
//!
//! ```text
//!   a split commits ─▶ the leader's right side asks for votes ─▶ no follower has that group yet ─▶ an election timeout passes
//! ```
//!
//! Source: the thrifty mode of Egalitarian Paxos (Moraru and others, 2013); hedged requests (Dean and Barroso, 2013).

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, Fuse, Stream, StreamExt};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use super::types::{Entry, LogId, Types, command_bytes};
use crate::NodeId;

/// How long anything is held back at most.
const DELAY: Duration = Duration::from_millis(50);

/// How much. A follower that lacks so many entries still counts as caught up, and may be given the lease.
const HELD_ENTRIES: usize = 32;
const HELD_BYTES: u64 = 64 << 10;

/// After so many commits in a row that did without it, a follower is spare.
const LATE_ANSWERS: u32 = 5;

/// For so long. Then it races the others again: it may be the quicker one by now.
const SPARE_FOR: Duration = Duration::from_secs(1);

/// What a busy machine adds to a round trip now and then: a turn of its scheduler.
const JITTER: Duration = Duration::from_millis(5);

type Append = AppendEntriesRequest<Types>;

/// What the groups of one node choose alike, so that their entries share messages and syncs.
#[derive(Clone, Default)]
pub(crate) struct NodeBatching(Arc<Mutex<Choices>>);

#[derive(Default)]
struct Choices {
    /// The node that any of them has last found spare. The others take it for spare at its first late answer.
    spare: Option<NodeId>,
    /// When they send what they hold back.
    due: Option<Instant>,
}

impl NodeBatching {
    fn due_after(&self, now: Instant) -> Instant {
        let due = &mut self.0.lock().due;
        *due.insert(due.filter(|due| now < *due).unwrap_or(now + DELAY))
    }
}

/// The follower of one session.
pub(super) struct Follower {
    node: NodeId,
    batching: NodeBatching,
    answers: Mutex<Answers>,
}

#[derive(Default)]
struct Answers {
    matched: Option<LogId>,
    /// Smoothed; its sync is part of it.
    round_trip: Option<Duration>,
}

impl Follower {
    pub fn new(node: NodeId, batching: NodeBatching) -> Arc<Self> {
        Arc::new(Follower { node, batching, answers: Mutex::default() })
    }

    /// It has accepted an append that ended with this entry.
    pub fn answered(&self, last: LogId, took: Duration) {
        let mut answers = self.answers.lock();
        answers.matched = answers.matched.max(Some(last));
        answers.round_trip = Some(answers.round_trip.map_or(took, |known| (known * 7 + took) / 8));
    }

    /// How long the others are given to commit an entry.
    fn patience(&self) -> Duration {
        self.answers.lock().round_trip.map_or(DELAY, |round_trip| 2 * round_trip + JITTER)
    }
}

/// The appends of one session, those joined that can wait for each other.
pub(super) fn batched(
    appends: impl Stream<Item = Append> + Unpin,
    follower: Arc<Follower>,
    is_urgent: impl Fn(&[u8]) -> bool,
) -> impl Stream<Item = Append> {
    let batcher = Batcher {
        appends: appends.fuse(),
        follower,
        is_urgent,
        committed: None,
        urgent: None,
        told: None,
        late_answers: 0,
        spare_until: None,
    };
    stream::unfold(batcher, |mut batcher| async { Some((batcher.next().await?, batcher)) })
}

struct Batcher<S, F> {
    appends: Fuse<S>,
    follower: Arc<Follower>,
    is_urgent: F,
    /// The leader's commit index.
    committed: Option<LogId>,
    /// The last entry that may be urgent, as all from before the session may.
    urgent: Option<LogId>,
    /// The commit index that the follower was sent, and when; `None` before the first append.
    told: Option<(Option<LogId>, Instant)>,
    late_answers: u32,
    spare_until: Option<Instant>,
}

impl<S: Stream<Item = Append> + Unpin, F: Fn(&[u8]) -> bool> Batcher<S, F> {
    async fn next(&mut self) -> Option<Append> {
        let mut append = self.appends.next().await?;
        let mut now = Instant::now();
        // The last entry of each append that is held and not committed, with the time of its arrival.
        let (mut open, mut due) = (VecDeque::from_iter(self.take_in(&append, now)), None);
        while self.may_hold(&append, now) {
            let due = *due.get_or_insert_with(|| self.follower.batching.due_after(now));
            open.retain(|(last, _)| Some(*last) > self.committed);
            let deadline = open.front().map_or(due, |(_, since)| due.min(*since + self.follower.patience()));
            let later = timeout_at(deadline, self.appends.next()).await;
            now = Instant::now();
            let Ok(Some(mut later)) = later else {
                // It is needed again. A more distant follower may still beat these delayed entries, which must not count.
                if deadline < due {
                    self.spare_until = Some(now);
                }
                break;
            };
            assert_eq!(later.prev_log_id, last_of(&append), "log_consecutive: the appends of a session join up");
            open.extend(self.take_in(&later, now));
            append.entries.append(&mut later.entries);
        }
        // While its entries are not committed, another append is certain to follow.
        let can_wait = self.is_calm() && !append.entries.is_empty() && self.committed <= append.prev_log_id;
        let told = self.told.filter(|(_, at)| can_wait && now < *at + DELAY).unwrap_or((self.committed, now));
        self.told = Some(told);
        Some(Append { leader_commit: told.0, ..append })
    }

    /// Learns what an append says; answers its last entry, with the time.
    fn take_in(&mut self, append: &Append, now: Instant) -> Option<(LogId, Instant)> {
        let is_urgent = |entry: &&Entry| match &entry.payload {
            EntryPayload::Normal(command) => (self.is_urgent)(&command.0),
            _ => true,
        };
        let former = if self.told.is_some() { self.urgent } else { append.prev_log_id };
        self.urgent = append.entries.iter().rfind(is_urgent).map(|entry| entry.log_id).or(former);
        let has_risen = append.leader_commit > self.committed;
        self.committed = append.leader_commit;
        // What it was sent late says nothing of how quick it is.
        if has_risen && self.spare_until.is_none_or(|until| until + self.follower.patience() <= now) {
            self.judge(now);
        }
        append.entries.last().map(|last| (last.log_id, now))
    }

    /// More is committed: with this follower, or without it.
    fn judge(&mut self, now: Instant) {
        let Follower { node, batching, answers } = &*self.follower;
        // One that is far away is never spare: to find out that it is needed would take too long.
        if answers.lock().matched >= self.committed || self.follower.patience() >= DELAY {
            self.late_answers = 0;
            return;
        }
        self.late_answers += 1;
        let spare = &mut batching.0.lock().spare;
        if self.late_answers >= LATE_ANSWERS || *spare == Some(*node) {
            (*spare, self.spare_until, self.late_answers) = (Some(*node), Some(now + SPARE_FOR), 0);
        }
    }

    /// Whether the follower knows that everything urgent is committed.
    fn is_calm(&self) -> bool {
        self.told.is_some_and(|(committed, _)| committed >= self.urgent)
    }

    fn may_hold(&self, Append { entries, .. }: &Append, now: Instant) -> bool {
        let is_spare = self.spare_until.is_some_and(|until| now < until);
        let is_small = || entries.len() < HELD_ENTRIES && command_bytes(entries) < HELD_BYTES;
        self.is_calm() && (entries.is_empty() || (is_spare && is_small()))
    }
}

/// Where the follower's log ends once it has taken an append.
pub(super) fn last_of(append: &Append) -> Option<LogId> {
    append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id)
}

//! A replica's way to its log, which can be taken away: the group holds the replica, so the replica must not hold the
//! group for ever.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::Timestamp;
use parking_lot::RwLock;
use raft_groups::{Group, GroupError, GroupStatus, ProposeError, ReplicaId};
use tokio::sync::mpsc;

use super::lifecycle::Work;
use crate::replica::Proposer;

/// The log of a replica: its Raft group, which may hibernate.
pub struct Log {
    range_id: u64,
    state: RwLock<LogState>,
    is_used: AtomicBool,
    /// See [`Log::add_idle_time`].
    idle_ms: AtomicU64,
    /// Who starts the group again.
    worker: mpsc::UnboundedSender<Work>,
}

/// Where a replica's group is in its life.
pub(super) enum LogState {
    Running(Group),
    Hibernating,
    /// It hibernates, and the store's worker was asked to start it.
    Waking,
    /// The replica is gone.
    Detached,
}

impl Log {
    /// The log of a group that does not run yet.
    pub(super) fn new(range_id: u64, worker: mpsc::UnboundedSender<Work>) -> Self {
        Log {
            range_id,
            state: RwLock::new(LogState::Hibernating),
            is_used: AtomicBool::new(false),
            idle_ms: AtomicU64::new(0),
            worker,
        }
    }

    /// The group, while it runs.
    pub fn group(&self) -> Option<Group> {
        self.with(Group::clone)
    }

    /// Whether the group is stopped until somebody needs it.
    pub fn is_hibernating(&self) -> bool {
        matches!(*self.state.read(), LogState::Hibernating | LogState::Waking)
    }

    /// False while no request has come since it last hibernated: if it runs, then only to be looked after.
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    pub(super) fn set_used(&self, is_used: bool) {
        self.is_used.store(is_used, Ordering::Relaxed);
        self.idle_ms.store(0, Ordering::Relaxed);
    }

    /// Counts time that has passed, and returns the total since the last request. Requests thus read no clock.
    pub(crate) fn add_idle_time(&self, elapsed_ms: u64) -> u64 {
        if self.is_used() { self.idle_ms.fetch_add(elapsed_ms, Ordering::Relaxed) } else { u64::MAX }
    }

    pub(super) fn set(&self, state: LogState) {
        *self.state.write() = state;
    }

    fn with<T>(&self, look: impl FnOnce(&Group) -> T) -> Option<T> {
        match &*self.state.read() {
            LogState::Running(group) => Some(look(group)),
            _ => None,
        }
    }
}

#[async_methods]
impl Proposer for Log {
    async fn propose(&self, command: Bytes, term: u64) -> Result<(), ProposeError> {
        match self.group() {
            Some(group) => group.propose(command, term).await,
            None => Err(ProposeError::ShuttingDown),
        }
    }

    fn status(&self) -> GroupStatus {
        self.with(Group::status).unwrap_or_default()
    }

    fn leader_term(&self) -> Option<u64> {
        self.with(Group::leader_term)?
    }

    fn heard_quorum_within(&self, window: Duration) -> bool {
        self.with(|group| group.heard_quorum_within(window)).unwrap_or(false)
    }

    fn confirmed(&self, term: u64) -> Option<Timestamp> {
        self.with(|group| group.confirmed(term))?
    }

    fn wake(&self) {
        if self.with(Group::resume_elections).is_some() {
            return;
        }
        let mut state = self.state.write();
        if matches!(*state, LogState::Hibernating) {
            *state = LogState::Waking;
            // Without a worker the store is shutting down.
            let _ = self.worker.send(Work::Wake { range_id: self.range_id });
        }
    }

    async fn transfer_leadership(&self, to: ReplicaId) -> Result<(), GroupError> {
        match self.group() {
            Some(group) => group.transfer_leadership(to).await,
            None => Err(GroupError::Stopped("the replica was removed or is hibernating".to_owned())),
        }
    }
}

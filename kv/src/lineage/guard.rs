//! A running node's own history, and the marks that it has seen of other nodes.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use prost::Message;
use raft_groups::{Wal, WalError};
use tokio::sync::Notify;

use super::error::LineageError;
use super::local;
use super::records::{HISTORY_CELL, History, Mark, PEERS_CELL, PeerMarks, Stamp};
use crate::engine::{Engine, EngineError, Reader};
use crate::mutation::{self, Mutant};
use crate::store::StoreIdentity;

/// Decides whether this store and its peers have everything that they once had.
pub(crate) struct Guard {
    wal: Wal,
    state: Mutex<State>,
    refused: Notify,
}

struct State {
    history: History,
    peers: PeerMarks,
    /// The mark that the engine has synced.
    engine_mark: Option<Mark>,
    /// Whether this process has synced the beginning of its run.
    is_running: bool,
    /// The nodes that have accepted this run.
    accepted_by: BTreeSet<u64>,
}

impl Guard {
    /// Loads the store's history, if its log and engine belong together.
    pub fn open(reader: &dyn Reader, wal: Wal) -> Result<Guard, LineageError> {
        if !mutation::is(Mutant::StaleStoreVotes) {
            local::check(reader, &wal)?;
        }

        let state = State {
            history: History::load(&wal)?,
            peers: PeerMarks::decode(wal.cell(PEERS_CELL).read())?,
            engine_mark: local::engine_mark(reader)?,
            is_running: false,
            accepted_by: BTreeSet::new(),
        };
        Ok(Guard { wal, state: Mutex::new(state), refused: Notify::new() })
    }

    /// Begins a run durably, unless the store is known to be stale. Messages are stamped from then on.
    pub async fn begin_run(&self, identity: &StoreIdentity, now_ns: u64) -> Result<(), LineageError> {
        {
            let State { history, engine_mark, .. } = &mut *self.state.lock();
            history.node_id = identity.node_id;
            history.cluster_id_low = identity.cluster_id_low;
            if history.refused_by.is_none() {
                history.begin_run(now_ns, *engine_mark, &self.wal);
            }
        }

        self.save().await?;
        self.check()?;
        self.state.lock().is_running = true;
        Ok(())
    }

    /// Fails if the store is known to be stale.
    pub fn check(&self) -> Result<(), LineageError> {
        let history = &self.state.lock().history;
        history.refused_by.map_or(Ok(()), |witness| Err(LineageError::Stale { node: history.node_id, witness }))
    }

    /// Returns once the store is known to be stale.
    pub async fn refused(&self) -> LineageError {
        clock::wait_for(&self.refused, || self.check().err()).await
    }

    /// Syncs the history and the peers' marks, if they have changed.
    pub async fn save(&self) -> Result<(), WalError> {
        let values = {
            let state = self.state.lock();
            [(HISTORY_CELL, state.history.encode_to_vec()), (PEERS_CELL, state.peers.encode_to_vec())]
        };
        for (number, value) in values {
            let cell = self.wal.cell(number);
            if cell.read() != value {
                cell.write(value).await?;
            }
        }
        Ok(())
    }

    /// Whether the log has a segment whose deletion the engine's mark would not reveal.
    pub fn has_unmarked_segment(&self) -> bool {
        self.state.lock().engine_mark.is_none_or(|mark| mark.segment < self.wal.synced_end().0)
    }

    /// Syncs the store's newest mark to the engine. Blocks.
    pub fn mark_engine(&self, engine: &dyn Engine) -> Result<(), EngineError> {
        let head = self.state.lock().history.head(&self.wal);
        local::set_engine_mark(engine, Some(head))?;
        self.state.lock().engine_mark = Some(head);
        Ok(())
    }

    pub(super) fn is_running(&self) -> bool {
        self.state.lock().is_running
    }

    pub(super) fn is_accepted_by(&self, peer: u64) -> bool {
        self.state.lock().accepted_by.contains(&peer)
    }

    pub(super) fn set_accepted_by(&self, peer: u64) {
        self.state.lock().accepted_by.insert(peer);
    }

    /// The stamp for a message to a peer.
    pub(super) fn stamp(&self, peer: u64) -> Stamp {
        let state = self.state.lock();
        assert!(state.is_running, "store_remembers: a mark was to be sent before its run was checked and synced");
        Stamp {
            node_id: state.history.node_id,
            head: Some(state.history.head(&self.wal)),
            seen: state.peers.by_node.get(&peer).copied(),
            receiver: peer,
            ..Stamp::default()
        }
    }

    /// Compares the store's history with what a peer has seen of it. [`Guard::check`] has the result.
    pub(super) fn compare(&self, theirs: &Stamp) {
        let Some(seen) = theirs.seen else { return };
        let history = &mut self.state.lock().history;
        let is_plausible = history.contains(seen, &self.wal) || seen.run <= history.dropped_run;
        if !is_plausible && !mutation::is(Mutant::StaleStoreVotes) {
            history.refused_by.get_or_insert(theirs.node_id);
            self.refused.notify_waiters();
        }
    }

    /// Compares the history with the answers to a starting node. They supersede an earlier refusal by the same
    /// witness, which may itself have been restored from a backup since.
    pub(super) fn compare_at_start(&self, answers: &[Stamp]) {
        self.state.lock().history.refused_by.take_if(|witness| answers.iter().any(|stamp| stamp.node_id == *witness));
        answers.iter().for_each(|stamp| self.compare(stamp));
    }

    /// Records a peer's mark. Returns false for a new run, unless the peer has `confirmed` the last mark seen of it.
    pub(super) fn observe(&self, theirs: &Stamp, confirmed: Option<Mark>) -> bool {
        let Some(head) = theirs.head else { return false };
        let mut state = self.state.lock();
        let seen = state.peers.by_node.entry(theirs.node_id).or_insert(head);

        let continues = seen.run == head.run || confirmed == Some(*seen);
        if continues {
            *seen = head.max(*seen);
        }
        continues
    }
}

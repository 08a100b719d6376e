//! All the Raft groups of one node.
//!
//! ```text
//!   peers ─▶ Transport ─▶ MultiRaft ─┬▶ Group 1 ─┐
//!                                    ├▶ Group 2 ─┼▶ one write-ahead log
//!                                    └▶ Group 3 ─┘
//! ```
//!
//! Invariant: `one_replica_per_group` (a node runs at most one replica of a group at a time).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::{Hlc, Random, Tasks};
use parking_lot::{Mutex, RwLock};
use prost::Message;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::group::{
    Group, GroupEnd, GroupError, GroupParts, Heartbeats, NodeBatching, Probe, RaftAnswer, RaftCall, RaftRequest, Round,
    SnapshotRequest, gather_answers, raft_config, start,
};
use crate::network::{Class, Handler, Transport, is_large};
use crate::state_machine::StateMachine;
use crate::wal::Wal;
use crate::{GroupConfig, GroupId, NodeId, ReplicaId, progress};

/// How many quiescent followers get their election timers back in one tick, beside those that a request waits for. When a node is lost,
/// thousands of elections at once would all time out.
const RESUMED_A_TICK: usize = 64;

/// For how long writing a large append to the log counts as progress. Receiving it again would not be quicker.
const LARGE_APPEND_WRITE_MAX: Duration = Duration::from_secs(10);

/// Told of messages for a group that does not run here: which, for which replica, from which node. Answers whether the group is about to
/// run, so that the message should wait for it.
pub type AbsentGroupCallback = Arc<dyn Fn(GroupId, ReplicaId, NodeId) -> bool + Send + Sync>;

/// Told of groups that ended by themselves, and why: which, and which replica.
pub type GroupEndCallback = Arc<dyn Fn(GroupId, ReplicaId, GroupEnd) + Send + Sync>;

/// The Raft groups of one node, on its shared log.
pub struct MultiRaft {
    node: NodeId,
    wal: Wal,
    transport: Arc<dyn Transport>,
    hlc: Arc<Hlc>,
    heartbeats: Arc<Heartbeats>,
    batching: NodeBatching,
    tasks: Tasks,
    random: Random,
    config: GroupConfig,
    raft_config: Arc<openraft::Config>,
    groups: Mutex<BTreeMap<GroupId, Slot>>,
    /// Rung when a group has begun to run.
    started: Notify,
    on_absent: RwLock<Option<AbsentGroupCallback>>,
    on_end: RwLock<Option<GroupEndCallback>>,
    this: Weak<MultiRaft>,
}

/// Where a group is in its life.
enum Slot {
    Starting,
    Running(Group),
    Stopping,
}

impl Slot {
    fn running(&self) -> Option<&Group> {
        match self {
            Slot::Running(group) => Some(group),
            Slot::Starting | Slot::Stopping => None,
        }
    }
}

impl MultiRaft {
    /// Begins without groups, and answers the transport's Raft and bulk requests from now on. `random`
    /// must differ from node to node, or elections are tied. `hlc` must be the clock that the transport carries.
    ///
    /// # Errors
    /// When the settings contradict each other.
    pub fn new(
        node: NodeId,
        wal: Wal,
        transport: Arc<dyn Transport>,
        hlc: Arc<Hlc>,
        tasks: Tasks,
        random: Random,
        config: GroupConfig,
    ) -> Result<Arc<MultiRaft>, GroupError> {
        let raft_config = raft_config(&config)?;
        let multi_raft = Arc::new_cyclic(|this: &Weak<MultiRaft>| MultiRaft {
            node,
            wal,
            transport: transport.clone(),
            hlc,
            batching: NodeBatching::default(),
            heartbeats: Heartbeats::new(transport.clone(), tasks.clone(), &config),
            tasks,
            random,
            config,
            raft_config,
            groups: Mutex::default(),
            started: Notify::new(),
            on_absent: RwLock::default(),
            on_end: RwLock::default(),
            this: this.clone(),
        });
        let handler = Arc::new(MultiRaftHandler { multi_raft: Arc::downgrade(&multi_raft) });
        transport.register(Class::Raft, handler.clone());
        transport.register(Class::Bulk, handler);
        multi_raft
            .tasks
            .spawn("raft tick", tick(multi_raft.this.clone(), Duration::from_millis(multi_raft.config.heartbeat_ms)));
        Ok(multi_raft)
    }

    /// This node.
    pub fn node_id(&self) -> NodeId {
        self.node
    }

    /// Has `callback` told of messages for replicas that do not run here yet: nothing of the group does, or a predecessor. It
    /// must not block.
    pub fn on_absent_group(&self, callback: AbsentGroupCallback) {
        *self.on_absent.write() = Some(callback);
    }

    /// Has `callback` told of groups that ended though nobody stopped them. Each then still has its place, until
    /// [`MultiRaft::stop_group`]. It must not block.
    pub fn on_end(&self, callback: GroupEndCallback) {
        *self.on_end.write() = Some(callback);
    }

    /// Watches over a running group: one that ends is missed at once.
    fn supervise(&self, group: Group) {
        let multi_raft = self.this.clone();
        self.tasks.spawn("group supervisor", async move {
            let end = group.ended().await;
            let Some(multi_raft) = multi_raft.upgrade() else { return };
            if !multi_raft.group(group.id()).is_some_and(|running| running.is_same(&group)) {
                // It was stopped.
                return;
            }
            tracing::error!(group = %group.id(), replica = %group.replica_id(), ?end, "Raft group stopped unexpectedly");
            let callback = multi_raft.on_end.read().clone();
            if let Some(callback) = callback {
                callback(group.id(), group.replica_id(), end);
            }
        });
    }

    /// Starts this node's replica of a group from its log and its applied state. A group with neither waits
    /// to be sent a snapshot by its leader; see [`crate::initial_state`] for the first replicas of a new one.
    ///
    /// # Errors
    /// When the log or the state machine cannot be read, or a replica of the group already runs here.
    pub async fn start_group(
        &self,
        group: GroupId,
        replica: ReplicaId,
        state_machine: Arc<dyn StateMachine>,
    ) -> Result<Group, GroupError> {
        {
            let mut groups = self.groups.lock();
            if groups.contains_key(&group) {
                return Err(GroupError::AlreadyRuns(group));
            }
            groups.insert(group, Slot::Starting);
        }
        let parts = GroupParts {
            group,
            replica,
            log: self.wal.group(group),
            state_machine,
            transport: self.transport.clone(),
            heartbeats: self.heartbeats.clone(),
            batching: self.batching.clone(),
            tasks: self.tasks.clone(),
            random: self.random.fork(&format!("{group} {replica}")),
            config: self.config.clone(),
        };
        let started = start(parts, self.raft_config.clone()).await;
        let mut groups = self.groups.lock();
        match &started {
            Ok(started) => drop(groups.insert(group, Slot::Running(started.clone()))),
            Err(_) => drop(groups.remove(&group)),
        }
        drop(groups);
        if let Ok(started) = &started {
            self.supervise(started.clone());
            self.started.notify_waiters();
        }
        started
    }

    /// The running group of this ID.
    pub fn group(&self, group: GroupId) -> Option<Group> {
        self.groups.lock().get(&group)?.running().cloned()
    }

    /// The index of the newest entry that a group's log has had, whether or not the group runs.
    pub fn last_index(&self, group: GroupId) -> Option<u64> {
        self.wal.group(group).state().last.map(|last| last.index)
    }

    /// The IDs of all running groups, in order.
    pub fn groups(&self) -> Vec<GroupId> {
        let groups = self.groups.lock();
        groups.iter().filter(|(_, slot)| matches!(slot, Slot::Running(_))).map(|(group, _)| *group).collect()
    }

    /// Stops a group but keeps its log.
    ///
    /// # Errors
    /// [`GroupError::NoSuchGroup`].
    pub async fn stop_group(&self, group: GroupId) -> Result<(), GroupError> {
        let running = {
            let mut groups = self.groups.lock();
            match groups.insert(group, Slot::Stopping) {
                Some(Slot::Running(running)) => running,
                Some(other) => {
                    groups.insert(group, other);
                    return Err(GroupError::NoSuchGroup(group));
                }
                None => {
                    groups.remove(&group);
                    return Err(GroupError::NoSuchGroup(group));
                }
            }
        };
        running.shutdown().await;
        self.heartbeats.withdraw(group);
        self.groups.lock().remove(&group);
        Ok(())
    }

    /// Stops a group, if it runs, and destroys its log. The caller has made sure that the engine's removal of its data
    /// is durable.
    ///
    /// # Errors
    /// When the log fails.
    pub async fn remove_group(&self, group: GroupId) -> Result<(), GroupError> {
        match self.stop_group(group).await {
            Ok(()) | Err(GroupError::NoSuchGroup(_)) => {}
            Err(error) => return Err(error),
        }
        let destroyed = self.wal.group(group).destroy().await;
        destroyed.map_err(|error| GroupError::Stopped(format!("its log cannot be destroyed: {error}")))
    }

    /// Stops all groups, at the same time: each may have to wait for an answer that is on its way.
    pub async fn shutdown(&self) {
        let stopping = self.groups().into_iter().map(|group| self.stop_group(group));
        // One may have been stopped by another task meanwhile.
        let _ = futures::future::join_all(stopping).await;
    }

    /// A replica, if it runs within so many milliseconds.
    async fn once_started(&self, group: GroupId, replica: ReplicaId, within_ms: u64) -> Option<Group> {
        let runs = || self.group(group).filter(|running| running.replica_id() == replica);
        tokio::time::timeout(Duration::from_millis(within_ms), clock::wait_for(&self.started, runs)).await.ok()
    }

    async fn find(&self, group: u64, replica: u64, from: NodeId) -> Result<Group, String> {
        let (group, replica) = (GroupId(group), ReplicaId(replica));
        let running = self.group(group);
        let own = running.as_ref().map(Group::replica_id);
        match running {
            Some(running) if own == Some(replica) => return Ok(running),
            // A message that comes late, for one that was here before.
            Some(_) if own > Some(replica) => {}
            // The one here was removed without hearing of it when its successor is spoken to.
            _ => {
                let callback = self.on_absent.read().clone();
                if callback.is_some_and(|callback| callback(group, replica, from))
                    && let Some(running) = self.once_started(group, replica, self.config.election_ms_min).await
                {
                    return Ok(running);
                }
            }
        }
        match own {
            Some(own) => Err(format!("{group} is replica {own} here, not {replica}")),
            None => Err(format!("{group} does not run here")),
        }
    }

    async fn serve_raft(&self, from: NodeId, body: Bytes) -> Result<Bytes, String> {
        let request = RaftRequest::decode(body).map_err(|error| error.to_string())?;
        let answer = match request.call {
            Some(_) => self.serve_call(from, request).await?,
            None if !request.probes.is_empty() => self.answer_probes(&request.probes),
            None => {
                gather_answers(request.heartbeats.into_iter().map(|one| self.serve_call(from, one)).collect()).await
            }
        };
        Ok(answer.encode_to_vec().into())
    }

    fn answer_probes(&self, probes: &[Probe]) -> RaftAnswer {
        let now = Instant::now();
        let answer = |probe: &Probe| Some(self.group(GroupId(probe.group))?.answer_probe(probe, now));
        RaftAnswer {
            probes: probes.iter().map(|probe| answer(probe).unwrap_or_default()).collect(),
            ..RaftAnswer::default()
        }
    }

    /// Has all leaders make themselves heard, and followers miss those that do not.
    fn tick(&self) {
        let round = self.hlc.now().ok().map(|timestamp| Round { timestamp, began: Instant::now() });
        let mut groups = Vec::from_iter(self.groups.lock().values().filter_map(Slot::running).cloned());
        groups.iter().filter(|group| group.resume_elections()).take(RESUMED_A_TICK).for_each(drop);
        groups.retain(|group| group.leader_term().is_some());
        if let Some(round) = round.filter(|_| groups.len() > self.config.quiesce_above_leaders) {
            let (mut by_node, timeout) = (BTreeMap::new(), Duration::from_millis(self.config.election_ms_max));
            groups.retain(|group| !group.quiesce(round, &mut by_node));
            for (node, probes) in by_node {
                self.tasks.spawn("probes", probes.send(self.heartbeats.clone(), node, round, timeout));
            }
        }
        groups.iter().for_each(Group::heartbeat);
    }

    async fn serve_call(&self, from: NodeId, request: RaftRequest) -> Result<RaftAnswer, String> {
        let call = request.call.ok_or("the request is empty")?;
        let started =
            || self.once_started(GroupId(request.group), ReplicaId(request.to_replica), self.config.heartbeat_ms);
        if matches!(call, RaftCall::Vote(_)) {
            // The first replica of a new group asks before the others have learnt that they are to start. Refused, it would ask again only
            // after an election timeout.
            started().await;
        }
        let group = match self.find(request.group, request.to_replica, from).await {
            // The same for a new group that starts only when it is asked for, as it has just been.
            Err(absent) if matches!(call, RaftCall::PreVote(_)) => started().await.ok_or(absent)?,
            found => found?,
        };
        let outcome = group.serve(call).await?;
        Ok(RaftAnswer { outcome: Some(outcome), ..RaftAnswer::default() })
    }

    async fn serve_bulk(&self, from: NodeId, body: Bytes) -> Result<Bytes, String> {
        let request = SnapshotRequest::decode(body).map_err(|error| error.to_string())?;
        let group = self.find(request.group, request.to_replica, from).await?;
        let sender = (from, ReplicaId(request.from_replica));
        let Some(step) = request.step else { return group.keep_snapshot_alive(sender).map(|()| Bytes::new()) };
        let answer = group.serve_snapshot(sender, request.transfer_id, step).await?;
        Ok(Bytes::from(answer.encode_to_vec()))
    }
}

/// Has all leaders send their heartbeats at the same time, for as long as the node runs groups.
async fn tick(multi_raft: Weak<MultiRaft>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(multi_raft) = multi_raft.upgrade() else { return };
        multi_raft.tick();
    }
}

/// [`MultiRaft`] as the transport knows it; does not keep it alive.
struct MultiRaftHandler {
    multi_raft: Weak<MultiRaft>,
}

#[async_methods]
impl Handler for MultiRaftHandler {
    async fn handle(&self, from: NodeId, class: Class, body: Bytes) -> Result<Bytes, String> {
        let multi_raft = self.multi_raft.upgrade().ok_or("the node shuts down")?;
        match class {
            Class::Raft if is_large(body.len()) => {
                let until = Instant::now() + LARGE_APPEND_WRITE_MAX;
                progress::sample(Box::pin(multi_raft.serve_raft(from, body)), || Instant::now() < until).await
            }
            Class::Raft => multi_raft.serve_raft(from, body).await,
            Class::Bulk => multi_raft.serve_bulk(from, body).await,
            _ => Err("not a request for groups".to_owned()),
        }
    }
}

impl std::fmt::Debug for MultiRaft {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GroupHost").field("node", &self.node).finish_non_exhaustive()
    }
}

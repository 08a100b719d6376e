//! Starting a group: its log, its state machine and its network, put together.

use std::sync::Arc;
use std::time::Duration;

use clock::{Random, Tasks};
use futures::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Config, SnapshotPolicy, StepDownPolicy};
use parking_lot::Mutex;

use super::batching::NodeBatching;
use super::compaction::{self, Applied};
use super::durability::Durability;
use super::end::EndCause;
use super::heartbeats::Heartbeats;
use super::log_store::LogStore;
use super::peer::{PeerContext, PeerFactory};
use super::runtime::GroupRuntime;
use super::snapshot::{Receiver, sender_patience};
use super::state_machine_adapter::StateMachineAdapter;
use super::tie_break::TieBreak;
use super::{Group, GroupError, Inner, Raft};
use crate::config::GroupConfig;
use crate::network::Transport;
use crate::state_machine::StateMachine;
use crate::wal::GroupLog;
use crate::{GroupId, ReplicaId};

/// What a group is started from.
pub(crate) struct GroupParts {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub log: GroupLog,
    pub state_machine: Arc<dyn StateMachine>,
    pub transport: Arc<dyn Transport>,
    pub heartbeats: Arc<Heartbeats>,
    pub batching: NodeBatching,
    pub tasks: Tasks,
    pub random: Random,
    pub config: GroupConfig,
}

/// openraft's settings.
///
/// A restarted leader must win an election again: what it proposed in its former life may still be in its
/// log, so that its old term must not serve as a fence any more.
pub(crate) fn raft_config(config: &GroupConfig) -> Result<Arc<Config>, GroupError> {
    let config = Config {
        cluster_name: "meridian".to_owned(),
        heartbeat_interval: config.heartbeat_ms,
        // `MultiRaft` says when, for all groups at once.
        enable_heartbeat: false,
        enable_tick: false,
        heartbeat_min_interval: Some(config.heartbeat_ms / 2),
        election_timeout_min: config.election_ms_min,
        election_timeout_max: config.election_ms_max,
        install_snapshot_timeout: config.snapshot_install_timeout_ms,
        max_payload_entries: config.entries_per_message,
        replication_lag_threshold: config.compact_after_entries.saturating_add(config.keep_entries).saturating_mul(2),
        // The log is compacted by a task of the group's own.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        broadcast_submitted_on_append: Some(true),
        removed_leader_step_down: StepDownPolicy::After(config.heartbeat_ms),
        // Nobody reads these statistics, and each group would allocate room for them.
        log_stage_capacity: Some(1),
        backoff: Some("50ms 100ms 200ms ..500ms".to_owned()),
        ..Config::default()
    };
    config.validate().map(Arc::new).map_err(|error| GroupError::Stopped(format!("the settings are refused: {error}")))
}

/// Starts a group from what its log and its state machine hold.
///
/// The box has openraft's core compiled here. The body of an `async fn`, with all that is generic behind it, is compiled in each crate
/// that polls it, at that crate's level of optimisation.
pub(crate) fn start(parts: GroupParts, raft_config: Arc<Config>) -> BoxFuture<'static, Result<Group, GroupError>> {
    Box::pin(open(parts, raft_config))
}

async fn open(parts: GroupParts, raft_config: Arc<Config>) -> Result<Group, GroupError> {
    let GroupParts { group, replica, log, state_machine, transport, heartbeats, batching, tasks, random, config } =
        parts;
    let unreadable = |error: std::io::Error| GroupError::Stopped(format!("its log cannot be read: {error}"));
    let (durability, in_use) = Durability::new(state_machine.clone());
    let log_store = LogStore::open(log.clone(), durability).map_err(unreadable)?;
    let (synced, vote, contact) = (log_store.synced(), log_store.vote(), Arc::default());
    let applied = Arc::new(Applied::new(&config, log.size()));
    let cause = EndCause::default();
    let adapter = StateMachineAdapter::new(replica, state_machine.clone(), &log_store, applied.clone(), cause.clone());
    let seed = random.next_u64();
    let election_ms_max = config.election_ms_max;
    // By then the other followers, which may have heard the leader a little later, grant pre-votes too.
    let longest_silence =
        Duration::from_millis(election_ms_max + random.range(config.election_ms_min / 8, config.election_ms_min / 2));
    let window = Duration::from_millis(config.election_ms_min * 3 / 4);
    let tie_break = Arc::new(Mutex::new(TieBreak::new(window, tokio::time::Instant::now())));
    let (transfers, is_stopping) = (Arc::default(), Arc::default());
    let network = PeerFactory(Arc::new(PeerContext {
        group,
        replica,
        transport,
        heartbeats,
        batching,
        contact: Arc::clone(&contact),
        tie_break: Arc::clone(&tie_break),
        vote: Arc::clone(&vote),
        transfers: Arc::clone(&transfers),
        is_stopping: Arc::clone(&is_stopping),
        state_machine: Arc::downgrade(&state_machine),
        random,
        config: config.clone(),
    }));

    // On the runtime of the tasks, under the group's seed: all of openraft's tasks descend from this one.
    let starting = Raft::new(replica.0, raft_config, network, log_store, adapter);
    let raft = match tasks.spawn("raft group", GroupRuntime::scope(seed, starting)).await {
        Ok(started) => started.map_err(|fatal| GroupError::Stopped(fatal.to_string()))?,
        Err(error) => return Err(GroupError::Stopped(error.to_string())),
    };
    let metrics = raft.metrics();
    let inner = Inner {
        group,
        replica,
        metrics,
        raft,
        log,
        state_machine,
        cause,
        receiver: Receiver::default(),
        election_ms_max,
        longest_silence,
        contact,
        tie_break,
        vote,
        transfers,
        is_stopping,
        synced,
        in_use: tokio::sync::Mutex::new(in_use),
        watcher: Mutex::new(None),
    };
    let group = Group { inner: Arc::new(inner) };
    *group.inner.watcher.lock() = Some(tasks.spawn("group watcher", watch(group.clone(), applied, config)));
    Ok(group)
}

/// The group's background work.
async fn watch(group: Group, applied: Arc<Applied>, config: GroupConfig) {
    let patience = sender_patience(&config);
    let (leadership, log_length) =
        (watch_leadership(group.clone()), compaction::keep_short(group.clone(), applied, config));
    tokio::select! {
        biased;
        _ = async { tokio::join!(leadership, log_length) } => {}
        () = group.inner.receiver.drop_abandoned(patience) => {}
    }
}

/// Tells the state machine of each change of term, leader or membership.
async fn watch_leadership(group: Group) {
    let mut changes = group.inner.raft.server_metrics();
    let mut metrics = group.inner.metrics.clone();
    let mut told = None;
    loop {
        let mut newest = changes.borrow_and_update().clone();
        // At a follower it changes with every append.
        newest.last_leader_contact = None;
        let is_current = {
            let seen = metrics.borrow_and_update();
            seen.vote == newest.vote
                && seen.state == newest.state
                && seen.current_leader == newest.current_leader
                && seen.membership_config == newest.membership_config
        };
        if is_current && told.replace(newest) != told {
            group.inner.state_machine.leadership(&group.status());
        }
        // The metrics that the status is made of are published after the ones that announce a change.
        let more = if is_current { changes.changed().await } else { metrics.changed().await };
        if more.is_err() {
            return;
        }
    }
}

//! Runs the checks of [`crate::lineage`] when a node starts, and keeps its witnesses up to date.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raft_groups::Wal;

use super::{NodeConfig, NodeError, Shared};
use crate::engine::EngineError;
use crate::lineage::{Guard, GuardedTransport};
use crate::liveness::Registry;
use crate::store::{DiskGuard, StoreIdentity};

/// How often marks are exchanged and synced. A witness that crashes forgets the marks of about this long.
const INTERVAL: Duration = Duration::from_secs(1);

/// Number of peers asked in each interval. Followers of one leader would otherwise never see each other's marks.
const PEERS_PER_INTERVAL: usize = 4;

/// Opens the log, checks it against the engine, and puts the guard before the node's transport.
pub(super) async fn open(config: &mut NodeConfig) -> Result<(Wal, Arc<GuardedTransport>), NodeError> {
    let (dir, options, tasks) = (config.log_dir.clone(), config.wal.clone(), config.raft_tasks.clone());
    let wal = config.raft_tasks.blocking(move || Wal::open(dir, options, tasks)).await?;

    let guard = Arc::new(Guard::open(&*config.engine.snapshot(), wal.clone())?);
    let lineage = Arc::new(GuardedTransport { inner: config.transport.clone(), guard });
    config.transport = lineage.clone();
    Ok((wal, lineage))
}

/// Begins a run, unless a reachable node shows that the store is stale or in use elsewhere.
pub(super) async fn begin_run(
    config: &NodeConfig,
    lineage: &GuardedTransport,
    identity: &StoreIdentity,
    registry: &Registry,
    join: &[String],
) -> Result<(), NodeError> {
    // The members include this node at its previous address. The copy of a single node is an independent database.
    let members = registry.members();
    let mut addresses: BTreeSet<String> = join.iter().cloned().collect();
    if members.iter().any(|member| member.descriptor.node_id != identity.node_id) {
        addresses.extend(members.into_iter().map(|member| member.descriptor.address));
    }
    addresses.remove(&config.address);
    lineage.consult(&Vec::from_iter(addresses)).await?;

    // On a full disk this releases the ballast, which the log may need too.
    let has_room = DiskGuard::new(config.data_dir.clone(), &config.settings).has_room();
    lineage.guard.begin_run(identity, config.hlc.interval().latest_ns).await?;
    if has_room {
        lineage.guard.mark_engine(&*config.engine)?;
    }
    Ok(())
}

/// Exchanges and syncs marks until the store turns out to be stale, and then fails it.
pub(super) async fn run(shared: Arc<Shared>) {
    let guard = &shared.lineage.guard;
    let refusal = tokio::select! {
        biased;
        refusal = guard.refused() => refusal,
        never = exchange_marks(&shared) => match never {},
    };

    // The refusal must hold at the next start, even if the witness is down then.
    let _ = tokio::time::timeout(INTERVAL, save(guard)).await;
    shared.store.fail(refusal.to_string());
}

/// Syncs the final marks of a node that stops in order.
pub(super) async fn finish(shared: &Shared) -> Result<(), EngineError> {
    // The log may be waiting for space.
    let _ = tokio::time::timeout(INTERVAL, save(&shared.lineage.guard)).await;
    if shared.store.disk().is_full().is_some() { Ok(()) } else { mark_engine(shared).await }
}

async fn exchange_marks(shared: &Shared) -> std::convert::Infallible {
    let lineage = &shared.lineage;
    let mut due: Vec<u64> = Vec::new();
    loop {
        if due.is_empty() {
            due = shared.registry.peers();
        }
        let asked = due.split_off(due.len().saturating_sub(PEERS_PER_INTERVAL));
        futures::future::join_all(asked.into_iter().map(|peer| lineage.exchange_marks(peer))).await;

        if shared.store.disk().has_room() {
            save(&lineage.guard).await;
            if lineage.guard.has_unmarked_segment() {
                // The store notices a failure of its engine by itself.
                let _ = mark_engine(shared).await;
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn save(guard: &Guard) {
    // A log that has failed ends the process by itself.
    if let Err(error) = guard.save().await {
        tracing::debug!(%error, "failed to persist store marks");
    }
}

async fn mark_engine(shared: &Shared) -> Result<(), EngineError> {
    let (guard, engine) = (shared.lineage.guard.clone(), shared.store.engine().clone());
    shared.tasks.blocking(move || guard.mark_engine(&*engine)).await
}

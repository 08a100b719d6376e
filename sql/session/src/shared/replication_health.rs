//! Polls the state of the cluster's slots, subscriptions and changefeeds, so that metrics need no reads.

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{LOGICAL_REPLICATION, SubscriptionDescriptor};
use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_jobs::JobStatus;
use sql_subscribe_state::Phase;
use txn::{Timestamp, TxnOptions};

use super::Shared;

const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The cluster's logical replication, as of a node's last successful poll.
#[derive(Clone, Debug, Default)]
pub struct ReplicationHealth {
    /// The replication slots.
    pub slots: Vec<SlotHealth>,
    /// `max_slot_wal_keep_size`, if there is a limit.
    pub keep_bytes: Option<u64>,
    /// The age of the newest timestamp up to which the change log is complete.
    pub sequencer_lag: Duration,
    /// The log has stalled, and a prepared transaction or a paused sequencer may be the cause.
    pub is_sequencer_blocked: bool,
    /// The enabled subscriptions, named `database.name` with quotes where needed.
    pub subscriptions: Vec<StreamHealth>,
    /// The unfinished changefeeds, named by their job IDs.
    pub changefeeds: Vec<StreamHealth>,
}

/// The state of a replication slot.
#[derive(Clone, Debug, Default)]
pub struct SlotHealth {
    /// Its name.
    pub name: String,
    /// The size of the log after its confirmed position; 0 if it is lost.
    pub retained_bytes: u64,
    /// A consumer holds it.
    pub is_active: bool,
    /// Changes that it needs have been deleted.
    pub is_lost: bool,
}

/// The state of a subscription or a changefeed.
#[derive(Clone, Debug, Default)]
pub struct StreamHealth {
    /// Its name.
    pub name: String,
    /// `None` during the initial copy or scan.
    pub lag: Option<Duration>,
    /// It is retrying an error, or has been stopped by one.
    pub is_failing: bool,
}

/// Starts the loop, which ends with the node.
pub(super) fn start(shared: &Arc<Shared>) {
    let node = Arc::downgrade(shared);
    shared.tasks.spawn("poll replication", async move {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Some(shared) = node.upgrade() else { return };
            if shared.cluster.require(LOGICAL_REPLICATION).is_err() {
                continue;
            }

            match poll(&shared).await {
                Ok(health) => *shared.replication_health.lock() = health,
                Err(error) => tracing::debug!(%error, "failed to poll the state of replication"),
            }
        }
    });
}

async fn poll(shared: &Shared) -> Result<ReplicationHealth, SqlError> {
    let now = shared.database.now()?;
    let log = shared.slots.list().await?;
    let slots = log.slots.iter().map(|slot| SlotHealth {
        name: slot.name.clone(),
        retained_bytes: if slot.is_lost { 0 } else { log.end.0.saturating_sub(slot.confirmed.0) },
        is_active: slot.holder.is_some(),
        is_lost: slot.is_lost,
    });

    Ok(ReplicationHealth {
        slots: slots.collect(),
        keep_bytes: log.keep_bytes,
        sequencer_lag: Duration::from_nanos(now.wall_ns.saturating_sub(log.sequenced_to.wall_ns)),
        is_sequencer_blocked: log.blocker.is_some(),
        subscriptions: subscriptions(shared, now).await?,
        changefeeds: changefeeds(shared, now).await?,
    })
}

async fn subscriptions(shared: &Shared, now: Timestamp) -> Result<Vec<StreamHealth>, SqlError> {
    let catalog = shared.manager.current();
    let (mut ids, mut names) = (Vec::new(), Vec::new());
    for database in catalog.databases() {
        for subscription in catalog.all::<SubscriptionDescriptor>(database.id) {
            ids.push(subscription.id);
            names.push(format!("{}.{}", quote_identifier(&database.name), quote_identifier(&subscription.name)));
        }
    }

    let transaction = shared.database.begin(TxnOptions { as_of: Some(now), ..TxnOptions::default() })?;
    transaction.set_non_blocking(true);
    let statuses = sql_subscribe_state::statuses(&shared.database, &transaction, &ids).await?;

    // With disable_on_error, a failure disables the subscription.
    let all = names.into_iter().zip(statuses);
    let watched = all.filter(|(_, status)| status.phase != Phase::Disabled || status.progress.failure.is_some());
    let health = watched.map(|(name, status)| StreamHealth {
        name,
        lag: status.lag.filter(|_| status.phase != Phase::Copying),
        is_failing: status.progress.failure.is_some(),
    });
    Ok(health.collect())
}

async fn changefeeds(shared: &Shared, now: Timestamp) -> Result<Vec<StreamHealth>, SqlError> {
    let mut all = Vec::new();
    for job in sql_jobs::list(&shared.database, false).await? {
        if job.kind == sql_changefeed::JOB_KIND && job.status != JobStatus::Reverting {
            let status = sql_changefeed::Status::of(&job, now)?;
            let lag = status.high_water_ns.and(status.lag);
            all.push(StreamHealth { name: job.id.to_string(), lag, is_failing: status.error.is_some() });
        }
    }
    Ok(all)
}

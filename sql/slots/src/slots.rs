//! A node's entry point to the slots and the log.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use kv_types::zone::SpanConfig;
use sql_catalog::CatalogManager;
use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_jobs::{JobStatus, Jobs, transact};
use txn::{LockStrength, Timestamp};

use crate::claim::Claim;
use crate::lease;
use crate::log::Log;
use crate::page::State;
use crate::slot::{self, Slot, Stored};

/// The kind of the sequencer's job, in `SHOW JOBS`.
pub const SEQUENCER_JOB: &str = "CHANGE LOG";

/// The pause between attempts to claim a slot that another session holds.
const CLAIM_PAUSE: Duration = Duration::from_millis(100);

/// With more lag than this, the log counts as stalled.
pub(crate) const STALL: Duration = Duration::from_secs(5);

/// What slots need to know about the cluster.
#[async_methods]
pub trait SlotCluster: Send + Sync {
    /// Checks that the cluster version allows slots.
    ///
    /// # Errors
    /// 0A000 until the upgrade is finalized.
    fn require_slots(&self) -> Result<(), SqlError>;

    /// `max_slot_wal_keep_size`, if there is a limit.
    fn keep_bytes(&self) -> Option<u64>;

    /// This node's [`Recorder::recorded_bytes`](sql_changes::Recorder::recorded_bytes).
    fn recorded_bytes(&self) -> u64;

    /// Waits until no replica of these spans is on a node that their committed zones forbid.
    ///
    /// # Errors
    /// 55000 if the ranges do not move within a minute.
    async fn wait_for_placement(&self, zones: Vec<SpanConfig>) -> Result<(), SqlError>;
}

/// The replication slots of the cluster, as one node uses them.
pub struct Slots {
    pub(crate) log: Log,
    pub(crate) manager: Arc<CatalogManager>,
    pub(crate) jobs: Arc<Jobs>,
    pub(crate) cluster: Box<dyn SlotCluster>,
}

/// The state of the log and of all slots.
#[derive(Clone, Debug, PartialEq)]
pub struct Status {
    /// The end of the log.
    pub end: Lsn,
    /// The log has all commits up to here. It is the present if there is no slot.
    pub sequenced_to: Timestamp,
    /// See [`SlotCluster::keep_bytes`].
    pub keep_bytes: Option<u64>,
    /// What may be holding the log back, if it has stalled.
    pub blocker: Option<String>,
    /// The slots, by name.
    pub slots: Vec<Slot>,
}

/// Why a slot is claimed.
#[derive(Clone, Copy, PartialEq)]
enum Purpose {
    Read,
    Remove { waits: bool },
}

impl Slots {
    /// Claims a slot for reading. If its holder has died, this waits until the lease runs out.
    ///
    /// # Errors
    /// 42704; 55006 if it is active; 55000 if it is lost or belongs to another database.
    pub async fn claim(&self, name: &str, database: u32, pid: i32) -> Result<Claim, SqlError> {
        let claim = self.take(name, pid, Purpose::Read).await?;
        let checked = if claim.slot().database == database {
            claim.lease.check()
        } else {
            let message = format!("replication slot \"{name}\" was not created in this database");
            Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
        };
        match checked {
            Ok(()) => Ok(claim),
            Err(error) => {
                claim.release().await;
                Err(error)
            }
        }
    }

    /// Removes a slot. Its tables stop being recorded a moment later.
    ///
    /// # Errors
    /// 42704; 55006 if it is active, unless it `waits`.
    pub async fn remove(&self, name: &str, waits: bool) -> Result<(), SqlError> {
        self.take(name, 0, Purpose::Remove { waits }).await?.remove().await
    }

    async fn take(&self, name: &str, pid: i32, purpose: Purpose) -> Result<Claim, SqlError> {
        let database = &self.log.database;
        let claim = Claim::new(database, name, pid)?;
        let holder = Some(claim.lease.holder);
        let mut first_seen = None;
        loop {
            let slot = transact(database, |transaction| async move {
                let mut slot = Stored::lock(&transaction, name).await?.ok_or_else(|| slot::missing(name))?;
                let now = database.now()?;
                if slot.holder_at(now).is_none() {
                    // Its session is gone. If that was still creating it, its stream may even lack changes.
                    if slot.is_temporary && purpose == Purpose::Read {
                        return Err(slot::missing(name));
                    }
                    (slot.holder, slot.held_until) = (holder, now.plus(lease::DURATION));
                    slot.put(&transaction).await?;
                }
                Ok(slot)
            })
            .await?;
            if slot.holder == holder {
                claim.lease.stored(slot);
                return Ok(claim);
            }

            // Only a renewal shows that the holder is alive.
            if *first_seen.get_or_insert(slot.held_until) != slot.held_until
                && purpose != (Purpose::Remove { waits: true })
            {
                let pid = slot.holder.map_or(0, |holder| holder.pid);
                let message = format!("replication slot \"{name}\" is active for PID {pid}");
                return Err(SqlError::new(code::OBJECT_IN_USE, message));
            }
            tokio::time::sleep(CLAIM_PAUSE).await;
        }
    }

    /// The end of the log, once it has every acknowledged commit.
    ///
    /// # Errors
    /// When a range is unavailable, or a prepared transaction blocks the log.
    pub async fn current_lsn(&self) -> Result<Lsn, SqlError> {
        Ok(Lsn(self.log.advance(self.log.database.uncertainty_limit()).await?.end))
    }

    /// The end of the log as it is.
    ///
    /// # Errors
    /// As any read.
    pub async fn sequenced_lsn(&self) -> Result<Lsn, SqlError> {
        Ok(Lsn(self.log.state().await?.end))
    }

    /// Reads the slots and the state of the log.
    ///
    /// # Errors
    /// As any read.
    pub async fn list(&self) -> Result<Status, SqlError> {
        let (state, stored) = self.snapshot().await?;
        let now = self.log.database.now()?;
        let sequenced_to = if stored.is_empty() { now } else { state.resolved };
        let blocker = if sequenced_to.plus(STALL) < now { self.find_blocker().await? } else { None };

        let slots = stored.iter().map(|slot| slot.view(now)).collect();
        Ok(Status { end: Lsn(state.end), sequenced_to, keep_bytes: self.cluster.keep_bytes(), blocker, slots })
    }

    pub(crate) async fn snapshot(&self) -> Result<(State, Vec<Stored>), SqlError> {
        transact(&self.log.database, |reader| async move {
            Ok((Log::read(&reader, LockStrength::None).await?, slot::all(&reader).await?))
        })
        .await
    }

    async fn find_blocker(&self) -> Result<Option<String>, SqlError> {
        let jobs = sql_jobs::list(&self.log.database, false).await?;
        let job = jobs.iter().find(|job| job.kind == SEQUENCER_JOB);
        if let Some(job) = job.filter(|job| job.status != JobStatus::Running) {
            return Ok(Some(format!("job {} is {}", job.id, job.status.name())));
        }

        let catalog = self.manager.current();
        let is_recorded = |id| catalog.database_by_id(id).is_some_and(|database| database.has_change_records);
        let prepared = sql_catalog::prepared::list(&self.log.database).await?;
        let names = prepared.iter().filter(|entry| is_recorded(entry.database_id)).map(|entry| &entry.gid);
        let blockers = Vec::from_iter(names.map(|name| format!("prepared transaction \"{name}\"")));
        Ok((!blockers.is_empty()).then(|| blockers.join(" or ")))
    }
}

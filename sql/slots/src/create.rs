//! Creates a slot: turns recording on, waits for older writers, and then takes the snapshot.
//!
//! ```text
//!   T writes, unrecorded ──────────────────▶ T commits
//!        recording is on ─▶ wait for T ─────────────────▶ log all up to now ─▶ snapshot and first LSN
//! ```

use std::sync::Arc;

use sql_catalog::{ANY_TABLE, Capture, CaptureScope, Catalog, DatabaseDescriptor, Descriptor, JobLocks, LockMode};
use sql_error::{RetryScope, SqlError, code};
use sql_jobs::JobId;
use txn::Timestamp;

use crate::claim::Claim;
use crate::lease;
use crate::mutation::{self, Mutant};
use crate::slot::{self, Stored};
use crate::slots::Slots;

/// Each slot is named in its database's descriptor.
const SLOTS_MAX: usize = 256;

const NAME_BYTES_MAX: usize = 63;
const ATTEMPTS: u32 = 20;

const CONFIGURATION_LIMIT_EXCEEDED: &str = "53400";
const INVALID_NAME: &str = "42602";

/// A slot to be created.
#[derive(Clone, Debug)]
pub struct NewSlot {
    /// Its name.
    pub name: String,
    /// The OID of its database.
    pub database: u32,
    /// The name of its output plugin.
    pub plugin: String,
    /// The tables that it needs.
    pub scope: CaptureScope,
    /// It ends with its claim.
    pub is_temporary: bool,
    /// The process ID of the session that creates it.
    pub pid: i32,
}

impl Slots {
    /// Creates and claims a slot. Its stream starts exactly after the returned snapshot. Dropping the future removes it.
    ///
    /// REQUIRES: the caller's transaction has written nothing, because this waits for all that have.
    ///
    /// # Errors
    /// 42602, 42622, 42710 and 53400 as in PostgreSQL; 0A000 until the upgrade is finalized.
    pub async fn create(&self, new: NewSlot) -> Result<(Claim, Timestamp), SqlError> {
        self.cluster.require_slots()?;
        check_name(&new.name)?;

        let claim = Claim::new(&self.log.database, &new.name, new.pid)?;
        let mut locks = JobLocks::new(&self.manager, &Arc::default(), &[]);
        let mut attempts = 1;
        while let Err(error) = Box::pin(start_recording(self, &mut locks, &new, &claim)).await {
            if error.retry == RetryScope::None || attempts == ATTEMPTS {
                return Err(error);
            }
            attempts += 1;
        }

        if !mutation::is(Mutant::SlotBeforeWritersDrain) {
            Box::pin(locks.wait_for_older_users(ANY_TABLE, LockMode::Share, None)).await?;
        }
        let drained = self.log.database.uncertainty_limit();
        let state = self.log.advance(drained).await?;
        assert!(state.resolved >= drained, "slot_starts_at_snapshot: the snapshot may miss an unrecorded commit");

        // A slot that was lost during the wait stays temporary, so that it goes with the error.
        let finish =
            |slot: &mut Stored| (slot.confirmed, slot.is_temporary) = (state.end, new.is_temporary || slot.is_lost);
        claim.lease.update(finish).await?;
        claim.lease.check()?;
        Ok((claim, state.resolved))
    }
}

/// Stores the slot together with its capture. Returns once every node has that.
async fn start_recording(slots: &Slots, locks: &mut JobLocks, new: &NewSlot, claim: &Claim) -> Result<(), SqlError> {
    Box::pin(place_records(slots, locks, new.database)).await?;

    let mut step = locks.begin().await?;
    let mut database = database_in(step.catalog(), new.database)?;
    let created_ns = claim.lease.holder.since.wall_ns;
    database.captures.retain(|capture| capture.slot != new.name);
    database.captures.push(Capture { slot: new.name.clone(), created_ns, scope: new.scope.clone() });
    database.has_change_records = true;
    // First, because it may wait for DDL, and the sequencer needs the lock on the state.
    step.put(Descriptor::Database(database)).await?;

    let transaction = step.transaction.clone();
    let state = slots.open_log(&transaction).await?;
    let now = claim.lease.database.now()?;
    let catalog = step.catalog().clone();
    let is_taken = |slot: Stored| {
        catalog.database_by_id(slot.database).is_some() && (!slot.is_temporary || slot.holder_at(now).is_some())
    };
    if Stored::lock(&transaction, &new.name).await?.is_some_and(is_taken) {
        return Err(SqlError::new(code::DUPLICATE_OBJECT, format!("replication slot \"{}\" already exists", new.name)));
    }
    let reader = claim.lease.database.begin(txn::TxnOptions::default())?;
    reader.set_non_blocking(true);
    if slot::all(&reader).await?.len() >= SLOTS_MAX {
        let error = SqlError::new(CONFIGURATION_LIMIT_EXCEEDED, "all replication slots are in use");
        return Err(error.hint(format!("Drop one: a cluster can have {SLOTS_MAX}.")));
    }

    let slot = Stored {
        name: new.name.clone(),
        database: new.database,
        plugin: new.plugin.clone(),
        is_temporary: true,
        confirmed: state.end,
        is_lost: false,
        holder: Some(claim.lease.holder),
        held_until: now.plus(lease::DURATION),
        created_ns,
        ..Stored::default()
    };
    slot.put(&transaction).await?;
    locks.commit(step).await?;
    claim.lease.stored(slot);

    if let Some(job) = state.sequencer {
        slots.jobs.start(JobId(job));
    }
    Ok(())
}

/// Moves the ranges of a confined database's records before any row is copied there (`domicile_holds`).
async fn place_records(slots: &Slots, locks: &mut JobLocks, id: u32) -> Result<(), SqlError> {
    let mut step = locks.begin().await?;
    let database = database_in(step.catalog(), id)?;
    let Some(zones) = database.confined_record_zones().filter(|_| database.captures.is_empty()) else { return Ok(()) };

    if !database.has_change_records {
        step.put(Descriptor::Database(DatabaseDescriptor { has_change_records: true, ..database })).await?;
        locks.commit(step).await?;
    }
    slots.cluster.wait_for_placement(zones).await
}

fn database_in(catalog: &Catalog, id: u32) -> Result<DatabaseDescriptor, SqlError> {
    let missing = || SqlError::new(code::INVALID_CATALOG_NAME, format!("database with OID {id} does not exist"));
    Ok(DatabaseDescriptor::clone(catalog.database_by_id(id).ok_or_else(missing)?))
}

fn check_name(name: &str) -> Result<(), SqlError> {
    let refuse = |code, problem: &str| SqlError::new(code, format!("replication slot name \"{name}\" {problem}"));
    if name.is_empty() {
        return Err(refuse(INVALID_NAME, "is too short"));
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(refuse(code::NAME_TOO_LONG, "is too long"));
    }
    if !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
        return Err(refuse(INVALID_NAME, "contains invalid character").hint(
            "Replication slot names may only contain lower case letters, numbers, and the underscore character.",
        ));
    }
    Ok(())
}

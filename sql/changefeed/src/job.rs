//! The CHANGEFEED job: it creates or claims its slot, finishes the initial scan, and then streams.
//!
//! A slot is named after the attempt that creates it, and a checkpoint makes it the job's. So a replaced worker can
//! neither remove the slot in use, nor put a later one in its place.

use std::sync::{Arc, Weak};

use async_methods::async_methods;
use sql_backup::Node;
use sql_catalog::CaptureScope;
use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_execute::detached::DetachedSessions;
use sql_jobs::{Job, JobKind};
use sql_slots::{Claim, NewSlot, Slots};

use crate::definition::Definition;
use crate::delivery::Delivery;
use crate::state::{JOB_KIND, Position, Start, State};
use crate::{access, scan, stream};

/// The `plugin` of the slots of changefeeds. Clients cannot create such a slot.
const PLUGIN: &str = "changefeed";

/// Makes a node run CHANGEFEED jobs.
pub fn register(node: &Arc<Node>, slots: &Arc<Slots>, sessions: Arc<dyn DetachedSessions>) {
    let kind = Changefeeds { node: Arc::downgrade(node), slots: Arc::downgrade(slots), sessions };
    node.jobs.register(JOB_KIND, Arc::new(kind));
}

struct Changefeeds {
    node: Weak<Node>,
    slots: Weak<Slots>,
    sessions: Arc<dyn DetachedSessions>,
}

#[async_methods]
impl JobKind for Changefeeds {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let (node, slots) = self.node.upgrade().zip(self.slots.upgrade()).ok_or_else(SqlError::terminated)?;
        let definition: Definition = job.payload()?;
        access::check(&node, &definition, job.owner()).await?;

        let stored = State::of(&job.progress().await?)?;
        remove_earlier_slots(&slots, job, stored.as_ref().map(|state| state.start.slot.as_str())).await?;
        let (claim, state) = match stored {
            Some(state) => {
                let name = &state.start.slot;
                match slots.claim(name, definition.database, 0).await {
                    Ok(claim) => (claim, state),
                    Err(error) => return Err(explain(&slots, name, error).await),
                }
            }
            None => Box::pin(begin(&node, &slots, job, &definition)).await?,
        };

        let name = state.start.slot.clone();
        match Box::pin(run(&node, &*self.sessions, job, &definition, &claim, state)).await {
            Err(error) => Err(explain(&slots, &name, error).await),
            result => result,
        }
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        let slots = self.slots.upgrade().ok_or_else(SqlError::terminated)?;
        remove_earlier_slots(&slots, job, None).await
    }
}

/// Creates the slot, and makes the first checkpoint.
async fn begin(node: &Node, slots: &Slots, job: &Job, definition: &Definition) -> Result<(Claim, State), SqlError> {
    let name = format!("{}{}", slot_prefix(job), job.epoch());
    let slot = NewSlot {
        name: name.clone(),
        database: definition.database,
        plugin: PLUGIN.to_owned(),
        scope: CaptureScope::Tables(definition.table_ids()),
        is_temporary: true,
        pid: 0,
    };
    let (claim, snapshot) = slots.create(slot).await?;

    // If this attempt is still the job's, every later one sees the slot. Otherwise the job may have ended without it.
    job.progress().await?;
    claim.persist().await?;

    let first_lsn = claim.slot().confirmed.0;
    let start =
        Start { slot: name, wall_ns: snapshot.wall_ns, logical: snapshot.logical, lsn: first_lsn.saturating_sub(1) };
    let mut position = Position { resume_lsn: first_lsn, ..Position::default() };
    if definition.has_initial_scan {
        let protect = async { job.protect(scan::spans(node, definition, snapshot).await?, snapshot).await };
        protect.await.map_err(begin_again)?;
        position.scan_key = Some(Vec::new());
    } else {
        position.high_water_ns = Some(snapshot.wall_ns);
    }

    let state = State { start, position, error: None };
    job.checkpoint(|progress| state.store(progress)).await?;
    Ok((claim, state))
}

/// After an outage, garbage collection may have passed the snapshot before it was protected. Nothing has been sent yet, so
/// the next attempt can take another.
fn begin_again(error: SqlError) -> SqlError {
    match error.code {
        code::OBJECT_NOT_IN_PREREQUISITE_STATE => SqlError::new(code::SYSTEM_ERROR, "the initial snapshot has expired"),
        _ => error,
    }
}

async fn run(
    node: &Node,
    sessions: &dyn DetachedSessions,
    job: &Job,
    definition: &Definition,
    claim: &Claim,
    state: State,
) -> Result<(), SqlError> {
    // The job confirms only positions that it has stored.
    let start = state.start.clone();
    if claim.slot().confirmed.0 > state.position.resume_lsn {
        return Err(unusable_slot(&start.slot, "was advanced past undelivered changes"));
    }

    let mut delivery = Delivery::new(node, job, definition, claim, state)?;
    if delivery.position.scan_key.is_some() {
        Box::pin(scan::run(node, sessions, definition, &start, &mut delivery)).await?;
        delivery.position.scan_key = None;
        delivery.position.high_water_ns = Some(start.wall_ns);
        delivery.flush().await?;
        delivery.checkpoint().await?;
    }
    if definition.has_initial_scan {
        job.unprotect().await?;
    }

    let reader = claim.read(Lsn(delivery.position.resume_lsn));
    stream::run(&node.database, definition, reader, &mut delivery).await
}

/// Decides whether an error that concerns the slot ends the job.
async fn explain(slots: &Slots, name: &str, error: SqlError) -> SqlError {
    if ![code::UNDEFINED_OBJECT, code::OBJECT_IN_USE, code::OBJECT_NOT_IN_PREREQUISITE_STATE].contains(&error.code) {
        return error;
    }
    let status = match slots.list().await {
        Ok(status) => status,
        Err(error) => return error,
    };

    let fate = match status.slots.iter().find(|slot| slot.name == name) {
        None => "was dropped",
        Some(slot) if slot.is_lost => "was lost, because it exceeded max_slot_wal_keep_size",
        // Another worker holds it, or has not released it yet.
        Some(_) if error.code == code::OBJECT_IN_USE => {
            return SqlError::new(code::SYSTEM_ERROR, error.message.clone());
        }
        Some(_) => return error,
    };
    unusable_slot(name, fate)
}

fn unusable_slot(name: &str, fate: &str) -> SqlError {
    let message = format!("replication slot \"{name}\" of the changefeed {fate}");
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint("Create a new changefeed with an initial scan.")
}

/// Removes the slots that earlier attempts of the job have created, except for one.
async fn remove_earlier_slots(slots: &Slots, job: &Job, kept: Option<&str>) -> Result<(), SqlError> {
    let prefix = slot_prefix(job);
    for slot in slots.list().await?.slots {
        let epoch = slot.name.strip_prefix(&prefix).and_then(|epoch| epoch.parse::<u64>().ok());
        if slot.plugin != PLUGIN || epoch.is_none_or(|epoch| epoch >= job.epoch()) || Some(slot.name.as_str()) == kept {
            continue;
        }

        match slots.remove(&slot.name, true).await {
            Err(error) if error.code != code::UNDEFINED_OBJECT => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

fn slot_prefix(job: &Job) -> String {
    format!("changefeed_{}_", job.id())
}

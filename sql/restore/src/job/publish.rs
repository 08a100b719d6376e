//! Makes a loaded restore visible, in one transaction.

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_catalog::sequence_counter::CounterRecord;
use sql_catalog::{Descriptor, JobLocks, JobStep, provisional_zones};
use sql_context::activity::{Activity, Sessions};
use sql_error::SqlError;

use super::attempt::Attempt;
use super::connect::LockedTables;
use super::counters;
use super::state::{RestoreState, dependencies_changed};
use crate::mutation::{self, Mutant};
use crate::request::Selection;

/// Commits the descriptors, counters and zones. The job cannot be canceled afterwards.
pub(super) fn publish<'a>(
    attempt: &'a Attempt<'a>,
    activities: &'a Arc<Sessions>,
    state: &'a mut RestoreState,
) -> BoxFuture<'a, Result<(), SqlError>> {
    Box::pin(async move {
        let Attempt { node, job, plan, .. } = attempt;
        let is_loaded = state.copied == state.pieces && state.rebuilt == plan.tables.len();
        assert!(
            is_loaded || mutation::is(Mutant::PublishedEarly),
            "restore_is_unseen: rows are missing at publication"
        );
        let row_id_floor_ns = counters::row_id_floor_ns(attempt).await?;
        let sequences = counters::sequence_counters(attempt, plan).await?;

        let owner = plan.catalog.role(job.owner()).expect("planning needs the restoring role");
        let activity = Activity::open(activities, node.database.gateway(), 0, owner.user(), 0)?;
        activity.state.lock().application_name = format!("job {}", job.id());
        let mut locks = JobLocks::new(&node.manager, &activity, &[sql_catalog::job_lock_id(job.id().0)]);
        let locked = Box::pin(LockedTables::acquire(node, &mut locks, &plan.links)).await?;
        let mut step = locks.begin().await?;
        write_objects(attempt, &mut step, &locked, state, row_id_floor_ns, sequences).await?;

        state.is_published = true;
        let published = state.clone();
        job.checkpoint_in(&step.transaction, move |progress| published.store(progress)).await?;
        job.forbid_cancel(&step.transaction).await?;
        locks.commit(step).await?;

        // Statistics are not backed up. This makes the tables due for automatic ANALYZE.
        for table in &plan.tables {
            node.manager.current().statistics.count_modified(table.new.id, attempt.estimated_rows(table)? as usize);
        }
        Ok(())
    })
}

async fn write_objects(
    attempt: &Attempt<'_>,
    step: &mut JobStep,
    locked: &LockedTables,
    state: &mut RestoreState,
    row_id_floor_ns: u64,
    mut sequences: Vec<(u32, CounterRecord)>,
) -> Result<(), SqlError> {
    let Attempt { node, payload, snapshot, .. } = attempt;
    let mut plan = payload.plan_again(node, snapshot, step.catalog().clone()).await?;
    payload.check_limits(node, &plan, step.catalog())?;
    if plan.staleness.checksum != attempt.plan.staleness.checksum {
        return Err(dependencies_changed());
    }

    assert!(row_id_floor_ns <= node.database.now()?.wall_ns, "counters_cover_rows: a restart would repeat row IDs");
    for object in &mut plan.descriptors {
        if let Descriptor::Table(table) = object {
            table.row_id_floor_ns = Some(row_id_floor_ns);
            table.indexes.iter_mut().for_each(|index| index.is_invalid = state.is_invalid(index.id));
        }
    }
    for id in &plan.removed {
        step.delete(*id).await?;
    }
    step.put_all(std::mem::take(&mut plan.descriptors)).await?;
    step.keep_unchanged(&Vec::from_iter(plan.staleness.basis.clone())).await?;
    state.unvalidated = Box::pin(locked.write(node, step, &plan.links)).await?;

    // A sequence that a table needs may have been created or dropped meanwhile.
    if plan.sequences != attempt.plan.sequences {
        sequences = counters::sequence_counters(attempt, &plan).await?;
    }
    for (counter_id, record) in sequences {
        record.write(&step.transaction, counter_id).await?;
    }

    // DDL since the statement can have made its notices untrue.
    let left_out = plan.links.left_out.clone();
    if payload.request.connections.as_ref().is_some_and(|known| known.left_out != left_out.len()) {
        attempt
            .job
            .checkpoint_in(&step.transaction, move |progress| progress.warnings.extend_from_slice(&left_out))
            .await?;
    }

    if payload.request.selection == Selection::Cluster {
        for (zone, options) in &snapshot.zones {
            zone.lock(&step.transaction).await?;
            zone.write(&step.transaction, options.clone()).await?;
        }
    }
    provisional_zones::write_owned(&step.transaction, payload.first_id, Vec::new()).await
}

//! Hands a planned change to a job. The client's transaction commits only the job and the reservation of its tables.

use std::collections::BTreeSet;

use kv_types::version::Feature;
use sql_catalog::{Catalog, Descriptor, PendingChange};
use sql_context::settings::Settings;
use sql_error::SqlError;
use sql_jobs::{IndexBuild, NewJob};
use sql_parser::Statement;

use super::expressions::Dependencies;
use super::{Change, Online};
use crate::change::job::{Environment, JOB_KIND, ObjectChange, Payload};
use crate::change::plan::ChangePlan;
use crate::context::Ddl;
use crate::host::SubmittedJob;
use crate::setting_value::applies_to_jobs;
use crate::state::DdlState;

const PROVISIONAL_KEYS: Feature = Feature::v6("hiding a foreign key that is being added");

pub(super) async fn submit(
    ddl: &mut Ddl<'_>,
    change: &Change,
    savepoint: &DdlState,
    statement: &Statement,
    plan: ChangePlan,
    dependencies: Dependencies,
) -> Result<(), SqlError> {
    let after = ddl.catalog();
    let changed = after.changed_objects(&change.before);
    if changed.is_empty() {
        return Ok(());
    }

    let mut payload = payload(ddl, change, savepoint, plan, &changed).await?;
    // A sequence numbers the rows in key order. A routine may wait for locks, which only the job's own node reports.
    payload.environment.is_parallel = dependencies.sequences.is_empty()
        && !dependencies.has_opaque_index
        && ddl.node.cluster.require(crate::change::job::CHUNK_TASKS).is_ok();
    ddl.state()?.writer = savepoint.writer.clone();

    // These locks wait for uncommitted changes. Later ones find the reservation.
    let transaction = ddl.host.transaction();
    let is_redefinable = |id: &u32| {
        after.routine(*id).is_some()
            || after.object(*id).is_some()
            || after.get::<sql_catalog::CastDescriptor>(*id).is_some()
    };
    let redefinable = Vec::from_iter(dependencies.objects.iter().copied().filter(is_redefinable));
    Box::pin(ddl.state()?.writer.keep_unchanged(&transaction, &redefinable)).await?;

    let job = NewJob {
        kind: JOB_KIND,
        description: sql_parser::redacted_statement(statement).into_owned(),
        owner: ddl.view().user().id,
        payload: serde_json::to_value(&payload).map_err(|error| SqlError::internal(error.to_string()))?,
        index_build: index_build(ddl, change, &payload.plan),
        ..NewJob::default()
    };
    let id = ddl.node.jobs.create(&transaction, job).await?;

    let uses = used_objects(&after, &payload.plan, dependencies.objects);
    let mut pending = PendingChange { job: id.0, uses, shadow: None, provisional_keys: Vec::new() };
    if ddl.node.cluster.require(PROVISIONAL_KEYS).is_ok() {
        pending.provisional_keys = payload.added_keys();
    }
    for table_id in &payload.tables {
        let mut table = ddl.locked_table(*table_id).await?.descriptor().clone();
        table.pending = Some(pending.clone());
        ddl.put_table(table).await?;
    }

    ddl.record.planned = Some(after);
    ddl.host.wait_after_commit(SubmittedJob {
        id,
        sequences: dependencies.sequences,
        table_id: change.source.id,
        lock_mode: change.blocking_mode,
    });
    Ok(())
}

/// Describes the change, and takes its indexes and sequence handovers away from the transaction.
async fn payload(
    ddl: &mut Ddl<'_>,
    change: &Change,
    savepoint: &DdlState,
    plan: ChangePlan,
    changed: &BTreeSet<u32>,
) -> Result<Payload, SqlError> {
    let (after, view) = (ddl.catalog(), ddl.view());
    let table_id = change.source.id;
    let row_index_id = match plan.is_rewrite() && !plan.preserves_row_keys() {
        true => ddl.node.manager.allocate_id().await?,
        false => plan.target.primary.index_id,
    };

    let state = ddl.state()?;
    let stale = std::mem::replace(&mut state.stale, savepoint.stale.clone());
    let dropped_indexes =
        stale.into_iter().filter(|index| !state.stale.contains(index) && !state.fresh.contains(index)).collect();
    let is_built_by_job = |(table, index): &(u32, u32)| *table == table_id && plan.target.has_index_at(*index);
    state.fresh = state.fresh.iter().copied().filter(|index| !is_built_by_job(index)).collect();

    let handovers = std::mem::take(&mut state.handovers);
    let others = changed.iter().filter(|id| **id != table_id).map(|id| ObjectChange {
        id: *id,
        before: change.before.descriptor(*id),
        after: after.descriptor(*id),
        continues_sequence: handovers.iter().any(|handover| handover.sequence_id() == *id),
    });

    Ok(Payload {
        others: others.collect(),
        tables: change.involved_tables(&after, &plan),
        foreign_keys: plan.foreign_keys_to_validate(&after).into_iter().map(|(_, key)| key).collect(),
        dropped_indexes,
        row_index_id,
        environment: Environment {
            database_id: view.database_id,
            settings: inherited_settings(&view.settings),
            transaction_micros: view.types.transaction_micros,
            chunk_rows: view.settings.integer("online_ddl_chunk_rows").unwrap_or(1) as u64,
            is_parallel: false,
        },
        plan,
    })
}

/// The settings that the job's expressions may depend on.
fn inherited_settings(settings: &Settings) -> Vec<(String, String)> {
    let inherited = settings.all_changed().filter(|(name, _)| applies_to_jobs(name));
    inherited.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// The other objects that the target depends on, added to those that its expressions use.
fn used_objects(after: &Catalog, plan: &ChangePlan, mut used: BTreeSet<u32>) -> Vec<u32> {
    used.extend(after.referenced_ids(plan.target.id));
    used.extend(plan.target.types.iter().map(|ty| ty.id));
    if plan.source.locality != plan.target.locality {
        used.extend(after.regions_of(&plan.target).map(|regions| regions.type_id));
    }

    // The job reserves the tables of the foreign keys that it changes.
    used.retain(|id| *id != plan.target.id && plan.target.foreign_keys.iter().all(|key| key.referenced_table != *id));
    let is_shared = |id: &u32| !matches!(after.descriptor(*id), None | Some(Descriptor::Schema(_)));
    used.into_iter().filter(is_shared).collect()
}

/// The job's row in `pg_stat_progress_create_index`.
fn index_build(ddl: &Ddl<'_>, change: &Change, plan: &ChangePlan) -> Option<IndexBuild> {
    let index = plan.new_indexes().next().filter(|_| !plan.is_rewrite())?;
    let verb = if plan.source.indexes.iter().any(|old| old.id == index.id) { "REINDEX" } else { "CREATE INDEX" };
    Some(IndexBuild {
        database: ddl.activity.database_id,
        table: plan.target.id,
        index: index.id,
        command: if change.online == Online::Requested { format!("{verb} CONCURRENTLY") } else { verb.to_owned() },
        pid: ddl.activity.backend_pid.cast_signed(),
    })
}

//! Plans a statement's change to a table, and chooses how to run it.
//!
//! ```text
//!   Change::begin ─▶ DDL code changes descriptors ─▶ Change::finish ─▶ plan ─┬▶ blocking: rows in this transaction
//!                                                                            └▶ submit: descriptors restored, job created
//! ```
//!
//! Invariant: between `begin` and `finish`, DDL code writes no rows or index entries.

mod blocking;
mod constant_calls;
mod expressions;
pub(crate) mod job;
pub(crate) mod plan;
pub(crate) mod residency;
pub(crate) mod row_constructors;
pub(crate) mod row_type;
pub(crate) mod scan;
pub(crate) mod staging;
mod submit;
pub(crate) mod type_change;
pub(crate) mod verify;

use std::collections::BTreeSet;
use std::sync::Arc;

use kv_types::version::Feature;
use shortcuts::Shortcut;
use sql_catalog::{Catalog, DdlEvent, LockMode, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_storage::out_of_line::whole_bytes;
use txn::{ReadKind, ScanRequest, TxnOptions};

use self::expressions::Dependencies;
use crate::change::plan::{ChangePlan, RowMapping};
use crate::context::Ddl;
use crate::definitions::functions;
use crate::mutation::{self, Mutant};
use crate::state::DdlState;

/// A table with this many bytes is large, however few its rows.
const SMALL_TABLE_BYTES: u64 = 4 << 20;

/// When a change may run as a job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Online {
    Never,
    IfLarge,
    /// The statement says CONCURRENTLY.
    Requested,
}

impl Online {
    pub fn of_index_statement(concurrently: bool) -> Self {
        if concurrently { Online::Requested } else { Online::IfLarge }
    }
}

/// A change to one table that is being planned.
pub(crate) struct Change {
    /// The table before the change.
    pub source: Arc<Table>,
    before: Arc<Catalog>,
    /// The transaction's state to return to; `None` unless the change is going to be a job.
    savepoint: Option<DdlState>,
    /// The lock that the change needs if it runs in the client's transaction.
    blocking_mode: LockMode,
    online: Online,
}

impl Change {
    /// Checks that the user owns the table, and then acts as [`Change::begin`].
    pub async fn begin_as_owner(ddl: &mut Ddl<'_>, table_id: u32, online: Online) -> Result<Change, SqlError> {
        ddl.table_by_id(table_id).iter().try_for_each(|table| ddl.roles().require_ownership(table.securable()))?;
        Change::begin(ddl, table_id, online).await
    }

    /// Locks the table. If the change will be a job, its locks exclude only other DDL.
    pub async fn begin(ddl: &mut Ddl<'_>, table_id: u32, online: Online) -> Result<Change, SqlError> {
        let blocking_mode = ddl.lock_mode;
        let is_job = runs_as_job(ddl, table_id, online).await?;
        if is_job {
            ddl.lock_mode = LockMode::ShareUpdateExclusive;
        }

        let source = ddl.locked_table(table_id).await?;
        let savepoint = if is_job { Some(ddl.state()?.clone()) } else { None };
        ddl.planned_tables.insert(table_id);
        Ok(Change { source, before: ddl.catalog(), savepoint, blocking_mode, online })
    }

    /// Does the row work that the changed descriptors need, or leaves it and them to a job.
    pub async fn finish(self, ddl: &mut Ddl<'_>, statement: &Statement, mapping: RowMapping) -> Result<(), SqlError> {
        let plan = plan(ddl, &self.source, mapping).await?;
        ddl.planned_tables.remove(&self.source.id);
        Box::pin(constant_calls::try_without_rows(ddl, &plan)).await?;
        let Some(savepoint) = &self.savepoint else { return Box::pin(blocking::run(ddl, &[plan])).await };

        let dependencies = Dependencies::of(&plan, functions(&ddl.context()), &self.before).unwrap_or_else(|_| {
            // The blocking runner reports the error, if it needs that expression.
            Dependencies { obstacle: Some("an invalid definition".to_owned()), ..Dependencies::default() }
        });
        let Some(reason) = reason_to_block(ddl, &self, &plan, &dependencies) else {
            let submitted = Box::pin(submit::submit(ddl, &self, savepoint, statement, plan, dependencies)).await;
            ddl.lock_mode = self.blocking_mode;
            return submitted;
        };

        tracing::info!(table = %self.source.name, %reason, "a schema change locks its table");
        if self.online == Online::Requested {
            ddl.notice(format!("table \"{}\" is locked during this change, because {reason}", self.source.name));
        }
        ddl.lock_mode = self.blocking_mode;
        let tables = Vec::from_iter(self.involved_tables(&ddl.catalog(), &plan));
        let (mut locker, state) = ddl.host.locker();
        let state = state.as_mut().expect("the statement has changed descriptors");
        Box::pin(locker.lock_for_change(&mut state.writer, &tables, self.blocking_mode)).await?;
        Box::pin(blocking::run(ddl, &[plan])).await
    }

    /// [`Change::finish`] for the tables of a hierarchy. REQUIRES: if there are several, none is a job.
    pub async fn finish_all(
        ddl: &mut Ddl<'_>,
        statement: &Statement,
        mut changes: Vec<(Change, RowMapping)>,
    ) -> Result<(), SqlError> {
        if changes.len() == 1 {
            let (change, mapping) = changes.remove(0);
            return change.finish(ddl, statement, mapping).await;
        }

        let mut plans = Vec::new();
        for (change, mapping) in changes {
            plans.push(plan(ddl, &change.source, mapping).await?);
            ddl.planned_tables.remove(&change.source.id);
        }
        Box::pin(blocking::run(ddl, &plans)).await
    }

    /// The changed tables, and those at the other end of the foreign keys that are changed or validated.
    fn involved_tables(&self, after: &Catalog, plan: &ChangePlan) -> BTreeSet<u32> {
        let mut tables = after.changed_objects(&self.before);

        let (old, new) = (&plan.source.foreign_keys, &plan.target.foreign_keys);
        let changed_keys = old.iter().chain(new).filter(|key| old.contains(key) != new.contains(key));
        tables.extend(changed_keys.flat_map(|key| after.ids_with_partitions(key.referenced_table)));
        for (table, key) in plan.foreign_keys_to_validate(after) {
            tables.insert(table.id);
            tables.extend(after.ids_with_partitions(key.referenced_table));
        }

        tables.extend(crate::change::row_type::newly_copied(Some(&plan.source), &plan.target));
        tables.insert(self.source.id);
        tables.retain(|id| self.before.table(*id).is_some());
        tables
    }
}

/// Writes a locked table that may have a new primary key or new index spans. Unless a [`Change`] covers the table,
/// they are filled at once.
pub(crate) async fn put_with_row_work(
    ddl: &mut Ddl<'_>,
    source: &Arc<Table>,
    target: TableDescriptor,
) -> Result<(), SqlError> {
    ddl.put_table(target).await?;
    if ddl.planned_tables.contains(&source.id) {
        return Ok(());
    }
    if ddl.lock_mode == LockMode::ShareUpdateExclusive {
        // An online change has cascaded to this table, and will not become a job.
        ddl.lock_tables(&[source.id], LockMode::AccessExclusive).await?;
    }

    let plan = plan(ddl, source, RowMapping::default()).await?;
    Box::pin(blocking::run(ddl, &[plan])).await
}

/// Compares the table with `source`. If its rows must be rewritten, all of its indexes get new key spans.
async fn plan(ddl: &mut Ddl<'_>, source: &Table, mapping: RowMapping) -> Result<ChangePlan, SqlError> {
    if mapping.needs_rewrite() && source.kind().has_storage() && !source.is_partitioned() {
        let event = sql_context::TriggerEvent { rewrite: Some((source.id, mapping.reasons())), ..Default::default() };
        Box::pin(ddl.fire(DdlEvent::TableRewrite, event)).await?;
    }

    let target = ddl.table_by_id(source.id).ok_or_else(|| SqlError::internal("an altered table has vanished"))?;
    let mut target = target.descriptor().clone();

    if mapping.needs_rewrite() || target.primary.id != source.primary.id || changes_prefix(source, &target) {
        for column in &mut target.columns {
            column.missing.take_if(|_| source.column_by_id(column.id).is_some());
            column.applies_collations = column.is_virtual();
        }
        target = ddl.put_emptied(target).await?.descriptor().clone();
    }
    Ok(ChangePlan { source: source.descriptor().clone(), target, mapping })
}

/// Whether an existing index gains, loses or changes its implicit region column.
fn changes_prefix(source: &TableDescriptor, target: &TableDescriptor) -> bool {
    source.all_indexes().any(|old| {
        let new = target.all_indexes().find(|new| new.id == old.id);
        new.is_some_and(|new| new.columns[..new.implicit_columns] != old.columns[..old.implicit_columns])
    })
}

/// Why a job cannot run this plan, if it cannot.
fn reason_to_block(ddl: &Ddl<'_>, change: &Change, plan: &ChangePlan, dependencies: &Dependencies) -> Option<String> {
    let catalog = ddl.catalog();

    // Writers cannot enforce a foreign key on values that only the job has.
    let keys = plan.foreign_keys_to_validate(&catalog);
    if let Some((_, key)) = keys.iter().find(|(table, key)| plan.changes_values_of(table.id, key)) {
        return Some(format!("it affects the key columns of foreign key \"{}\"", key.name));
    }

    // Writers would have to run its actions before it is validated, and a failure could not undo them.
    let mut added = keys.iter().map(|(_, key)| key).filter(|key| plan.adds_foreign_key(key));
    if let Some(key) = added.find(|key| key.on_delete.writes() || key.on_update.writes())
        && !mutation::is(Mutant::UnfinishedKeyActs)
    {
        return Some(format!("foreign key \"{}\" has an action that changes rows", key.name));
    }

    for id in catalog.changed_objects(&change.before).into_iter().filter(|id| *id != plan.target.id) {
        if let Some((old, new)) = change.before.table(id).zip(catalog.table(id))
            && new.all_indexes().any(|index| !old.has_index_at(index.index_id))
        {
            return Some(format!("it also rebuilds table \"{}\"", new.name));
        }
    }

    if !mutation::is(Mutant::JobEvaluatesAnything) {
        if let Some(obstacle) = &dependencies.obstacle {
            return Some(format!("its expressions depend on {obstacle}"));
        }

        // CONCURRENTLY asks for a build in other transactions. An index function has stored settings, and cannot use tables.
        if dependencies.has_opaque_index && change.online != Online::Requested {
            return Some("an index calls a user-defined function".to_owned());
        }
    }

    let temporary = catalog.schema(ddl.activity.database_id, &ddl.host.settings().temporary_schema)?;
    let has_temporary_objects = catalog.contents_of(temporary.id).next().is_some();
    let is_temporary = |id: &u32| catalog.descriptor(*id).and_then(|used| used.schema_id()) == Some(temporary.id);
    let uses_temporary = catalog.referenced_ids(plan.target.id).union(&dependencies.objects).any(is_temporary);
    (uses_temporary || (has_temporary_objects && dependencies.has_opaque_index))
        .then(|| "its expressions may use the session's temporary objects".to_owned())
}

async fn runs_as_job(ddl: &mut Ddl<'_>, table_id: u32, online: Online) -> Result<bool, SqlError> {
    let Some(table) = ddl.table_by_id(table_id).filter(|table| !table.is_partitioned()) else { return Ok(false) };
    let is_new = ddl.host.state().is_some_and(|state| state.created.contains(&table_id));
    if online == Online::Never || is_new || !table.kind().has_storage() || ddl.catalog().is_temporary(table.schema_id) {
        return Ok(false);
    }

    // A job looks rows up by their keys.
    if table.all_indexes().any(|index| index.has_outdated_keys()) {
        return Ok(false);
    }

    let possible = match ddl.host.may_run_jobs() {
        true => ddl.node.cluster.require(Feature::ONLINE_SCHEMA_CHANGES),
        false => Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, "CONCURRENTLY has no effect in a transaction block")),
    };
    match (possible, online) {
        (Ok(()), Online::Requested) => Ok(true),
        (Ok(()), _) if ddl.has_triggers(&DdlEvent::OF_STATEMENTS) => Ok(false),
        (Ok(()), _) => is_large(ddl, &table).await,
        (Err(reason), Online::Requested) => {
            ddl.warning(reason.detail(format!("Table \"{}\" is locked until the transaction ends.", table.name)));
            Ok(false)
        }
        (Err(_), _) => Ok(false),
    }
}

/// Counts rows up to the threshold. Statistics would miss a table that has just been loaded.
async fn is_large(ddl: &Ddl<'_>, table: &Table) -> Result<bool, SqlError> {
    let Some(min_rows) = ddl.host.settings().settings.integer("online_ddl_min_rows") else { return Ok(false) };
    let Some(min_rows) = Shortcut::OnlineSchemaChange.select(None, Some(min_rows), Some(min_rows.min(1))) else {
        return Ok(false);
    };

    let transaction = ddl.node.database.begin(TxnOptions::default())?;
    transaction.set_non_blocking(true);

    let (start, end) = table.index_span(&table.primary);
    let mut request = ScanRequest { kind: ReadKind::Unverified, ..ScanRequest::over(start, end) };
    (request.max_rows, request.max_bytes) = (min_rows as u64, SMALL_TABLE_BYTES);
    while request.max_rows > 0 && request.max_bytes > 0 {
        let page = transaction.scan(&request).await?;
        let bytes = page
            .rows
            .iter()
            .map(|row| Ok(row.key.len() + whole_bytes(&row.value)?))
            .sum::<Result<usize, SqlError>>()?;
        request.max_rows = request.max_rows.saturating_sub(page.rows.len() as u64);
        request.max_bytes = request.max_bytes.saturating_sub(bytes as u64);

        let Some(rest) = page.resume else { break };
        request = request.resumed(rest);
    }
    Ok(Shortcut::OnlineSchemaChange.reached_if(request.max_rows == 0 || request.max_bytes == 0))
}

//! Validates the foreign keys between restored and existing tables, after the publication and without blocking writers.
//!
//! Writers enforce a key from the publication on, so it holds if it holds in any later snapshot. A violated key stays
//! NOT VALID. A partitioned table cannot keep such a key, and loses it.

use std::sync::Arc;

use futures::FutureExt;
use sql_backup::Node;
use sql_catalog::{Catalog, Descriptor, ForeignKeyDescriptor, JobLocks, JobStep, Table};
use sql_context::activity::{Activity, Sessions};
use sql_error::{SqlError, code};
use sql_execute::detached::{DetachedOptions, DetachedSessions};
use sql_execute::dml::foreign_key::verify_foreign_key;
use sql_jobs::Job;
use txn::{Span, TxnOptions};

use super::connect::require_unreserved;
use super::state::RestoreState;

pub(super) async fn validate(
    node: &Node,
    job: &Job,
    sessions: &dyn DetachedSessions,
    activities: &Arc<Sessions>,
    state: &mut RestoreState,
) -> Result<(), SqlError> {
    while let Some(address) = state.unvalidated.pop() {
        node.manager.refresh().await?;
        let catalog = node.manager.current();
        let Some(key) = Key::find(&catalog, address) else { continue };
        let warning = match key.verify(node, job, sessions).boxed().await {
            Ok(()) => None,
            // Data exceptions and integrity violations.
            Err(error) if error.code.starts_with("22") || error.code.starts_with("23") => Some(key.warning()),
            Err(error) => return Err(error),
        };

        let owner = catalog.role(key.table.owner).ok_or_else(|| SqlError::internal("a table has no owner"))?;
        let activity = Activity::open(activities, node.database.gateway(), 0, owner.user(), 0)?;
        activity.state.lock().application_name = format!("job {}", job.id());
        let mut locks = JobLocks::new(&node.manager, &activity, &[sql_catalog::job_lock_id(job.id().0)]);
        let mut step = locks.begin().await?;

        let newest = step.catalog().clone();
        let same = Key::find(&newest, address).filter(|same| same.spans() == key.spans());
        let changed =
            || SqlError::new(code::SERIALIZATION_FAILURE, "a table changed while its foreign key was validated");
        same.ok_or_else(changed)?.conclude(&mut step, warning.is_none()).boxed().await?;

        let state = state.clone();
        let checkpoint = job.checkpoint_in(&step.transaction, move |progress| {
            state.store(progress);
            progress.warnings.extend(warning.clone());
        });
        checkpoint.await?;
        locks.commit(step).await?;
    }
    Ok(())
}

/// A NOT VALID foreign key in one version of the catalog.
struct Key<'a> {
    catalog: &'a Arc<Catalog>,
    table: &'a Table,
    key: &'a ForeignKeyDescriptor,
}

impl<'a> Key<'a> {
    /// `None` if a user has dropped or validated it meanwhile.
    fn find(catalog: &'a Arc<Catalog>, (table_id, id): (u32, u32)) -> Option<Self> {
        let table = catalog.table(table_id)?;
        let key = table.foreign_keys.iter().find(|key| key.id == id && key.not_valid)?;
        Some(Key { catalog, table, key })
    }

    /// The indexes of both ends. TRUNCATE, a rewrite and a new partition change them.
    fn spans(&self) -> Vec<Span> {
        let ends = [self.table.id, self.key.referenced_table];
        let tables = ends.into_iter().flat_map(|id| self.catalog.with_partitions(id));
        let indexes = tables.flat_map(|table| table.all_indexes().flat_map(move |index| table.stored_spans(index)));
        indexes.map(|(start, end)| Span { start, end }).collect()
    }

    async fn verify(&self, node: &Node, job: &Job, sessions: &dyn DetachedSessions) -> Result<(), SqlError> {
        let read_timestamp = node.database.now()?;
        job.protect(self.spans(), read_timestamp).await?;

        let options = DetachedOptions {
            transaction: node.database.begin(TxnOptions { as_of: Some(read_timestamp), ..TxnOptions::default() })?,
            catalog: self.catalog.clone(),
            database_id: self.catalog.schema_by_id(self.table.schema_id).map_or(0, |schema| schema.database_id),
            role: self.table.owner,
            settings: Vec::new(),
        };
        let mut session = sessions.open(options).await?;
        session.rely_on_job_protection();
        let running = session.running();

        for (table, id) in self.catalog.part_tree(self.table.id, self.key.id) {
            let copy = table.foreign_keys.iter().find(|key| key.id == id && !table.is_partitioned());
            if let Some(copy) = copy {
                verify_foreign_key(&running, table, copy, None).await?;
            }
        }
        Ok(())
    }

    /// Needs no table lock: the users of the former versions enforce at least as much.
    async fn conclude(&self, step: &mut JobStep, holds: bool) -> Result<(), SqlError> {
        if !holds && !self.table.is_partitioned() {
            return Ok(());
        }

        require_unreserved(self.catalog, &self.catalog.ids_with_partitions(self.table.id))?;
        for (table, id) in self.catalog.part_tree(self.table.id, self.key.id) {
            let mut table = table.descriptor().clone();
            table.foreign_keys.retain(|key| holds || key.id != id);
            table.foreign_keys.iter_mut().for_each(|key| key.not_valid &= key.id != id);
            table.prune_comments();
            step.put(Descriptor::Table(Box::new(table))).await?;
        }

        // The plans of the referenced table still enforce a removed key.
        for table in self.catalog.with_partitions(self.key.referenced_table) {
            if !holds {
                step.put(Descriptor::Table(Box::new(table.descriptor().clone()))).await?;
            }
        }
        Ok(())
    }

    /// It has no values, because it is stored in the system ranges.
    fn warning(&self) -> String {
        let outcome = if self.table.is_partitioned() { "left out" } else { "NOT VALID" };
        let referenced = self.catalog.relation_name(self.key.referenced_table).unwrap_or_default();
        format!(
            "foreign key \"{}\" of table \"{}\" is {outcome}: some rows refer to keys that \"{referenced}\" lacks",
            self.key.name, self.table.name
        )
    }
}

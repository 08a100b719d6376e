//! Runs a plan in the client's transaction, whose locks keep other writers out of the table.

use std::sync::Arc;

use sql_catalog::{IndexDescriptor, Table};
use sql_context::RunAs;
use sql_error::{SqlError, code};
use sql_execute::codec::index_entries_as;
use sql_execute::dml::bulk_load::duplicate_row;
use sql_execute::dml::error_detail;
use sql_execute::dml::foreign_key::verify_foreign_key;
use sql_execute::dml::rules::Rules;
use sql_execute::large_values::ValueLoad;
use sql_execute::regional::first_duplicate;
use sql_execute::{Actor, Duplicate, IndexLoad, Running};
use sql_types::Datum;

use crate::change::plan::ChangePlan;
use crate::change::scan::{IndexedRows, Pages};
use crate::change::verify::{UNNAMED_DUPLICATE, duplicate_error, verify_exclusions, verify_rows};
use crate::context::Ddl;

/// REQUIRES: the transaction has written the plans' targets.
pub(super) async fn run(ddl: &mut Ddl<'_>, plans: &[ChangePlan]) -> Result<(), SqlError> {
    // Acquiring a table may retry the statement, which would waste the loads.
    let foreign_keys = Vec::from_iter(plans.iter().flat_map(|plan| plan.foreign_keys_to_validate(&ddl.catalog())));
    for (_, key) in &foreign_keys {
        let referenced = ddl.catalog().ids_with_partitions(key.referenced_table);
        ddl.host.use_tables(&referenced, &[]).await?;
    }

    for plan in plans {
        // An index is built as its table's owner, who may see keys that the current user may not.
        change_rows(ddl, plan).await.map_err(|error| match error.code {
            code::UNIQUE_VIOLATION => match error_detail::redaction_for(ddl.context())(error) {
                redacted if redacted.detail.is_none() => redacted.detail(UNNAMED_DUPLICATE),
                whole => whole,
            },
            _ => error,
        })?;
    }
    for (table, key) in &foreign_keys {
        verify_foreign_key(&ddl.running(Arc::from([])), table, key, None).await?;
    }
    Ok(())
}

async fn change_rows(ddl: &mut Ddl<'_>, plan: &ChangePlan) -> Result<(), SqlError> {
    Box::pin(crate::change::residency::place_new_indexes(ddl, plan.target.id, Some(&plan.source))).await?;

    let table = &Arc::new(Table::new(plan.additions()));
    if plan.validates_rows() {
        let running = ddl.running_as(Actor::CurrentUser)?;
        let mut pages = Pages::new(&running, table, &table.primary);
        ddl.host.serve_alteration(&running, table.id, Box::pin(verify_rows(&running, table, &mut pages))).await?;
    }

    if plan.is_rewrite() {
        let running = ddl.running_as(Actor::CurrentUser)?;
        ddl.host.serve_alteration(&running, table.id, Box::pin(rewrite(&running, plan, table))).await?;
    } else if !table.indexes.is_empty() {
        let builder = ddl.catalog().user_of(ddl.index_builder.unwrap_or(table.owner))?;
        ddl.host.enter(RunAs::restricted(builder))?;
        let running = ddl.running_as(Actor::CurrentUser)?;
        let filled = ddl.host.serve_alteration(&running, table.id, Box::pin(fill_indexes(&running, table))).await;
        ddl.host.leave();
        filled?;
    }
    Ok(())
}

async fn fill_indexes(running: &Running, table: &Arc<Table>) -> Result<(), SqlError> {
    let mut loader = Loader::new(running, table, table.indexes.iter().collect());
    let mut rows = IndexedRows::new(running, table, &table.indexes)?;
    let mut pages = Pages::new(running, table, &table.primary);
    while let Some(page) = pages.next_for(&rows.codec).await? {
        for stored in page {
            loader.put(rows.decode(&stored.value).await?).await?;
        }
    }
    loader.finish().await
}

async fn rewrite(running: &Running, plan: &ChangePlan, target: &Arc<Table>) -> Result<(), SqlError> {
    let source = Arc::new(Table::new(plan.source.clone()));
    let mapper = plan.mapping.bind(running, &source, target)?;

    let mut loader = Loader::new(&mapper.owner, target, target.all_indexes().collect());
    let mut pages = Pages::new(running, &source, &source.primary);
    while let Some(rows) = pages.next_rows().await? {
        running.catalog.statistics.count_modified(target.id, rows.len());
        for row in mapper.map(running, rows.into_iter().map(|(_, row)| row).collect()).await? {
            loader.put(&row).await?;
        }
    }
    loader.finish().await
}

/// Loads rows into several empty indexes, and checks their constraints.
struct Loader<'a> {
    running: &'a Running,
    table: &'a Arc<Table>,
    loads: Vec<(&'a IndexDescriptor, IndexLoad)>,
    large_values: ValueLoad,
}

impl<'a> Loader<'a> {
    fn new(running: &'a Running, table: &'a Arc<Table>, indexes: Vec<&'a IndexDescriptor>) -> Self {
        let loads = indexes.iter().map(|index| (*index, IndexLoad::new(running, table.id, index, indexes.len(), &[])));
        Loader { running, table, loads: loads.collect(), large_values: ValueLoad::default() }
    }

    async fn put(&mut self, row: &[Datum]) -> Result<(), SqlError> {
        for (at, (index, load)) in self.loads.iter_mut().enumerate() {
            for mut entry in index_entries_as(self.table, index, row, self.running.jsonb_form(self.table))? {
                if index.index_id == self.table.primary.index_id {
                    self.large_values.take_from(self.running, self.table, &mut entry).await?;
                }
                if let Some(duplicate) = load.put(self.running, &entry).await? {
                    return Err(Box::pin(self.violation(at, duplicate)).await?);
                }
            }
        }
        Ok(())
    }

    async fn finish(mut self) -> Result<(), SqlError> {
        self.large_values.flush(self.running).await?;
        for (at, (index, load)) in self.loads.iter_mut().enumerate() {
            let duplicate = match load.flush(self.running).await? {
                None => first_duplicate(self.running, self.table, index).await?.map(|entry| Duplicate(entry.value)),
                found => found,
            };
            if let Some(duplicate) = duplicate {
                return Err(Box::pin(self.violation(at, duplicate)).await?);
            }
        }
        verify_exclusions(self.running, self.table, &mut Pages::new(self.running, self.table, &self.table.primary))
            .await
    }

    /// The error for a duplicate in the index at this position, with the key if the current user may read it.
    async fn violation(&mut self, at: usize, mut duplicate: Duplicate) -> Result<SqlError, SqlError> {
        let (running, table, mut index) = (self.running, self.table, self.loads[at].0);

        // A rewrite may not have written the row yet.
        self.large_values.flush(running).await?;
        if at > 0
            && self.loads[0].0.index_id == table.primary.index_id
            && let Some(in_primary) = self.loads[0].1.flush(running).await?
        {
            (index, duplicate) = (&table.primary, in_primary);
        }

        let mut row = duplicate_row(running, table, index, duplicate).await?;
        let positions = table.declared_positions(index);
        if positions.iter().any(|position| table.columns[*position].is_virtual()) {
            Rules::bind(table, running.functions())?.compute_virtual(running, &mut row).await?;
        }

        let values = Vec::from_iter(positions.iter().map(|position| row[*position].clone()));
        let error = duplicate_error(index).table_in(table.schema_id, &table.name);
        Ok(match error_detail::key(table, &positions, &values, running.functions()) {
            Some(key) => error.detail(format!("Key {key} is duplicated.")),
            None => error,
        })
    }
}

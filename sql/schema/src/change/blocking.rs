//! Runs a plan in the client's transaction, whose locks keep other writers out of the table.

use std::sync::Arc;

use sql_catalog::{IndexDescriptor, Table};
use sql_context::RunAs;
use sql_error::SqlError;
use sql_execute::codec::index_entries_as;
use sql_execute::dml::foreign_key::verify_foreign_key;
use sql_execute::large_values::ValueLoad;
use sql_execute::regional::first_duplicate;
use sql_execute::{Actor, IndexLoad, Running};
use sql_types::Datum;

use crate::change::plan::ChangePlan;
use crate::change::scan::{IndexedRows, Pages};
use crate::change::verify::{duplicate_error, verify_exclusions, verify_rows};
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
        change_rows(ddl, plan).await?;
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
        for (index, load) in &mut self.loads {
            for mut entry in index_entries_as(self.table, index, row, self.running.jsonb_form(self.table))? {
                if index.index_id == self.table.primary.index_id {
                    self.large_values.take_from(self.running, self.table, &mut entry).await?;
                }
                if load.put(self.running, &entry).await?.is_some() {
                    return Err(duplicate_error(index));
                }
            }
        }
        Ok(())
    }

    async fn finish(mut self) -> Result<(), SqlError> {
        self.large_values.flush(self.running).await?;
        for (index, mut load) in self.loads {
            if load.flush(self.running).await?.is_some()
                || first_duplicate(self.running, self.table, index).await?.is_some()
            {
                return Err(duplicate_error(index));
            }
        }
        verify_exclusions(self.running, self.table, &mut Pages::new(self.running, self.table, &self.table.primary))
            .await
    }
}

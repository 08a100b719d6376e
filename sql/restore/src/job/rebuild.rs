//! Builds the indexes whose entries depend on OIDs, as those of a `regclass` column do, from translated rows. Likewise
//! those whose expressions depend on the database's locale, if that changes.
//!
//! Such tables are rare, so the job's own node builds them, and checkpoints after each table.

use std::sync::Arc;

use clock::TimeSlice;
use sql_backup::{Rows, Store};
use sql_catalog::definition::{Node, NodeKind};
use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, Table};
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::check_table::check_table;
use sql_execute::codec::{decode_row, index_entries_as};
use sql_execute::detached::{DetachedOptions, DetachedSession, DetachedSessions};
use sql_execute::dml::rules::Rules;
use sql_types::JsonbForm;
use txn::{ScanRequest, Transaction};

use super::attempt::Attempt;
use super::loader::Loader;
use super::state::RestoreState;
use crate::folding::{Refolder, changes_entries, needs_validation};
use crate::ids::holds_object_ids;
use crate::plan::RestoredTable;

const PAGE_BYTES: u64 = 256 << 10;

/// Whether an index's entries cannot be copied from the backup.
pub(super) fn is_rebuilt(catalog: &Catalog, table: &RestoredTable, index: &IndexDescriptor) -> bool {
    let mut columns = index.column_ids().filter_map(|id| table.new.column_by_id(id));
    needs_rebuild(catalog, &table.new, index)
        || changes_entries(catalog, &table.old, &table.new, index)
        || (table.changes_locale && columns.any(ColumnDescriptor::depends_on_locale))
}

/// Whether an index's entries depend on OIDs.
pub(crate) fn needs_rebuild(catalog: &Catalog, table: &Table, index: &IndexDescriptor) -> bool {
    let uses_oid =
        |node: &Node| holds_object_ids(catalog, node.ty.base) || matches!(node.kind, NodeKind::SystemColumn(..));
    let has_oids = |column: &ColumnDescriptor| {
        let tree = column.generated.as_ref().filter(|_| column.is_virtual()).and_then(|stored| stored.resolved());
        holds_object_ids(catalog, column.ty) || tree.is_some_and(|tree| tree.nodes.iter().any(uses_oid))
    };

    if index.index_id == table.primary.index_id {
        return table.columns.iter().filter(|column| !column.is_virtual()).any(has_oids);
    }
    index.column_ids().chain(table.primary.column_ids()).filter_map(|id| table.column_by_id(id)).any(has_oids)
}

pub(super) async fn rebuild_indexes(
    attempt: &Attempt<'_>,
    sessions: &dyn DetachedSessions,
    state: &mut RestoreState,
) -> Result<(), SqlError> {
    while let Some(table) = attempt.plan.tables.get(state.rebuilt) {
        state.rebuilt += 1;
        let mut rebuild = Rebuild::new(attempt, table)?;
        if rebuild.indexes.is_empty() {
            continue;
        }

        rebuild.run(sessions).await?;
        for (index, entries) in &rebuild.indexes {
            rebuild.check_count(index, *entries).await?;
            state.rows += if index.index_id == table.new.primary.index_id { *entries } else { 0 };
        }
        attempt.checkpoint(*state).await?;
    }

    for table in &attempt.plan.tables {
        if needs_validation(&attempt.plan.catalog, &table.old, &table.new) {
            validate(attempt, sessions, &table.new).await?;
        }
    }
    Ok(())
}

/// Checks a table's constraints under its new locale. REQUIRES: all tables are loaded.
async fn validate(attempt: &Attempt<'_>, sessions: &dyn DetachedSessions, table: &Arc<Table>) -> Result<(), SqlError> {
    let transaction = attempt.node.database.begin(txn::TxnOptions::default())?;
    let mut session = open_session(attempt, sessions, table, transaction.clone()).await?;
    let running = session.running();

    let check = async {
        let problems = check_table(&running, table).await?;
        let Some(problem) = problems.first().and_then(|row| row.last()?.as_str()) else { return Ok(()) };
        let message = format!("cannot restore table \"{}\": a row is invalid under the new locale", table.name);
        Err(SqlError::new(code::CHECK_VIOLATION, message).detail(problem).hint("Restore its whole database."))
    };
    session.serve(table.id, Box::pin(check)).await?;
    transaction.commit().await?;
    Ok(())
}

/// A session of a table's owner, which sees the restored objects.
async fn open_session(
    attempt: &Attempt<'_>,
    sessions: &dyn DetachedSessions,
    table: &Table,
    transaction: Arc<Transaction>,
) -> Result<Box<dyn DetachedSession>, SqlError> {
    let catalog = attempt.plan.catalog.clone();
    let database_id = catalog.schema_by_id(table.schema_id).map_or(0, |schema| schema.database_id);
    sessions.open(DetachedOptions { transaction, database_id, catalog, role: table.owner, settings: Vec::new() }).await
}

/// The work on one table.
struct Rebuild<'a> {
    attempt: &'a Attempt<'a>,
    table: &'a RestoredTable,
    /// The indexes to build, each with its number of entries so far.
    indexes: Vec<(IndexDescriptor, u64)>,
    loader: Loader<'a>,
}

impl<'a> Rebuild<'a> {
    fn new(attempt: &'a Attempt<'a>, table: &'a RestoredTable) -> Result<Self, SqlError> {
        let indexes = table.new.all_indexes().filter(|index| is_rebuilt(&attempt.plan.catalog, table, index));
        let loader = Loader::new(attempt.node, attempt.job.id(), attempt.write_timestamp)?;
        Ok(Rebuild { attempt, table, indexes: indexes.map(|index| (index.clone(), 0)).collect(), loader })
    }

    async fn run(&mut self, sessions: &dyn DetachedSessions) -> Result<(), SqlError> {
        // The expressions of the copied indexes are not evaluated.
        let mut table = self.table.new.descriptor().clone();
        table.indexes.retain(|index| self.indexes.iter().any(|(built, _)| built.id == index.id));
        table.columns.retain(|column| {
            !column.is_virtual() || self.indexes.iter().any(|(index, _)| index.needs_column(column.id))
        });
        let table = Arc::new(Table::new(table));
        if !table.columns.iter().any(ColumnDescriptor::is_virtual) {
            return self.load(&table, None).await;
        }

        let mut session = open_session(self.attempt, sessions, &table, self.loader.transaction.clone()).await?;
        let running = session.running();
        let rules = Rules::bind(&table, running.functions())?;
        session.serve(table.id, Box::pin(self.load(&table, Some((&rules, &running))))).await
    }

    async fn load(&mut self, table: &Table, expressions: Option<(&Rules, &Running)>) -> Result<(), SqlError> {
        let attempt = self.attempt;
        // Rows that lack an added column must read its value from before the translation.
        let mut stored = table.descriptor().clone();
        for column in &mut stored.columns {
            column.missing = self.table.old.column_by_id(column.id).and_then(|old| old.missing.clone());
        }
        let stored = Table::new(stored);
        let refolder = Refolder::new(&attempt.plan.catalog, &self.table.old, table);

        let mut slice = TimeSlice::begin();
        for piece in attempt.row_pieces(self.table)? {
            let mut rows =
                Rows::for_rebuild(Store::open(attempt.node, &attempt.payload.access)?, piece, attempt.job.id());
            while let Some(batch) = rows.next().await? {
                for (_, value) in batch.iter() {
                    slice.give_way().await;
                    let mut row = decode_row(&stored, value)?;
                    for (column, value) in table.columns.iter().zip(&mut row) {
                        attempt.plan.ids.translate(value, column.ty);
                    }
                    refolder.convert(&mut row)?;
                    if let Some((rules, running)) = expressions {
                        rules.compute_virtual(running, &mut row).await?;
                    }

                    for (index, count) in &mut self.indexes {
                        for entry in index_entries_as(table, index, &row, JsonbForm::Binary)? {
                            self.loader.batch.push(&entry.key, &entry.value);
                            *count += 1;
                        }
                    }
                    if self.loader.is_full() {
                        self.loader.flush().await?;
                    }
                }
            }
        }
        self.loader.finish().await
    }

    /// A value that kept its number can equal a translated one, and a bulk load keeps one entry of each key.
    async fn check_count(&self, index: &IndexDescriptor, expected: u64) -> Result<(), SqlError> {
        let (start, end) = self.table.new.index_span(index);
        let transaction = self.attempt.node.database.begin(txn::TxnOptions::default())?;
        let mut next = Some(ScanRequest { max_bytes: PAGE_BYTES, ..ScanRequest::over(start, end) });
        let mut found = 0;
        while let Some(request) = next {
            let page = transaction.scan(&request).await?;
            found += page.rows.len() as u64;
            next = page.resume.map(|rest| request.resumed(rest));
        }

        if found != expected && self.table.changes_locale {
            let message = format!("cannot restore index \"{}\": its keys collide under the new locale", index.name);
            return Err(SqlError::new(code::UNIQUE_VIOLATION, message));
        }
        if found != expected {
            let message = format!("cannot restore index \"{}\": its keys collide under the new OIDs", index.name);
            return Err(
                SqlError::new(code::UNIQUE_VIOLATION, message).hint("Run the statement again, to get other OIDs.")
            );
        }
        Ok(())
    }
}

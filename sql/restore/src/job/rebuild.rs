//! Builds the indexes whose entries cannot be copied, because OIDs, the locale or a function differ in this cluster.
//!
//! ```text
//!   the backup's rows ─ converted ─▶ the indexes on plain columns, the primary one among them
//!   the loaded rows ─ as the owner ─▶ each index with expressions, which is marked invalid if that fails
//! ```
//!
//! Such tables are rare, so the job's own node builds them, and checkpoints after each table.

use std::sync::Arc;

use clock::TimeSlice;
use futures::FutureExt;
use sql_backup::{Rows, Store};
use sql_bind::oid_dependence::entries_depend_on_ids;
use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::codec::{Entry, decode_row, index_entries_as};
use sql_execute::detached::{DetachedSession, DetachedSessions};
use sql_execute::dml::rules::Rules;
use sql_schema::copied_index::{IndexBuilder, excuse_failure, invalid_index_warning, open_as_owner, serve_row};
use sql_types::{Datum, JsonbForm};
use txn::{Span, Timestamp};

use super::attempt::Attempt;
use super::loader::Loader;
use super::scan::{IndexScan, begin_reader};
use super::state::RestoreState;
use crate::folding::{Refolder, changes_entries};
use crate::large_values::BackedUpValues;
use crate::plan::RestoredTable;

/// Whether an index's entries cannot be copied from the backup.
pub(super) fn is_rebuilt(catalog: &Catalog, table: &RestoredTable, index: &IndexDescriptor) -> bool {
    let new = &table.new;
    let is_stale = |column: &ColumnDescriptor| {
        table.stale_columns.contains(&column.id) || (table.changes_locale && column.depends_on_locale())
    };
    let stores =
        |id: u32| index.index_id == new.primary.index_id || new.index_reads(index, id) || new.primary.needs_column(id);

    index.is_invalid
        || entries_depend_on_ids(catalog, new, index)
        || changes_entries(catalog, &table.old, new, index)
        || index.column_ids().filter_map(|id| new.column_by_id(id)).any(is_stale)
        || recomputed_columns(table).into_iter().any(stores)
}

/// The IDs of the stored generated columns that get new values.
pub(super) fn recomputed_columns(table: &RestoredTable) -> Vec<u32> {
    let stored = table.new.columns.iter().filter(|column| !column.is_virtual());
    stored.map(|column| column.id).filter(|id| table.stale_columns.contains(id)).collect()
}

pub(super) async fn rebuild_indexes(
    attempt: &Attempt<'_>,
    sessions: &dyn DetachedSessions,
    state: &mut RestoreState,
) -> Result<(), SqlError> {
    while let Some(table) = attempt.plan.tables.get(state.rebuilt) {
        let (computed, plain): (Vec<_>, Vec<_>) = table
            .new
            .all_indexes()
            .filter(|index| !table.new.is_partitioned() && is_rebuilt(&attempt.plan.catalog, table, index))
            .partition(|index| table.new.has_expressions(index));
        state.rebuilt += 1;
        if computed.is_empty() && plain.is_empty() {
            continue;
        }

        let rebuild = Rebuild { attempt, sessions, table };
        if !plain.is_empty() {
            state.rows += rebuild.convert_rows(&plain).boxed().await?;
        }
        for index in computed {
            if index.is_invalid {
                state.invalidate(index.id, invalid_index_warning(&table.new, index, "it is invalid in the backup"));
            } else if let Err(error) = rebuild.compute(index).boxed().await {
                state.invalidate(index.id, excuse_failure(&*attempt.node.cluster, &table.new, index, error)?);
            }
        }
        attempt.checkpoint(state.clone()).await?;
    }

    // Only after the checkpoint: until then, a later claim could still build and publish these indexes.
    for table in &attempt.plan.tables {
        for index in &table.new.indexes {
            if state.is_invalid(index.id) {
                let (start, end) = table.new.index_span(index);
                attempt.node.database.clear_span(Span { start, end }, Timestamp::MIN).await?;
            }
        }
    }
    Ok(())
}

/// The work on one table.
struct Rebuild<'a> {
    attempt: &'a Attempt<'a>,
    sessions: &'a dyn DetachedSessions,
    table: &'a RestoredTable,
}

impl Rebuild<'_> {
    /// Builds indexes without expressions. Returns the number of rows if the primary index is among them, and otherwise 0.
    async fn convert_rows(&self, indexes: &[&IndexDescriptor]) -> Result<u64, SqlError> {
        let attempt = self.attempt;
        let table = Arc::new(Table::new(self.stored_columns()));
        let refolder = Refolder::new(&attempt.plan.catalog, &self.table.old, &table);
        let mut generator = None;
        if !recomputed_columns(self.table).is_empty() {
            generator = Some(Generator::new(self.open_session().await?, &table)?);
        }

        // Rows that lack an added column must read its value from before the translation.
        let mut stored = table.descriptor().clone();
        for column in &mut stored.columns {
            column.missing = self.table.old.column_by_id(column.id).and_then(|old| old.missing.clone());
        }
        let stored = Table::new(stored);

        let mut loader = Loader::new(attempt.node, attempt.job.id(), attempt.write_timestamp).await?;
        let mut counts = vec![0; indexes.len()];
        let mut slice = TimeSlice::begin();
        let mut large_values =
            BackedUpValues::new(attempt.node, &attempt.payload.access, &attempt.snapshot, &self.table.old)?;
        for piece in attempt.row_pieces(self.table)? {
            let mut rows =
                Rows::for_rebuild(Store::open(attempt.node, &attempt.payload.access)?, piece, attempt.job.id());
            while let Some(batch) = rows.next().await? {
                for (key, value) in batch.iter() {
                    slice.give_way().await;
                    let whole = large_values.complete(key, value).await?;
                    let mut row = decode_row(&stored, whole.as_deref().unwrap_or(value))?;
                    super::translate::translate_row(attempt, &table, &mut row)?;
                    refolder.convert(&mut row)?;
                    if let Some(generator) = &mut generator {
                        generator.fill(&mut row).await?;
                    }

                    for (index, count) in indexes.iter().zip(&mut counts) {
                        let entries = Vec::from_iter(index_entries_as(&table, index, &row, JsonbForm::Binary)?);
                        *count += load(&mut loader, entries).await?;
                    }
                }
            }
        }
        loader.finish().await?;

        for (index, count) in indexes.iter().zip(&counts) {
            self.check_count(index, *count).await?;
        }
        Ok(if indexes[0].index_id == table.primary.index_id { counts[0] } else { 0 })
    }

    /// Builds an index with expressions. REQUIRES: the rows are loaded.
    async fn compute(&self, index: &IndexDescriptor) -> Result<(), SqlError> {
        let attempt = self.attempt;
        let mut builder =
            IndexBuilder::new(self.open_session().await?, begin_reader(attempt.node)?, &self.table.new, index);
        let mut loader = Loader::new(attempt.node, attempt.job.id(), attempt.write_timestamp).await?;

        let mut count = 0;
        while let Some(entries) = builder.next_entries().await? {
            count += load(&mut loader, entries).await?;
        }
        loader.finish().await?;

        self.check_count(index, count).await?;
        builder.verify(begin_reader(attempt.node)?).await
    }

    /// The table without any expression but those of the recomputed columns.
    fn stored_columns(&self) -> TableDescriptor {
        let mut table =
            TableDescriptor { indexes: Vec::new(), checks: Vec::new(), ..self.table.new.descriptor().clone() };
        table.columns.retain(|column| !column.is_virtual());
        for column in table.columns.iter_mut().filter(|column| !self.table.stale_columns.contains(&column.id)) {
            column.generated.take_if(|_| !column.is_computed_on_read);
        }
        table
    }

    async fn open_session(&self) -> Result<Box<dyn DetachedSession>, SqlError> {
        open_as_owner(self.sessions, &self.attempt.node.database, &self.attempt.plan.catalog, &self.table.new).await
    }

    /// Finds duplicates: a bulk load keeps one entry of each key.
    async fn check_count(&self, index: &IndexDescriptor, expected: u64) -> Result<(), SqlError> {
        let mut scan = IndexScan::new(self.attempt.node, &self.table.new, index)?;
        let mut found = 0;
        while let Some(page) = scan.next_page().await? {
            found += page.len() as u64;
        }
        if found == expected {
            return Ok(());
        }

        let (cause, hint) = if self.table.changes_locale {
            ("locale", "Restore its whole database.")
        } else if !self.table.stale_columns.is_empty() {
            ("definitions", "Restore its whole database.")
        } else {
            // A value that kept its number can equal a translated one.
            ("OIDs", "Run the statement again, to get other OIDs.")
        };
        let message = format!("cannot restore index \"{}\": its keys collide under the new {cause}", index.name);
        Err(SqlError::new(code::UNIQUE_VIOLATION, message).hint(hint))
    }
}

/// Returns the number of entries.
async fn load(loader: &mut Loader<'_>, entries: Vec<Entry>) -> Result<u64, SqlError> {
    for entry in &entries {
        loader.batch.push(&entry.key, &entry.value);
        if loader.is_full() {
            loader.flush().await?;
        }
    }
    Ok(entries.len() as u64)
}

/// Computes the generated columns of a table.
struct Generator {
    session: Box<dyn DetachedSession>,
    running: Running,
    rules: Rules,
}

impl Generator {
    fn new(session: Box<dyn DetachedSession>, table: &Arc<Table>) -> Result<Self, SqlError> {
        let running = session.running();
        let rules = Rules::bind(table, running.functions())?;
        Ok(Generator { session, running, rules })
    }

    async fn fill(&mut self, row: &mut [Datum]) -> Result<(), SqlError> {
        let (rules, running) = (&self.rules, &self.running);
        let work = async move { rules.admit(running, None, row).await.map(drop) };
        serve_row(&mut *self.session, rules.table.id, Box::pin(work)).await.map_err(|error| {
            let name = &rules.table.name;
            error.hint(format!("The generated columns of table \"{name}\" differ here. Restore its whole database."))
        })
    }
}

//! Computes an expression or partial index of a table that RESTORE or CREATE DATABASE … TEMPLATE has not published yet.
//!
//! The expressions run in a read-only session of the table's owner, in the new database. Their failure does not affect
//! the caller's transaction, so it can mark the index invalid and go on.

use std::sync::Arc;
use std::time::Duration;

use clock::TimeSlice;
use kv_types::version::Feature;
use sql_catalog::{Catalog, IndexDescriptor, Table, TableDescriptor};
use sql_error::{RetryScope, SqlError, code};
use sql_execute::Running;
use sql_execute::codec::{Entry, index_entries_as};
use sql_execute::detached::{DetachedOptions, DetachedSession, DetachedSessions};
use sql_execute::dml::rules::Rules;
use sql_execute::regional::first_duplicate;
use sql_types::JsonbForm;
use txn::{Database, Span, Transaction, TxnOptions};

use crate::change::scan::{Pages, span_of};
use crate::change::verify::{duplicate_error, verify_exclusions};
use crate::cluster::ClusterView;
use crate::host::Work;
use crate::setting_value::applies_to_jobs;

/// Older nodes would search the empty index.
const INVALID_INDEXES: Feature = Feature::v6("an invalid index");

/// The expressions of one row count as endless after this long.
const ROW_TIMEOUT_SECONDS: u32 = 10;

/// Opens a read-only session of a table's owner, whose routines see the objects of an unpublished catalog.
///
/// # Errors
/// As [`DetachedSessions::open`].
pub async fn open_as_owner(
    sessions: &dyn DetachedSessions,
    database: &Database,
    catalog: &Catalog,
    table: &TableDescriptor,
) -> Result<Box<dyn DetachedSession>, SqlError> {
    let mut catalog = catalog.clone();
    catalog.version = 0;

    // The settings that the owner would log in with.
    let database_id = catalog.schema_by_id(table.schema_id).map_or(0, |schema| schema.database_id);
    let stored = catalog.login_settings(table.owner, database_id);
    let mut settings = Vec::from_iter(stored.map(|(name, value)| (name.clone(), value.clone())));
    settings.retain(|(name, _)| applies_to_jobs(name));
    settings.push(("default_transaction_read_only".to_owned(), "on".to_owned()));

    let options = DetachedOptions {
        transaction: database.begin(TxnOptions::default())?,
        database_id,
        catalog: Arc::new(catalog),
        role: table.owner,
        settings,
    };
    let mut session = sessions.open(options).await?;
    session.lend_catalog_to_routines();
    Ok(session)
}

/// [`DetachedSession::serve`] for the expressions of one row.
///
/// # Errors
/// Also 54000 if they do not end. The session is unusable afterwards.
pub async fn serve_row<'a>(session: &'a mut dyn DetachedSession, table: u32, work: Work<'a>) -> Result<(), SqlError> {
    let mut served = session.serve(table, work);

    // Counted second by second, so that a pause of the whole process does not use up the time.
    for _ in 0..ROW_TIMEOUT_SECONDS {
        if let Ok(result) = tokio::time::timeout(Duration::from_secs(1), &mut served).await {
            return result;
        }
    }
    let message = format!("the expressions of one row took more than {ROW_TIMEOUT_SECONDS} seconds");
    Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message))
}

/// Yields the entries of one index, from the loaded rows of its table.
pub struct IndexBuilder {
    session: Box<dyn DetachedSession>,
    /// The session's context, with the transaction that sees the rows.
    running: Running,
    /// Has only that index, and no other expression.
    table: Arc<Table>,
    rest: Option<Span>,
}

impl IndexBuilder {
    /// `session` is from [`open_as_owner`], and `reader` sees the loaded rows.
    pub fn new(
        session: Box<dyn DetachedSession>,
        reader: Arc<Transaction>,
        table: &Table,
        index: &IndexDescriptor,
    ) -> Self {
        let mut table =
            TableDescriptor { indexes: vec![index.clone()], checks: Vec::new(), ..table.descriptor().clone() };
        table.columns.retain(|column| !column.is_virtual() || index.needs_column(column.id));
        table.columns.iter_mut().filter(|column| !column.is_virtual()).for_each(|column| column.generated = None);

        IndexBuilder {
            running: Running { transaction: reader, ..session.running() },
            session,
            rest: Some(span_of(table.id, table.primary.index_id)),
            table: Arc::new(Table::new(table)),
        }
    }

    /// The entries of the next rows; `None` after the last.
    ///
    /// # Errors
    /// Those of the expressions, and of any read.
    pub async fn next_entries(&mut self) -> Result<Option<Vec<Entry>>, SqlError> {
        let Some(span) = self.rest.take() else { return Ok(None) };
        let mut pages = Pages::over(&self.running, &self.table, span.clone());
        let rows = pages.next_rows().await?.unwrap_or_default();
        self.rest = pages.position().map(|start| Span { start: start.clone(), end: span.end });
        if rows.is_empty() {
            return Ok(Some(Vec::new()));
        }

        let rules = Rules::bind(&self.table, self.running.functions())?;
        let mut slice = TimeSlice::begin();
        let mut entries = Vec::new();
        for (_, mut row) in rows {
            slice.give_way().await;
            serve_row(&mut *self.session, self.table.id, Box::pin(rules.compute_virtual(&self.running, &mut row)))
                .await?;
            entries.extend(index_entries_as(&self.table, &self.table.indexes[0], &row, JsonbForm::Binary)?);
        }
        Ok(Some(entries))
    }

    /// Checks the constraint between entries that have different keys. `reader` sees all entries.
    ///
    /// # Errors
    /// 23505 or 23P01, and as [`IndexBuilder::next_entries`].
    pub async fn verify(&mut self, reader: Arc<Transaction>) -> Result<(), SqlError> {
        self.running.transaction = reader;
        let index = &self.table.indexes[0];
        if first_duplicate(&self.running, &self.table, index).await?.is_some() {
            return Err(duplicate_error(index));
        }
        let mut pages = Pages::new(&self.running, &self.table, &self.table.primary);
        self.session.serve(self.table.id, Box::pin(verify_exclusions(&self.running, &self.table, &mut pages))).await
    }
}

/// The warning for an index that is to be marked invalid, because building it failed with `error`.
///
/// # Errors
/// `error`, if the cluster or the client caused it, or if the upgrade to cluster version 6 is not finalized.
pub fn excuse_failure(
    cluster: &dyn ClusterView,
    table: &Table,
    index: &IndexDescriptor,
    error: SqlError,
) -> Result<String, SqlError> {
    // RAISE cannot choose these, because its errors all have one `code`.
    let is_external = error.retry != RetryScope::None
        || matches!(&error.code[..2], "08" | "40" | "57" | "58")
        || matches!(error.code, code::DISK_FULL | code::LOCK_NOT_AVAILABLE | code::DATA_CORRUPTED);
    if is_external {
        return Err(error);
    }
    if cluster.require(INVALID_INDEXES).is_err() {
        let name = &index.name;
        return Err(error.hint(format!("Once the upgrade is finalized, index \"{name}\" is marked invalid instead.")));
    }

    // A job stores the warning, and a function can raise a message of any length.
    Ok(invalid_index_warning(table, index, &format!("{:.200}", error.message)))
}

/// Says that a copied index is invalid, and why.
pub fn invalid_index_warning(table: &Table, index: &IndexDescriptor, reason: &str) -> String {
    format!("index \"{}\" of table \"{}\" is invalid until REINDEX: {reason}", index.name, table.name)
}

//! Whether the rows that a locked table has satisfy what is demanded of them from now on.
//!
//! The lock on the table, which the transaction has read, guards the rows: a snapshot that has to move on at the commit would
//! otherwise read all of them again, and meanwhile fall behind whoever polls the catalog.

use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::{ForeignKeyDescriptor, IndexDescriptor, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::codec::decode_row;
use sql_execute::dml::exclusion::ExclusionCheck;
use sql_execute::dml::foreign_key::ForeignKey;
use sql_execute::dml::rules::Rules;
use txn::{KeyValue, ReadKind, ScanRequest};

use crate::context::Ddl;

/// Bytes of rows read at a time.
const PAGE_BYTES: u64 = 256 << 10;

/// All that an index of a locked table has, page by page.
pub struct Pages<'a> {
    running: &'a Running,
    table: &'a Table,
    rest: Option<ScanRequest>,
}

impl<'a> Pages<'a> {
    /// Starts at the first entry of the index.
    pub fn new(running: &'a Running, table: &'a Table, index: &IndexDescriptor) -> Self {
        let (start, end) = table.index_span(index);
        let rest =
            Some(ScanRequest { max_bytes: PAGE_BYTES, kind: ReadKind::Unverified, ..ScanRequest::over(start, end) });
        Pages { running, table, rest }
    }

    /// The next page, which may be empty; none at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<KeyValue>>, SqlError> {
        let Some(request) = self.rest.take() else { return Ok(None) };
        let page = self.running.transaction.scan(&request).await?;
        self.rest = page.resume.map(|rest| request.resumed(rest));
        Ok(Some(page.rows))
    }

    /// The same of the primary index: each row with its key.
    pub async fn next_rows(&mut self) -> Result<Option<Vec<(Bytes, Row)>>, SqlError> {
        let Some(page) = self.next().await? else { return Ok(None) };
        page.into_iter()
            .map(|row| Ok((row.key, decode_row(self.table, &row.value)?)))
            .collect::<Result<_, _>>()
            .map(Some)
    }
}

/// Whether the table has a row at the transaction's snapshot.
pub async fn has_rows(ddl: &mut Ddl<'_>, table: &Table) -> Result<bool, SqlError> {
    let running = ddl.running(Arc::from([]));
    let mut pages = Pages::new(&running, table, &table.primary);
    pages.rest = pages.rest.map(|request| ScanRequest { max_rows: 1, ..request });
    while let Some(page) = pages.next().await? {
        if !page.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// NOT NULL, and the checks that are valid.
pub(crate) async fn verify_rows(ddl: &mut Ddl<'_>, table: &Arc<Table>) -> Result<(), SqlError> {
    let running = Running { routines: Some(Arc::default()), ..ddl.running(Arc::from([])) };
    let (rules, mut pages) =
        (Rules::of_valid(table, running.functions())?, Pages::new(&running, table, &table.primary));
    let verified = Box::pin(async {
        while let Some(rows) = pages.next_rows().await? {
            for (_, row) in rows {
                rules.verify(&running, &row).await.map_err(|error| of_existing_row(error, table))?;
            }
        }
        Ok(())
    });
    ddl.host.serve_alteration(&running, table.id, verified).await
}

pub(crate) async fn verify_foreign_key(
    ddl: &mut Ddl<'_>,
    table: &Table,
    key: &ForeignKeyDescriptor,
) -> Result<(), SqlError> {
    let running = ddl.running(Arc::from([]));
    let (key, mut pages) =
        (ForeignKey::new(&running.catalog, table, key)?, Pages::new(&running, table, &table.primary));
    while let Some(rows) = pages.next_rows().await? {
        let rows: Vec<Row> = rows.into_iter().map(|(_, row)| row).collect();
        if let Some((_, error)) = key.violations(&running, &rows).await?.into_iter().next() {
            return Err(error);
        }
    }
    Ok(())
}

/// The constraint of an index that is filled, if its keys do not see to that.
pub(crate) async fn verify_exclusion(
    ddl: &mut Ddl<'_>,
    table: &Arc<Table>,
    index: &IndexDescriptor,
) -> Result<(), SqlError> {
    if !index.is_checked_afterwards() {
        return Ok(());
    }
    let running = ddl.running(Arc::from([]));
    let (rules, mut pages) = (Rules::bind(table, running.functions())?, Pages::new(&running, table, &table.primary));
    let exclusion = ExclusionCheck::bind(&rules, index, running.functions())?;
    while let Some(rows) = pages.next_rows().await? {
        if let Some((_, error)) = exclusion.first_violation(&running, rows).await? {
            return Err(not_created(index).detail(error.detail.clone().unwrap_or_default()));
        }
    }
    Ok(())
}

/// The error for an index whose constraint the rows break.
pub(crate) fn not_created(index: &IndexDescriptor) -> SqlError {
    let (code, what) = match index.exclusion {
        Some(_) => (code::EXCLUSION_VIOLATION, "exclusion constraint"),
        None => (code::UNIQUE_VIOLATION, "unique index"),
    };
    SqlError::new(code, format!("could not create {what} \"{}\"", index.name)).constraint(&index.name)
}

/// An error of a table's rules, in the words for a row that was there before them.
pub(crate) fn of_existing_row(error: SqlError, table: &Table) -> SqlError {
    match (error.code, &error.table, &error.constraint, &error.column) {
        (code::CHECK_VIOLATION, Some(_), Some(name), _) => {
            let message = format!("check constraint \"{name}\" of relation \"{}\" is violated by some row", table.name);
            SqlError::new(code::CHECK_VIOLATION, message).table_in(table.schema_id, &table.name).constraint(name)
        }
        (code::NOT_NULL_VIOLATION, Some(_), _, Some(column)) => null_in(column, &table.name),
        _ => error,
    }
}

/// The error for a NULL in a column that must not have any from now on.
pub(crate) fn null_in(column: &str, table: &str) -> SqlError {
    SqlError::new(code::NOT_NULL_VIOLATION, format!("column \"{column}\" of relation \"{table}\" contains null values"))
        .table(table)
        .column(column)
}

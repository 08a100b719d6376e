//! Validates a table's rows against a foreign key.
//!
//! The reads are not verified at the commit. A table lock or a fixed snapshot keeps them valid.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use sql_catalog::{ForeignKeyDescriptor, Table};
use sql_context::Row;
use sql_context::cpu::TimeSlice;
use sql_error::SqlError;
use sql_plan::foreign_key::plan_validation;
use sql_storage::pack;
use sql_types::Datum;
use txn::ReadKind;

use super::ForeignKey;
use crate::Running;
use crate::executor::CheckRows;

/// The most rows whose parents are looked up together, if the join has not found them.
const PAGE_ROWS: usize = 2048;

/// Validates the rows of one table, without those of its partitions. Adds their number to `scanned` as it goes.
///
/// # Errors
/// 23503 for the first row at fault; 42501; those of reading.
pub async fn verify_foreign_key(
    running: &Running,
    table: &Arc<Table>,
    descriptor: &ForeignKeyDescriptor,
    scanned: Option<&AtomicU64>,
) -> Result<(), SqlError> {
    let key = ForeignKey::new(&running.catalog, table, descriptor)?;
    let plan = plan_validation(&key.queries(running, table))?;
    let mut slice = TimeSlice::begin();

    let mut rows = CheckRows::new(&plan, running, ReadKind::Unverified);
    while let Some(page) = rows.next(PAGE_ROWS).await? {
        slice.give_way().await;
        if let Some(scanned) = scanned {
            scanned.fetch_add(page.len() as u64, Ordering::Relaxed);
        }
        key.validate(running, page).await?;
    }
    Ok(())
}

impl ForeignKey<'_> {
    /// Validates existing rows, which are given by their referencing columns. A further value that is not NULL says that
    /// the parent was found.
    ///
    /// # Errors
    /// As [`verify_foreign_key`].
    pub async fn validate(&self, running: &Running, mut rows: Vec<Row>) -> Result<(), SqlError> {
        let width = self.positions.len();
        if rows.iter().any(|row| !row[..width].iter().any(Datum::is_null)) {
            self.require_for_validation(running)?;
        }

        let mut seen = BTreeSet::new();
        rows.retain_mut(|row| {
            let is_found = row.drain(width..).any(|parent| !parent.is_null());
            !is_found && seen.insert(packed(row))
        });
        self.violations_of(running, rows).await?.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// The position of the first of these partly NULL keys whose NULLs a row of its `table` still has. It scans the table.
    ///
    /// The other values are not compared, because they can change without another check, as from 1.0 to 1.00.
    pub(in crate::dml) async fn first_remaining(
        &self,
        running: &Running,
        table: &Arc<Table>,
        keys: &[&Row],
    ) -> Result<Option<usize>, SqlError> {
        let nulls = |row: &Row| Vec::from_iter(row[..self.positions.len()].iter().map(Datum::is_null));
        let positions = BTreeMap::from_iter(keys.iter().enumerate().rev().map(|(at, key)| (nulls(key), at)));
        let plan = plan_validation(&self.queries(running, table))?;

        let mut first = None;
        let mut rows = CheckRows::new(&plan, running, ReadKind::Unverified);
        while let Some(page) = rows.next(PAGE_ROWS).await? {
            let found = page.iter().filter_map(|row| positions.get(&nulls(row)).copied());
            first = found.chain(first).min();
        }
        Ok(first)
    }
}

fn packed(values: &[Datum]) -> Vec<u8> {
    let mut bytes = Vec::new();
    values.iter().for_each(|value| pack(&mut bytes, value));
    bytes
}

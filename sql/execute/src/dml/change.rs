//! UPDATE and DELETE.
//!
//! ```text
//!   input ─▶ lock, unless the scan has ─▶ assigned values, unless the input has them ─▶ write ─▶ RETURNING
//! ```
//!
//! If a row changes between its read and its lock, the statement keeps the lock and runs again, so it waits for that row
//! once. A row that the input or the statement finds twice is changed once, by the first match.

mod input;

use std::sync::Arc;

use sql_bind::dml::CurrentOf;
use sql_error::SqlError;
use sql_plan::physical::{Mutation, ScanLocking, TargetRows};
use txn::{Isolation, LockStrength};

use super::held_rows::HeldRows;
use super::pending::Pending;
use super::returning::Returning;
use super::row_change::{BATCH_ROWS, Found, RowChange};
use super::rules::Rules;
use crate::Running;
use crate::cursor_position::CursorPosition;
use crate::executor::{PointRead, project};
use crate::regional::split_stored;
use input::{Input, read_point};

/// Executes an UPDATE or DELETE.
pub(super) struct Change {
    pub plan: Arc<Mutation>,
    pub target: TargetRows,
    pub change: RowChange,
}

impl Change {
    pub async fn execute(
        &self,
        running: &Running,
        output: &mut Returning<'_>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let rules = &self.change.rules;
        rules.begin(running, pending).await?;
        let positioned;
        let running = match &self.target.current_of {
            None => running,
            Some(cursor) => {
                positioned = at_cursor(cursor, running, rules)?.map(Box::new);
                let Some(running) = &positioned else { return rules.end(running, pending).await };
                running
            }
        };

        let point = self.target.scan.and_then(|_| PointRead::of(&self.plan.input));
        let mut held = HeldRows::new(point.is_none());
        let outcome = match point {
            Some(point) => {
                let lock = self.scan_lock(running);
                let found = read_point(point, self, lock, running).await?;
                if lock == LockStrength::None {
                    Box::pin(self.lock_scanned(running, &found)).await?;
                }
                self.write(running, found, output, &mut held, pending).await
            }
            None => Box::pin(self.write_input(running, output, &mut held, pending)).await,
        };
        held.finish(running, outcome, pending).await?;
        rules.end(running, pending).await
    }

    async fn write_input(
        &self,
        running: &Running,
        output: &mut Returning<'_>,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let mut input = Input::open(self, running).await?;
        while let Some(mut matches) = input.next().await? {
            // If a trigger skips a row, its next match gets a turn.
            while !matches.is_empty() {
                let locked = self.lock(running, &mut matches, pending).await?;
                self.write(running, locked, output, held, pending).await?;
                matches.retain(|row| !pending.is_touched(&row.key));
            }
        }
        Ok(())
    }

    /// The lock that the input takes on each row that it reads.
    fn scan_lock(&self, running: &Running) -> LockStrength {
        let strength = self.change.strength();
        let is_serializable = || running.transaction.isolation() == Isolation::Serializable;
        let blocks_children = || {
            strength == LockStrength::Exclusive && running.catalog.references_to(self.plan.table.id).next().is_some()
        };

        match self.target.scan.map(|scan| scan.locking) {
            Some(ScanLocking::Always) => strength,
            Some(ScanLocking::IfSerializable) if is_serializable() => strength,
            Some(ScanLocking::IfSerializableAndUnreferenced) if is_serializable() && !blocks_children() => strength,
            _ => LockStrength::None,
        }
    }

    /// Takes the first match of each row that the statement has not changed, and returns those rows locked.
    async fn lock(
        &self,
        running: &Running,
        matches: &mut Vec<Found>,
        pending: &mut Pending,
    ) -> Result<Vec<Found>, SqlError> {
        let rows = std::mem::take(matches);
        if self.plan.table.is_plain_view() || self.scan_lock(running) != LockStrength::None {
            return Ok(rows);
        }
        if self.target.scan.is_some() {
            return self.lock_scanned(running, &rows).await.map(|()| rows);
        }

        let mut wanted = Vec::new();
        for row in rows {
            if pending.touch(&row.key)? { wanted.push((row.key, row.values)) } else { matches.push(row) }
        }
        self.change.lock_found(running, wanted).await
    }

    /// Locks rows one region after the other. Gateways that each began with the nearest region would deadlock.
    async fn lock_scanned(&self, running: &Running, found: &[Found]) -> Result<(), SqlError> {
        let table = &self.plan.table;
        let mut by_region = vec![Vec::new(); table.regions.len().max(1)];
        for Found { key, .. } in found {
            let region = split_stored(table, &table.primary, key).map_or(0, |(region, _)| region);
            by_region[region].push(key.clone());
        }

        for keys in by_region {
            for batch in keys.chunks(BATCH_ROWS) {
                running.transaction.get_many(batch.to_vec(), self.change.strength()).await?;
            }
        }
        Ok(())
    }

    /// Changes locked rows.
    async fn write(
        &self,
        running: &Running,
        mut found: Vec<Found>,
        output: &mut Returning<'_>,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        if let Some(values) = &self.target.values {
            let values = project(values, running, found.iter().map(|found| found.old.clone()).collect()).await?;
            found.iter_mut().zip(values).for_each(|(found, values)| found.values = values);
        }

        let count = found.len();
        let batch_rows = if self.plan.is_row_by_row { 1 } else { count };
        let mut found = found.into_iter();
        let mut prefetched = 0;
        while !found.as_slice().is_empty() {
            if self.plan.is_row_by_row {
                if (count - found.len()).is_multiple_of(BATCH_ROWS) {
                    Box::pin(self.change.read_ahead(running, &found.as_slice()[..found.len().min(BATCH_ROWS)])).await?;
                }
                self.change.prepare_reread(running, found.as_slice(), &mut prefetched).await?;
            }

            let batch = found.by_ref().take(batch_rows).collect();
            let (written, returned) = self.change.apply(running, batch, self.plan.returns_rows, held, pending).await?;
            output.written += written;
            output.push(running, returned).await?;
        }
        Ok(())
    }
}

/// Adds the key of the cursor's row to the statement's parameters. Returns `None` if that row was deleted.
fn at_cursor(current_of: &CurrentOf, running: &Running, rules: &Rules) -> Result<Option<Running>, SqlError> {
    let variable = current_of.variable.map(|number| &running.params[number]).filter(|name| !name.is_null());
    let name = variable.map_or(&*current_of.cursor, |name| name.encoded_text());
    let key = CursorPosition::find(&running.cursors, name)?.key_in(&rules.table, rules.hierarchy.as_deref())?;
    let own = running.params.iter().take(current_of.own_params).cloned();
    Ok(key.map(|key| Running { params: own.chain(key).collect(), ..running.clone() }))
}

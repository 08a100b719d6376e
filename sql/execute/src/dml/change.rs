//! UPDATE and DELETE.
//!
//! ```text
//!   one table, simple conditions:   access path ─▶ conditions ─▶ locks ─▶ assignments ─▶ written, page by page
//!   anything else:                  a query for keys and new values, to its end ─▶ rows locked by key ─▶ written
//! ```
//!
//! Below SERIALIZABLE, the access path takes the locks itself only if the conditions accept every row that it finds. If a
//! row changes between its read and its lock, the statement keeps the lock and runs again, so it waits for that row once.
//!
//! A row that the query finds twice is changed once, by whichever came first; so is one that two parts of a statement find.

use std::sync::Arc;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_bind::dml::{BoundChange, CurrentOf};
use sql_bind::tree::{Comparison, EvalContext, Expr, Op, Traits};
use sql_catalog::Table;
use sql_context::Row;
use sql_error::SqlError;
use sql_plan::QueryPlan;
use sql_plan::physical::{Equal, Path, PhysicalNode, Scan};
use sql_types::{PgType, row_bytes};
use txn::{Isolation, KeyValue, LockStrength};

use super::held_rows::HeldRows;
use super::pending::Pending;
use super::returning::Changed;
use super::row_change::{BATCH_ROWS, Found, RowChange};
use super::rules::Rules;
use crate::Running;
use crate::codec::decode_row;
use crate::cursor_position::CursorPosition;
use crate::executor::{Execution, PointRead, Projection, Reader, all_hold, execute};
use crate::regional::split_stored;

/// A row that is changed is there as it was, as it becomes, and as it is written.
const COPIES: usize = 3;

/// Executes an UPDATE or DELETE. [`sql_plan::WritePlan`] describes the fields.
pub struct ChangePlan {
    pub(super) table: Arc<Table>,
    pub(super) source: Arc<QueryPlan>,
    pub(super) is_row_by_row: bool,
    pub(super) direct: Option<Projection>,
    pub(super) change: RowChange,
    pub(super) current_of: Option<CurrentOf>,
    pub(super) returning: Option<Projection>,
}

impl ChangePlan {
    pub(super) fn has_triggers(&self) -> bool {
        self.change.rules.has_triggers()
    }

    /// `UPDATE` or `DELETE`.
    pub fn verb(&self) -> &'static str {
        if self.change.assignments.is_some() { "UPDATE" } else { "DELETE" }
    }

    pub(super) async fn execute(&self, running: &Running, pending: &mut Pending) -> Result<Changed, SqlError> {
        let mut changed = Changed::nothing(running);
        self.change.rules.begin(running, pending).await?;
        let positioned;
        let running = match &self.current_of {
            None => running,
            Some(cursor) => {
                positioned = at_cursor(cursor, running, &self.change.rules)?.map(Box::new);
                let Some(running) = &positioned else {
                    return self.change.rules.end(running, pending).await.map(|()| changed);
                };
                running
            }
        };
        let point = self.direct.as_ref().and_then(|_| PointRead::of(&self.source));
        let mut held = HeldRows::new(point.is_none());
        let outcome = match (&self.direct, point) {
            (Some(new_values), Some(point)) => {
                let locks_first =
                    self.accepts_all_scanned() || running.transaction.isolation() == Isolation::Serializable;
                let lock = if locks_first { self.change.strength() } else { LockStrength::None };
                let stored = point.get(lock, running).await?;
                let mut found = Vec::from_iter(stored.map_or(Ok(None), |stored| self.select(stored, running))?);
                if !locks_first {
                    Box::pin(self.lock(running, &found)).await?;
                }

                self.assign(running, new_values, &mut found).await?;
                self.change(running, found, &mut changed, &mut held, pending).await
            }
            (Some(new_values), None) => {
                Box::pin(self.execute_directly(running, new_values, &mut changed, &mut held, pending)).await
            }
            (None, _) => Box::pin(self.execute_by_query(running, &mut changed, &mut held, pending)).await,
        };
        held.finish(running, outcome, pending).await?;
        self.change.rules.end(running, pending).await?;
        Ok(changed)
    }

    async fn execute_directly(
        &self,
        running: &Running,
        new_values: &Projection,
        changed: &mut Changed,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let (_, rel) = self.source.root.unfiltered();
        let scan = match &rel.node {
            PhysicalNode::Scan(scan) => scan,
            // The optimizer has found that the conditions never hold.
            PhysicalNode::Values { rows, .. } if rows.is_empty() => return Ok(()),
            _ => return Err(SqlError::internal("one table is not read by a scan")),
        };

        let locks_last = searches_regions_for_keys(scan);
        // Below SERIALIZABLE nobody expects to wait for a row that the conditions leave alone, or to keep others from it.
        // Nor should such a row's new children wait at SERIALIZABLE, unless the statement names its key.
        let blocks_children = self.change.strength() == LockStrength::Exclusive
            && running.catalog.references_to(self.table.id).next().is_some();
        let may_lock_rejected = running.transaction.isolation() == Isolation::Serializable
            && (scan.access.is_point(&self.table) || !blocks_children);
        let locks_all = !locks_last && (may_lock_rejected || self.accepts_all_scanned());
        let lock = if locks_all { self.change.strength() } else { LockStrength::None };
        let mut reader = Reader::new(scan, lock, &mut Execution::new(running, &self.source)).await?;
        let key = &self.table.primary_positions;
        // Rows that may move in the index they are read along are all found before the first is moved.
        let stays_put = !locks_last
            && scan.access.paths.iter().all(|path| path.index.is_none())
            && self.change.assignments.as_ref().is_none_or(|set| {
                !set.touches(key) && key.iter().all(|position| self.table.columns[*position].generated.is_none())
            });
        let (mut found, mut memory) = (Vec::new(), running.memory.nothing());
        reader.count_start();
        while !reader.is_done() {
            for stored in reader.next().await? {
                let Some(row) = self.select(stored, running)? else { continue };
                if !stays_put {
                    memory.grow(COPIES * (row.key.len() + row_bytes(&row.old)))?;
                }
                found.push(row);
            }
            if stays_put || reader.is_done() {
                if !locks_all {
                    self.lock(running, &found).await?;
                }
                self.assign(running, new_values, &mut found).await?;
                self.change(running, std::mem::take(&mut found), changed, held, pending).await?;
            }
        }
        Ok(())
    }

    /// Whether the conditions are certain to hold for every row that the access path finds.
    fn accepts_all_scanned(&self) -> bool {
        let (conditions, rel) = self.source.root.unfiltered();
        let PhysicalNode::Scan(scan) = &rel.node else { return false };
        conditions.iter().all(|condition| repeats_varchar_key(scan, condition))
    }

    /// Locks rows one region after the other. Gateways that each began with the nearest region would deadlock.
    async fn lock(&self, running: &Running, found: &[Found]) -> Result<(), SqlError> {
        let mut by_region = vec![Vec::new(); self.table.regions.len().max(1)];
        for Found { key, .. } in found {
            let region = split_stored(&self.table, &self.table.primary, key).map_or(0, |(region, _)| region);
            by_region[region].push(key.clone());
        }

        for keys in by_region {
            for batch in keys.chunks(BATCH_ROWS) {
                running.transaction.get_many(batch.to_vec(), self.change.strength()).await?;
            }
        }
        Ok(())
    }

    /// A row that was read directly, if it meets the conditions.
    fn select(&self, KeyValue { key, value }: KeyValue, running: &Running) -> Result<Option<Found>, SqlError> {
        let old = decode_row(&self.table, &value)?;
        let holds = all_hold(self.source.root.unfiltered().0, &EvalContext { row: &old, ..running.eval_context() })?;
        Ok(holds.then(|| Found { key, old, values: Vec::new() }))
    }

    /// Gives such rows their new values.
    async fn assign(&self, running: &Running, new_values: &Projection, found: &mut [Found]) -> Result<(), SqlError> {
        if self.change.assignments.is_some() {
            let values = new_values.apply(running, found.iter().map(|found| found.old.clone()).collect()).await?;
            found.iter_mut().zip(values).for_each(|(found, values)| found.values = values);
        }
        Ok(())
    }

    async fn execute_by_query(
        &self,
        running: &Running,
        changed: &mut Changed,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let mut stream = execute(&self.source, running).await?;
        if !self.source.traits.has(Traits::SEES_WRITES) && !running.interleaves_steps() {
            let (mut rows, _memory) = stream.keep(&running.memory).await?.into_parts();
            return self.change_by_key(running, &mut rows, changed, held, pending).await;
        }
        while let Some(mut rows) = stream.next().await? {
            self.change_by_key(running, &mut rows, changed, held, pending).await?;
        }
        Ok(())
    }

    async fn change_by_key(
        &self,
        running: &Running,
        rows: &mut [Row],
        changed: &mut Changed,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        for rows in rows.chunks_mut(Shortcut::WriteBatches.batch_rows(BATCH_ROWS)) {
            Shortcut::WriteBatches.reached_if(rows.len() > 1);
            if self.table.is_plain_view() {
                let width = BoundChange::identifying_positions(&self.table).len();
                let found =
                    |row: &mut Row| Found { key: Bytes::new(), values: row.split_off(width), old: std::mem::take(row) };
                self.change(running, rows.iter_mut().map(found).collect(), changed, held, pending).await?;
                continue;
            }
            let mut left = Vec::new();
            for row in rows {
                let key = self.change.key_of(row.drain(..self.change.identity_width()))?;
                left.push((key, std::mem::take(row)));
            }

            // If a trigger skips a row, its next match gets a turn.
            while !left.is_empty() {
                let mut wanted = Vec::new();
                for (key, values) in std::mem::take(&mut left) {
                    if pending.touch(&key)? { wanted.push((key, values)) } else { left.push((key, values)) }
                }
                self.change(running, self.change.lock_found(running, wanted).await?, changed, held, pending).await?;
                left.retain(|(key, _)| !pending.is_touched(key));
            }
        }
        Ok(())
    }

    async fn change(
        &self,
        running: &Running,
        found: Vec<Found>,
        changed: &mut Changed,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let batch_rows = if self.is_row_by_row { 1 } else { found.len() };
        let count = found.len();
        let mut found = found.into_iter();
        let mut prefetched = 0;
        while !found.as_slice().is_empty() {
            if self.is_row_by_row {
                if (count - found.len()).is_multiple_of(BATCH_ROWS) {
                    Box::pin(self.change.read_ahead(running, &found.as_slice()[..found.len().min(BATCH_ROWS)])).await?;
                }
                self.change.prepare_reread(running, found.as_slice(), &mut prefetched).await?;
            }
            let batch = found.by_ref().take(batch_rows).collect();
            let (count, returned) = self.change.apply(running, batch, self.returning.is_some(), held, pending).await?;
            changed.rows += count;
            changed.give(running, self.returning.as_ref(), returned, pending).await?;
        }
        Ok(())
    }
}

/// Whether a condition only equates a `varchar` column with the value that a point scan looks up. The planner keeps such a
/// condition because of its cast to `text`.
fn repeats_varchar_key(scan: &Scan, condition: &Expr) -> bool {
    if condition.op != Op::Compare(Comparison::Equal) || !scan.access.is_point(&scan.table) {
        return false;
    }

    let path = &scan.access.paths[0];
    path.equal.iter().zip(&path.index_in(&scan.table).columns).any(|(equal, part)| {
        let is_key = |side: &Expr| {
            matches!(side.op, Op::Cast(_))
                && side.ty.base == PgType::Text
                && side.ty.typmod < 0
                && side.args[0].ty.base == PgType::Varchar
                && scan.is_column(part.column_id, &side.args[0])
        };
        part.collation.equality().is_none()
            && condition.args.iter().any(is_key)
            && matches!(equal, Equal::Value(value) if condition.args.contains(value))
    })
}

/// Whether a scan looks for several complete keys in several regions. Locking as it reads would also lock absent keys, in
/// an order that depends on the gateway.
fn searches_regions_for_keys(Scan { table, access, .. }: &Scan) -> bool {
    let is_by_key = |path: &Path| {
        path.is_unique(table) || (path.index.is_none() && path.equal.len() == table.primary.columns.len())
    };
    access.spans_regions(table) && !access.is_point(table) && access.paths.iter().any(is_by_key)
}

/// Adds the key of the cursor's row to the statement's parameters. Returns `None` if that row was deleted.
fn at_cursor(current_of: &CurrentOf, running: &Running, rules: &Rules) -> Result<Option<Running>, SqlError> {
    let variable = current_of.variable.map(|number| &running.params[number]).filter(|name| !name.is_null());
    let name = variable.map_or(&*current_of.cursor, |name| name.encoded_text());
    let key = CursorPosition::find(&running.cursors, name)?.key_in(&rules.table, rules.hierarchy.as_deref())?;
    let own = running.params.iter().take(current_of.own_params).cloned();
    Ok(key.map(|key| Running { params: own.chain(key).collect(), ..running.clone() }))
}

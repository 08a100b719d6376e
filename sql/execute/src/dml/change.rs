//! UPDATE and DELETE.
//!
//! ```text
//!   one table, simple conditions:   access path, locking ─▶ conditions ─▶ assignments ─▶ written, page by page
//!   anything else:                  a query for keys and new values, to its end ─▶ rows locked by key ─▶ written
//! ```
//!
//! A row that the query finds twice is changed once, by whichever came first; so is one that two parts of a statement find.

use std::sync::Arc;

use bytes::Bytes;
use sql_bind::tree::{Columns, EvalContext, Expr, JoinKind, Node, Traits};
use sql_bind::{Binder, Clause};
use sql_catalog::{Command, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_plan::QueryPlan;
use sql_types::row_bytes;
use sqlparser::ast;
use txn::{Isolation, KeyValue, LockStrength};

use super::batching::fetch_row_by_row;
use super::clauses::{Assignments, Changed, Returning, Target, target_name, written};
use super::current_of::CurrentOf;
use super::pending::Pending;
use super::policies::select_if;
use super::row_change::{BATCH_ROWS, Found, RowChange};
use crate::Running;
use crate::codec::{decode_row, row_key_of};
use crate::executor::{Execution, PointRead, Projection, Reader, all_hold, execute};

/// A row that is changed is there as it was, as it becomes, and as it is written.
const COPIES: usize = 3;

/// A planned UPDATE or DELETE.
pub struct ChangePlan {
    /// The table that is changed.
    pub table: Arc<Table>,
    /// Finds the rows. Unless they are read directly, it gives the key's columns, the new values, and what else RETURNING uses.
    pub source: Arc<QueryPlan>,
    /// Where they are read directly: makes the new values of an old row.
    direct: Option<Projection>,
    change: RowChange,
    /// See [`super::batching`].
    pub(super) is_row_by_row: bool,
    current_of: Option<CurrentOf>,
    /// What is returned of each row.
    pub returning: Option<Returning>,
}

/// What both statements say.
struct Clauses<'a> {
    target: &'a ast::TableWithJoins,
    others: &'a [ast::TableWithJoins],
    condition: Option<&'a ast::Expr>,
    assignments: Option<&'a [ast::Assignment]>,
    returning: Option<&'a [ast::SelectItem]>,
}

impl ChangePlan {
    /// Binds and plans an UPDATE.
    pub fn update(update: &ast::Update, binder: &mut Binder<'_>) -> Result<ChangePlan, SqlError> {
        let others = match &update.from {
            Some(ast::UpdateTableFromKind::AfterSet(from) | ast::UpdateTableFromKind::BeforeSet(from)) => &from[..],
            None => &[],
        };
        let (condition, assignments, returning) =
            (update.selection.as_ref(), Some(&*update.assignments), update.returning.as_deref());
        Self::bind(&Clauses { target: &update.table, others, condition, assignments, returning }, binder)
    }

    /// Binds and plans a DELETE.
    pub fn delete(delete: &ast::Delete, binder: &mut Binder<'_>) -> Result<ChangePlan, SqlError> {
        let (ast::FromTable::WithFromKeyword(from) | ast::FromTable::WithoutKeyword(from)) = &delete.from;
        let [target] = &from[..] else { return Err(SqlError::unsupported("DELETE from several tables")) };
        let (others, condition) = (delete.using.as_deref().unwrap_or_default(), delete.selection.as_ref());
        Self::bind(
            &Clauses { target, others, condition, assignments: None, returning: delete.returning.as_deref() },
            binder,
        )
    }

    fn bind(clauses: &Clauses<'_>, binder: &mut Binder<'_>) -> Result<ChangePlan, SqlError> {
        let command = if clauses.assignments.is_some() { Command::Update } else { Command::Delete };
        let (name, alias) = target_name(&clauses.target.relation)?;
        let target = Target::named(&written(name, command, true, binder)?, alias.as_deref(), binder)?;
        let is_view = target.written.named().is_plain_view();
        let others = (!clauses.others.is_empty()).then(|| binder.sources_beside_target(clauses.others)).transpose()?;
        let cursor = clauses.condition.and_then(sql_parser::current_of);
        if is_view && cursor.is_some() {
            return Err(SqlError::unsupported("WHERE CURRENT OF on a view"));
        }
        let conditions = binder.conditions(clauses.condition.filter(|_| cursor.is_none()), Clause::Row("WHERE"))?;
        let (assignments, values) =
            Assignments::bind(clauses.assignments.unwrap_or_default(), &target.written, &target.row.columns, binder)?;
        let returning = Returning::bind(clauses.returning, &target.row, binder)?;
        let mut change = RowChange::bind_checked(&target.written, clauses.assignments.map(|_| assignments), binder)?;
        let inputs: Columns = conditions.iter().chain(&values).flat_map(Expr::columns).collect();
        let used = inputs.iter().chain(returning.iter().flat_map(|returning| &returning.used)).copied().collect();
        let (seen_by, Target { written, rel, row }) = (select_if(target.require_reading(&used)?), target);
        let (table, columns, commands) = (written.table().clone(), row.columns.clone(), [&[command], seen_by].concat());
        let rel = binder.as_writer(&written, |binder| binder.behind_policies(rel, &table, &columns, &commands))?;
        let mut rel = row.shown(rel, inputs);
        if command == Command::Update {
            change.rules.bind_row_checks(&written, command, seen_by, binder)?;
        }
        if let Some(others) = others {
            rel = rel.join(JoinKind::Inner, others, Vec::new());
        }
        let (current_of, on_key) = cursor.map(|cursor| CurrentOf::bind(cursor, &table, &columns, binder)).unzip();
        let rel = rel.filter(conditions).filter(on_key.unwrap_or_default());
        let is_row_by_row =
            change.rules.go_row_by_row() || returning.as_ref().is_some_and(Returning::is_order_sensitive);
        let is_direct = clauses.others.is_empty()
            && !is_view
            && columns[0] == 0
            && !binder.has_steps
            && !binder.is_subject_to_policies(&table)?
            && !is_row_by_row
            && !rel.traits().has(Traits::WAITS | Traits::COSTLY | Traits::VOLATILE)
            && !values.iter().any(|value| value.traits.has(Traits::SUBQUERY | Traits::SEES_WRITES));
        let (outputs, direct) = match is_direct {
            true => (Vec::new(), Some(Projection::new(columns, values, &binder.columns))),
            false => {
                let key = identifying(&table).iter().map(|position| binder.column(columns[*position]));
                let others = returning.iter().flat_map(|returning| &returning.others).map(|id| binder.column(*id));
                (key.chain(values).chain(others).collect(), None)
            }
        };
        let mut source = QueryPlan::for_change(rel, outputs, binder.columns.clone());
        if is_row_by_row {
            fetch_row_by_row(&mut source);
        }
        Ok(ChangePlan { table, source, direct, change, is_row_by_row, current_of, returning })
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.change.rules.triggers.is_some()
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
                positioned = cursor.positioned(running, &self.table)?.map(Box::new);
                let Some(running) = &positioned else {
                    return self.change.rules.end(running, pending).await.map(|()| changed);
                };
                running
            }
        };
        match &self.direct {
            Some(new_values) if let Some(point) = PointRead::of(&self.source) => {
                let stored = point.get(self.change.strength(), running).await?;
                let mut found = Vec::from_iter(stored.map_or(Ok(None), |stored| self.select(stored, running))?);
                self.assign(running, new_values, &mut found).await?;
                self.change(running, found, &mut changed, pending).await?;
            }
            Some(new_values) => Box::pin(self.execute_directly(running, new_values, &mut changed, pending)).await?,
            None => Box::pin(self.execute_by_query(running, &mut changed, pending)).await?,
        }
        self.change.rules.end(running, pending).await?;
        Ok(changed)
    }

    async fn execute_directly(
        &self,
        running: &Running,
        new_values: &Projection,
        changed: &mut Changed,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let (_, rel) = self.source.rel.unfiltered();
        let Node::Scan(scan) = &rel.node else { return Err(SqlError::internal("one table is not read by a scan")) };
        // Below SERIALIZABLE nobody expects to wait for a row that the conditions leave alone, or to keep others from it.
        let locks_all = scan.access.is_point(&self.table) || running.transaction.isolation() == Isolation::Serializable;
        let lock = if locks_all { self.change.strength() } else { LockStrength::None };
        let mut reader = Reader::new(scan, lock, &mut Execution::new(running, &self.source)).await?;
        let key = &self.table.primary_positions;
        // Rows that may move in the index they are read along are all found before the first is moved.
        let stays_put = scan.access.paths.iter().all(|path| path.index.is_none())
            && self.change.assignments.as_ref().is_none_or(|set| {
                !set.touches(key) && key.iter().all(|position| self.table.columns[*position].generated.is_none())
            });
        let (mut found, mut held) = (Vec::new(), running.memory.nothing());
        while !reader.is_done() {
            for stored in reader.next().await? {
                let Some(row) = self.select(stored, running)? else { continue };
                if !stays_put {
                    held.grow(COPIES * (row.key.len() + row_bytes(&row.old)))?;
                }
                found.push(row);
            }
            if stays_put || reader.is_done() {
                for some in found.chunks(BATCH_ROWS).filter(|_| !locks_all) {
                    let keys = some.iter().map(|found| found.key.clone()).collect();
                    running.transaction.get_many(keys, self.change.strength()).await?;
                }
                self.assign(running, new_values, &mut found).await?;
                self.change(running, std::mem::take(&mut found), changed, pending).await?;
            }
        }
        Ok(())
    }

    /// A row that was read directly, if it meets the conditions.
    fn select(&self, KeyValue { key, value }: KeyValue, running: &Running) -> Result<Option<Found>, SqlError> {
        let old = decode_row(&self.table, &value)?;
        let holds = all_hold(self.source.rel.unfiltered().0, &EvalContext { row: &old, ..running.eval_context() })?;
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
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let mut stream = execute(&self.source, running).await?;
        if !self.source.traits.has(Traits::SEES_WRITES) && !running.interleaves_steps() {
            let (mut rows, _held) = stream.keep(&running.memory).await?.into_parts();
            return self.change_by_key(running, &mut rows, changed, pending).await;
        }
        while let Some(mut rows) = stream.next().await? {
            self.change_by_key(running, &mut rows, changed, pending).await?;
        }
        Ok(())
    }

    async fn change_by_key(
        &self,
        running: &Running,
        rows: &mut [Row],
        changed: &mut Changed,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        for rows in rows.chunks_mut(BATCH_ROWS) {
            if self.table.is_plain_view() {
                let width = identifying(&self.table).len();
                let found =
                    |row: &mut Row| Found { key: Bytes::new(), values: row.split_off(width), old: std::mem::take(row) };
                self.change(running, rows.iter_mut().map(found).collect(), changed, pending).await?;
                continue;
            }
            let mut wanted = Vec::new();
            for row in rows {
                let key = row_key_of(&self.table, row.drain(..self.table.primary_positions.len()))?;
                wanted.extend(pending.touch(&key)?.then(|| (key, std::mem::take(row))));
            }
            self.change(running, self.change.lock_found(running, wanted).await?, changed, pending).await?;
        }
        Ok(())
    }

    async fn change(
        &self,
        running: &Running,
        found: Vec<Found>,
        changed: &mut Changed,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let batch_rows = if self.is_row_by_row { 1 } else { found.len() };
        let mut found = found.into_iter();
        while !found.as_slice().is_empty() {
            let batch = found.by_ref().take(batch_rows).collect();
            let (count, returned) = self.change.apply(running, batch, self.returning.is_some(), pending).await?;
            changed.rows += count;
            changed.give(running, self.returning.as_ref(), returned, pending).await?;
        }
        Ok(())
    }
}

/// The positions of the columns by which a query tells of a row that it has found: a table's key, or all that a view's triggers get.
fn identifying(table: &Table) -> &[usize] {
    if table.is_plain_view() { &table.visible_positions } else { &table.primary_positions }
}

//! UPDATE and DELETE.
//!
//! ```text
//!   one table, simple conditions:   access path, locking ─▶ conditions ─▶ assignments ─▶ written, page by page
//!   anything else:                  a query for keys and new values, to its end ─▶ rows locked by key ─▶ written
//! ```
//!
//! A row that the query finds twice is changed once, by whichever came first.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_bind::tree::{EvalContext, Expr, JoinKind, Node, Traits};
use sql_bind::{Binder, Clause};
use sql_catalog::Table;
use sql_context::Row;
use sql_error::SqlError;
use sql_plan::QueryPlan;
use sql_types::{Datum, row_bytes};
use sqlparser::ast;
use txn::{KeyValue, LockStrength};

use super::clauses::{Assignments, Changed, Returning, Target};
use super::rules::Rules;
use super::writer::Writer;
use crate::Running;
use crate::codec::{decode_row, row_key};
use crate::executor::{Execution, Projection, Reader, execute};

/// Rows that are locked by their keys at a time.
const BATCH_ROWS: usize = 1024;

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
    /// None for DELETE.
    update: Option<(Assignments, Rules)>,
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

/// A row that is locked.
struct Found {
    key: Bytes,
    old: Row,
    /// The new values, then what else RETURNING uses.
    values: Row,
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
        let Target { table, mut rel, columns } = Target::bind(clauses.target, binder)?;
        if !clauses.others.is_empty() {
            rel = rel.join(JoinKind::Inner, binder.sources_beside_target(clauses.others)?, Vec::new());
        }
        let rel = rel.filter(binder.conditions(clauses.condition, Clause::Row("WHERE"))?);
        let (assignments, values) =
            Assignments::bind(clauses.assignments.unwrap_or_default(), &table, &columns, binder)?;
        let returning = Returning::bind(clauses.returning, &columns, binder)?;
        let is_direct = clauses.others.is_empty()
            && columns[0] == 0
            && !rel.traits().has(Traits::WAITS | Traits::COSTLY | Traits::VOLATILE)
            && !values.iter().any(|value| value.traits.has(Traits::SUBQUERY));
        let (outputs, direct) = match is_direct {
            true => (Vec::new(), Some(Projection::new(columns, values, &binder.columns))),
            false => {
                let key = table.primary_positions.iter().map(|position| binder.column(columns[*position]));
                let others = returning.iter().flat_map(|returning| &returning.others).map(|id| binder.column(*id));
                (key.chain(values).chain(others).collect(), None)
            }
        };
        let rules = clauses
            .assignments
            .map(|_| Rules::bind(&table, binder.context.catalog, binder.context.session))
            .transpose()?;
        let source = QueryPlan::new(rel, outputs, binder.columns.clone());
        Ok(ChangePlan { table, source, direct, update: rules.map(|rules| (assignments, rules)), returning })
    }

    /// `UPDATE` or `DELETE`.
    pub fn verb(&self) -> &'static str {
        if self.update.is_some() { "UPDATE" } else { "DELETE" }
    }

    /// Changes the rows. After an error the caller takes back what the statement has written.
    pub async fn execute(&self, running: &Running) -> Result<Changed, SqlError> {
        let mut changed = Changed::nothing(running);
        match &self.direct {
            Some(new_values) => self.execute_directly(running, new_values, &mut changed).await?,
            None => Box::pin(self.execute_by_query(running, &mut changed)).await?,
        }
        Ok(changed)
    }

    async fn execute_directly(
        &self,
        running: &Running,
        new_values: &Projection,
        changed: &mut Changed,
    ) -> Result<(), SqlError> {
        let (conditions, rel) = self.source.rel.unfiltered();
        let Node::Scan(scan) = &rel.node else { return Err(SqlError::internal("one table is not read by a scan")) };
        let mut reader = Reader::new(scan, LockStrength::Exclusive, &mut Execution::new(running, &self.source)).await?;
        // Rows that may move in the index they are read along are all found before the first is moved.
        let stays_put = scan.access.paths.iter().all(|path| path.index.is_none())
            && self.update.as_ref().is_none_or(|(set, _)| !set.touches(&self.table.primary_positions));
        let (mut found, mut held) = (Vec::new(), running.memory.nothing());
        while !reader.is_done() {
            for KeyValue { key, value } in reader.next().await? {
                let old = decode_row(&self.table, &value)?;
                if all_hold(conditions, &EvalContext { row: &old, ..running.eval_context() })? {
                    if !stays_put {
                        held.grow(COPIES * (key.len() + row_bytes(&old)))?;
                    }
                    found.push(Found { key, old, values: Vec::new() });
                }
            }
            if stays_put || reader.is_done() {
                if self.update.is_some() {
                    let values =
                        new_values.apply(running, found.iter().map(|found| found.old.clone()).collect()).await?;
                    found.iter_mut().zip(values).for_each(|(found, values)| found.values = values);
                }
                self.change(running, std::mem::take(&mut found), changed).await?;
            }
        }
        Ok(())
    }

    async fn execute_by_query(&self, running: &Running, changed: &mut Changed) -> Result<(), SqlError> {
        let (mut rows, _held) = execute(&self.source, running).await?.keep(&running.memory).await?.into_parts();
        let (positions, mut seen) = (&self.table.primary_positions, BTreeSet::new());
        for rows in rows.chunks_mut(BATCH_ROWS) {
            let (mut wanted, mut whole) = (Vec::new(), vec![Datum::Null; self.table.columns.len()]);
            for row in rows {
                row.drain(..positions.len()).zip(positions).for_each(|(value, position)| whole[*position] = value);
                let key = row_key(&self.table, &whole)?;
                wanted.extend(seen.insert(key.clone()).then(|| (key, std::mem::take(row))));
            }
            if wanted.is_empty() {
                continue;
            }
            let stored = running
                .transaction
                .get_many(wanted.iter().map(|(key, _)| key.clone()).collect(), LockStrength::Exclusive)
                .await?;
            let found = wanted.into_iter().zip(stored).filter_map(|((key, values), stored)| {
                Some(decode_row(&self.table, &stored?).map(|old| Found { key, old, values }))
            });
            self.change(running, found.collect::<Result<_, _>>()?, changed).await?;
        }
        Ok(())
    }

    async fn change(&self, running: &Running, found: Vec<Found>, changed: &mut Changed) -> Result<(), SqlError> {
        let (writer, mut changes, mut returned) = (Writer::new(running, &self.table), Vec::new(), Vec::new());
        changed.rows += found.len() as u64;
        for Found { key, old, values } in found {
            let mut values = values.into_iter();
            let Some((assignments, rules)) = &self.update else {
                writer.delete(&key, &old).await?;
                returned.extend(self.returning.as_ref().map(|_| old.into_iter().chain(values).collect()));
                continue;
            };
            let new = assignments.apply(old.clone(), &mut values);
            rules.verify(&self.table, &EvalContext { row: &new, ..running.eval_context() })?;
            returned.extend(self.returning.as_ref().map(|_| new.iter().cloned().chain(values).collect()));
            changes.push((key, old, new));
        }
        writer.update(&changes).await?;
        changed.give(running, self.returning.as_ref(), returned).await
    }
}

fn all_hold(conditions: &[Expr], context: &EvalContext<'_>) -> Result<bool, SqlError> {
    conditions.iter().try_fold(true, |holds, condition| Ok(holds && condition.eval(context)? == Datum::Bool(true)))
}

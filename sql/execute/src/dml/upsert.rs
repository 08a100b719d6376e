//! INSERT … ON CONFLICT.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_bind::tree::EvalContext;
use sql_bind::{Binder, Clause, name_parts, normalize};
use sql_catalog::Table;
use sql_context::Row;
use sql_context::memory::Hold;
use sql_error::{SqlError, code};
use sql_types::Datum;
use sqlparser::ast;
use txn::LockStrength;

use super::clauses::{Assignments, Target, find_column};
use super::rules::Rules;
use super::writer::Writer;
use crate::Running;
use crate::codec::{decode_row, index_entry, row_key, row_key_of_entry};
use crate::executor::Projection;

pub(super) struct OnConflict {
    table: Arc<Table>,
    /// The unique index that decides; all of them when none is named.
    arbiter: Option<Arbiter>,
    /// None for DO NOTHING.
    update: Option<Update>,
}

/// What to do with the row that is there. The expressions see that one, then the proposed one.
struct Update {
    conditions: Projection,
    values: Projection,
    assignments: Assignments,
}

/// The keys of the rows that a statement with ON CONFLICT has written.
pub(super) struct Touched {
    keys: BTreeSet<Bytes>,
    held: Hold,
}

/// What a key takes besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 64;

impl Touched {
    pub fn new(running: &Running) -> Self {
        Touched { keys: BTreeSet::new(), held: running.memory.nothing() }
    }

    fn note(&mut self, key: Bytes) -> Result<(), SqlError> {
        self.held.grow(KEY_OVERHEAD_BYTES + key.len())?;
        self.keys.insert(key);
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Arbiter {
    Primary,
    Secondary(usize),
}

impl OnConflict {
    pub fn bind(
        conflict: &ast::OnConflict,
        Target { table, columns, .. }: &Target,
        binder: &mut Binder<'_>,
    ) -> Result<Self, SqlError> {
        let arbiter = conflict.conflict_target.as_ref().map(|target| find_arbiter(target, table)).transpose()?;
        let update = match &conflict.action {
            ast::OnConflictAction::DoNothing => None,
            ast::OnConflictAction::DoUpdate(_) if arbiter.is_none() => {
                return Err(SqlError::syntax(
                    "ON CONFLICT DO UPDATE requires inference specification or constraint name",
                ));
            }
            ast::OnConflictAction::DoUpdate(update) => {
                let both = [columns.clone(), Target::named(table, Some("excluded"), binder)?.columns].concat();
                let (assignments, values) = Assignments::bind(&update.assignments, table, columns, binder)?;
                let conditions = binder.conditions(update.selection.as_ref(), Clause::Row("WHERE"))?;
                let [conditions, values] =
                    [conditions, values].map(|exprs| Projection::new(both.clone(), exprs, &binder.columns));
                Some(Update { conditions, values, assignments })
            }
        };
        Ok(OnConflict { table: table.clone(), arbiter, update })
    }

    /// Inserts a row, or does what the clause says. Returns the row as written; none when nothing was.
    pub async fn upsert(
        &self,
        running: &Running,
        rules: &Rules,
        row: Row,
        touched: &mut Touched,
    ) -> Result<Option<Row>, SqlError> {
        let writer = Writer::new(running, &self.table);
        let Some((old_key, old)) = self.find_conflict(running, &row).await? else {
            touched.note(row_key(&self.table, &row)?)?;
            writer.insert(std::slice::from_ref(&row)).await?;
            return Ok(Some(row));
        };
        let Some(Update { conditions, values, assignments }) = &self.update else { return Ok(None) };
        if touched.keys.contains(&old_key) {
            return Err(SqlError::new(
                code::CARDINALITY_VIOLATION,
                "ON CONFLICT DO UPDATE command cannot affect row a second time",
            )
            .hint(
                "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.",
            ));
        }
        let both: Row = old.iter().cloned().chain(row).collect();
        if conditions
            .apply(running, vec![both.clone()])
            .await?
            .iter()
            .flatten()
            .any(|holds| *holds != Datum::Bool(true))
        {
            return Ok(None);
        }
        let new = assignments.apply(old.clone(), &mut values.apply(running, vec![both]).await?.into_iter().flatten());
        rules.verify(&self.table, &EvalContext { row: &new, ..running.eval_context() })?;
        touched.note(row_key(&self.table, &new)?)?;
        let change = [(old_key, old, new)];
        writer.update(&change).await?;
        let [(_, _, new)] = change;
        Ok(Some(new))
    }

    /// The row that stands in the way of a new one, as far as ON CONFLICT cares.
    async fn find_conflict(&self, running: &Running, row: &[Datum]) -> Result<Option<(Bytes, Row)>, SqlError> {
        let lock = if self.update.is_some() { LockStrength::Exclusive } else { LockStrength::None };
        let transaction = &running.transaction;
        let looks_at = |arbiter| self.arbiter.is_none_or(|wanted| wanted == arbiter);
        if looks_at(Arbiter::Primary) {
            let key = row_key(&self.table, row)?;
            if let Some(value) = transaction.get(key.clone(), lock).await? {
                return Ok(Some((key, decode_row(&self.table, &value)?)));
            }
        }
        for (at, index) in self.table.indexes.iter().enumerate().filter(|(_, index)| index.unique) {
            if !looks_at(Arbiter::Secondary(at)) {
                continue;
            }
            let (key, _, exclusive) = index_entry(&self.table, index, row)?;
            if !exclusive {
                continue;
            }
            if let Some(entry) = transaction.get(key, lock).await? {
                let key = row_key_of_entry(&self.table, &entry);
                let value = transaction.get(key.clone(), lock).await?.ok_or_else(|| {
                    SqlError::internal(format!("index \"{}\" has an entry without a row", index.name))
                })?;
                return Ok(Some((key, decode_row(&self.table, &value)?)));
            }
        }
        Ok(None)
    }
}

fn find_arbiter(target: &ast::ConflictTarget, table: &Table) -> Result<Arbiter, SqlError> {
    let candidates = table
        .primary_key()
        .map(|index| (Arbiter::Primary, index))
        .into_iter()
        .chain(table.indexes.iter().enumerate().map(|(at, index)| (Arbiter::Secondary(at), index)));
    match target {
        ast::ConflictTarget::Columns(columns) => {
            let mut wanted =
                columns.iter().map(|column| find_column(table, &normalize(column))).collect::<Result<Vec<_>, _>>()?;
            wanted.sort_unstable();
            candidates
                .filter(|(_, index)| index.unique)
                .find(|(_, index)| {
                    let mut positions = table.index_positions(index);
                    positions.sort_unstable();
                    positions == wanted
                })
                .map(|(arbiter, _)| arbiter)
                .ok_or_else(|| {
                    SqlError::new(
                        code::INVALID_COLUMN_REFERENCE,
                        "there is no unique or exclusion constraint matching the ON CONFLICT specification",
                    )
                })
        }
        ast::ConflictTarget::OnConstraint(name) => {
            let name = name_parts(name)?.pop().unwrap_or_default();
            candidates
                .filter(|(_, index)| index.unique)
                .find(|(_, index)| index.name == name)
                .map(|(arbiter, _)| arbiter)
                .ok_or_else(|| {
                    SqlError::new(
                        code::UNDEFINED_OBJECT,
                        format!("constraint \"{name}\" for table \"{}\" does not exist", table.name),
                    )
                })
        }
    }
}

//! INSERT … ON CONFLICT.

use std::sync::Arc;

use bytes::Bytes;
use sql_bind::tree::{Columns, Expr, Node};
use sql_bind::{Binder, Clause, name_parts, normalize};
use sql_catalog::{Command, IndexDescriptor, Privileges, Table};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_parser::Inference;
use sql_types::Datum;
use sqlparser::ast;
use txn::{LockStrength, Transaction};

use super::clauses::{Assignments, Target, find_column};
use super::foreign_key::missing_references;
use super::pending::Pending;
use super::policies::RowCheck;
use super::prefetch::Prefetched;
use super::row_change::{Found, RowChange};
use super::rules::Rules;
use super::writer::Writer;
use crate::Running;
use crate::codec::{decode_row, index_entry, row_key, row_key_of_entry};
use crate::executor::{Projection, has_effects};

pub(super) struct OnConflict {
    table: Arc<Table>,
    /// The OIDs of the unique indexes that decide.
    arbiters: Vec<u32>,
    /// It reads columns of the table.
    pub reads: bool,
    /// None for DO NOTHING.
    update: Option<Update>,
}

/// What to do with the row that is there. The expressions see that one, then the proposed one.
struct Update {
    conditions: Projection,
    values: Projection,
    change: RowChange,
    /// What the policies demand of the row that is there.
    policies: Option<RowCheck>,
}

impl OnConflict {
    pub fn bind(
        conflict: &ast::OnConflict,
        inference: Option<&Inference>,
        target @ Target { written, row, .. }: &Target,
        binder: &mut Binder<'_>,
    ) -> Result<Self, SqlError> {
        let (table, columns) = (written.table(), &row.columns);
        let mut used = Columns::new();
        let named = conflict.conflict_target.as_ref();
        let has_legacy_index = table.columns.iter().any(|column| column.is_virtual() && !column.applies_collations);
        let arbiters = match find_arbiters(named, inference, target, &mut used, binder) {
            Err(_) if has_legacy_index => {
                binder.as_legacy_index(|binder| find_arbiters(named, inference, target, &mut used, binder))?
            }
            found => found?,
        };
        if let Some(index) = arbiters.iter().find(|index| index.is_checked_afterwards()) {
            let message =
                "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
            return Err(match index.deferrability.is_immediate() {
                true => SqlError::unsupported("ON CONFLICT with an exclusion constraint"),
                false => SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message),
            });
        }
        let named = arbiters
            .iter()
            .filter(|_| conflict.conflict_target.is_some())
            .flat_map(|index| table.index_positions(index));
        used.extend(named.filter(|at| !table.columns[*at].hidden).map(|at| columns[at]));
        let update = match &conflict.action {
            ast::OnConflictAction::DoNothing => None,
            ast::OnConflictAction::DoUpdate(_) if conflict.conflict_target.is_none() => {
                return Err(SqlError::syntax(
                    "ON CONFLICT DO UPDATE requires inference specification or constraint name",
                ));
            }
            ast::OnConflictAction::DoUpdate(update) => {
                let excluded = Target::named(written, Some("excluded"), binder)?;
                let (assignments, values) = Assignments::bind(&update.assignments, written, columns, binder)?;
                let conditions = binder.conditions(update.selection.as_ref(), Clause::Row("WHERE"))?;
                used.extend(conditions.iter().chain(&values).flat_map(Expr::columns));
                excluded.require_reading(&used)?;
                let excluded = excluded.row;
                let mut change = RowChange::bind_checked(written, Some(assignments), binder)?;
                change.rules.bind_row_checks(written, Command::Update, &[Command::Select], binder)?;
                let policies = RowCheck::of_policies(written, None, &[Command::Update, Command::Select], binder)?;
                let computed = [row, &excluded].map(|row| row.computed_for(used.clone())).concat();
                let [conditions, values] = [conditions, values].map(|exprs| {
                    let both = [&columns[..], &excluded.columns].concat();
                    Projection::behind(both, computed.clone(), exprs, &binder.columns)
                });
                Some(Update { conditions, values, change, policies })
            }
        };
        let (arbiters, reads) = (arbiters.iter().map(|index| index.id).collect(), target.require_reading(&used)?);
        Ok(OnConflict { table: table.clone(), arbiters, reads, update })
    }

    pub fn is_order_sensitive(&self) -> bool {
        self.update.as_ref().is_some_and(|Update { conditions, values, change, policies }| {
            has_effects(conditions.plan())
                || has_effects(values.plan())
                || change.rules.go_row_by_row()
                || policies.as_ref().is_some_and(RowCheck::is_order_sensitive)
        })
    }

    pub fn rules_of_update(&self) -> Option<&Rules> {
        self.update.as_ref().map(|update| &update.change.rules)
    }

    /// Inserts each row, or does what the clause says. Returns those that were written, as they were.
    pub async fn upsert_all(
        &self,
        running: &Running,
        rules: &Rules,
        rows: Vec<Row>,
        pending: &mut Pending,
    ) -> Result<Vec<Row>, SqlError> {
        // A routine may write between two rows.
        if running.routines.is_none() {
            pending.prefetched = Some(self.prefetch(&running.transaction, &rows).await?);
        }
        let mut written = Vec::with_capacity(rows.len());
        for row in rows {
            written.extend(self.upsert(running, rules, row, pending).await?);
        }
        if let Some(prefetched) = pending.prefetched.take() {
            for (_, subject, key) in missing_references(running, &self.table, prefetched.references).await? {
                pending.check_later(subject, key)?;
            }
        }
        Ok(written)
    }

    async fn upsert(
        &self,
        running: &Running,
        rules: &Rules,
        row: Row,
        pending: &mut Pending,
    ) -> Result<Option<Row>, SqlError> {
        let Some((old_key, old)) = self.find_conflict(running, &row, pending).await? else {
            pending.touch(&row_key(&self.table, &row)?)?;
            Writer::new(running, rules, pending).insert(std::slice::from_ref(&row)).await?;
            return Ok(Some(row));
        };
        let Some(Update { conditions, values, change, policies }) = &self.update else { return Ok(None) };
        refuse_second_change(&old_key, pending)?;
        if let Some(policies) = policies {
            policies.verify(running, &old).await?;
        }
        let both: Row = old.iter().cloned().chain(row).collect();
        if conditions
            .apply(running, vec![both.clone()])
            .await?
            .iter()
            .flatten()
            .any(|holds| *holds != Datum::Bool(true))
        {
            if running.is_one_of_several {
                pending.skip(&old_key, change.strength())?;
            }
            return Ok(None);
        }
        let found = Found { key: old_key, old, values: values.apply(running, vec![both]).await?.concat() };
        // A WITH query that the expressions read may have changed the row meanwhile.
        refuse_second_change(&found.key, pending)?;
        let Some(new) = change.apply(running, vec![found], true, pending).await?.1.pop() else { return Ok(None) };
        pending.touch(&row_key(&self.table, &new)?).map(|_| Some(new))
    }

    /// Of the row that is there.
    fn lock(&self) -> LockStrength {
        if self.update.is_some() { LockStrength::NoKeyUpdate } else { LockStrength::None }
    }

    /// The key that no other row may have in an index.
    fn unique_key(&self, index: &IndexDescriptor, row: &[Datum]) -> Result<Option<Bytes>, SqlError> {
        match index.id == self.table.primary.id {
            true => row_key(&self.table, row).map(Some),
            false => {
                Ok(index_entry(&self.table, index, row)?.filter(|entry| entry.is_exclusive).map(|entry| entry.key))
            }
        }
    }

    fn unique_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        self.table.primary_key().into_iter().chain(&self.table.indexes).filter(|index| index.unique)
    }

    /// Reads what the rows will ask for unless they conflict with each other. One that has no valid key fails in its turn.
    async fn prefetch(&self, transaction: &Transaction, rows: &[Row]) -> Result<Prefetched, SqlError> {
        let (mut prefetched, mut new) = (Prefetched::default(), Vec::from_iter(rows));
        let key_in = |index: &IndexDescriptor, row: &Row| self.unique_key(index, row).ok().flatten();
        for index in self.unique_indexes().filter(|index| self.arbiters.contains(&index.id)) {
            prefetched
                .fetch(transaction, new.iter().filter_map(|row| key_in(index, row)).collect(), self.lock())
                .await?;
            let mut found = Vec::new();
            new.retain(|row| {
                let entry = key_in(index, row).and_then(|key| prefetched.get(&key, self.lock())?.as_ref());
                found.extend(
                    entry
                        .filter(|_| index.id != self.table.primary.id)
                        .map(|entry| row_key_of_entry(&self.table, entry)),
                );
                entry.is_none()
            });
            prefetched.fetch(transaction, found, self.lock()).await?;
        }
        let claimed = self.unique_indexes().flat_map(|index| new.iter().filter_map(|row| key_in(index, row))).collect();
        prefetched.fetch(transaction, claimed, transaction.lock_for_insert()).await.map(|()| prefetched)
    }

    async fn get(&self, running: &Running, key: &Bytes, pending: &Pending) -> Result<Option<Bytes>, SqlError> {
        match pending.prefetched.as_ref().and_then(|prefetched| prefetched.get(key, self.lock())) {
            Some(known) => Ok(known.clone()),
            None => Ok(running.transaction.get(key.clone(), self.lock()).await?),
        }
    }

    /// The row that stands in the way of a new one, as far as ON CONFLICT cares.
    async fn find_conflict(
        &self,
        running: &Running,
        row: &[Datum],
        pending: &Pending,
    ) -> Result<Option<(Bytes, Row)>, SqlError> {
        for index in self.unique_indexes().filter(|index| self.arbiters.contains(&index.id)) {
            let Some(mut key) = self.unique_key(index, row)? else { continue };
            let Some(mut value) = self.get(running, &key, pending).await? else { continue };
            if index.id != self.table.primary.id {
                key = row_key_of_entry(&self.table, &value);
                value = self.get(running, &key, pending).await?.ok_or_else(|| {
                    SqlError::internal(format!("index \"{}\" has an entry without a row", index.name))
                })?;
            }
            return Ok(Some((key, decode_row(&self.table, &value)?)));
        }
        Ok(None)
    }
}

fn refuse_second_change(key: &Bytes, pending: &Pending) -> Result<(), SqlError> {
    if !pending.is_touched(key) {
        return Ok(());
    }
    Err(SqlError::new(code::CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time")
        .hint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values."))
}

/// The indexes that a clause names or describes; all that can be violated if it does neither. Adds the columns
/// of the description to `used`.
fn find_arbiters<'t>(
    written: Option<&ast::ConflictTarget>,
    inference: Option<&Inference>,
    Target { written: relation, rel, row }: &'t Target,
    used: &mut Columns,
    binder: &mut Binder<'_>,
) -> Result<Vec<&'t IndexDescriptor>, SqlError> {
    let table = relation.table();
    let candidates = table.primary_key().into_iter().chain(&table.indexes);
    let mut candidates = candidates.filter(|index| index.unique || index.exclusion.is_some());
    let names = match written {
        None => return Ok(candidates.collect()),
        Some(ast::ConflictTarget::Columns(names)) => names,
        Some(ast::ConflictTarget::OnConstraint(name)) => {
            let name = name_parts(name)?.pop().unwrap_or_default();
            let message = format!("constraint \"{name}\" for table \"{}\" does not exist", table.name);
            let found = candidates.find(|index| index.name == name);
            return found.map(|index| vec![index]).ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, message));
        }
    };
    if relation.named().is_plain_view()
        && inference.is_some_and(|inference| inference.predicate.is_some() || !inference.expressions.is_empty())
    {
        return Err(SqlError::unsupported("ON CONFLICT with an expression or a predicate on a view"));
    }
    let position = |name| relation.position(find_column(relation.named(), &normalize(name))?, Privileges::SELECT);
    let named = names.iter().map(|name| Ok(binder.column(row.columns[position(name)?])));
    let mut elements = named.collect::<Result<Vec<Expr>, SqlError>>()?;
    for expr in inference.iter().flat_map(|inference| &inference.expressions) {
        elements.push(binder.in_clause(Clause::Plain("index expression"), |binder| binder.bind_resolved(expr))?);
    }
    let predicate = inference.and_then(|inference| inference.predicate.as_ref());
    let predicate = binder.conditions(predicate, Clause::Plain("index predicate"))?;
    used.extend(elements.iter().chain(&predicate).flat_map(Expr::columns));
    let Node::Scan(scan) = &rel.node else { return Err(SqlError::internal("a table is not read by a scan")) };
    let fits = |index: &&IndexDescriptor| {
        let is_among = |expr: &Expr| index.columns.iter().any(|part| scan.is_column(part.column_id, expr));
        index.unique
            && elements.iter().all(is_among)
            && index.columns.iter().all(|part| elements.iter().any(|expr| scan.is_column(part.column_id, expr)))
            && scan.is_covered(index, &predicate.iter().collect::<Vec<_>>())
    };
    let message = "there is no unique or exclusion constraint matching the ON CONFLICT specification";
    let found = Some(candidates.filter(fits).collect::<Vec<_>>()).filter(|found| !found.is_empty());
    found.ok_or_else(|| SqlError::new(code::INVALID_COLUMN_REFERENCE, message))
}

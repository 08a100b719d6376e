//! The parts of a historical read's access rules that are evaluated at the present time too.
//!
//! ```text
//!   scan ─▶ its policies, then ─▶ barrier ─▶ its policies, now ─▶ barrier ─▶ the statement's own conditions
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use sql_catalog::{Command, Table, ViewDefinition};
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::Binder;
use super::item::Item;
use crate::errors::Result;
use crate::expressions::relation_read::RelationRead;
use crate::tree::{ColumnId, Effect, Expr, Node, Op, Rel, Traits};

impl Binder<'_> {
    /// The condition under which a role may read a row like this one, and the columns that stand for the row.
    pub fn read_policy(&mut self, table: &Arc<Table>, role: u32, row: &[Datum]) -> Result<(Vec<ColumnId>, Expr)> {
        self.exprs.rights.roles = self.context.catalog.enabled_roles(role, self.context.session.database_id);

        let mut columns = self.row_of(table);
        for locator in row.iter().skip(columns.len()) {
            columns.push(self.new_column(locator.natural_type().unwrap_or(PgType::Oid)));
        }
        let condition = self.policies(table, &columns, Command::Select, false)?;
        Ok((columns, condition))
    }

    /// All rows and columns of a view, whatever the privileges on the view itself.
    pub fn whole_view(&mut self, table: &Arc<Table>) -> Result<(Rel, Vec<Expr>)> {
        let view = table.view.as_ref().ok_or_else(|| SqlError::internal("the relation is not a view"))?;
        let (rel, item) = self.expand_view(table, view, None)?;
        Ok((rel, item.columns.iter().map(|column| column.expr.clone()).collect()))
    }

    /// The rows that a relation shows a role, with the columns of these IDs.
    pub fn rows_for(&mut self, role: u32, table: u32, is_only: bool, columns: &[u32]) -> Result<(Rel, Vec<Expr>)> {
        let catalog = self.context.catalog;
        let table = catalog.table(table).ok_or_else(|| SqlError::denied("the relation was dropped"))?;
        self.exprs.rights.roles = catalog.enabled_roles(role, self.context.session.database_id);
        let (rel, item) = self.read(table, is_only, None)?;

        let mut outputs = Vec::new();
        for id in columns {
            let name = table.column_by_id(*id).map(|column| &column.name);
            let found = item.columns.iter().chain(&item.hidden).find(|output| Some(&output.name) == name);
            outputs.push(found.ok_or_else(|| SqlError::denied("a column was dropped"))?.expr.clone());
        }
        Ok((rel, outputs))
    }

    /// Adds to [`Binder::past_reads`]. Those from `first_nested` on belong to the relation's query or policies.
    pub(super) fn record_past_read(&mut self, table: &Arc<Table>, is_only: bool, item: &Item, first_nested: usize) {
        if !self.context.catalog.has_later_privileges || self.is_unchecked() {
            return;
        }

        let read = Arc::new(RelationRead {
            table: table.clone(),
            is_only,
            role: self.exprs.rights.roles.id,
            is_direct: self.exprs.rights.checks_names,
            nested: self.past_reads[first_nested..].to_vec(),
            is_used: table.columns.iter().map(|_| AtomicBool::new(false)).collect(),
        });
        for id in item.columns.iter().chain(&item.hidden).filter_map(|column| column.expr.as_column()) {
            self.exprs.columns[id].past_read = Some(read.clone());
        }
        self.past_reads.push(read);
    }

    /// The error for a current policy that reads a table or column which the catalog of a historical read lacks.
    pub(super) fn deny_newer_policy(&self, table: &Table, condition: &ViewDefinition) -> Option<SqlError> {
        let is_newer = condition.reads.iter().any(|read| {
            let past = self.context.catalog.table(read.table);
            past.is_none_or(|past| read.columns.iter().any(|id| past.column_by_id(*id).is_none()))
        });
        is_newer.then(|| {
            SqlError::denied(format!("permission denied to read table {} as of that time", table.name))
                .detail("Its policies use tables or columns that were added since.")
        })
    }

    pub(super) fn behind_rechecked_policies(
        &mut self,
        rel: Rel,
        table: &Arc<Table>,
        columns: &[ColumnId],
    ) -> Result<Rel> {
        // A role could use a policy of its own to reveal what another role's routine returned in the past.
        let is_foreign = !self.context.catalog.enabled_in(self.context.session).has(table.owner);
        let outer = std::mem::replace(&mut self.exprs.rights.is_rechecked, is_foreign);
        let condition = self.policies(table, columns, Command::Select, false);
        self.exprs.rights.is_rechecked = outer;
        let condition = condition?;

        let mut used = BTreeSet::new();
        condition.for_each_column(|id| _ = used.insert(id));
        let may_read_tables = condition.traits.has(Traits::WAITS);
        let rel = rel.filter(vec![condition]).then(Node::Barrier);
        if !may_read_tables {
            return Ok(rel);
        }

        // The second test relies on the first having run. Depending on some column keeps it above the barrier.
        let mut args = vec![self.column(columns[table.primary_positions.first().copied().unwrap_or(0)])];
        args.extend([table.id, self.exprs.rights.roles.id].map(|id| Expr::constant(Datum::Oid(id), PgType::Oid)));
        args.extend(columns.iter().map(|id| match used.contains(id) {
            true => self.column(*id),
            false => Expr::constant(Datum::Null, PgType::Bool),
        }));

        self.exprs.calls_routines = true;
        Ok(rel.filter(vec![Expr::new(Op::Effect(Effect::CurrentPolicy), args, PgType::Bool)]).then(Node::Barrier))
    }
}

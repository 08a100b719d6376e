//! Binds the expressions of a table that can have statistics: for ANALYZE, and for the planner to recognize them.

use std::sync::Arc;

use sql_catalog::definition::{Reference, StoredDefinition};
use sql_catalog::{ExpressionId, Table, TableStatistics};
use sql_functions::FunctionContext;

use super::Binder;
use super::item::Item;
use crate::errors::Result;
use crate::tree::Expr;

impl Binder<'_> {
    /// The keys of B-tree indexes and the expressions of statistics objects, unless they call users' functions.
    /// REQUIRES: the binder has no columns yet, so that the ID of a column is its position.
    pub fn analyzed_expressions(&mut self, table: &Arc<Table>) -> Result<Vec<(ExpressionId, Expr)>> {
        let columns = self.row_of(table);
        let item = self.item_of(table, &columns);

        let is_key = |id: u32| {
            let indexes = table.indexes.iter().filter(|index| index.kind().has_value_keys());
            indexes.flat_map(|index| &index.columns).any(|part| part.column_id == id)
        };
        let mut bound = Vec::new();
        for column in table.columns.iter().filter(|column| column.is_virtual() && is_key(column.id)) {
            if column.generated.as_ref().is_some_and(is_built_in) {
                let value = self.virtual_column(table, &item, column, self.context.session, false)?;
                bound.push((ExpressionId::Indexed(column.id), value));
            }
        }

        bound.extend(self.object_expressions(table, item, |_, stored| is_built_in(stored))?);
        Ok(bound)
    }

    /// The value of a stored or an indexed column, without binding the table's other expressions.
    /// REQUIRES: as [`Binder::analyzed_expressions`].
    pub fn indexed_value(&mut self, table: &Arc<Table>, position: usize) -> Result<Expr> {
        let (columns, column) = (self.row_of(table), &table.columns[position]);
        if !column.is_virtual() {
            return Ok(Expr::column(position, column.full_type()));
        }

        let item = self.item_of(table, &columns);
        self.virtual_column(table, &item, column, &self.context.session.in_default_style(), false)
    }

    /// The expressions of statistics objects that have been analyzed, over the columns of an item.
    pub(super) fn expressions_with_statistics(
        &mut self,
        table: &Arc<Table>,
        item: &Item,
        statistics: Option<&TableStatistics>,
    ) -> Result<Vec<(ExpressionId, Expr)>> {
        match statistics.filter(|statistics| statistics.has_expressions()) {
            Some(statistics) => {
                self.object_expressions(table, item.clone(), |id, _| statistics.expression(id).is_some())
            }
            None => Ok(Vec::new()),
        }
    }

    fn object_expressions(
        &mut self,
        table: &Arc<Table>,
        mut item: Item,
        is_wanted: impl Fn(ExpressionId, &StoredDefinition) -> bool,
    ) -> Result<Vec<(ExpressionId, Expr)>> {
        let session = self.context.session.in_default_style();
        let context = FunctionContext { session: &session, ..self.context };
        let mut binder = Binder::new(context, "", &[]).for_stored_text().without_function_checks();
        binder.exprs.columns = std::mem::take(&mut self.exprs.columns);

        let bound = binder.inline_generated(table, &mut item).and_then(|()| {
            binder.add_owner(table, &table.name, item);
            let all = table.statistics.iter().flat_map(|object| object.expression_ids().zip(&object.expressions));
            let wanted = all.filter(|(id, stored)| is_wanted(*id, stored));
            wanted.map(|(id, stored)| Ok((id, binder.stored_resolved(stored)?))).collect()
        });
        self.exprs.columns = binder.exprs.columns;
        bound
    }
}

fn is_built_in(stored: &StoredDefinition) -> bool {
    let is_routine = |reference: Reference| matches!(reference, Reference::Routine(_));
    stored.resolved().is_some_and(|tree| !tree.references().into_iter().any(is_routine))
}

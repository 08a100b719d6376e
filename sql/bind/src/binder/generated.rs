//! VIRTUAL generated columns. Rows have NULL in their places, so every name of such a column leads to its expression.
//!
//! As in PostgreSQL, the expression is that of the named table, also for the rows of its descendants.

use std::sync::Arc;

use sql_catalog::{ColumnDescriptor, Table};

use super::Binder;
use super::item::Item;
use crate::errors::Result;
use crate::tree::{ColumnId, Expr};

impl Binder<'_> {
    /// Points a table's item to new columns, and returns their values. They stand for the table's columns in privilege
    /// checks, grouping and outer joins.
    pub(super) fn compute_generated(&mut self, table: &Arc<Table>, item: &mut Item) -> Result<Vec<(ColumnId, Expr)>> {
        let mut computed = Vec::new();
        for (place, value) in self.generated_values(table, item)? {
            let stored = item.columns[place].expr.as_column().expect("the item is a plain row of its table");
            let id = self.exprs.columns.len();
            self.exprs.columns.push(self.exprs.columns[stored].clone());
            item.columns[place].expr = self.column(id);
            computed.push((id, value));
        }
        Ok(computed)
    }

    /// Puts the expressions themselves into the item, for the table's own definitions, which are evaluated over one row.
    pub(super) fn inline_generated(&mut self, table: &Arc<Table>, item: &mut Item) -> Result<()> {
        let values = self.generated_values(table, item)?;
        if !values.is_empty() {
            item.column_ids = self.column_ids(item);
        }
        values.into_iter().for_each(|(place, value)| item.columns[place].expr = value);
        Ok(())
    }

    /// The value of each VIRTUAL column, by its place in the item. A definition that is being resolved names the column.
    fn generated_values(&mut self, table: &Arc<Table>, item: &Item) -> Result<Vec<(usize, Expr)>> {
        let mut values = Vec::new();
        for (place, position) in table.visible_positions.iter().enumerate().take(item.columns.len()) {
            let column = &table.columns[*position];
            if !self.exprs.is_defining && column.read_expression().is_some() {
                values.push((place, self.generated_value(table, column, item)?));
            }
        }
        Ok(values)
    }

    fn generated_value(&mut self, table: &Arc<Table>, column: &ColumnDescriptor, item: &Item) -> Result<Expr> {
        let stored = column.read_expression().expect("the column is VIRTUAL");
        let mut binder = Binder::new(self.context, "", &[]).for_stored_text().without_function_checks();
        binder.exprs.columns = std::mem::take(&mut self.exprs.columns);
        binder.add_owner(table, &table.name, item.clone());

        let value = binder.stored_assigned(stored, column);
        self.exprs.columns = binder.exprs.columns;
        value.map(|value| Expr { ty: column.full_type(), ..value })
    }
}

//! Binds stored definitions where they are used.

use std::sync::Arc;

use sql_catalog::definition::{Root, StoredDefinition};
use sql_catalog::{ColumnDescriptor, Table};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sqlparser::ast;

use super::expansion::Expander;
use super::scope::Item;
use super::{Binder, Result};
use crate::tree::Expr;

impl Binder<'_> {
    /// Binds a stored expression. Its table, if it has one, must be the first item of the current scope.
    pub fn stored(&mut self, stored: &StoredDefinition) -> Result<Expr> {
        self.with_stored(stored, Self::bind)
    }

    /// The same, where an untyped literal is text.
    pub fn stored_resolved(&mut self, stored: &StoredDefinition) -> Result<Expr> {
        self.with_stored(stored, Self::bind_resolved)
    }

    /// The same for the condition of a construct, such as `CHECK`.
    pub fn stored_condition(&mut self, stored: &StoredDefinition, construct: &str) -> Result<Expr> {
        self.with_stored(stored, |binder, expr| binder.condition(expr, construct))
    }

    /// The same for a value to be stored in a column.
    pub fn stored_assigned(&mut self, stored: &StoredDefinition, column: &ColumnDescriptor) -> Result<Expr> {
        self.with_stored(stored, |binder, expr| binder.bind_assigned(expr, column))
    }

    fn with_stored(
        &mut self,
        stored: &StoredDefinition,
        bind: impl FnOnce(&mut Self, &ast::Expr) -> Result<Expr>,
    ) -> Result<Expr> {
        let definition = match stored {
            StoredDefinition::Resolved(definition) => definition,
            StoredDefinition::Legacy(text) => return bind(self, &parse_expression(text)?),
        };
        let Root::Expression(root) = definition.root else {
            return Err(SqlError::internal("expected a stored expression, found a query"));
        };

        let expr = Expander::new(definition).expression(root);
        self.with_pins(definition, |binder| bind(binder, &expr))
    }

    /// The index expressions and predicates of a table by column ID, over the columns of this item.
    pub(super) fn virtual_columns(&mut self, table: &Table, item: &Item) -> Result<Arc<[(u32, Expr)]>> {
        let context = FunctionContext { session: &self.context.session.in_default_style(), ..self.context };

        let mut expressions = Vec::new();
        for column in table.columns.iter().filter(|column| column.is_virtual()) {
            let Some(stored) = &column.generated else { continue };
            let mut binder = Binder::new(context, "", &[]).for_stored_text();
            binder.applies_collations = column.applies_collations;
            binder.columns = std::mem::take(&mut self.columns);
            binder.scope().items.push(Item { name: Some(table.name.clone()), ..item.clone() });

            let bound = binder.stored_resolved(stored);
            self.columns = binder.columns;
            expressions.push((column.id, bound?));
        }
        Ok(expressions.into())
    }
}

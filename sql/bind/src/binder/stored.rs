//! Binds stored definitions where they are used.

use std::sync::Arc;

use sql_catalog::definition::{Root, StoredDefinition};
use sql_catalog::{ColumnDescriptor, Table};
use sql_context::SessionView;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sql_types::PgType;
use sqlparser::ast;

use super::expansion::Expander;
use super::index_functions::{attach_settings, resolves_alike, stored_view};
use super::scope::Item;
use super::volatility::{any_part, converts_interval, depends_on_session, depends_on_time_zone};
use super::{Binder, Result};
use crate::tree::{ColumnId, Expr, Scan, Traits};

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
    ///
    /// One that calls user functions appears with and without inlining, since a query may have either form. It is
    /// omitted if it would mean something else in this session, so that queries do not use its index.
    pub(super) fn virtual_columns(&mut self, table: &Table, item: &Item) -> Result<Arc<[(u32, Expr)]>> {
        let session = self.context.session;

        let mut expressions = Vec::new();
        for column in table.columns.iter().filter(|column| column.is_virtual() && !table.is_of_invalid_index(column)) {
            if column.function_settings.is_empty() {
                let writers = session.in_default_style();
                let value = self.virtual_column(table, item, column, &writers, true)?;
                let is_same_style =
                    writers.types.style.intervals == session.types.style.intervals && !self.changes_settings;
                if is_same_style || !any_part(&value, converts_interval) {
                    expressions.push((column.id, value));
                }
                continue;
            }

            let view = stored_view(self.context, column)?;
            let inlined = self.virtual_column(table, item, column, &view, true)?;
            let is_same_zone = view.settings.changed("TimeZone") == session.settings.changed("TimeZone");
            if resolves_alike(self.context, column) && (is_same_zone || !any_part(&inlined, depends_on_time_zone)) {
                expressions.push((column.id, inlined));
                expressions.push((column.id, self.virtual_column(table, item, column, &view, false)?));
            }
        }
        Ok(expressions.into())
    }

    /// A scan with the index expressions that this session must not search too. ON CONFLICT can name those.
    pub(crate) fn with_unsearchable_columns(&mut self, scan: &Scan) -> Result<Scan> {
        let (table, session) = (&scan.table, self.context.session);
        let mut expressions = scan.virtual_columns.to_vec();
        for column in table.columns.iter().filter(|column| column.is_virtual()) {
            if scan.virtual_column(column.id).next().is_none() && !table.is_of_invalid_index(column) {
                let item = self.item_of(table, &Vec::from_iter(scan.first..scan.first + table.columns.len()));
                expressions
                    .push((column.id, self.virtual_column(table, &item, column, &session.in_default_style(), true)?));
            }
        }
        Ok(Scan { virtual_columns: expressions.into(), ..scan.clone() })
    }

    /// See [`Scan::generated_region`]. The item's columns are numbered from `first`.
    pub(super) fn generated_region(&mut self, table: &Table, item: &Item, first: ColumnId) -> Result<Option<Expr>> {
        // A user function may have been replaced since a row was written.
        let is_built_in =
            |column: &&ColumnDescriptor| column.generated.is_some() && column.called_functions().next().is_none();
        let Some(column) = table.region_column().filter(is_built_in) else { return Ok(None) };

        let session = self.context.session;
        let value = self.virtual_column(table, item, column, &session.in_default_style(), false)?;
        let is_exact = |id: ColumnId| table.columns.get(id - first).is_some_and(|input| has_one_form(input.ty));
        Ok((!value.traits.has(Traits::WAITS | Traits::VOLATILE) && !value.uses(|id| !is_exact(id))).then_some(value))
    }

    /// An index expression that calls user functions, as writers evaluate it. REQUIRES: [`Binder::add_table`] came first.
    pub(crate) fn function_index_column(&mut self, table: &Table, column: &ColumnDescriptor) -> Result<Expr> {
        let item = self.scope().items[0].clone();
        let view = stored_view(self.context, column)?;

        // Only a call can switch to the stored settings.
        let mut value = self.virtual_column(table, &item, column, &view, true)?;
        if any_part(&value, depends_on_session) {
            value = self.virtual_column(table, &item, column, &view, false)?;
        }

        attach_settings(self.context.catalog, &mut value, column);
        Ok(value)
    }

    fn virtual_column(
        &mut self,
        table: &Table,
        item: &Item,
        column: &ColumnDescriptor,
        session: &Arc<SessionView>,
        inlines: bool,
    ) -> Result<Expr> {
        let stored =
            column.generated.as_ref().ok_or_else(|| SqlError::internal("a virtual column has no expression"))?;

        let mut binder = Binder::new(FunctionContext { session, ..self.context }, "", &[])
            .for_stored_text()
            .without_function_checks();
        // Only index expressions keep older rules. Writers compute a stored column by today's.
        if column.is_virtual() {
            binder.applies_collations = column.applies_collations;
            binder.orders_like_queries = table.text_rules.orders_like_queries;
        }
        binder.inlines = inlines;
        binder.columns = std::mem::take(&mut self.columns);
        binder.scope().items.push(Item { name: Some(table.name.clone()), ..item.clone() });

        let bound = binder.stored_resolved(stored);
        self.columns = binder.columns;
        self.view_levels = self.view_levels.max(binder.view_levels);
        bound
    }
}

/// Whether no expression can tell equal values of a type apart, as one can `1.0` and `1.00`.
fn has_one_form(ty: PgType) -> bool {
    use PgType::{Bool, Bytea, Date, Text, Timestamp, TimestampTz, Uuid, Varchar};
    ty.is_integer() || matches!(ty, Bool | Bytea | Date | Text | Timestamp | TimestampTz | Uuid | Varchar)
}

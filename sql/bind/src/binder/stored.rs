//! Binds stored definitions where they are used.

use std::sync::Arc;

use sql_catalog::definition::{NodeId, QueryId, Root, StoredDefinition, Tree};
use sql_catalog::{ColumnDescriptor, Table};
use sql_context::SessionView;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sql_types::{PgType, Type};

use super::Binder;
use super::item::Item;
use crate::errors::Result;
use crate::expressions::ExprBuilder;
use crate::expressions::columns::Clause;
use crate::expressions::literal::null;
use crate::expressions::volatility::{any_part, converts_interval, depends_on_session, depends_on_time_zone};
use crate::index_functions::{attach_settings, resolves_alike, stored_view};
use crate::resolver::Owner;
use crate::tree::{ColumnId, Expr, Op, Scan, Traits};

impl Binder<'_> {
    /// Binds a stored expression. Its table, if it has one, must be the first item of the current scope.
    pub fn stored(&mut self, stored: &StoredDefinition) -> Result<Expr> {
        self.with_stored(stored, Self::expression)
    }

    /// The same, where an untyped literal is text.
    pub fn stored_resolved(&mut self, stored: &StoredDefinition) -> Result<Expr> {
        self.with_stored(stored, Self::typed_expression)
    }

    /// The same for the condition of a construct, such as `CHECK`.
    pub fn stored_condition(&mut self, stored: &StoredDefinition, construct: &str) -> Result<Expr> {
        self.with_stored(stored, |binder, tree, root| binder.condition(tree, root, construct))
    }

    /// The same for a value to be stored in a column.
    pub fn stored_assigned(&mut self, stored: &StoredDefinition, column: &ColumnDescriptor) -> Result<Expr> {
        self.with_stored(stored, |binder, tree, root| {
            let value = binder.expression(tree, root)?;
            binder.exprs.assign(value, column)
        })
    }

    pub(super) fn with_stored(
        &mut self,
        stored: &StoredDefinition,
        lower: impl FnOnce(&mut Self, &Tree, NodeId) -> Result<Expr>,
    ) -> Result<Expr> {
        match stored {
            StoredDefinition::Legacy(text) => self.with_expression(&parse_expression(text)?, lower),
            StoredDefinition::Resolved(tree) => match tree.root {
                Root::Expression(root) => self.in_stored_tree(tree, |binder| lower(binder, tree, root)),
                Root::Query(_) => Err(SqlError::internal("expected a stored expression, found a query")),
            },
        }
    }

    pub(super) fn with_stored_query<T>(
        &mut self,
        tree: &Tree,
        lower: impl FnOnce(&mut Self, &Tree, QueryId) -> Result<T>,
    ) -> Result<T> {
        match tree.root {
            Root::Query(root) => self.in_stored_tree(tree, |binder| lower(binder, tree, root)),
            Root::Expression(_) => Err(SqlError::internal("expected a stored query, found an expression")),
        }
    }

    fn in_stored_tree<T>(&mut self, tree: &Tree, lower: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.exprs.derivations, tree.derivations.clone());
        let lowered = self.in_tree(true, Vec::new(), lower);

        self.exprs.derivations = outer;
        lowered
    }

    /// Makes a row of a table visible to expressions, under the table's own name or an alias.
    pub(super) fn add_owner(&mut self, table: &Arc<Table>, name: &str, item: Item) {
        let schema = self.context.catalog.schema_by_id(table.schema_id).filter(|_| name == table.name);
        let schema = schema.map(|schema| schema.name.clone());
        self.owners.push(Owner::Row { table: table.clone(), name: Some(name.to_owned()), schema });
        self.scope().items.push(item);
    }

    /// Makes `VALUE` visible to the constraint of a domain over this type.
    pub(super) fn add_domain_value(&mut self, over: &Type) -> Result<()> {
        let ty = self.exprs.checked_type(over)?;
        let id = self.new_column(ty.clone());
        let columns = self.named_columns(vec!["value".to_owned()], &[id]);

        self.owners.push(Owner::DomainValue(ty));
        self.scope().items.push(Item { columns, ..Item::default() });
        Ok(())
    }

    /// The value of a column that has no default of its own: that of its domain, or NULL.
    pub fn default_of_type(&mut self, column: &ColumnDescriptor) -> Result<Expr> {
        let domain = self.context.catalog.domains_of(column.full_type().declared()).next();
        match domain.and_then(|(_, domain)| domain.default.as_ref()) {
            Some(default) => self.stored_assigned(default, column),
            None => self.exprs.assign(null(), column),
        }
    }

    /// The index expressions and predicates of a table by column ID, over the columns of this item.
    ///
    /// One that calls user functions appears with and without inlining, since a query may have either form. It is
    /// omitted if it would mean something else in this session, so that queries do not use its index.
    pub(super) fn virtual_columns(&mut self, table: &Arc<Table>, item: &Item) -> Result<Arc<[(u32, Expr)]>> {
        let session = self.context.session;

        let mut expressions = Vec::new();
        for column in table.columns.iter().filter(|column| column.is_virtual() && !table.is_of_invalid_index(column)) {
            if column.function_settings.is_empty() {
                let writers = session.in_default_style();
                let value = self.virtual_column(table, item, column, &writers, true)?;
                let is_same_style =
                    writers.types.style.intervals == session.types.style.intervals && !self.exprs.changes_settings;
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
    pub(super) fn generated_region(
        &mut self,
        table: &Arc<Table>,
        item: &Item,
        first: ColumnId,
    ) -> Result<Option<Expr>> {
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
    pub(crate) fn function_index_column(&mut self, table: &Arc<Table>, column: &ColumnDescriptor) -> Result<Expr> {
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

    pub(super) fn virtual_column(
        &mut self,
        table: &Arc<Table>,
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
            binder.exprs.applies_collations = column.applies_collations;
            binder.exprs.orders_like_queries = table.text_rules.orders_like_queries;
        }
        binder.exprs.inlines = inlines;
        binder.exprs.columns = std::mem::take(&mut self.exprs.columns);
        binder.add_owner(table, &table.name, item.clone());

        let bound = binder.stored_resolved(stored);
        self.exprs.columns = binder.exprs.columns;
        self.exprs.view_levels = self.exprs.view_levels.max(binder.exprs.view_levels);
        bound
    }
}

/// Whether no expression can tell equal values of a type apart, as one can `1.0` and `1.00`.
fn has_one_form(ty: PgType) -> bool {
    use PgType::{Bool, Bytea, Date, Text, Timestamp, TimestampTz, Uuid, Varchar};
    ty.is_integer() || matches!(ty, Bool | Bytea | Date | Text | Timestamp | TimestampTz | Uuid | Varchar)
}

/// Limit on defaults that call functions with defaults. CREATE OR REPLACE can close a cycle of them.
const DEFAULT_DEPTH_MAX: usize = 4;

/// The stored expressions that a typed expression may need.
impl ExprBuilder<'_> {
    /// The condition of a CHECK constraint of a domain over this type. The value is its only column.
    pub fn domain_check(&mut self, check: &StoredDefinition, over: &Type) -> Result<Expr> {
        let session = &*self.context.session.in_default_style();
        let mut binder = Binder::new(FunctionContext { session, ..self.context }, "", &[]);
        binder.add_domain_value(over)?;
        binder.exprs.constraints = std::mem::take(&mut self.constraints);
        let condition =
            binder.in_clause(Clause::Plain("check constraint"), |binder| binder.stored_condition(check, "CHECK"));
        self.constraints = binder.exprs.constraints;
        let condition = condition?;
        self.calls_routines |= binder.exprs.calls_routines;
        self.measures_relations |= binder.exprs.measures_relations;
        let mut waits = false;
        condition.walk(&mut |part| waits |= matches!(part.op, Op::Effect(_) | Op::Subquery(_)));
        if waits || !binder.exprs.params.is_empty() {
            return Err(SqlError::unsupported("a parameter, a sequence or a sleep in a check constraint"));
        }
        Ok(condition)
    }

    /// The default of a parameter of this type.
    pub fn parameter_default(&mut self, default: &StoredDefinition, ty: &Type) -> Result<Expr> {
        let session = &*self.context.session.in_default_style();
        let mut binder = Binder::new(FunctionContext { session, ..self.context }, "", &[]);
        binder.exprs.inlines = false;
        binder.exprs.default_depth = self.default_depth + 1;
        if binder.exprs.default_depth > DEFAULT_DEPTH_MAX {
            return Err(sql_error::stack::too_deep());
        }

        let value = binder.in_clause(Clause::Plain("DEFAULT expressions"), |binder| binder.stored(default))?;
        if !binder.exprs.params.is_empty() {
            return Err(SqlError::unsupported("a parameter in the default of a parameter"));
        }
        self.calls_routines |= binder.exprs.calls_routines;
        self.measures_relations |= binder.exprs.measures_relations;
        if ty.base.has_no_values() {
            Ok(value)
        } else {
            binder.exprs.assign_to(value, ty, || "argument of DEFAULT".to_owned())
        }
    }
}

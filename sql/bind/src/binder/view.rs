//! Binds views, and the conditions of policies and triggers, as part of the statement that uses them.

use std::sync::Arc;

use sql_catalog::definition::{Root, StoredDefinition};
use sql_catalog::{Table, ViewDefinition};
use sql_error::stack::{KEPT_LEVELS_MAX, too_deep, with_room};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::{Annotations, Statement, parse_view};
use sqlparser::ast;

use super::expansion::Expander;
use super::lock::{LockMode, Lockable};
use super::query::only_expression;
use super::rights::Rights;
use super::scope::{Item, Scope};
use super::variable::Known;
use super::{Binder, Clause, Output, Query, Result, fail};
use crate::tree::{ColumnId, Expr, Node, Rel};

/// The prefix that makes a condition parse as a statement.
pub(super) const SELECT: &str = "SELECT ";

/// The views and conditions that enclose the current expression.
#[derive(Default)]
pub(super) struct Views<'a> {
    /// The innermost one.
    pub definition: Option<&'a ViewDefinition>,
    /// The OIDs of their relations, the outermost first.
    open: Vec<u32>,
    /// The sum of their nesting depths.
    levels: usize,
    /// A view or a condition is being resolved.
    is_resolving: bool,
}

impl Binder<'_> {
    /// Binds the query that the view of this OID keeps, as one within the scope at hand that sees nothing of it.
    pub fn view_query(&mut self, id: u32, definition: &ViewDefinition) -> Result<Query> {
        self.view_in_from(id, definition, None).map(|(query, _)| query)
    }

    /// The same under the locking clause that covers the view, if one does.
    fn view_in_from(
        &mut self,
        id: u32,
        definition: &ViewDefinition,
        lock: Option<LockMode>,
    ) -> Result<(Query, Lockable)> {
        self.within_view(id, definition, |inner, query| inner.query_in_from(query, lock))
    }

    /// Binds the condition of a policy or a trigger of a table, over rows of these names and columns.
    pub fn kept_condition(
        &mut self,
        table: &Arc<Table>,
        definition: &ViewDefinition,
        rows: &[(&str, &[ColumnId])],
        clause: Clause,
    ) -> Result<Expr> {
        self.within_condition(table, definition, |inner, condition| {
            inner.condition_over(table, condition, rows, clause)
        })
    }

    pub(super) fn condition_over(
        &mut self,
        table: &Arc<Table>,
        condition: &ast::Expr,
        rows: &[(&str, &[ColumnId])],
        clause: Clause,
    ) -> Result<Expr> {
        self.add_own_rows(table, rows)?;
        self.in_clause(clause, |binder| binder.condition(condition, clause.name()))
    }

    /// Adds the rows of a definition's own table to the current scope.
    pub(super) fn add_own_rows(&mut self, table: &Arc<Table>, rows: &[(&str, &[ColumnId])]) -> Result<()> {
        for (name, columns) in rows {
            // A policy sees the table itself; a trigger's OLD and NEW are aliases.
            let alias = Some(*name).filter(|name| *name != table.name);
            let mut item = self.name_item(self.item_of(table, columns), table, alias);

            self.hide_later_columns(table, &mut item);
            self.record_item(None, &mut item);
            self.add_item(item, None)?;
        }
        Ok(())
    }

    /// Prepares to resolve the view with this OID, or a condition. Returns the nesting depth of the legacy text that
    /// this binder was made for, if any.
    pub(super) fn begin_resolving(&mut self, view_id: Option<u32>) -> usize {
        self.views.open.extend(view_id);
        self.views.is_resolving = true;
        self.rights.is_checked = false;

        self.view_levels = 0;
        std::mem::take(&mut self.views.levels)
    }

    /// Calls `bind` with the syntax of a view's query and a binder for it.
    pub(super) fn within_view<T>(
        &mut self,
        id: u32,
        view: &ViewDefinition,
        bind: impl FnOnce(&mut Binder<'_>, &ast::Query) -> Result<T>,
    ) -> Result<T> {
        let rights = self.rights_within(id);
        let not_a_query = || SqlError::internal("the definition of a view is not a query");

        match &view.query {
            StoredDefinition::Resolved(definition) => with_room(definition.levels, || {
                let Root::Query(root) = definition.root else { return Err(not_a_query()) };
                let mut expander = Expander::new(definition);
                let query = expander.query(root);
                self.within_stored(id, view, definition.levels, &expander.annotations, rights, |inner| {
                    bind(inner, &query)
                })
            }),
            StoredDefinition::Legacy(text) => {
                let statement = parse_view(text)?;
                let Some(ast::Statement::Query(query)) = statement.ast() else { return Err(not_a_query()) };
                self.within_stored(id, view, statement.levels(), &statement.annotations, rights, |inner| {
                    bind(inner, query)
                })
            }
        }
    }

    /// The same for the condition of a policy or a trigger.
    pub(super) fn within_condition<T>(
        &mut self,
        table: &Table,
        stored: &ViewDefinition,
        bind: impl FnOnce(&mut Binder<'_>, &ast::Expr) -> Result<T>,
    ) -> Result<T> {
        let rights = Rights { checks_names: false, ..self.rights.clone() };

        match &stored.query {
            StoredDefinition::Resolved(definition) => with_room(definition.levels, || {
                let Root::Expression(root) = definition.root else { return Err(not_an_expression()) };
                let mut expander = Expander::new(definition);
                let condition = expander.expression(root);
                self.within_stored(table.id, stored, definition.levels, &expander.annotations, rights, |inner| {
                    bind(inner, &condition)
                })
            }),
            StoredDefinition::Legacy(text) => {
                let statement = parse_view(&format!("{SELECT}{text}"))?;
                let condition = condition_of(&statement)?;
                self.within_stored(table.id, stored, statement.levels(), &statement.annotations, rights, |inner| {
                    bind(inner, condition)
                })
            }
        }
    }

    /// Binds a definition of the relation with this OID as part of the current statement, whose names it does not see.
    fn within_stored<T>(
        &mut self,
        id: u32,
        stored: &ViewDefinition,
        own_levels: usize,
        annotations: &Annotations,
        rights: Rights,
        bind: impl FnOnce(&mut Binder<'_>) -> Result<T>,
    ) -> Result<T> {
        let levels = check_levels(self.views.levels + own_levels)?;
        let open = [&self.views.open[..], &[id]].concat();
        let session = match stored.query {
            StoredDefinition::Resolved(_) => self.context.session.clone(),
            StoredDefinition::Legacy(_) => Arc::new(stored.as_written(self.context.session)?),
        };

        let mut inner = Binder {
            annotations,
            columns: std::mem::take(&mut self.columns),
            scopes: self.scopes.iter().map(|_| Scope::default()).collect(),
            subplans: self.subplans,
            unreached: self.unreached,
            view_levels: levels,
            views: Views { definition: Some(stored), open, levels, is_resolving: false },
            is_stored_text: true,
            // A function may read the view, or the table of the policy, that calls it.
            inlines: self.inlines && !matches!(self.variables, Known::Arguments(..)),
            rights,
            ..Binder::new(FunctionContext { session: &session, ..self.context }, "", &[])
        };
        // The statement's conditions select the partitions of a view too, but a new definition must not record them.
        let shares_hierarchies = self.recording.is_none();
        if shares_hierarchies {
            inner.hierarchies = std::mem::take(&mut self.hierarchies);
        }
        let bound = with_room(own_levels, || match stored.query.resolved() {
            Some(definition) => inner.with_pins(definition, bind),
            None => bind(&mut inner),
        });

        if shares_hierarchies {
            self.hierarchies = std::mem::take(&mut inner.hierarchies);
        }
        self.absorb(inner);

        // A position in the definition is meaningless in the statement's text.
        bound.map_err(SqlError::without_position)
    }

    /// Binds `SELECT expression` as part of the current statement, whose names and parameters it does not see.
    pub(super) fn separate_expression(&mut self, statement: &Statement) -> Result<Expr> {
        let levels = check_levels(self.views.levels + statement.levels())?;
        let expression = condition_of(statement)?;

        let mut inner = Binder {
            columns: std::mem::take(&mut self.columns),
            scopes: self.scopes.iter().map(|_| Scope::default()).collect(),
            subplans: self.subplans,
            unreached: self.unreached,
            view_levels: levels,
            views: Views { levels, ..Views::default() },
            inlines: false,
            ..Binder::of_statement(self.context, statement, &[])
        };
        inner.rights.is_checked = self.rights.is_checked;
        let bound =
            with_room(statement.levels(), || inner.in_clause(super::Clause::Output, |inner| inner.bind(expression)));

        let has_parameters = !inner.params.is_empty();
        self.routines.append(&mut inner.routines);
        *self.has_complex_constants.get_mut() |= inner.may_have_read_clock();
        self.absorb(inner);

        if has_parameters {
            return fail(code::UNDEFINED_PARAMETER, "a query that is passed as text cannot have parameters");
        }
        bound.map_err(SqlError::without_position)
    }

    /// Takes over the columns and the findings of a binder for a part of this statement.
    fn absorb(&mut self, mut inner: Binder<'_>) {
        (self.columns, self.subplans) = (inner.columns, inner.subplans);
        self.tables.append(&mut inner.tables);
        self.past_reads.append(&mut inner.past_reads);
        self.scanned.append(&mut inner.scanned);
        self.locks_rows = self.locks_rows.or(inner.locks_rows);
        self.uses_advisory_locks |= inner.uses_advisory_locks;
        self.measures_relations |= inner.measures_relations;
        self.calls_routines |= inner.calls_routines;
        self.changes_settings |= inner.changes_settings;
        self.view_levels = self.view_levels.max(inner.view_levels);
    }

    /// The OID of the relation whose query or condition is being bound.
    pub(super) fn innermost_definition(&self) -> Option<u32> {
        self.views.open.last().copied()
    }

    /// Within how many definitions of the relation of this OID this stands.
    pub(super) fn times_within(&self, id: u32) -> usize {
        self.views.open.iter().filter(|open| **open == id).count()
    }

    pub(super) fn expand_view(
        &mut self,
        view: &Arc<Table>,
        definition: &ViewDefinition,
        lock: Option<LockMode>,
    ) -> Result<(Rel, Item)> {
        if self.times_within(view.id) > 0 {
            let message = format!("infinite recursion detected in rules for relation \"{}\"", view.name);
            return fail(code::INVALID_OBJECT_DEFINITION, message);
        }
        let (Query { rel, outputs }, lockable) = self.view_in_from(view.id, definition, lock)?;
        let (computed, item) = self.columns_of_view(view, outputs)?;

        // A read from before a grant verifies only the rows that the view shows, so its conditions must see no others.
        let catalog = self.context.catalog;
        let hides_past = catalog.has_later_privileges && catalog.rechecks_policies;
        let rel = if hides_past || view.has_option("security_barrier") { rel.then(Node::Barrier) } else { rel };
        Ok((rel.map(computed), Item { lockable, ..item }))
    }

    /// New columns for a view, each with the output of its query that it is.
    pub(super) fn columns_of_view(
        &mut self,
        view: &Arc<Table>,
        outputs: Vec<Output>,
    ) -> Result<(Vec<(ColumnId, Expr)>, Item)> {
        let restricted = self.context.session.settings.changed("restrict_nonsystem_relation_kind");
        if restricted.is_some_and(|kinds| kinds.to_ascii_lowercase().contains("view")) {
            let message = format!("access to non-system view \"{}\" is restricted", view.name);
            return fail(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        }
        self.tables.insert(view.id);
        let mut computed = Vec::new();
        for (position, output) in outputs.into_iter().enumerate().take(view.columns.len()) {
            let value = self.as_view_column(output.expr, &view.columns[position])?;
            let id = self.new_column(value.ty.clone());
            self.columns[id].origin = Some((view.clone(), position));
            computed.push((id, value));
        }
        let names = view.columns.iter().map(|column| column.name.clone()).collect();
        let columns = self.named_columns(names, &computed.iter().map(|(id, _)| *id).collect::<Vec<_>>());
        Ok((computed, Item { columns, relation: Some(view.id), ..Item::default() }))
    }

    /// Casts an output of a view's query to its column's type, which an earlier release may have derived differently.
    pub fn as_view_column(&mut self, value: Expr, column: &sql_catalog::ColumnDescriptor) -> Result<Expr> {
        if value.ty.base == column.ty || !column.ty.is_string() { Ok(value) } else { self.assign(value, column) }
    }

    pub(super) fn is_within_view(&self) -> bool {
        self.views.definition.is_some()
    }

    pub(super) fn is_defining_view(&self) -> bool {
        self.views.is_resolving
    }
}

/// The condition in a statement that is [`SELECT`] followed by its text.
pub(super) fn condition_of(statement: &Statement) -> Result<&ast::Expr> {
    only_expression(statement).ok_or_else(not_an_expression)
}

fn not_an_expression() -> SqlError {
    SqlError::internal("a stored condition is not an expression")
}

pub(super) fn check_levels(levels: usize) -> Result<usize> {
    let hint = || format!("A view may nest {KEPT_LEVELS_MAX} levels deep, with those that it reads.");
    if levels <= KEPT_LEVELS_MAX { Ok(levels) } else { Err(too_deep().hint(hint())) }
}

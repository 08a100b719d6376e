//! Binds views, and the conditions of policies and triggers, as part of the statement that uses them.

use std::sync::Arc;

use sql_catalog::definition::{QueryId, StoredDefinition, Tree};
use sql_catalog::{Table, ViewDefinition};
use sql_error::stack::{KEPT_LEVELS_MAX, too_deep, with_room};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::{Annotations, Statement, parse_view};
use sqlparser::ast;

use super::Binder;
use super::item::{Item, Lockable};
use super::lock::LockMode;
use super::query::Query;
use crate::errors::{Result, fail, missing};
use crate::expressions::columns::{Clause, Output};
use crate::expressions::rights::Rights;
use crate::expressions::views::Views;
use crate::resolver::only_expression;
use crate::tree::{ColumnId, Expr, Node, Rel};
use crate::variables::Known;

/// The prefix that makes a condition parse as a statement.
pub(super) const SELECT: &str = "SELECT ";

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
        self.within_view(id, definition, |inner, tree, root| inner.query_in_from(tree, root, lock))
    }

    /// Binds the condition of a policy or a trigger of a table, over rows of these names and columns.
    pub fn kept_condition(
        &mut self,
        table: &Arc<Table>,
        definition: &ViewDefinition,
        rows: &[(&str, &[ColumnId])],
        clause: Clause,
    ) -> Result<Expr> {
        let rights = Rights { checks_names: false, ..self.exprs.rights.clone() };
        self.within_stored(table.id, definition, SELECT, rights, |inner, legacy| {
            inner.add_own_rows(table, rows);
            let mut items = std::mem::take(&mut inner.scope().items);
            items.iter_mut().try_for_each(|item| inner.inline_generated(table, item))?;
            inner.scope().items = items;

            let lower = |inner: &mut Binder<'_>, tree: &Tree, root| {
                inner.in_clause(clause, |inner| inner.condition(tree, root, clause.name()))
            };
            match legacy {
                Some(statement) => inner.with_expression(condition_of(statement)?, lower),
                None => inner.with_stored(&definition.query, lower),
            }
        })
    }

    /// Adds the rows of a definition's own table to the current scope. A trigger's OLD and NEW are aliases.
    pub(super) fn add_own_rows(&mut self, table: &Arc<Table>, rows: &[(&str, &[ColumnId])]) {
        for (name, columns) in rows {
            let mut item = self.item_of(table, columns);
            item.columns.truncate(self.exprs.views.known_columns(table));
            self.add_owner(table, name, item);
        }
    }

    /// Prepares to define the view with this OID, or a condition. Returns the nesting depth of the legacy text that
    /// this binder was made for, if any.
    pub(super) fn begin_defining(&mut self, view_id: Option<u32>) -> usize {
        self.exprs.views.open.extend(view_id);
        self.exprs.views.is_defining = true;
        self.exprs.rights.is_checked = false;

        self.exprs.view_levels = 0;
        std::mem::take(&mut self.exprs.views.levels)
    }

    /// Calls `lower` with the tree of a view's query and a binder for it.
    pub(super) fn within_view<T>(
        &mut self,
        id: u32,
        view: &ViewDefinition,
        lower: impl FnOnce(&mut Binder<'_>, &Tree, QueryId) -> Result<T>,
    ) -> Result<T> {
        self.within_stored(id, view, "", self.rights_within(id), |inner, legacy| {
            match (legacy, view.query.resolved()) {
                (Some(statement), _) => inner.with_statement(&statement.kind, lower),
                (None, tree) => inner.with_stored_query(tree.ok_or_else(|| missing("query"))?, lower),
            }
        })
    }

    /// Binds a definition of the relation with this OID as part of the current statement, whose items it does not see. If
    /// it is legacy text, `bind` gets that as a statement, after `prefix`.
    pub(super) fn within_stored<T>(
        &mut self,
        id: u32,
        stored: &ViewDefinition,
        prefix: &str,
        rights: Rights,
        bind: impl FnOnce(&mut Binder<'_>, Option<&Statement>) -> Result<T>,
    ) -> Result<T> {
        let (legacy, own_levels, session) = match &stored.query {
            StoredDefinition::Resolved(tree) => (None, tree.levels, self.context.session.clone()),
            StoredDefinition::Legacy(text) => {
                let statement = parse_view(&format!("{prefix}{text}"))?;
                let levels = statement.levels();
                (Some(statement), levels, Arc::new(stored.as_written(self.context.session)?))
            }
        };
        let levels = check_levels(self.exprs.views.levels + own_levels)?;
        let open = [&self.exprs.views.open[..], &[id]].concat();

        let mut inner = Binder::new(FunctionContext { session: &session, ..self.context }, "", &[]);
        inner.annotations = legacy.as_ref().map_or(Annotations::NONE, |statement| &statement.annotations);
        inner.continue_from(self, (id, std::ptr::from_ref(stored)));

        let exprs = &mut inner.exprs;
        exprs.views = Views { definition: Some(stored), open, levels, is_defining: false };
        (exprs.rights, exprs.unreached, exprs.view_levels, exprs.is_stored_text) =
            (rights, self.exprs.unreached, levels, true);
        // A function may read the view, or the table of the policy, that calls it.
        exprs.inlines = self.exprs.inlines && !matches!(self.exprs.variables, Known::Arguments(..));

        // The statement's conditions select the partitions of a view too, but a new definition reads none.
        let shares_hierarchies = !self.exprs.is_defining;
        if shares_hierarchies {
            inner.hierarchies = std::mem::take(&mut self.hierarchies);
        }
        let bound = with_room(own_levels, || bind(&mut inner, legacy.as_ref()));
        if shares_hierarchies {
            self.hierarchies = std::mem::take(&mut inner.hierarchies);
        }
        self.absorb(inner);

        // A position in the definition is meaningless in the statement's text.
        bound.map_err(SqlError::without_position)
    }

    /// Binds a query as part of the current statement, whose items and parameters it does not see.
    pub(super) fn separate_query(
        &mut self,
        statement: &Statement,
        enclose: impl FnOnce(&mut Binder<'_>, QueryId, Query) -> Result<Expr>,
    ) -> Result<Expr> {
        let levels = check_levels(self.exprs.views.levels + statement.levels())?;
        let mut inner = Binder::of_statement(self.context, statement, &[]);
        inner.continue_from(self, statement.sql());

        let exprs = &mut inner.exprs;
        (exprs.unreached, exprs.view_levels, exprs.views.levels) = (self.exprs.unreached, levels, levels);
        (exprs.inlines, exprs.rights.is_checked) = (false, self.exprs.rights.is_checked);

        let lower = |inner: &mut Binder<'_>, tree: &Tree, root| {
            inner.typed_query(tree, root).and_then(|query| enclose(inner, root, query))
        };
        let bound = with_room(statement.levels(), || inner.with_statement(&statement.kind, lower));
        let has_parameters = !inner.exprs.params.is_empty();
        *self.exprs.has_complex_constants.get_mut() |= inner.exprs.may_have_read_clock();
        self.absorb(inner);

        if has_parameters {
            return fail(code::UNDEFINED_PARAMETER, "a query that is passed as text cannot have parameters");
        }
        bound.map_err(SqlError::without_position)
    }

    /// Takes over the columns and the findings of a binder for a part of this statement.
    fn absorb(&mut self, mut inner: Binder<'_>) {
        (self.exprs.columns, self.subplans) = (inner.exprs.columns, inner.subplans);
        self.tables.append(&mut inner.tables);
        self.past_reads.append(&mut inner.past_reads);
        self.scanned.append(&mut inner.scanned);
        self.locks_rows = self.locks_rows.or(inner.locks_rows);
        self.exprs.uses_advisory_locks |= inner.exprs.uses_advisory_locks;
        self.exprs.measures_relations |= inner.exprs.measures_relations;
        self.exprs.reads_xmin |= inner.exprs.reads_xmin;
        self.exprs.calls_routines |= inner.exprs.calls_routines;
        self.exprs.changes_settings |= inner.exprs.changes_settings;
        self.exprs.view_levels = self.exprs.view_levels.max(inner.exprs.view_levels);
    }

    pub(super) fn expand_view(
        &mut self,
        view: &Arc<Table>,
        definition: &ViewDefinition,
        lock: Option<LockMode>,
    ) -> Result<(Rel, Item)> {
        if self.exprs.views.times_within(view.id) > 0 {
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
            self.exprs.columns[id].origin = Some((view.clone(), position));
            computed.push((id, value));
        }
        let names = view.columns.iter().map(|column| column.name.clone()).collect();
        let columns = self.named_columns(names, &computed.iter().map(|(id, _)| *id).collect::<Vec<_>>());
        Ok((computed, Item { columns, relation: Some(view.id), ..Item::default() }))
    }

    /// Casts an output of a view's query to its column's type, which an earlier release may have derived differently.
    pub fn as_view_column(&mut self, value: Expr, column: &sql_catalog::ColumnDescriptor) -> Result<Expr> {
        if value.ty.base == column.ty || !column.ty.is_string() { Ok(value) } else { self.exprs.assign(value, column) }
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

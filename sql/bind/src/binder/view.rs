//! Views, and the conditions of policies and triggers: what one depends on, and its text in the place of its name. See
//! [`ViewDefinition`] for what the text means.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_catalog::definition::{Root, StoredDefinition};
use sql_catalog::{Abbreviation, Dependency, RelationRef, Table, Updatability, ViewDefinition};
use sql_context::names::quote_identifier;
use sql_context::{SessionBase, SessionView};
use sql_error::stack::{KEPT_LEVELS_MAX, too_deep, with_room};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::{Annotations, KeptQuery, Statement, parse_view};
use sql_types::Type;
use sqlparser::ast;
use sqlparser::tokenizer::Location;

use super::expansion::Expander;
use super::lock::{LockMode, Lockable};
use super::query::only_expression;
use super::rights::Rights;
use super::scope::{Item, Scope, only_column, visible};
use super::type_name::{NameOrigin, find_stored_type, find_type, resolve_type};
use super::{Binder, Clause, Output, Query, Result, fail, name_parts};
use crate::tree::{ColumnId, Columns, Expr, Node, Rel};

/// What makes a statement of a condition.
pub(super) const SELECT: &str = "SELECT ";

/// What a binder has to do with views.
#[derive(Default)]
pub(super) struct Views<'a> {
    /// The one whose query it binds.
    definition: Option<&'a ViewDefinition>,
    /// The OIDs of that one and of those around it, and the levels of their queries together.
    open: Vec<u32>,
    levels: usize,
    /// A view or a condition is being resolved.
    is_resolving: bool,
    /// What the query names, while a view is made of it.
    uses: Option<RefCell<Uses>>,
}

#[derive(Default)]
struct Uses {
    tables: BTreeMap<u32, Arc<Table>>,
    columns: Columns,
    types: BTreeSet<u32>,
    routines: BTreeSet<u32>,
    /// By the bytes before each in the statement's text.
    abbreviations: BTreeMap<usize, Abbreviation>,
}

impl Binder<'_> {
    /// Binds the query of the view of this OID, which is being made or replaced. Returns what is to be kept of it, too.
    pub fn define_view(&mut self, id: u32, query: &KeptQuery) -> Result<(Query, ViewDefinition)> {
        self.begin_definition(vec![id]);
        let bound = self.resolved_query(&query.tree)?;
        let updatability = self.updatability(&query.tree)?;
        let definition = self.end_definition(&query.text, query.offset, parse_view(&query.text)?.levels())?;
        let output_names = bound.names();
        Ok((bound, ViewDefinition { output_names, updatability, ..definition }))
    }

    /// What is to be kept of the condition of a policy or a trigger, in which a row of its table has each of these names.
    pub fn define_condition(
        context: FunctionContext<'_>,
        table: &Arc<Table>,
        text: &str,
        names: &[&str],
        clause: Clause,
    ) -> Result<ViewDefinition> {
        let statement = parse_view(&format!("{SELECT}{text}"))?;
        Binder::of_statement(context, &statement, &[]).define_parsed_condition(table, &statement, text, names, clause)
    }

    /// The same, where `statement` is [`SELECT`] followed by `text`.
    pub(super) fn define_parsed_condition(
        &mut self,
        table: &Arc<Table>,
        statement: &Statement,
        text: &str,
        names: &[&str],
        clause: Clause,
    ) -> Result<ViewDefinition> {
        self.begin_definition(Vec::new());
        let rows: Vec<Vec<ColumnId>> = names.iter().map(|_| self.row_of(table)).collect();
        let rows: Vec<(&str, &[ColumnId])> = names.iter().copied().zip(rows.iter().map(Vec::as_slice)).collect();
        with_room(statement.levels(), || self.condition_over(table, condition_of(statement)?, &rows, clause).map(drop))
            .map_err(SqlError::without_position)?;
        self.end_definition(text, SELECT.len(), statement.levels())
    }

    fn begin_definition(&mut self, open: Vec<u32>) {
        self.views = Views { open, uses: Some(RefCell::default()), ..Views::default() };
        self.rights.is_checked = false;
    }

    /// `text` stands behind so many bytes of the statement's.
    fn end_definition(&mut self, text: &str, offset: usize, levels: usize) -> Result<ViewDefinition> {
        check_levels(levels + self.view_levels)?;
        if !self.params.is_empty() {
            return fail(code::UNDEFINED_PARAMETER, "a definition cannot have parameters");
        }
        let Uses { tables, columns, types, routines, abbreviations } =
            self.views.uses.take().unwrap_or_default().into_inner();
        let origins = || columns.iter().filter_map(|id| self.columns[*id].origin.as_ref());
        let dependency = |table: &Arc<Table>| {
            let used = origins().filter(|(of, _)| of.id == table.id).map(|(_, position)| table.columns[*position].id);
            let columns = used.collect::<BTreeSet<_>>().into_iter().collect();
            Dependency { table: table.id, columns, next_column_id: table.next_column_id }
        };
        let session = self.context.session;
        Ok(ViewDefinition {
            query: StoredDefinition::Legacy(text.to_owned()),
            search_path: session.search_path.clone(),
            time_zone: session.settings.show("TimeZone")?.to_owned(),
            reads: tables.values().map(dependency).collect(),
            types: types.into_iter().collect(),
            routines: routines.into_iter().collect(),
            is_materialized: false,
            is_populated: true,
            abbreviations: abbreviations.into_iter().map(|(at, what)| (at - offset, what)).collect(),
            output_names: Vec::new(),
            updatability: Updatability::Unknown,
        })
    }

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

            self.note_read(table, &mut item);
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
            views: Views { definition: Some(stored), open, levels, ..Views::default() },
            is_stored_text: true,
            rights,
            ..Binder::new(FunctionContext { session: &session, ..self.context }, "", &[])
        };
        let bound = with_room(own_levels, || match stored.query.resolved() {
            Some(definition) => inner.with_pins(definition, bind),
            None => bind(&mut inner),
        });

        (self.columns, self.subplans) = (inner.columns, inner.subplans);
        self.tables.append(&mut inner.tables);
        self.sequences.append(&mut inner.sequences);
        self.locks_rows = self.locks_rows.or(inner.locks_rows);
        self.uses_advisory_locks |= inner.uses_advisory_locks;
        self.calls_routines |= inner.calls_routines;
        self.changes_settings |= inner.changes_settings;
        self.view_levels = self.view_levels.max(inner.view_levels);
        // A place in the kept text is none in the statement's.
        bound.map_err(SqlError::without_position)
    }

    /// Within how many definitions of the relation of this OID this stands.
    pub(super) fn times_within(&self, id: u32) -> usize {
        self.views.open.iter().filter(|open| **open == id).count()
    }

    /// The routines that the view whose query this is may call.
    pub(super) fn routines_of_view(&self) -> Option<&[u32]> {
        self.views.definition.map(|view| &view.routines[..])
    }

    /// A name has led to the routine, or to a function of the extension, of this OID.
    pub(super) fn note_routine(&self, name: &ast::ObjectName, id: u32) {
        self.record_callee(id);
        self.views.uses.iter().for_each(|uses| _ = uses.borrow_mut().routines.insert(id));
        self.note_unqualified(name, Some(Abbreviation::Routine(id)));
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
        let rel = if view.has_option("security_barrier") { rel.then(Node::Barrier) } else { rel };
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

    /// The schemas in which a relation of this name is looked for. Within a view, one that it does not depend on is passed over.
    pub(super) fn path_for(&self, name: &str) -> Vec<String> {
        let FunctionContext { catalog, session } = self.context;
        let is_passed = |schema: &String| {
            let schema = catalog.schema(session.database_id, schema);
            let found = schema.and_then(|schema| catalog.relation(schema.id, name));
            schema.is_some_and(|schema| !self.may_use_schema(schema.id))
                || self.views.definition.zip(found).is_some_and(
                    |(view, found)| !matches!(found, RelationRef::Table(id) if view.dependency_on(id).is_some()),
                )
        };
        session.search_path.iter().filter(|schema| !is_passed(schema)).cloned().collect()
    }

    /// A table or a view is read. Within a view, it loses the columns that it has got since that was made.
    pub(super) fn note_read(&self, table: &Arc<Table>, item: &mut Item) {
        if let Some(uses) = &self.views.uses {
            uses.borrow_mut().tables.insert(table.id, table.clone());
        }
        if let Some(read) =
            self.views.definition.filter(|_| self.pinned.is_none()).and_then(|view| view.dependency_on(table.id))
        {
            item.columns
                .truncate(table.visible_positions.partition_point(|at| table.columns[*at].id < read.next_column_id));
        }
    }

    pub(super) fn is_defining_view(&self) -> bool {
        self.views.is_resolving || self.views.uses.is_some()
    }

    /// A name has led to something, perhaps by the search path.
    pub(super) fn note_unqualified(&self, name: &ast::ObjectName, what: Option<Abbreviation>) {
        if let ([ast::ObjectNamePart::Identifier(only)], Some(what)) = (&name.0[..], what) {
            self.note_abbreviation(only.span.start, what);
        }
    }

    /// A `*` stands for the columns of one item of FROM, or of all. It stays as it is where one of them has no name of its own.
    pub(super) fn note_star(&self, star: &ast::WildcardAdditionalOptions, of: Option<&ast::ObjectName>) -> Result<()> {
        let Some(scope) = self.scopes.last().filter(|_| self.views.uses.is_some()) else { return Ok(()) };
        let items = match of {
            Some(name) => vec![self.item(&name_parts(name)?)?],
            None => scope.items.iter().filter(|item| !item.is_merged).collect(),
        };
        let mut names = Vec::new();
        for (item, column) in items.into_iter().flat_map(|item| item.columns.iter().map(move |column| (item, column))) {
            let (qualifier, found) = match self.qualifier_of(item) {
                Some(qualifier) => (qualifier + ".", only_column(item.columns.iter(), &column.name)),
                None => (String::new(), only_column(visible(&scope.items), &column.name)),
            };
            if found.is_err() {
                return Ok(());
            }
            // What stands before `.*` stays.
            let qualifier = if of.is_some() && names.is_empty() { "" } else { &qualifier };
            names.push(format!("{qualifier}{}", quote_identifier(&column.name)));
        }
        if !names.is_empty() {
            self.note_abbreviation(star.wildcard_token.0.span.start, Abbreviation::Star(names.join(", ")));
        }
        Ok(())
    }

    fn note_abbreviation(&self, location: Location, what: Abbreviation) {
        let Some(uses) = &self.views.uses else { return };
        uses.borrow_mut().abbreviations.extend(self.offset_of(location).map(|at| (at, what)));
    }

    /// The columns of an expression are named.
    pub(super) fn note_use(&self, expr: &Expr) {
        self.refer_to_all(expr);
        if let Some(uses) = &self.views.uses {
            uses.borrow_mut().columns.extend(expr.columns());
        }
    }

    /// The type of this name. Within a view, one that it does not depend on is passed over.
    pub(super) fn named_type(&self, name: &ast::DataType) -> Result<Type> {
        if let Some(ty) = self.pinned_type(name) {
            return Ok(ty);
        }

        let FunctionContext { catalog, session } = self.context;
        let is_passed = |ty: &Type| {
            self.views.definition.zip(ty.declared().user_oid()).is_some_and(|(view, oid)| !view.types.contains(&oid))
        };
        let find = |session: &SessionView| match self.views.definition {
            Some(_) => resolve_type(catalog, session, name, NameOrigin::StoredQuery),
            None if self.rights.checks_names && self.text.is_empty() => {
                resolve_type(catalog, session, name, NameOrigin::Client)
            }
            None if self.is_from_catalog() => find_stored_type(catalog, session, name),
            None if self.is_in_routine() => resolve_type(catalog, session, name, NameOrigin::Client),
            None => find_type(catalog, session, name),
        };
        let mut ty = find(session)?;
        for passed in 1..session.search_path.len() {
            if is_passed(&ty) {
                let base = SessionBase {
                    search_path: session.search_path[passed..].to_vec(),
                    ..SessionBase::clone(&session.base)
                };
                ty = find(&SessionView { base: Arc::new(base), types: session.types.clone() })?;
            }
        }
        if let Some(mut recording) = self.recorder() {
            recording.types.insert(name, ty.clone());
        }
        self.note_type(&ty);
        let mut element = name;
        while let ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(inner, _)) = element {
            element = inner;
        }
        if let ast::DataType::Custom(name, _) = element {
            self.note_unqualified(name, ty.declared().user_oid().map(Abbreviation::Type));
        }
        Ok(ty)
    }

    /// A value is cast to a type.
    pub(super) fn note_type(&self, ty: &Type) {
        if let Some(uses) = &self.views.uses {
            uses.borrow_mut().types.extend(ty.declared().user_oid());
        }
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

//! What the names of columns refer to, and what may stand in the clause at hand.

use std::sync::Arc;

use sql_catalog::definition::{ColumnRef, NodeKind, RangeId};
use sql_catalog::{Table, pg_catalog};
use sql_context::names::is_named;
use sql_error::code;
use sql_functions::{CTID_OF, XMIN_OF};
use sql_parser::FrameExclusion;
use sql_types::{Datum, PgType, Type};
use sqlparser::ast;

use super::lock::{Lockable, Locks};
use super::window::BoundWindow;
use super::{Binder, Output, Result, fail, normalize};
use crate::tree::{AggregateCall, ColumnId, Expr, Op, Rel};

/// What is known of a column of the statement.
#[derive(Clone, Debug)]
pub struct ColumnInfo {
    /// Its type.
    pub ty: Type,
    /// The table that it is read from, and its position there.
    pub origin: Option<(Arc<Table>, usize)>,
    /// The place among the scopes of the query that it belongs to.
    pub(super) depth: usize,
    /// The error for naming it, if the statement's user may not read it.
    pub(super) refusal: Option<Arc<sql_error::SqlError>>,
    /// Where its use is recorded.
    pub(super) past_read: Option<Arc<super::RelationRead>>,
}

impl From<Type> for ColumnInfo {
    /// Of a plan that is made without a binder.
    fn from(ty: Type) -> Self {
        ColumnInfo { ty, origin: None, depth: 0, refusal: None, past_read: None }
    }
}

/// One query, while it is bound.
#[derive(Default)]
pub(super) struct Scope {
    pub items: Vec<Item>,
    pub clause: Clause,
    pub has_group_by: bool,
    /// Calls that operators compute. Expressions refer to their columns.
    pub aggregates: Vec<(ColumnId, AggregateCall)>,
    pub groupings: Vec<(ColumnId, Vec<Expr>)>,
    pub windows: Vec<(ColumnId, BoundWindow)>,
    pub set_functions: Vec<(ColumnId, Expr)>,
    /// The columns in the direct arguments of hypothetical-set aggregates.
    pub hypothetical_columns: Vec<ColumnId>,
    pub named_windows: Vec<(String, (ast::WindowSpec, FrameExclusion))>,
    pub locks: Locks,
    /// The column for `xmax`, once RETURNING has named it.
    pub xmax: Option<ColumnId>,
}

/// Something in FROM.
#[derive(Clone, Default)]
pub(super) struct Item {
    pub name: Option<String>,
    /// The schema that may qualify `name`. Only a relation without an alias has one.
    pub schema: Option<String>,
    pub columns: Vec<Output>,
    /// The names of `columns` before aliases, if its rows have a named type. Otherwise empty.
    pub field_names: Vec<String>,
    /// Its hidden region columns, which are found only by name.
    pub hidden: Vec<Output>,
    /// Its columns are found by their qualified names only: a join has merged them.
    pub is_merged: bool,
    /// Its name stands for its one value, not for a row.
    pub is_scalar: bool,
    /// The columns of its primary key, if it is a table that has one.
    pub key: Vec<ColumnId>,
    /// The columns of its [locator](sql_catalog::Hierarchy), if it is a table with its descendants.
    pub locator: Vec<ColumnId>,
    /// What FOR UPDATE makes of it.
    pub lockable: Lockable,
    /// True unless an outer join has made its row up.
    pub is_present: Option<ColumnId>,
    /// The OID of the table or the view that it is.
    pub relation: Option<u32>,
    /// The type of its [whole row](super::function_row), if it is a function that returns a named row type.
    pub result_type: Option<Type>,
    /// Its range entry, within a definition that is being resolved or used.
    pub range: Option<RangeId>,
    /// The numbers by which that definition refers to `columns`.
    pub column_ids: Vec<u32>,
}

/// Where an expression stands, with the words that errors have for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clause {
    /// The select list, ORDER BY, DISTINCT ON: anything may stand here.
    Output,
    /// Aggregates may, but no window functions and no set-returning ones.
    Grouped(&'static str),
    /// Set-returning functions may.
    Sets(&'static str),
    /// Subqueries may.
    Row(&'static str),
    /// Nothing of all that may.
    Plain(&'static str),
}

impl Default for Clause {
    fn default() -> Self {
        Clause::Plain("this place")
    }
}

impl Clause {
    pub(super) fn name(self) -> &'static str {
        match self {
            Clause::Output => "SELECT",
            Clause::Grouped(name) | Clause::Sets(name) | Clause::Row(name) | Clause::Plain(name) => name,
        }
    }
}

impl Binder<'_> {
    pub(super) fn depth(&self) -> usize {
        self.scopes.len() - 1
    }

    pub(super) fn scope(&mut self) -> &mut Scope {
        self.scopes.last_mut().expect("there is always a scope")
    }

    /// Binds something as a query within the one at hand.
    pub fn nested<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.scopes.push(Scope::default());
        let bound = bind(self);
        self.scopes.pop();
        bound
    }

    /// Binds something that stands in a clause.
    pub fn in_clause<T>(&mut self, clause: Clause, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let former = std::mem::replace(&mut self.scope().clause, clause);
        let bound = bind(self);
        self.scope().clause = former;
        bound
    }

    /// Binds something that does not see the first items of FROM.
    pub(super) fn without_items<T>(&mut self, count: usize, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let hidden: Vec<Item> = self.scope().items.drain(..count).collect();
        let bound = bind(self);
        self.scope().items.splice(..0, hidden);
        bound
    }

    /// A new column of the query at hand.
    pub(crate) fn new_column(&mut self, ty: impl Into<Type>) -> ColumnId {
        // Outside the query that has the COLLATE clause, a collation is implicit.
        let ty = Type { has_explicit_collation: false, ..ty.into() };
        self.columns.push(ColumnInfo { ty, origin: None, depth: self.depth(), refusal: None, past_read: None });
        self.columns.len() - 1
    }

    /// Adds a column to rows, so that a value is computed once for each. Returns a reference to it.
    pub fn add_column(&mut self, rel: Rel, value: Expr) -> (Rel, Expr) {
        let id = self.new_column(value.ty.clone());
        (rel.map(vec![(id, value)]), self.column(id))
    }

    /// A reference to a column.
    pub fn column(&self, id: ColumnId) -> Expr {
        Expr::column(id, self.columns[id].ty.clone())
    }

    /// The column of a call that an operator of the query at that depth computes: the one it has, if it was written before.
    pub(super) fn intern<T: PartialEq>(
        &mut self,
        depth: usize,
        list: fn(&mut Scope) -> &mut Vec<(ColumnId, T)>,
        call: T,
        ty: Type,
        is_volatile: bool,
    ) -> Expr {
        let calls = list(&mut self.scopes[depth]);
        if let Some((id, _)) = calls.iter().find(|(_, known)| !is_volatile && *known == call) {
            return Expr::column(*id, ty);
        }
        calls.push((self.columns.len(), call));
        self.columns.push(ColumnInfo { ty, origin: None, depth, refusal: None, past_read: None });
        self.column(self.columns.len() - 1)
    }

    /// Whether an expression depends on the rows of the query at hand.
    pub(super) fn uses_own_columns(&self, expr: &Expr) -> bool {
        expr.uses(|id| self.columns[id].depth == self.depth())
    }

    /// A column, a whole row or a variable, by its name.
    pub(super) fn identifier(&mut self, parts: &[ast::Ident]) -> Result<Expr> {
        let names: Vec<String> = parts.iter().map(normalize).collect();
        let column = match &names[..] {
            [name] => self.unqualified(name),
            [qualifier @ .., name] => self.qualified(qualifier, name),
            [] => return fail(code::SYNTAX_ERROR, "empty column reference"),
        };
        let found = self.or_variable(&names, column).or_else(|error| self.xmax_or(&names, error));
        let found = found.map_err(|error| self.placed(error, parts[0].span.start))?;
        self.use_columns(&found).map(|()| found)
    }

    fn unqualified(&self, name: &str) -> Result<Expr> {
        for scope in self.scopes.iter().rev() {
            if let Some(found) = only_column(visible(&scope.items), name)? {
                return Ok(found.expr.clone());
            }
            let tables: Vec<Output> = scope.items.iter().filter_map(|item| self.unlisted_column(item, name)).collect();
            if let Some(found) = only_column(tables.iter(), name)? {
                scope.items.iter().try_for_each(|item| self.use_unlisted_column(item, name))?;
                return Ok(found.expr.clone());
            }
        }
        match self.item_named(name) {
            Ok(item) => Ok(self.whole_row(item)),
            Err(error) if error.code == code::AMBIGUOUS_ALIAS => Err(error),
            Err(_) => fail(code::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist")),
        }
    }

    fn qualified(&self, qualifier: &[String], name: &str) -> Result<Expr> {
        let item = self.item(qualifier)?;
        let table = item.name.as_deref().unwrap_or_default();

        match only_column(item.columns.iter(), name)?.cloned().or_else(|| self.unlisted_column(item, name)) {
            Some(found) => self.use_unlisted_column(item, name).map(|()| found.expr),
            // An earlier release may have found the column in a nearer table of the same name.
            None if self.is_stored_text && qualifier.len() > 1 => self.qualified(&[table.to_owned()], name),
            None => fail(code::UNDEFINED_COLUMN, format!("column {table}.{name} does not exist")),
        }
    }

    /// A column that `*` omits: a hidden region column, or a system column.
    fn unlisted_column(&self, item: &Item, name: &str) -> Option<Output> {
        let Some(hidden) = item.hidden.iter().find(|column| is_named(&column.name, name)) else {
            return self.system_column(item, name);
        };

        let mut output = hidden.clone();
        let column = self.table_column_id(&output.expr)?;
        self.record_reference(&mut output.expr, || Some(NodeKind::Column(ColumnRef { range: item.range?, column })));
        Some(output)
    }

    /// `tableoid`, `ctid` or `xmin`, which every table has beside its own columns.
    pub(super) fn system_column(&self, item: &Item, name: &str) -> Option<Output> {
        let computed = |function: &str, args: Vec<Expr>| {
            let function =
                sql_functions::resolve(function, &Vec::from_iter(args.iter().map(|arg| arg.ty.clone()))).ok()?;
            let ty = function.result.clone();
            Some(Expr::new(Op::Call(Arc::new(function)), args, ty))
        };
        let oid = item.relation?;
        let value = match name {
            "tableoid" if let Some(member) = item.locator.first() => self.column(*member),
            "ctid" if !item.locator.is_empty() => {
                self.by_member_key(oid, &item.locator, PgType::Tid, |key| computed(CTID_OF, key))?
            }
            "tableoid" => Expr::constant(Datum::Oid(oid), PgType::Oid),
            "ctid" if !item.key.is_empty() => computed(CTID_OF, item.key.iter().map(|id| self.column(*id)).collect())?,
            "xmin" => computed(XMIN_OF, item.columns.iter().map(|column| column.expr.clone()).collect())?,
            _ => return None,
        };
        let is_view = self.context.catalog.table(oid).is_some_and(|table| table.is_plain_view())
            || pg_catalog::table_by_oid(oid).is_some_and(|table| table.kind == 'v');
        // What a table computes and demands of its rows is of their own columns.
        let is_allowed =
            name == "tableoid" || self.scopes.iter().any(|scope| !matches!(scope.clause, Clause::Plain(_)));

        let mut expr = self.if_present(item, value);
        self.record_reference(&mut expr, || Some(NodeKind::SystemColumn(item.range?, name.to_owned())));
        (!is_view && is_allowed).then(|| Output { name: name.to_owned(), expr })
    }

    pub(super) fn whole_row(&self, item: &Item) -> Expr {
        if item.is_scalar {
            return item.columns[0].expr.clone();
        }

        let row = self.with_row_type(Output::row(item.columns.clone()), item);
        let mut row = self.if_present(item, row.with_declared_names(&item.field_names));
        self.record_reference(&mut row, || item.range.map(NodeKind::WholeRow));
        row
    }

    /// A value of an item's row, or NULL where an outer join has made that up.
    fn if_present(&self, item: &Item, value: Expr) -> Expr {
        let Some(is_present) = item.is_present else { return value };
        let ty = value.ty.clone();
        Expr::new(Op::Case, vec![self.column(is_present), value, Expr::constant(Datum::Null, ty.clone())], ty)
    }

    /// Makes something known in the query at hand, by its alias if it has one.
    pub(super) fn add_item(&mut self, mut item: Item, alias: Option<&ast::TableAlias>) -> Result<()> {
        if let Some(alias) = alias {
            rename(item.columns.iter_mut().map(|column| &mut column.name), alias, "table")?;
            item.name = Some(normalize(&alias.name));
            item.schema = None;
        }
        if let Some(name) = &item.name
            && self.scope().items.iter().any(|known| known.conflicts_with(&item))
        {
            return fail(code::DUPLICATE_ALIAS, format!("table name \"{name}\" specified more than once"));
        }
        self.scope().items.push(item);
        Ok(())
    }
}

/// The columns that `*` stands for.
pub(super) fn visible(items: &[Item]) -> impl Iterator<Item = &Output> {
    items.iter().filter(|item| !item.is_merged).flat_map(|item| &item.columns)
}

pub(super) fn only_column<'c>(columns: impl Iterator<Item = &'c Output>, name: &str) -> Result<Option<&'c Output>> {
    let mut found = columns.filter(|column| is_named(&column.name, name));
    match (found.next(), found.next()) {
        (first, None) => Ok(first),
        _ => fail(code::AMBIGUOUS_COLUMN, format!("column reference \"{name}\" is ambiguous")),
    }
}

/// Gives the first columns the names that an alias has for them.
pub(super) fn rename<'n>(
    names: impl ExactSizeIterator<Item = &'n mut String>,
    alias: &ast::TableAlias,
    what: &str,
) -> Result<()> {
    let (there, given) = (names.len(), alias.columns.len());
    super::refuse_any(&[(alias.columns.iter().any(|column| column.data_type.is_some()), "a column definition list")])?;
    if given > there {
        let name = normalize(&alias.name);
        let message = format!("{what} \"{name}\" has {there} columns available but {given} columns specified");
        return fail(code::INVALID_COLUMN_REFERENCE, message);
    }
    names.zip(&alias.columns).for_each(|(name, given)| *name = normalize(&given.name));
    Ok(())
}

//! The query levels that enclose an expression, and the calls that their operators compute.

use sql_types::Type;

use super::Binder;
use super::item::Item;
use super::lock::Locks;
use crate::errors::Result;
use crate::expressions::columns::{Clause, ColumnInfo};
use crate::expressions::window::BoundWindow;
use crate::tree::{AggregateCall, ColumnId, Expr, Rel};

/// One query, while it is bound.
#[derive(Default)]
pub(super) struct Scope {
    pub items: Vec<Item>,

    pub has_group_by: bool,
    /// Whether it leaves costly calls unfolded, as of the start of the subquery that is being bound.
    pub keeps_costly_calls: bool,
    /// Calls that operators compute. Expressions refer to their columns.
    pub aggregates: Vec<(ColumnId, AggregateCall)>,
    pub groupings: Vec<(ColumnId, Vec<Expr>)>,
    pub windows: Vec<(ColumnId, BoundWindow)>,
    pub set_functions: Vec<(ColumnId, Expr)>,
    /// The columns in the direct arguments of hypothetical-set aggregates.
    pub hypothetical_columns: Vec<ColumnId>,

    pub locks: Locks,
    /// The column for `xmax`, once RETURNING has named it.
    pub xmax: Option<ColumnId>,
    /// The value of `merge_action()`, within the RETURNING list of a MERGE.
    pub merge_action: Option<Expr>,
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
        // Only GROUPING recognizes the keys of an outer query, so elsewhere folding cannot hide one.
        let folds_costly_calls = std::mem::replace(&mut self.exprs.folds_costly_calls, true);
        if let Some(outer) = self.scopes.last_mut() {
            outer.keeps_costly_calls = !folds_costly_calls;
        }
        self.scopes.push(Scope::default());
        self.exprs.clauses.push(Clause::default());
        let bound = bind(self);

        self.exprs.folds_costly_calls = folds_costly_calls;
        self.scopes.pop();
        self.exprs.clauses.pop();
        bound
    }

    /// Binds something that stands in a clause.
    pub fn in_clause<T>(&mut self, clause: Clause, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let former = self.exprs.set_clause(clause);
        let bound = bind(self);
        self.exprs.set_clause(former);
        bound
    }

    /// Adds a column to rows, so that a value is computed once for each. Returns a reference to it.
    pub fn add_column(&mut self, rel: Rel, value: Expr) -> (Rel, Expr) {
        let id = self.new_column(value.ty.clone());
        (rel.map(vec![(id, value)]), self.column(id))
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
        calls.push((self.exprs.columns.len(), call));
        self.exprs.columns.push(ColumnInfo { depth, ..ty.into() });
        self.column(self.exprs.columns.len() - 1)
    }

    /// A new column of the current query.
    pub(crate) fn new_column(&mut self, ty: impl Into<Type>) -> ColumnId {
        self.exprs.new_column(ty)
    }

    /// A reference to a column.
    pub fn column(&self, id: ColumnId) -> Expr {
        self.exprs.column(id)
    }
}

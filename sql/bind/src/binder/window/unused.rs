//! The entries of a WINDOW clause that no call uses.
//!
//! PostgreSQL adds their keys to the select list as hidden columns. An aggregate in a key therefore makes the query an
//! aggregate query, and a set-returning function multiplies its rows. Released versions accept any unused window, so a
//! key that would make the query invalid is ignored.

use sql_catalog::definition::{Select, Tree};

use crate::binder::Binder;
use crate::expressions::columns::Clause;
use crate::tree::{ColumnId, Expr};

impl Binder<'_> {
    /// Binds the keys of unused windows. Their aggregates go to `unused_aggregates` in the scopes that own them.
    /// Returns their set-returning calls.
    pub(in crate::binder) fn bind_unused_windows(&mut self, tree: &Tree, select: &Select) -> Vec<(ColumnId, Expr)> {
        let mut sets = Vec::new();
        for window in tree.unused_windows(select) {
            let before = Vec::from_iter(self.scopes.iter().map(|own| (own.aggregates.len(), own.groupings.len())));
            let first_set = self.scope().set_functions.len();
            let bound = self.in_clause(Clause::Output, |binder| {
                binder.expressions(tree, &window.partition_by)?;
                binder.sort_values(tree, &window.order_by)
            });

            for (scope, (aggregates, groupings)) in self.scopes.iter_mut().zip(before) {
                scope.unused_aggregates.extend(scope.aggregates.drain(aggregates..).filter(|_| bound.is_ok()));
                scope.groupings.truncate(groupings);
            }
            sets.extend(self.scope().set_functions.drain(first_set..).filter(|_| bound.is_ok()));
        }
        sets
    }

    /// Whether these expressions are valid in an aggregate query without GROUP BY. `later` are the columns that are
    /// computed after the aggregation.
    pub(in crate::binder) fn need_no_group_keys(&self, exprs: &[&mut Expr], later: &[ColumnId]) -> bool {
        let is_input = |id: ColumnId| self.exprs.columns[id].depth == self.depth() && !later.contains(&id);
        !exprs.iter().any(|expr| expr.uses(is_input))
    }
}

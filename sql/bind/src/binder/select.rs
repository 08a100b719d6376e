//! One SELECT.
//!
//! ```text
//!   FROM ─▶ WHERE ─▶ GROUP BY ─▶ HAVING ─▶ windows ─▶ set-returning functions ─▶ DISTINCT ─▶ ORDER BY ─▶ LIMIT ─▶ locks ─▶ outputs
//! ```
//!
//! Set-returning functions come behind ORDER BY and DISTINCT ON where these use none of them, as in PostgreSQL. Those
//! in the keys of GROUP BY or of a window come before it.

use std::sync::Arc;

use sql_catalog::definition::{self as def, Select, Target, Tree};

use super::Binder;
use super::query::Query;
use crate::errors::Result;
use crate::expressions::columns::{Clause, Output};
use crate::tree::{ColumnId, Columns, Expr, JoinKind, Node, Op, Rel};

impl Binder<'_> {
    /// Binds a SELECT in the scope at hand, with the ORDER BY and LIMIT of the query around it.
    pub(super) fn select(&mut self, tree: &Tree, select: &Select, around: &def::Query) -> Result<Query> {
        self.scope().locks.add(&around.locks);
        let from = self.sources(tree, &select.from)?;
        self.exprs.set_clause(Clause::Output);
        self.scope().has_group_by = !select.group_by.is_empty();

        let mut outputs = self.over_groups(select, |binder| binder.outputs(tree, &select.targets))?;
        let mut rel = from.filter(self.conditions(tree, select.filter, Clause::Row("WHERE"))?);
        let (mut having, mut ordering, mut grouping) = self.over_groups(select, |binder| -> Result<_> {
            let having = binder.conditions(tree, select.having, Clause::Grouped("HAVING"))?;
            let ordering = binder.ordering(tree, around, &mut outputs)?;
            Ok((having, ordering, binder.group_by(tree, select, &mut outputs)?))
        })?;
        ordering.follow(&outputs);
        let locked = self.locked_tables(select, grouping.is_written)?;
        // Released versions let an outer query lock the rows of a query with such a window.
        let has_aggregating_window = locked.is_empty() && has_aggregating_window(tree, select);

        let scope = self.scope();
        let (mut windows, mut sets) = (std::mem::take(&mut scope.windows), std::mem::take(&mut scope.set_functions));
        let has_aggregates = has_aggregating_window || !scope.aggregates.is_empty() || !scope.groupings.is_empty();
        if grouping.is_written || select.having.is_some() || has_aggregates {
            rel = expand(rel, take_used(&mut sets, grouping.keys.exprs().flat_map(Expr::columns).collect()));
            let later: Vec<ColumnId> =
                windows.iter().map(|(id, _)| *id).chain(sets.iter().map(|(id, _)| *id)).collect();
            let exprs = outputs.iter_mut().map(|output| &mut output.expr).chain(&mut having).chain(ordering.exprs());
            let calls =
                windows.iter_mut().flat_map(|(_, call)| call.exprs()).chain(sets.iter_mut().map(|(_, call)| call));
            exprs.chain(calls).try_for_each(|expr| self.regroup(expr, &mut grouping, &later))?;
            rel = self.aggregate(rel, grouping)?.filter(having);
        }
        if !sets.is_empty() {
            let used = windows.iter_mut().flat_map(|(_, call)| call.exprs()).flat_map(|expr| expr.columns()).collect();
            rel = expand(rel, take_used(&mut sets, used));
        }

        let (before, behind) = if ordering.depends_on(&sets) { (sets, Vec::new()) } else { (Vec::new(), sets) };
        let rel = expand(self.windows(rel, windows), before);
        let Query { rel, mut outputs } =
            self.finish(tree, Query { rel, outputs }, ordering, |rel| expand(rel, behind), around)?;
        Ok(Query { rel: self.locking(rel, &mut outputs, locked)?, outputs })
    }

    /// A select list.
    pub(super) fn outputs(&mut self, tree: &Tree, targets: &[Target]) -> Result<Vec<Output>> {
        let lower =
            |target: &Target| Ok(Output { name: target.name.clone(), expr: self.expression(tree, target.value)? });
        targets.iter().map(lower).collect()
    }

    /// The rows that the set-returning functions make which were bound in the scope at hand; one if there were none.
    pub fn take_set_functions(&mut self) -> Rel {
        expand(Rel::default(), std::mem::take(&mut self.scope().set_functions))
    }
}

/// Whether an unused window has the `count(*)` that the resolver puts in the place of its aggregates.
fn has_aggregating_window(tree: &Tree, select: &Select) -> bool {
    let mut keys = tree.unused_windows(select).flat_map(|window| &window.partition_by);
    keys.any(|key| match &tree[*key].kind {
        def::NodeKind::Call(call) => call.syntax == def::CallSyntax::Star && call.over.is_none(),
        _ => false,
    })
}

/// Each row with those that set-returning functions make of it: side by side, but for those that take another's result.
fn expand(mut rel: Rel, mut calls: Vec<(ColumnId, Expr)>) -> Rel {
    for (_, call) in &mut calls {
        if let Op::Routine(callee) = &mut call.op {
            Arc::make_mut(callee).is_in_select_list = true;
        }
    }

    while !calls.is_empty() {
        let pending: Columns = calls.iter().map(|(id, _)| *id).collect();
        let ready = calls.extract_if(.., |(_, call)| !call.uses(|id| pending.contains(&id))).collect();
        rel = rel.join(JoinKind::Expand, Rel::leaf(Node::Functions(ready, None)), Vec::new());
    }
    rel
}

/// Takes out the calls that these columns come from.
fn take_used(calls: &mut Vec<(ColumnId, Expr)>, mut used: Columns) -> Vec<(ColumnId, Expr)> {
    for (id, call) in calls.iter().rev() {
        if used.contains(id) {
            used.extend(call.columns());
        }
    }
    calls.extract_if(.., |(id, _)| used.contains(id)).collect()
}

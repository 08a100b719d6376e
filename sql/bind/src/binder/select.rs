//! One SELECT.
//!
//! ```text
//!   FROM ─▶ WHERE ─▶ GROUP BY ─▶ HAVING ─▶ windows ─▶ set-returning functions ─▶ DISTINCT ─▶ ORDER BY ─▶ LIMIT ─▶ locks ─▶ outputs
//! ```
//!
//! Set-returning functions come behind ORDER BY and DISTINCT ON where these use none of them, as in PostgreSQL.

use std::sync::Arc;

use sql_error::{SqlError, code};
use sqlparser::ast::{self, SelectItem, SelectItemQualifiedWildcardKind};

use super::column_name::name_of;
use super::expression::fields_of;
use super::scope::visible;
use super::{Binder, Clause, Output, Query, Result, fail, name_parts, normalize};
use crate::tree::{ColumnId, Columns, Expr, JoinKind, Node, Op, Rel};

/// The most columns of a select list.
const OUTPUTS_MAX: usize = 10_000;

impl Binder<'_> {
    /// Binds a SELECT in the scope at hand, with the ORDER BY and LIMIT of the query around it.
    pub(super) fn select(&mut self, select: &ast::Select, around: Option<&ast::Query>) -> Result<Query> {
        if select.into.is_some() {
            return fail(code::SYNTAX_ERROR, "SELECT ... INTO is not allowed here");
        }
        self.note_locks(around.map_or(&[], |query| &query.locks), select)?;
        let from = self.sources(&select.from)?;
        self.name_windows(&select.named_window)?;
        self.scope().clause = Clause::Output;
        self.scope().has_group_by =
            !matches!(&select.group_by, ast::GroupByExpr::Expressions(keys, _) if keys.is_empty());
        // Inlining could make two grouping keys equal, although a set has only one of them.
        let inlines = self.inlines;
        let inlines_in_groups = inlines && !has_grouping_sets(&select.group_by);
        self.inlines = inlines_in_groups;
        let mut outputs = self.outputs(&select.projection)?;
        self.inlines = inlines;
        let mut rel = from.filter(self.conditions(select.selection.as_ref(), Clause::Row("WHERE"))?);
        self.inlines = inlines_in_groups;
        let mut having = self.conditions(select.having.as_ref(), Clause::Grouped("HAVING"))?;
        let order = around.and_then(|query| query.order_by.as_ref());
        let mut ordering = self.ordering(order, select.distinct.as_ref(), &mut outputs)?;
        let mut grouping = self.group_by(&select.group_by, &mut outputs)?;
        self.inlines = inlines;
        ordering.follow(&outputs);
        let locked = self.locked_tables(select, grouping.is_written)?;
        let scope = self.scope();
        let (mut windows, mut sets) = (std::mem::take(&mut scope.windows), std::mem::take(&mut scope.set_functions));
        if grouping.is_written || select.having.is_some() || !scope.aggregates.is_empty() || !scope.groupings.is_empty()
        {
            rel = expand(rel, take_used(&mut sets, grouping.keys.exprs().flat_map(Expr::columns).collect()));
            let later: Vec<ColumnId> =
                windows.iter().map(|(id, _)| *id).chain(sets.iter().map(|(id, _)| *id)).collect();
            let exprs = outputs.iter_mut().map(|output| &mut output.expr).chain(&mut having).chain(ordering.exprs());
            let calls =
                windows.iter_mut().flat_map(|(_, call)| call.exprs()).chain(sets.iter_mut().map(|(_, call)| call));
            exprs.chain(calls).try_for_each(|expr| self.regroup(expr, &mut grouping, &later))?;
            rel = self.aggregate(rel, grouping)?.filter(having);
        }
        let (before, behind) = if ordering.depends_on(&sets) { (sets, Vec::new()) } else { (Vec::new(), sets) };
        let rel = expand(self.windows(rel, windows), before);
        let Query { rel, mut outputs } =
            self.finish(Query { rel, outputs }, ordering, |rel| expand(rel, behind), around)?;
        Ok(Query { rel: self.locking(rel, &mut outputs, locked)?, outputs })
    }

    /// The condition of a clause, if it has one.
    pub fn conditions(&mut self, condition: Option<&ast::Expr>, clause: Clause) -> Result<Vec<Expr>> {
        condition
            .into_iter()
            .map(|expr| self.in_clause(clause, |binder| binder.condition(expr, clause.name())))
            .collect()
    }

    /// A select list, or RETURNING.
    pub fn outputs(&mut self, items: &[SelectItem]) -> Result<Vec<Output>> {
        let mut outputs = Vec::with_capacity(items.len());
        for item in items {
            match item {
                SelectItem::UnnamedExpr(expr) => {
                    outputs.push(Output { expr: self.bind(expr)?, name: name_of(expr) });
                }
                SelectItem::ExprWithAlias { expr, alias } => {
                    outputs.push(Output { name: normalize(alias), expr: self.bind(expr)? })
                }
                SelectItem::Wildcard(_) if self.scope().items.is_empty() => {
                    return fail(code::SYNTAX_ERROR, "SELECT * with no tables specified is not valid");
                }
                SelectItem::Wildcard(_) => {
                    let columns = visible(&self.scope().items).cloned().collect();
                    outputs.extend(self.record_star(item, columns));
                }
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                    outputs.extend(self.columns_of(name)?)
                }
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(row), _) => {
                    let row = self.bind(row)?;
                    outputs.extend(fields_of(self, &row)?)
                }
                SelectItem::ExprWithAliases { .. } => return Err(SqlError::unsupported(item)),
            }
            if outputs.len() > OUTPUTS_MAX {
                return fail(code::TOO_MANY_COLUMNS, format!("target lists can have at most {OUTPUTS_MAX} entries"));
            }
        }
        outputs.iter().try_for_each(|output| self.use_columns(&output.expr))?;
        Ok(outputs)
    }

    /// What `t.*` stands for.
    pub(super) fn columns_of(&mut self, name: &ast::ObjectName) -> Result<Vec<Output>> {
        match self.item(&name_parts(name)?) {
            Ok(item) => Ok(self.record_star(name, item.columns.clone())),
            Err(_) => self.row_named(name).and_then(|variable| fields_of(self, &variable)),
        }
    }

    /// The rows that the set-returning functions make which were bound in the scope at hand; one if there were none.
    pub fn take_set_functions(&mut self) -> Rel {
        expand(Rel::default(), std::mem::take(&mut self.scope().set_functions))
    }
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

fn has_grouping_sets(group_by: &ast::GroupByExpr) -> bool {
    let is_sets =
        |key: &ast::Expr| matches!(key, ast::Expr::GroupingSets(_) | ast::Expr::Rollup(_) | ast::Expr::Cube(_));
    matches!(group_by, ast::GroupByExpr::Expressions(keys, _) if keys.iter().any(is_sets))
}

//! Replaces calls of simple SQL functions by their bodies, so that the planner can see through them.
//!
//! A body that fails to bind is not inlined; the call reports the error if it is reached.
//!
//! Inlining an expression has no switch, because programs can observe it, as in PostgreSQL: an unused argument is not
//! evaluated, and an index accepts a function whose body is immutable.

use shortcuts::Shortcut;
use sql_catalog::definition::{QueryId, Tree};
use sql_catalog::{Language, Privileges, RoutineVolatility};
use sql_error::SqlError;
use sql_error::stack::{level, with_room};
use sql_parser::{Statement, StatementKind, parse};
use sql_types::{Datum, PgType};
use sqlparser::ast;

use super::Binder;
use super::query::Query;
use super::standard_body::{input_variables, is_expression, only_target, stored_statements};
use crate::expressions::ExprBuilder;
use crate::expressions::columns::{Clause, Output};
use crate::tree::{ColumnId, Expr, Node, Op, Rel, RoutineCall, SubqueryKind, Traits};
use crate::variables::{Known, Variables};

/// Limit on functions that are inlined into each other.
const DEPTH_MAX: usize = 4;
/// Limits on the operations in an argument, and in one that the body computes more than once.
const ARGUMENT_SIZE_MAX: usize = 128;
const REPEATED_SIZE_MAX: usize = 16;

/// A body that may be inlined, before it is bound.
struct Inlinable {
    statement: Statement,
    variables: Variables,
    depth: usize,
    /// The nesting depth with the arguments in place.
    levels: usize,
}

impl ExprBuilder<'_> {
    fn inlinable(&self, call: &RoutineCall, args: &[Expr]) -> Option<Inlinable> {
        let routine = &call.routine;
        let depth = if let Known::Arguments(.., depth) = self.variables { depth + 1 } else { 1 };
        let largest = args.iter().map(size).max().unwrap_or(0);
        let is_movable = |arg: &Expr| {
            !arg.traits.has(Traits::VOLATILE | Traits::WAITS)
                && count(arg, |part| matches!(part.op, Op::Operand(_))) == 0
        };

        let is_plain = routine.language == Language::Sql
            && !(routine.is_procedure || routine.is_security_definer)
            && routine.settings.is_empty()
            && call.result.base != PgType::Void;
        // A new definition is checked with its calls. A legacy view is bound with another search path than its functions.
        let is_allowed_here = self.inlines
            && depth <= DEPTH_MAX
            && !self.is_defining
            && !self.views.is_defining
            && self.views.legacy().is_none();
        let may_execute =
            || self.context.catalog.enabled_in(self.context.session).may(routine.securable(), Privileges::EXECUTE);
        // The body must see its parameters' collations, which may not be those of the arguments.
        let inputs = routine.parameters.iter().zip(&call.types).filter(|(parameter, _)| parameter.mode.is_input());
        let keeps_collations =
            inputs.zip(args).all(|((_, ty), arg)| ty.collation == arg.ty.collation && !arg.ty.has_explicit_collation);
        if !(is_plain
            && keeps_collations
            && is_allowed_here
            && largest <= ARGUMENT_SIZE_MAX
            && args.iter().all(is_movable)
            && may_execute())
        {
            return None;
        }

        let statements = stored_statements(routine).or_else(|| parse(&routine.body).ok())?;
        let [statement] = <[Statement; 1]>::try_from(statements).ok()?;
        let mut variables = input_variables(routine, args.iter().map(|arg| arg.ty.clone()).collect());
        variables.definition = routine.resolved_statements().first().and_then(|stored| stored.resolved()).cloned();
        statement.as_of.is_none().then(|| Inlinable {
            levels: statement.levels() + largest,
            statement,
            variables,
            depth,
        })
    }

    /// The body of a scalar function with these arguments in it, if that does just what a call would.
    pub(crate) fn inlined(&mut self, call: &RoutineCall, args: &[Expr]) -> Option<Expr> {
        if call.routine.returns_set || call.result.base.relation().is_some() || call.result.base == PgType::Record {
            return None;
        }
        let Inlinable { statement, variables, depth, levels } = self.inlinable(call, args)?;
        if !is_expression(&statement, variables.definition.as_ref()) {
            return None;
        }

        let mut inner = Binder::of_statement(self.context, &statement, &[]);
        inner.exprs.variables = Known::Arguments(&variables, args, depth);
        inner.exprs.columns = std::mem::take(&mut self.columns);
        let lower = |inner: &mut Binder<'_>, tree: &Tree, root: QueryId| {
            let body = only_target(&tree[root]).ok_or_else(|| SqlError::internal("the body has several columns"))?;
            let value = inner.in_clause(Clause::Plain("a function"), |inner| inner.typed_expression(tree, body))?;
            inner.exprs.assign_to(value, &call.result, String::new)
        };
        let bound = with_room(levels, || inner.with_statement(&statement.kind, lower));
        self.columns = inner.exprs.columns;

        let mut value = bound.ok().filter(|value| !value.traits.has(Traits::WAITS))?;
        if call.routine.is_strict {
            value = null_on_null_input(value, args);
        }
        let is_wasteful = |arg: &Expr| size(arg) > REPEATED_SIZE_MAX && count(&value, |part| part == arg) > 1;
        if args.iter().any(is_wasteful) {
            return None;
        }
        self.view_levels = self.view_levels.max(levels + inner.exprs.view_levels);
        Some(self.with_unused_arguments(value, args))
    }

    /// Keeps the arguments that a body does not use in a branch that is never taken, where GROUP BY may restrict them.
    pub(super) fn with_unused_arguments(&self, body: Expr, args: &[Expr]) -> Expr {
        let may_be_grouped = |id: ColumnId| {
            let clause = self.clauses.get(self.columns[id].depth);
            matches!(clause, Some(Clause::Output | Clause::Grouped(_) | Clause::Sets(_)))
        };
        let unused = args.iter().filter(|arg| arg.uses(may_be_grouped) && count(&body, |part| part == *arg) == 0);
        let tests = Vec::from_iter(unused.map(|arg| Expr::test(Op::IsNull, vec![arg.clone()])));
        if tests.is_empty() {
            return body;
        }

        let ty = body.ty.clone();
        let null = Expr::constant(Datum::Null, ty.clone());
        Expr::new(Op::Case, vec![Expr::boolean(true), body, Expr::connect(Op::Or, tests), null.clone(), null], ty)
    }
}

impl Binder<'_> {
    /// A subquery for the call of a scalar function that reads tables. Both use the snapshot of the calling statement.
    pub(super) fn inlined_subquery(&mut self, call: &RoutineCall, args: &[Expr]) -> Option<Expr> {
        // GROUP BY cannot recognize its expressions within a subquery.
        let may_be_grouped = |id: ColumnId| {
            let depth = self.exprs.columns[id].depth;
            self.scopes.get(depth).is_none_or(|scope| {
                scope.has_group_by && !matches!(self.exprs.clauses[depth], Clause::Row("WHERE" | "JOIN/ON"))
            })
        };
        let is_allowed = self.may_inline_subqueries
            && !matches!(self.exprs.clause(), Clause::Plain(_) | Clause::Row("FROM"))
            && !(call.routine.returns_set || call.result.base.is_row() || call.result.domain.is_some())
            && args.iter().all(|arg| is_infallible(arg) && !arg.uses(may_be_grouped));
        if !is_allowed {
            return None;
        }

        let first_subplan = self.subplans + 1;
        let value = self.with_body_query(call, args, |inner, root, Query { rel, outputs }| {
            let [Output { name, expr }] = <[Output; 1]>::try_from(outputs).ok()?;
            let expr = inner.exprs.assign_to(expr, &call.result, String::new).ok()?;
            let first = [1, 0].map(|count| Expr::constant(Datum::Int8(count), PgType::Int8));
            let rel = match &rel.node {
                Node::Aggregate(groups) if groups.keys.is_empty() && groups.sets.is_none() => rel,
                _ => rel.then(Node::Limit(first.into(), Vec::new())),
            };

            let query = Query { rel, outputs: vec![Output { name, expr }] };
            let value = inner.enclose(SubqueryKind::Scalar, root, query, Vec::new(), call.result.clone());
            (!inner.tables.is_empty() && !value.is_volatile() && Shortcut::SubqueryInlining.is_taken()).then_some(value)
        })?;

        self.inlined_subqueries.extend(first_subplan..=self.subplans);
        self.has_inlined_conditions |=
            matches!(self.exprs.clause(), Clause::Row("WHERE" | "JOIN/ON") | Clause::Grouped("HAVING"));
        let value = if call.routine.is_strict { null_on_null_input(value, args) } else { value };
        // An aggregate's query level, and the check for ungrouped columns, depend on all arguments.
        let used = value.columns();
        let unused = Vec::from_iter(args.iter().filter(|arg| arg.uses(|id| !used.contains(&id))).cloned());
        Some(self.exprs.with_unused_arguments(value, &unused))
    }

    /// The query of a set-returning function in FROM, with its outputs in `columns`.
    pub(super) fn inlined_query(&mut self, call: &Expr, columns: &[ColumnId]) -> Option<Rel> {
        let (Op::Routine(callee), args) = (&call.op, &call.args[..]) else { return None };
        let is_like_view = callee.routine.returns_set && !callee.routine.is_strict && call.ty.domain.is_none();
        if !is_like_view || args.iter().any(|arg| arg.uses(|_| true) && !is_infallible(arg)) {
            return None;
        }

        self.with_body_query(callee, args, |inner, _, Query { rel, outputs }| {
            let fits = |(id, value): &(ColumnId, Expr)| {
                let (declared, actual) = (&inner.exprs.columns[*id].ty, &value.ty);
                (declared.base, declared.domain) == (actual.base, actual.domain)
                    && (declared.typmod < 0 || declared.typmod == actual.typmod)
            };
            let has_all = outputs.len() == columns.len();
            let outputs = Vec::from_iter(columns.iter().copied().zip(outputs.into_iter().map(|output| output.expr)));
            (has_all && outputs.iter().all(fits) && Shortcut::FunctionInlining.is_taken()).then(|| rel.map(outputs))
        })
    }

    /// Binds a body that is one read-only query. If `adapt` accepts it, it becomes part of the statement.
    fn with_body_query<T>(
        &mut self,
        call: &RoutineCall,
        args: &[Expr],
        adapt: impl FnOnce(&mut Binder<'_>, QueryId, Query) -> Option<T>,
    ) -> Option<T> {
        // A policy's function may read its own table.
        if call.routine.volatility == RoutineVolatility::Volatile || self.exprs.views.is_within() {
            return None;
        }
        let Inlinable { statement, variables, depth, levels } = self.exprs.inlinable(call, args)?;
        if !matches!(
            **statement.kind,
            StatementKind::Sql(ast::Statement::Query(_)) | StatementKind::Stored { modifies_rows: false, .. }
        ) {
            return None;
        }

        // The same body has another meaning in each call.
        let mut inner = Binder::of_statement(self.context, &statement, &[]);
        inner.continue_from(self, (call.routine.id, format!("{:?}", (args, &call.result))));
        inner.exprs.variables = Known::Arguments(&variables, args, depth);
        inner.exprs.values = self.exprs.values;
        inner.hierarchies = std::mem::take(&mut self.hierarchies);

        let adapted = with_room(levels, || {
            // Equal arguments would have merged grouping keys that the body tells apart.
            let lowered =
                inner.with_statement(&statement.kind, |inner, tree, root| Ok((root, inner.typed_query(tree, root)?)));
            let (root, query) = lowered.ok().filter(|(_, query)| args.is_empty() || !has_grouping_sets(query))?;
            adapt(&mut inner, root, query).filter(|_| !(inner.has_effects() || inner.exprs.changes_settings))
        });
        self.exprs.columns = inner.exprs.columns;
        self.hierarchies = inner.hierarchies;
        let adapted = adapted?;

        self.subplans = inner.subplans;
        self.dependence.append(inner.dependence);
        self.scanned.extend(&inner.tables);
        self.tables.append(&mut inner.tables);
        self.past_reads.append(&mut inner.past_reads);
        self.exprs.measures_relations |= inner.exprs.measures_relations;
        self.exprs.view_levels = self.exprs.view_levels.max(levels + inner.exprs.view_levels);
        Some(adapted)
    }
}

/// Whether an argument cannot fail, so that it does not matter when and how often a body evaluates it.
fn is_infallible(arg: &Expr) -> bool {
    use PgType::{Int2, Int4, Int8, Text, Varchar};
    /// An argument is copied for each use, at each level of nested calls.
    const ARGUMENT_NODES_MAX: usize = 8;

    match (&arg.op, &arg.args[..]) {
        (Op::Field(_), [row]) => row.is_leaf(),
        (Op::Cast(_), [value]) => {
            value.is_leaf() && matches!((value.ty.base, arg.ty.base), (Int2 | Int4, Int4 | Int8) | (Varchar, Text))
        }
        (Op::Call(function), parts) if matches!(function.name, "||" | "lower" | "upper") => {
            size(arg) <= ARGUMENT_NODES_MAX
                && parts.iter().all(|part| matches!(part.ty.base, Text | Int2 | Int4 | Int8) && is_infallible(part))
                && !arg.uses(|_| true)
        }
        _ => arg.is_leaf(),
    }
}

fn has_grouping_sets(query: &Query) -> bool {
    let rel = query.rel.clone().filter(query.outputs.iter().map(|output| output.expr.clone()).collect());
    let mut found = false;
    rel.walk_with_subplans(&mut |part| {
        found |= matches!(&part.node, Node::Aggregate(aggregate) if aggregate.sets.is_some())
    });
    found
}

fn count(expr: &Expr, is_counted: impl Fn(&Expr) -> bool) -> usize {
    let mut count = 0;
    expr.walk(&mut |part| count += usize::from(is_counted(part)));
    count
}

fn size(expr: &Expr) -> usize {
    count(expr, |_| true)
}

/// Guards the body of a STRICT function against the NULL arguments that it would not propagate by itself.
fn null_on_null_input(body: Expr, args: &[Expr]) -> Expr {
    let needs_test = |arg: &&Expr| arg.as_const().is_none_or(Datum::is_null) && !propagates_null(&body, arg, args);
    let tests = Vec::from_iter(args.iter().filter(needs_test).map(|arg| Expr::test(Op::IsNull, vec![arg.clone()])));
    if tests.is_empty() {
        return body;
    }

    let ty = body.ty.clone();
    Expr::new(Op::Case, vec![Expr::connect(Op::Or, tests), Expr::constant(Datum::Null, ty.clone()), body], ty)
}

/// Whether `expr` is NULL whenever `arg` is, without computing anything but arguments, and so without new errors.
fn propagates_null(expr: &Expr, arg: &Expr, args: &[Expr]) -> bool {
    let is_strict = match &expr.op {
        Op::Call(function) => function.is_strict(),
        op => matches!(op, Op::Arithmetic(_) | Op::Compare(_) | Op::Negate | Op::Not | Op::Cast(_)),
    };
    let mut computed =
        expr.args.iter().filter(|part| *part == arg || !(part.is_leaf() || args.contains(part))).peekable();
    expr == arg
        || (is_strict && computed.peek().is_some() && computed.all(|part| level(|| propagates_null(part, arg, args))))
}

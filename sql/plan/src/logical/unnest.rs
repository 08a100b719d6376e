//! Turns the EXISTS and IN conjuncts of a condition into semi and anti joins.
//!
//! ```text
//!   EXISTS (SELECT … FROM r WHERE r.k = l.k)    ─▶  l SEMI JOIN r ON r.k = l.k
//!   x IN (SELECT y FROM r)                      ─▶  l SEMI JOIN r ON y = x
//!   x NOT IN (SELECT y FROM r WHERE r.k = l.k)  ─▶  l ANTI JOIN r ON r.k = l.k AND (y = x) IS NOT FALSE
//! ```
//!
//! The right side of such a join is independent of the left, so it may be read first, and whole. The conditions of a
//! correlated subquery that may fail for a row therefore move into the join, behind the equalities that select their rows.
//!
//! A subquery stays an expression if that is impossible, if the join would have no equality, or if it locks rows or is volatile.
//! It also stays one if another join order could raise an error that the written order avoids. Its [`keys`] may still
//! select the rows that are tested.
//!
//! Source: Neumann and Kemper, "Unnesting Arbitrary Queries" (2015), for simple unnesting.

mod guards;
mod hashed;
mod keys;

pub(crate) use guards::needs_guard;
pub(crate) use hashed::split_exists;

use std::collections::BTreeSet;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{
    Columns, Comparison, Expr, JoinKind, Node, Op, Rel, Scan, Subquery, SubqueryKind, Traits, WindowCall,
    WindowFunction,
};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::conditions::{has_unique_index, take};
use super::context::Context;
use super::fallible::{has_fallible_constant, is_indexed, may_fail, without_time_cast};
use super::nulls::is_never_null;

/// Further subqueries of a condition stay expressions, which take less time to plan.
const JOINS_MAX: usize = 32;

/// An uncorrelated subquery that may fail is joined only to larger tables, where testing row by row is too slow.
const LAZY_ROWS_MAX: u64 = 10_000;

/// Unnests the subqueries of a statement.
pub(super) struct Unnesting<'a> {
    pub context: &'a Context,
    /// The IDs of the subqueries that have one plan for several places.
    pub shared: BTreeSet<usize>,
    /// Whether a setting may change between two rows of the statement.
    pub changes_settings: bool,
}

/// What the operators above a filter do with its rows.
#[derive(Clone, Copy, Default)]
pub(super) struct Readers {
    /// They have conditions or joins, which may keep rows from the filter's subqueries.
    may_reject: bool,
    /// They test a subquery that may fail for the rows which the filter rejects.
    may_fail: bool,
    /// They have another condition that [`needs_guard`].
    needs_guard: bool,
}

impl Readers {
    /// The readers of the inputs of `rel`.
    pub fn below(self, rel: &Rel) -> Readers {
        match &rel.node {
            Node::Filter(conditions) | Node::Join(_, conditions) => Readers {
                may_reject: true,
                may_fail: self.may_fail || conditions.iter().any(has_fallible_subquery),
                needs_guard: self.needs_guard || conditions.iter().any(|condition| needs_guard(condition, &rel.inputs)),
            },
            Node::Barrier => Readers { may_fail: false, needs_guard: false, ..self },
            _ => self,
        }
    }
}

/// `[NOT] EXISTS (subquery)` or `values [NOT] IN (subquery)`.
struct Test<'a> {
    subquery: &'a Subquery,
    values: &'a [Expr],
    is_negated: bool,
}

impl Unnesting<'_> {
    /// The rows of `input` that satisfy these conjuncts. REQUIRES: the volatile ones come last.
    pub fn filter(&self, input: Rel, mut conditions: Vec<Expr>, readers: Readers) -> Rel {
        if !conditions.iter().any(|condition| self.is_candidate(condition)) {
            return input.filter(conditions);
        }

        let volatile = take(&mut conditions, Expr::is_volatile);
        let tests = take(&mut conditions, |condition| condition.traits.has(Traits::SUBQUERY));
        let is_never_true = |test: Test<'_>| !test.is_negated && is_empty(&test.subquery.rel);
        if tests.iter().filter_map(|test| self.test(test)).any(is_never_true) && volatile.is_empty() {
            return input.filter(vec![Expr::boolean(false)]);
        }

        // Joins are reordered, so a subquery that may fail stays an expression behind those that precede it.
        let guarded = tests.iter().rposition(has_fallible_subquery).filter(|last| *last > 0).map_or(0, |last| last + 1);
        let guards_all = readers.may_fail || guards::uses_fallible_column(&conditions, &input);
        let guarded = if guards_all { tests.len() } else { guarded };
        let is_only_join = !readers.may_reject && tests.len() == 1 && is_one_source(&input);
        // A false condition without columns also saves reading a subquery that comes first.
        let gates = Vec::from_iter(conditions.iter().filter(|condition| !condition.uses(|_| true)).cloned());

        let mut left = input.then(Node::Filter(conditions));
        let has_condition_to_guard = readers.needs_guard || guards::has_condition_to_guard(&left);
        let mut joins = Vec::new();
        let mut kept = Vec::new();
        for (position, test) in tests.into_iter().enumerate() {
            let is_guard = has_condition_to_guard && self.test(&test).is_some_and(|test| test.selects_by_index(&left));
            let may_join = position >= guarded && !is_guard && joins.len() < JOINS_MAX;
            let join = may_join.then(|| self.join(&test, &left, is_only_join)).flatten();
            let is_key = |on: &Expr| on.op == Op::Compare(Comparison::Equal) && !may_fail(on);
            if position < JOINS_MAX && !join.as_ref().is_some_and(|(.., on)| on.iter().all(is_key)) {
                kept.extend(self.key_hint(&test, &left));
            }
            match join {
                Some(join) => joins.push(join),
                None => kept.push(test),
            }
        }
        self.correlate_all(&mut kept);

        if let Node::Filter(mut conditions) = left.node {
            conditions.append(&mut kept);
            left = left.inputs.remove(0).filter(conditions);
        }
        let joined =
            joins.into_iter().fold(left, |left, (kind, right, on)| left.join(kind, right.filter(gates.clone()), on));
        joined.filter(volatile)
    }

    /// Whether a conjunct has the form of a test that can be unnested.
    pub fn is_candidate(&self, condition: &Expr) -> bool {
        self.test(condition).is_some()
    }

    /// Turns the correlated INs among these conjuncts into EXISTS, so that their comparisons can use indexes.
    pub fn correlate_all(&self, conditions: &mut [Expr]) {
        for condition in conditions {
            let Some(test) = self.test(condition).filter(|test| !test.subquery.outer.is_empty()) else { continue };
            let rel = self.matching_rows(&test, &Rel::default());
            let subquery = Subquery {
                // It no longer equals another subquery with the same text.
                fingerprint: test.subquery.id as u64,
                kind: SubqueryKind::Exists,
                columns: Vec::new(),
                outer: rel.outer(),
                traits: rel.traits(),
                rel,
                ..*test.subquery
            };
            let exists = Expr::test(Op::Subquery(Arc::new(subquery)), Vec::new());
            *condition = if test.is_negated { Expr::test(Op::Not, vec![exists]) } else { exists };
        }
    }

    fn test<'e>(&self, condition: &'e Expr) -> Option<Test<'e>> {
        let is_negated = condition.op == Op::Not;
        let Expr { op, args: values, .. } = if is_negated { &condition.args[0] } else { condition };
        let Op::Subquery(subquery) = op else { return None };

        let is_possible = matches!(subquery.kind, SubqueryKind::Exists | SubqueryKind::In)
            && !condition.is_volatile()
            && !values.iter().any(|value| value.traits.has(Traits::SUBQUERY))
            && !self.shared.contains(&subquery.id);
        (is_possible && Shortcut::SubqueryUnnesting.is_enabled()).then_some(Test { subquery, values, is_negated })
    }

    /// The kind, right side and conditions of the join that applies a test to the rows of `left`. It may fail only if
    /// `is_only_join`, because it could otherwise precede a join that guards it.
    fn join(&self, condition: &Expr, left: &Rel, is_only_join: bool) -> Option<(JoinKind, Rel, Vec<Expr>)> {
        let test = self.test(condition)?;
        let Subquery { rel, outer, traits, .. } = test.subquery;
        // System tables have no statistics to choose a side by.
        if traits.has(Traits::SYSTEM) || locks_rows(rel) || (self.changes_settings && reads_settings(rel)) {
            return None;
        }

        // A shared WITH item may have claimed the rows of a queue. IN looks those up, whatever the queue's size.
        if outer.is_empty() && reads_shared_cte(rel) {
            return None;
        }

        let columns = left.defined();
        let mut right = self.matching_rows(&test, left);
        let mut on = Vec::new();
        match &mut right.node {
            Node::Filter(comparisons) if outer.is_empty() && !test.values.is_empty() => {
                on = std::mem::take(comparisons);
                right = right.inputs.remove(0);
            }
            _ => pull_up(&mut right, &columns, &mut on),
        }
        on.sort_by_cached_key(may_fail);

        let own = right.defined();
        let is_over = |side: &Expr, these: &Columns, others: &Columns| {
            side.uses(|id| these.contains(&id)) && !side.uses(|id| others.contains(&id))
        };
        let has_key = on.iter().any(|condition| {
            matches!((&condition.op, &condition.args[..]), (Op::Compare(Comparison::Equal), [one, other] | [other, one])
                if is_over(one, &own, &columns) && is_over(other, &columns, &own))
        });
        let is_safe = if on.iter().any(|on| has_fallible_constant(on) || has_fallible_subquery(on)) {
            false
        } else if outer.is_empty() {
            // As an expression it computes all its rows too, as soon as one row reaches it.
            let is_reached = is_only_join && !traits.has(Traits::EFFECTS) && is_whole_large_table(left);
            !on.iter().any(may_fail) && (is_reached || !query_may_fail(&right, &on))
        } else {
            (is_only_join || !on.iter().any(may_fail))
                && !right.outer().iter().any(|id| columns.contains(id))
                && !query_may_fail(&right, &on)
        };

        let kind = if test.is_negated { JoinKind::Anti } else { JoinKind::Semi };
        Shortcut::SubqueryUnnesting.reached_if(has_key && is_safe).then_some((kind, right, on))
    }

    /// A query that has a row if a plain test is true, or a negated one is not, for a row of `left`.
    fn matching_rows(&self, Test { subquery, values, is_negated }: &Test<'_>, left: &Rel) -> Rel {
        let mut rel = &subquery.rel;
        while !decides_test(&rel.node, subquery.kind) && !locks_rows(rel) {
            rel = &rel.inputs[0];
        }

        let mut selected = Vec::from_iter(subquery.columns.iter().map(|id| Expr::column(*id, self.context.ty(*id))));
        if let Node::Map(list) = &rel.node
            && !list.iter().any(|(_, value)| value.uses(|id| list.iter().any(|(own, _)| *own == id)))
            && (list.iter().all(|(_, value)| !may_fail(value))
                || (!subquery.outer.is_empty() && is_one_source(&rel.inputs[0])))
        {
            for column in &mut selected {
                if let Some((_, value)) = list.iter().find(|(id, _)| column.as_column() == Some(*id)) {
                    *column = value.clone();
                }
            }
            rel = &rel.inputs[0];
        }

        let comparisons = selected.into_iter().zip(*values).map(|(own, value)| {
            let nulls_match = *is_negated && !(is_never_null(&own, rel) && is_never_null(value, left));
            let is_equal = Expr::test(Op::Compare(Comparison::Equal), vec![own, value.clone()]);
            if nulls_match { Expr::test(Op::Not, vec![Expr::test(Op::Is(false), vec![is_equal])]) } else { is_equal }
        });
        rel.clone().filter(comparisons.collect())
    }
}

/// Whether the topmost operator of a subquery can affect its test. Order and duplicates never do.
fn decides_test(node: &Node, kind: SubqueryKind) -> bool {
    let reads_values = kind == SubqueryKind::In;
    let count = |count: &Expr| count.as_const()?.as_i64();
    match node {
        Node::Sort(..) => false,
        Node::Map(_) | Node::Unique(_) => reads_values,
        Node::Aggregate(groups) => {
            groups.keys.is_empty() || groups.sets.is_some() || (reads_values && !groups.calls.is_empty())
        }
        Node::Limit(counts, _) => reads_values || count(&counts[0]) < Some(1) || count(&counts[1]) != Some(0),
        _ => true,
    }
}

/// Whether a condition that is never true leaves a query without rows.
fn is_empty(rel: &Rel) -> bool {
    match &rel.node {
        Node::Filter(conditions) if conditions.contains(&Expr::boolean(false)) => true,
        Node::Filter(_) | Node::Map(_) | Node::Join(JoinKind::Inner | JoinKind::Semi, _) => {
            rel.inputs.iter().any(|input| level(|| is_empty(input)))
        }
        _ => false,
    }
}

/// Whether a condition above `rel` is tested after all conditions within it.
fn is_one_source(rel: &Rel) -> bool {
    let (conditions, source) = rel.unfiltered();
    source.inputs.is_empty() && !conditions.iter().any(|condition| condition.traits.has(Traits::SUBQUERY))
}

/// Moves the conditions that use `outer` columns, or may fail for the rows of one table, from the top of a query to `pulled`.
fn pull_up(rel: &mut Rel, outer: &Columns, pulled: &mut Vec<Expr>) {
    let transparent_inputs = match rel.node {
        Node::Join(JoinKind::Full, _) => return,
        Node::Join(JoinKind::Inner, _) => 2,
        Node::Filter(_) | Node::Map(_) | Node::Join(..) => 1,
        _ => return,
    };
    rel.inputs[..transparent_inputs].iter_mut().for_each(|input| level(|| pull_up(input, outer, pulled)));

    let (Node::Filter(conditions) | Node::Join(JoinKind::Inner, conditions)) = &mut rel.node else { return };
    let is_on_one_table =
        |condition: &Expr| any_scan(&rel.inputs, |scan| !condition.uses(|id| scan.position(id).is_none()));
    pulled.extend(take(conditions, |condition| {
        condition.uses(|id| outer.contains(&id))
            || (may_fail_over(condition, &rel.inputs) && is_on_one_table(condition))
    }));

    if conditions.is_empty() && rel.inputs.len() == 1 {
        *rel = rel.inputs.remove(0);
    }
}

/// Like [`may_fail`], but knows that a comparison of an indexed expression cannot.
fn may_fail_over(expr: &Expr, inputs: &[Rel]) -> bool {
    let is_safe =
        |value: &Expr| !may_fail(value) || any_scan(inputs, |scan| is_indexed(without_time_cast(value), scan));
    match expr.op {
        Op::Compare(_) | Op::In { .. } => !expr.args.iter().all(is_safe),
        _ => may_fail(expr),
    }
}

fn is_whole_large_table(rel: &Rel) -> bool {
    let ([], Rel { node: Node::Scan(scan), .. }) = rel.unfiltered() else { return false };
    scan.statistics.as_ref().is_some_and(|table| table.rows > LAZY_ROWS_MAX)
}

/// Whether a scalar subquery may fail because it has a second row.
fn may_have_extra_row(subquery: &Subquery) -> bool {
    subquery.kind == SubqueryKind::Scalar && !has_one_row_at_most(subquery)
}

fn has_one_row_at_most(subquery: &Subquery) -> bool {
    let is_fixed = |value: &Expr| !value.uses(|id| !subquery.outer.contains(&id));
    let mut rel = &subquery.rel;
    let mut fixed = Columns::new();
    loop {
        match &rel.node {
            Node::Scan(scan) => return has_unique_index(scan, &fixed),
            Node::Aggregate(groups) => return groups.keys.is_empty() && groups.sets.is_none(),
            Node::Limit(counts, ties) => return ties.is_empty() && counts[0].as_const() == Some(&Datum::Int8(1)),
            Node::Filter(conditions) => {
                fixed.extend(conditions.iter().filter_map(|test| match (&test.op, &test.args[..]) {
                    (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if is_fixed(value) => key.as_column(),
                    _ => None,
                }))
            }
            Node::Map(_) | Node::Barrier => {}
            node => return matches!(node, Node::Unit),
        }
        rel = &rel.inputs[0];
    }
}

fn any_scan(inputs: &[Rel], is_such: impl Fn(&Scan) -> bool) -> bool {
    let mut found = false;
    for input in inputs {
        input.walk(&mut |part| found |= matches!(&part.node, Node::Scan(scan) if is_such(scan)));
    }
    found
}

/// Whether a query, or a subquery or CTE within it, may fail. Computed columns count if it or one of the `outputs` uses them.
fn query_may_fail(rel: &Rel, outputs: &[Expr]) -> bool {
    let mut used: Columns = outputs.iter().flat_map(Expr::columns).collect();
    let mut found = false;
    rel.walk_with_subplans(&mut |part| {
        part.node.add_used(&mut used);
        if let Node::Cte(cte, _) = &part.node {
            used.extend(&cte.columns);
        }
        part.node.for_each_expr(|expr| {
            expr.walk(&mut |operation| {
                if let Op::Subquery(subquery) = &operation.op {
                    used.extend(&subquery.columns);
                    found |= may_have_extra_row(subquery);
                }
            })
        });
    });

    rel.walk_with_subplans(&mut |part| match &part.node {
        Node::Map(list) => {
            found |=
                list.iter().any(|(id, value)| used.contains(id) && (may_fail(value) || has_fallible_constant(value)))
        }
        node if operator_may_fail(node) => found = true,
        node => node.for_each_expr(|expr| found |= may_fail_over(expr, &part.inputs) || has_fallible_constant(expr)),
    });
    found
}

/// Whether an operator may fail although none of its expressions does.
fn operator_may_fail(node: &Node) -> bool {
    let is_count = |count: &Expr| count.as_const().is_some_and(|count| count.is_null() || count.as_i64() >= Some(0));
    let is_total = |name: &str, args: &[Expr]| match name {
        "count" | "min" | "max" | "bool_and" | "bool_or" | "every" | "string_agg" | "json_agg" | "jsonb_agg" => true,
        "sum" | "avg" => args[0].ty.base.is_integer() || args[0].ty.base == PgType::Numeric,
        "array_agg" => !args[0].ty.base.is_array(),
        _ => false,
    };
    let window_may_fail = |call: &WindowCall| match &call.function {
        _ if call.frame.bounds.iter().any(|(_, offset)| offset.is_some()) => true,
        WindowFunction::Aggregate(function) => !is_total(function.name, &call.args),
        function => matches!(function, WindowFunction::Ntile | WindowFunction::NthValue | WindowFunction::User(_)),
    };

    match node {
        Node::Limit(counts, _) => !counts.iter().all(is_count),
        Node::Aggregate(groups) => {
            groups.calls.iter().any(|(_, call)| call.user.is_some() || !is_total(call.function.name, &call.args))
        }
        Node::Window(window) => window.calls.iter().any(|(_, call)| window_may_fail(call)),
        _ => false,
    }
}

/// Whether a condition has a subquery, and may fail.
fn has_fallible_subquery(condition: &Expr) -> bool {
    let is_fallible = |arg: &Expr| match arg.traits.has(Traits::SUBQUERY) {
        true => level(|| has_fallible_subquery(arg)),
        false => may_fail(arg) || has_fallible_constant(arg),
    };
    match &condition.op {
        _ if !condition.traits.has(Traits::SUBQUERY) => false,
        Op::Subquery(subquery) => {
            let selected = Vec::from_iter(subquery.columns.iter().map(|id| Expr::column(*id, condition.ty.clone())));
            condition.args.iter().any(is_fallible)
                || may_have_extra_row(subquery)
                || query_may_fail(&subquery.rel, &selected)
        }
        Op::Not | Op::And | Op::Or | Op::IsNull | Op::Is(_) | Op::Compare(_) => condition.args.iter().any(is_fallible),
        _ => true,
    }
}

pub(super) fn locks_rows(rel: &Rel) -> bool {
    let mut found = false;
    rel.walk_with_subplans(&mut |part| found |= matches!(part.node, Node::Lock(..)));
    found
}

fn reads_shared_cte(rel: &Rel) -> bool {
    let mut found = false;
    rel.walk_with_subplans(&mut |part| found |= matches!(&part.node, Node::Cte(cte, _) if cte.query().is_none()));
    found
}

fn reads_settings(rel: &Rel) -> bool {
    let mut found = false;
    rel.walk_with_subplans(&mut |part| part.node.for_each_expr(|expr| found |= expr.reads_settings()));
    found
}

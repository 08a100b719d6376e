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
//!
//! Source: Neumann and Kemper, "Unnesting Arbitrary Queries" (2015), for simple unnesting.

use std::collections::BTreeSet;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{Columns, Comparison, Expr, JoinKind, Node, Op, Rel, Scan, Subquery, SubqueryKind, Traits};
use sql_error::stack::level;
use sql_types::{BinaryOperator, Datum, PgType};

use super::conditions::{has_unique_index, take};
use super::context::Context;
use super::fallible::{is_indexed, may_fail};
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

/// `[NOT] EXISTS (subquery)` or `values [NOT] IN (subquery)`.
struct Test<'a> {
    subquery: &'a Subquery,
    values: &'a [Expr],
    is_negated: bool,
}

impl Unnesting<'_> {
    /// The rows of `input` that satisfy these conjuncts. REQUIRES: the volatile ones come last.
    pub fn filter(&self, input: Rel, mut conditions: Vec<Expr>) -> Rel {
        if !conditions.iter().any(|condition| self.is_candidate(condition)) {
            return input.filter(conditions);
        }

        let volatile = take(&mut conditions, Expr::is_volatile);
        let tests = take(&mut conditions, |condition| condition.traits.has(Traits::SUBQUERY));
        // Joins are reordered, so a subquery that may fail stays an expression behind those that precede it.
        let guarded = tests.iter().rposition(has_fallible_subquery).filter(|last| *last > 0).map_or(0, |last| last + 1);
        // A condition without columns may guard a constant of the subquery: `$1 <> '' AND EXISTS (… id = $1::int)`.
        let gates = Vec::from_iter(conditions.iter().filter(|condition| !condition.uses(|_| true)).cloned());

        let mut left = input.then(Node::Filter(conditions));
        let mut joins = Vec::new();
        let mut kept = Vec::new();
        for (position, test) in tests.into_iter().enumerate() {
            match (position >= guarded && joins.len() < JOINS_MAX).then(|| self.join(&test, &left)).flatten() {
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

    /// The kind, right side and conditions of the join that applies a test to the rows of `left`.
    fn join(&self, condition: &Expr, left: &Rel) -> Option<(JoinKind, Rel, Vec<Expr>)> {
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
        let is_safe = if outer.is_empty() {
            // As an expression it computes all its rows too, unless no row reaches it.
            let is_large = |scan: &Scan| scan.statistics.as_ref().is_some_and(|table| table.rows > LAZY_ROWS_MAX);
            let is_eager = !traits.has(Traits::EFFECTS) && any_scan(std::slice::from_ref(left), is_large);
            !on.iter().any(may_fail) && (is_eager || !may_fail_for_a_row(&right, &on))
        } else {
            !right.outer().iter().any(|id| columns.contains(id)) && !may_fail_for_a_row(&right, &on)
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
    let is_safe = |value: &Expr| {
        // An index also serves a date that is compared with a timestamp. The cast fails only after the year 294,000.
        let key = match (&value.op, &value.args[..], value.ty.base) {
            (Op::Cast(_), [time], PgType::Timestamp | PgType::TimestampTz) if time.ty.base.category() == 'D' => time,
            _ => value,
        };
        !may_fail(value) || any_scan(inputs, |scan| is_indexed(key, scan))
    };
    match expr.op {
        Op::Compare(_) | Op::In { .. } => !expr.args.iter().all(is_safe),
        _ => may_fail(expr),
    }
}

/// Whether a part without columns parses text, divides, or is a scalar subquery that may have several rows. Its error
/// depends on whether any outer row reaches it.
fn has_fallible_constant(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| {
        let is_fallible = match &part.op {
            Op::Subquery(subquery) => subquery.kind == SubqueryKind::Scalar && !has_one_row_at_most(&subquery.rel),
            Op::Cast(_) => part.args[0].ty.base.is_string() && !part.ty.base.is_string(),
            op => matches!(op, Op::Arithmetic(BinaryOperator::Divide | BinaryOperator::Modulo)),
        };
        found |= is_fallible && !part.uses(|_| true);
    });
    found
}

fn has_one_row_at_most(mut rel: &Rel) -> bool {
    let mut fixed = Columns::new();
    loop {
        match &rel.node {
            Node::Scan(scan) => return has_unique_index(scan, &fixed),
            Node::Aggregate(groups) => return groups.keys.is_empty() && groups.sets.is_none(),
            Node::Limit(counts, ties) => return ties.is_empty() && counts[0].as_const() == Some(&Datum::Int8(1)),
            Node::Filter(conditions) => {
                fixed.extend(conditions.iter().filter_map(|test| match (&test.op, &test.args[..]) {
                    (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if !value.uses(|_| true) => {
                        key.as_column()
                    }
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

/// Whether a query has an expression that may fail. Computed columns count if it or one of the `readers` uses them.
fn may_fail_for_a_row(rel: &Rel, readers: &[Expr]) -> bool {
    let mut used: Columns = readers.iter().flat_map(Expr::columns).collect();
    let mut found = false;
    rel.walk(&mut |part| part.node.add_used(&mut used));
    rel.walk(&mut |part| match &part.node {
        Node::Map(list) => found |= list.iter().any(|(id, value)| used.contains(id) && may_fail(value)),
        node => node.for_each_expr(|expr| found |= may_fail_over(expr, &part.inputs) || has_fallible_constant(expr)),
    });
    found
}

/// Whether a condition that has subqueries may fail for a row, other than by a second row of a scalar subquery.
fn has_fallible_subquery(condition: &Expr) -> bool {
    match &condition.op {
        Op::Subquery(subquery) => {
            let selected = Vec::from_iter(subquery.columns.iter().map(|id| Expr::column(*id, condition.ty.clone())));
            condition.args.iter().any(may_fail)
                || (!subquery.outer.is_empty() && may_fail_for_a_row(&subquery.rel, &selected))
        }
        Op::Not | Op::And | Op::Or | Op::IsNull | Op::Is(_) | Op::Compare(_) => {
            condition.args.iter().any(|arg| level(|| has_fallible_subquery(arg)))
        }
        _ => may_fail(condition),
    }
}

fn locks_rows(rel: &Rel) -> bool {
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

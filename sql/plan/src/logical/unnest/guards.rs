//! Finds the subquery tests that keep rows from a condition which may fail. As joins they could run after it.
//!
//! ```text
//!   FROM t WHERE id IN (SELECT …) AND a::int > 0                  the index on id reads only the selected rows
//!   FROM (SELECT *, a::int AS n FROM t) s WHERE EXISTS (…) AND n > 0    the test sinks below the computation of n
//! ```
//!
//! A guard costs the choice of join order, so only operations that fail on ordinary data get one. Overflow does not count.

use std::collections::BTreeMap;

use sql_bind::tree::{Columns, Comparison, Expr, JoinKind, Node, Op, Rel, Scan, SubqueryKind, Traits};
use sql_error::stack::level;
use sql_types::{BinaryOperator, PgType};

use super::{Test, any_scan, has_unique_index, is_indexed};
use crate::logical::fallible::is_total;

/// Whether a condition on the rows of `inputs` has no subquery, and may fail on ordinary data.
pub(crate) fn needs_guard(condition: &Expr, inputs: &[Rel]) -> bool {
    !condition.traits.has(Traits::SUBQUERY) && may_reject_data(condition, inputs)
}

/// Whether a filter or a join within `rel` has a condition that [`needs_guard`].
pub(super) fn has_condition_to_guard(rel: &Rel) -> bool {
    let mut found = false;
    rel.walk(&mut |part| {
        if let Node::Filter(conditions) | Node::Join(_, conditions) = &part.node {
            found = found || conditions.iter().any(|condition| needs_guard(condition, &part.inputs));
        }
    });
    found
}

/// Whether these conditions use a column of `input` whose computation may fail on ordinary data.
pub(super) fn uses_fallible_column(conditions: &[Expr], input: &Rel) -> bool {
    let mut computed = BTreeMap::new();
    input.walk(&mut |part| {
        if let Node::Map(values) = &part.node {
            computed.extend(values.iter().map(|(id, value)| (*id, (value, &part.inputs))));
        }
    });

    // A column's ID is higher than those of the columns that it is computed from.
    let mut fallible = Columns::new();
    for (id, (value, inputs)) in computed {
        if may_reject_data(value, inputs) || value.uses(|used| fallible.contains(&used)) {
            fallible.insert(id);
        }
    }
    conditions.iter().any(|condition| condition.uses(|id| fallible.contains(&id)))
}

impl Test<'_> {
    /// Whether it is an uncorrelated IN whose values a scan in `left` can look up, for lack of a unique key.
    pub(super) fn selects_by_index(&self, left: &Rel) -> bool {
        if self.is_negated || self.subquery.kind != SubqueryKind::In || !self.subquery.outer.is_empty() {
            return false;
        }

        let has_index = |scan: &Scan| {
            let mut parts = scan.table.all_indexes().flat_map(|index| &index.columns);
            parts.any(|part| self.values.iter().any(|value| scan.is_column(part.column_id, value)))
        };
        let fixed = fixed_columns(left);
        any_scan(std::slice::from_ref(left), |scan| has_index(scan) && !has_unique_index(scan, &fixed))
    }
}

/// The columns that a condition within `rel` equates with a value which is the same for all its rows.
fn fixed_columns(rel: &Rel) -> Columns {
    let own = rel.defined();
    let is_fixed = |value: &Expr| !value.uses(|id| own.contains(&id)) && !value.is_volatile();

    let mut fixed = Columns::new();
    rel.walk(&mut |part| {
        let (Node::Filter(conditions) | Node::Join(JoinKind::Inner, conditions)) = &part.node else { return };
        fixed.extend(conditions.iter().filter_map(|test| match (&test.op, &test.args[..]) {
            (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if is_fixed(value) => key.as_column(),
            _ => None,
        }));
    });
    fixed
}

/// Whether an expression may fail for ordinary rows of `inputs`. A part that is indexed cannot.
fn may_reject_data(expr: &Expr, inputs: &[Rel]) -> bool {
    let is_suspect = validates_input(expr) || expr.args.iter().any(|arg| level(|| may_reject_data(arg, inputs)));
    is_suspect && !any_scan(inputs, |scan| is_indexed(expr, scan))
}

/// Whether the topmost operation may fail for some rows, other than at the limits of a type. Unknown functions may.
fn validates_input(expr: &Expr) -> bool {
    let checked = match &expr.op {
        _ if is_total(expr) => return false,
        // Infinite dates are common, and have no difference.
        Op::Arithmetic(BinaryOperator::Subtract) if expr.args[1].ty.base == PgType::Date => &expr.args[..],
        Op::Arithmetic(BinaryOperator::Add | BinaryOperator::Subtract | BinaryOperator::Multiply) => return false,
        Op::Negate | Op::Row => return false,
        Op::Arithmetic(BinaryOperator::Divide | BinaryOperator::Modulo) => &expr.args[1..],
        // The categories are those of `pg_type`: strings, numbers, and dates and times.
        Op::Cast(_) => match (expr.args[0].ty.base.category(), expr.ty.base.category()) {
            (_, 'S') | ('N', 'N') | ('D', 'D') => return false,
            _ => &expr.args[..],
        },
        Op::Call(function) => checked_arguments(function.name, &expr.args),
        _ => return varies(expr),
    };
    checked.iter().any(varies)
}

/// The arguments that a built-in function may reject.
fn checked_arguments<'a>(name: &str, args: &'a [Expr]) -> &'a [Expr] {
    match (name, args) {
        ("abs" | "ceil" | "ceiling" | "floor" | "round" | "trunc" | "sign" | "greatest" | "least" | "age", _) => &[],
        ("concat" | "concat_ws" | "left" | "right" | "ltrim" | "rtrim" | "replace" | "strpos" | "position", _) => &[],
        ("char_length" | "octet_length" | "md5" | "->" | "->>" | "#>" | "#>>", _) => &[],
        ("array_length" | "cardinality", _) => &[],
        ("extract" | "date_part" | "date_trunc" | "timezone", [unit, _]) => std::slice::from_ref(unit),
        ("~~" | "~~*", [_, pattern @ ..]) => pattern,
        ("substr" | "substring" | "split_part" | "to_char" | "mod" | "div", [_, rest @ ..]) => rest,
        _ => args,
    }
}

/// Whether a value may differ between rows. An operand may stand for a column.
fn varies(value: &Expr) -> bool {
    let mut found = value.uses(|_| true);
    value.walk(&mut |part| found |= matches!(part.op, Op::Operand(_)));
    found
}

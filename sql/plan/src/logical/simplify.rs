//! Rewrites expressions to the forms that indexes, joins and estimates recognize.
//!
//! ```text
//!   'a' IS NULL OR ref = 'a'    ─▶  ref = 'a'             NOT (id < 5 OR id > 7)  ─▶  id >= 5 AND id <= 7
//!   ref = coalesce('a', ref)    ─▶  ref = 'a'             (id = 5) = true         ─▶  id = 5
//! ```
//!
//! A rewrite raises no error, drops no volatile call that could be reached, and evaluates nothing for more rows than before.
//! It calls no function: the binder has folded those.

mod condition;

use shortcuts::Shortcut;
use sql_bind::tree::{Comparison, Expr, Op, Scan, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType, compare_sql};

/// A larger operand of BETWEEN is still computed only once.
const REPEATED_NODES_MAX: usize = 12;

/// Simplifies the expressions of a statement.
#[derive(Default)]
pub(crate) struct Simplifier {
    /// The boolean expressions that are index columns. Comparisons and negations of them keep their form.
    indexed_tests: Vec<Expr>,
}

impl Simplifier {
    /// Adds the simplified forms of a table's index expressions and predicates, so that simplified queries match them.
    pub fn add_index_forms(&mut self, scan: &mut Scan) {
        scan.analyzed_expressions.iter_mut().for_each(|(_, expr)| _ = self.value(expr));

        let mut added = Vec::new();
        for (id, written) in scan.virtual_columns.iter() {
            let mut form = written.clone();
            self.value(&mut form);

            if scan.table.indexes.iter().any(|index| index.columns.iter().any(|part| part.column_id == *id)) {
                self.indexed_tests.extend((form.ty.base == PgType::Bool).then(|| form.clone()));
            } else if scan.table.indexes.iter().any(|index| index.predicate == Some(*id)) {
                form = Expr::connect(Op::And, self.conditions(vec![written.clone()], &|_| false));
            }
            added.extend((form != *written).then_some((*id, form)));
        }

        if !added.is_empty() {
            scan.virtual_columns = scan.virtual_columns.iter().cloned().chain(added).collect();
        }
    }

    /// Simplifies an expression without changing its value or type. Returns whether it was rewritten.
    pub fn value(&self, expr: &mut Expr) -> bool {
        if expr.args.is_empty() || !Shortcut::Simplification.is_enabled() {
            return false;
        }

        let mut has_changed = false;
        for arg in &mut expr.args {
            has_changed |= level(|| self.value(arg));
        }
        if let Some(simpler) = self.rewrite(expr) {
            let ty = expr.ty.clone();
            *expr = match simpler.ty == ty || simpler.as_const().is_some() {
                true => Expr { ty, ..simpler },
                false => Expr::new(Op::Coalesce, vec![simpler], ty),
            };
            has_changed = true;
        }

        if Shortcut::Simplification.reached_if(has_changed) {
            derive_traits(expr);
        }
        has_changed
    }

    /// A simpler form of the topmost operation, which may take the arguments of `expr`. Those are simplified already.
    fn rewrite(&self, expr: &mut Expr) -> Option<Expr> {
        if let Some(truth) = constant_truth(expr) {
            return Some(Expr::constant(truth.map_or(Datum::Null, Datum::Bool), PgType::Bool));
        }

        match (&expr.op, &expr.args[..]) {
            (Op::And | Op::Or, _) => connective(expr),
            (Op::Not, [test]) if self.has_negation(test) => Some(self.negated(expr.args.pop()?)),
            (Op::Compare(by @ (Comparison::Equal | Comparison::NotEqual)), [test, value] | [value, test])
                if let Some(Datum::Bool(value)) = value.as_const()
                    && !test.is_leaf()
                    && !self.indexed_tests.contains(test) =>
            {
                Some(if *value == (*by == Comparison::Equal) { test.clone() } else { self.negated(test.clone()) })
            }
            (Op::Distinct, [value, null] | [null, value]) if is_null(null) => Some(is_not_null(value.clone())),
            (Op::Case, _) => case(expr),
            (Op::Coalesce, [_, _, ..]) => coalesce(expr),
            (Op::Let, [operands @ .., body]) if operands.iter().all(|operand| may_repeat(operand, body)) => {
                let mut body = body.clone();
                replace_operands(&mut body, operands)?;
                level(|| self.value(&mut body));
                Some(body)
            }
            _ => None,
        }
    }

    fn has_negation(&self, test: &Expr) -> bool {
        matches!(test.op, Op::Const(_) | Op::Not | Op::And | Op::Or | Op::Compare(_) | Op::CompareRows(_))
            && !self.indexed_tests.contains(test)
    }

    /// `NOT test`, with the negation as deep as it can go.
    fn negated(&self, mut test: Expr) -> Expr {
        if !self.has_negation(&test) {
            return Expr::test(Op::Not, vec![test]);
        }
        match test.op {
            Op::Const(Datum::Bool(value)) => Expr::boolean(!value),
            Op::Const(_) => test,
            Op::Not => test.args.remove(0),
            Op::Compare(by) => Expr::test(Op::Compare(by.negated()), test.args),
            Op::CompareRows(by) => Expr::test(Op::CompareRows(by.negated()), test.args),
            _ => {
                let op = if test.op == Op::And { Op::Or } else { Op::And };
                Expr::test(op, test.args.into_iter().map(|part| level(|| self.negated(part))).collect())
            }
        }
    }
}

/// The number of operations in an expression.
pub(crate) fn size(expr: &Expr) -> usize {
    let mut nodes = 0;
    expr.walk(&mut |_| nodes += 1);
    nodes
}

/// Updates the traits of an operation whose arguments were replaced.
pub(super) fn derive_traits(expr: &mut Expr) {
    if !expr.args.is_empty() {
        expr.derive_traits();
    }
}

fn is_null(expr: &Expr) -> bool {
    expr.as_const().is_some_and(Datum::is_null)
}

fn is_not_null(value: Expr) -> Expr {
    Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![value])])
}

/// The result of a test that constants decide. The inner `None` is NULL.
fn constant_truth(test: &Expr) -> Option<Option<bool>> {
    Some(match (&test.op, &test.args[..]) {
        (Op::Compare(_), [null, _] | [_, null]) | (Op::In { .. }, [_, null])
            if is_null(null) && !test.is_volatile() =>
        {
            None
        }
        (Op::Compare(by), [left, right]) => {
            compare_sql(left.as_const()?, right.as_const()?).map(|order| by.holds(order))
        }
        (Op::IsNull, [value]) => Some(value.as_const()?.is_null()),
        (Op::Is(wanted), [value]) => Some(value.as_const()?.as_bool() == Some(*wanted)),
        (Op::In { .. }, [value, list]) => {
            let value = value.as_const()?;
            let orders: Option<Vec<_>> =
                list.as_const()?.elements().iter().map(|item| compare_sql(value, item)).collect();
            Some(orders?.iter().any(|order| order.is_eq()))
        }
        _ => return None,
    })
}

/// Flattens an AND or an OR, and removes TRUE and FALSE from it.
fn connective(expr: &mut Expr) -> Option<Expr> {
    let truth = |part: &Expr| part.as_const()?.as_bool();
    if !expr.args.iter().any(|part| part.op == expr.op || truth(part).is_some()) {
        return None;
    }

    let decisive = expr.op == Op::Or;
    let mut parts = Vec::from_iter(expr.args.drain(..).flat_map(|part| part.split(&expr.op)));
    parts.retain(|part| truth(part) != Some(!decisive));
    if let Some(last) = parts.iter().position(|part| truth(part) == Some(decisive)) {
        parts.truncate(last + 1);
        if !parts.iter().any(Expr::is_volatile) {
            return parts.pop();
        }
    }
    Some(Expr::connect(expr.op.clone(), parts))
}

/// Removes the arms of a CASE whose conditions are constant.
fn case(expr: &mut Expr) -> Option<Expr> {
    expr.args.iter().rev().skip(2).step_by(2).find_map(Expr::as_const)?;

    let mut otherwise = expr.args.pop()?;
    let mut arms = Vec::new();
    let mut parts = expr.args.drain(..);
    while let (Some(test), Some(result)) = (parts.next(), parts.next()) {
        match test.as_const() {
            Some(Datum::Bool(true)) => {
                otherwise = result;
                break;
            }
            Some(_) => {}
            None => arms.extend([test, result]),
        }
    }

    if arms.is_empty() {
        return Some(otherwise);
    }
    arms.push(otherwise);
    Some(Expr::new(Op::Case, arms, expr.ty.clone()))
}

/// Removes the NULL constants of a COALESCE, and all that follows another constant.
fn coalesce(expr: &mut Expr) -> Option<Expr> {
    expr.args.iter().rev().skip(1).find_map(Expr::as_const)?;

    let mut values = Vec::from_iter(expr.args.drain(..).filter(|value| !is_null(value)));
    if let Some(last) = values.iter().position(|value| value.as_const().is_some()) {
        values.truncate(last + 1);
    }
    match values.len() {
        0 => Some(Expr::constant(Datum::Null, expr.ty.clone())),
        1 => values.pop(),
        _ => Some(Expr::new(Op::Coalesce, values, expr.ty.clone())),
    }
}

/// Whether a shared operand may be copied into its uses. An index can then serve `lower(a) BETWEEN x AND y`.
fn may_repeat(operand: &Expr, body: &Expr) -> bool {
    let is_bound = |part: &Expr| matches!(part.op, Op::Compare(_));
    let is_between = body.op == Op::And && body.args.len() == 2 && body.args.iter().all(is_bound);
    let is_cheap = !operand.traits.has(Traits::VOLATILE | Traits::WAITS | Traits::COSTLY);
    operand.is_leaf() || (is_between && is_cheap && size(operand) <= REPEATED_NODES_MAX)
}

/// Fails if an operand is used under another type. A nested body has operands of its own.
fn replace_operands(expr: &mut Expr, operands: &[Expr]) -> Option<()> {
    if let Op::Operand(position) = expr.op {
        let value = operands.get(position).filter(|value| value.ty == expr.ty)?;
        *expr = Expr { ty: expr.ty.clone(), ..value.clone() };
        return Some(());
    }

    let outside_body = expr.operands().len();
    expr.args[..outside_body].iter_mut().try_for_each(|arg| level(|| replace_operands(arg, operands)))?;
    derive_traits(expr);
    Some(())
}

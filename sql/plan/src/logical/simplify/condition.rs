//! The rewrites that are valid only in a condition, where NULL means the same as FALSE.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use shortcuts::Shortcut;
use sql_bind::tree::{Columns, Comparison, Expr, Op, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType, compare_sql};

use super::{Simplifier, connective, derive_traits, is_not_null, is_null};
use crate::logical::fallible::{has_fallible_constant, may_fail};

impl Simplifier {
    /// Simplifies the conditions of a filter or join, and returns their conjuncts.
    pub fn conditions(&self, written: Vec<Expr>, is_never_null: &dyn Fn(&Expr) -> bool) -> Vec<Expr> {
        if !Shortcut::Simplification.is_enabled() {
            return written;
        }

        let mut conjuncts = Vec::new();
        for mut condition in written.into_iter().flat_map(|condition| condition.split(&Op::And)) {
            self.value(&mut condition);
            let condition = self.condition(condition, is_never_null);
            match condition.op {
                Op::Const(Datum::Bool(true)) => {}
                Op::Const(_) => return vec![condition],
                Op::And => conjuncts.extend(split_unless_guarded(condition)),
                _ => conjuncts.push(condition),
            }
        }
        if conjuncts.len() > 1 && contradict(&conjuncts) { vec![Expr::boolean(false)] } else { conjuncts }
    }

    /// REQUIRES: its value is simplified.
    fn condition(&self, mut test: Expr, is_never_null: &dyn Fn(&Expr) -> bool) -> Expr {
        let simplify = |part: Expr| level(|| self.condition(part, is_never_null));
        let is =
            |value: &Expr, wanted: bool| value.as_const().is_some_and(|value| (*value == Datum::Bool(true)) == wanted);
        let equal = |args| Expr::test(Op::Compare(Comparison::Equal), args);

        match (&test.op, &test.args[..]) {
            // A NULL does not end an AND, so the calls after it are evaluated.
            _ if test.is_volatile() || self.indexed_tests.contains(&test) => test,
            (Op::Const(Datum::Null), _) => Expr::boolean(false),
            (Op::And | Op::Or, _) => {
                test.args = test.args.into_iter().map(simplify).collect();
                derive_traits(&mut test);
                let test = connective(&mut test).unwrap_or(test);
                as_list(&test).unwrap_or(test)
            }
            (Op::Is(true), _) => simplify(test.args.remove(0)),
            (Op::Is(false), _) => simplify(self.negated(test.args.remove(0))),
            (Op::Coalesce, [_, otherwise]) if is(otherwise, false) => simplify(test.args.remove(0)),
            (Op::Case, [_, then, otherwise]) if is(then, true) && is(otherwise, false) => simplify(test.args.remove(0)),
            (Op::IsNull, [value]) if is_never_null(value) => Expr::boolean(false),
            (Op::Compare(Comparison::Equal), [one, other]) if one.as_column().is_some() && one == other => {
                is_not_null(test.args.remove(0))
            }
            (Op::Not, [Expr { op: Op::Distinct, args, .. }])
                if args.iter().any(|side| side.as_const().is_some() || is_never_null(side))
                    && !args.iter().any(is_null) =>
            {
                equal(test.args.remove(0).args)
            }
            _ => test,
        }
    }
}

/// Whether conjuncts equate an integer or text column with a constant that another equality or list excludes.
fn contradict(conjuncts: &[Expr]) -> bool {
    let allowed = conjuncts.iter().filter_map(|test| {
        let [key, value] = &test.args[..] else { return None };
        let values = match test.op {
            Op::Compare(Comparison::Equal) => std::slice::from_ref(value.as_const()?),
            Op::In { .. } => value.as_const()?.elements(),
            _ => return None,
        };
        Some((key.as_column().filter(|_| key.ty.base.is_integer() || key.ty.base == PgType::Text)?, values))
    });

    let fixed = BTreeMap::from_iter(allowed.clone().filter(|(_, values)| values.len() == 1));
    let differ = |one: &Datum, other: &Datum| {
        one.natural_type() == other.natural_type() && compare_sql(one, other).is_some_and(Ordering::is_ne)
    };
    let is_excluded = |(id, values): (_, &[Datum])| {
        fixed.get(&id).is_some_and(|only| values.iter().all(|value| differ(value, &only[0])))
    };
    !conjuncts.iter().any(Expr::is_volatile) && allowed.into_iter().any(is_excluded)
}

/// Splits an AND that was not written as one. Conjuncts move separately, so it also stays whole if a part that may fail could
/// be tested before those that precede it.
fn split_unless_guarded(all: Expr) -> Vec<Expr> {
    let is_late = |part: &Expr| part.traits.has(Traits::WAITS | Traits::VOLATILE);
    let mut earlier = Columns::new();
    let mut follows_late = false;
    let is_guarded = all.args.iter().any(|part| {
        let own = part.columns();
        let may_overtake = follows_late || !earlier.is_subset(&own);
        earlier.extend(own);
        follows_late |= is_late(part);
        may_overtake && may_fail(part)
    });
    // A constant that serves as an index key is computed before any row is tested.
    let guards_constant = all.args.iter().skip(1).any(has_fallible_constant);
    if !is_guarded && !guards_constant && !all.is_volatile() {
        return all.args;
    }

    let before_calls = all.args.iter().take_while(|part| !part.is_volatile());
    let is_free = |part: &&Expr| !is_late(part) && !may_fail(part) && !has_fallible_constant(part);
    let mut parts = Vec::from_iter(before_calls.filter(is_free).cloned());
    parts.push(Expr::test(Op::Is(true), vec![all]));
    parts
}

/// `a = 1 OR a = 2` as `a IN (1, 2)`, which is one ordered pass over an index.
fn as_list(any: &Expr) -> Option<Expr> {
    use PgType::{Date, Text, Timestamp, TimestampTz, Uuid, Varchar};
    if any.op != Op::Or {
        return None;
    }

    let pairs = any.args.iter().map(|arm| match (&arm.op, &arm.args[..]) {
        (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if let Some(constant) = value.as_const() => {
            Some((key, value.ty.base, constant))
        }
        _ => None,
    });
    let pairs: Vec<_> = pairs.collect::<Option<_>>()?;
    let (key, element, _) = *pairs.first()?;

    let is_comparable = match element {
        Text | Varchar => matches!(key.ty.base, Text | Varchar),
        Date | Timestamp | TimestampTz | Uuid => key.ty.base == element,
        _ => element.is_integer() && key.ty.base.is_integer(),
    };
    if !is_comparable || key.traits.has(Traits::WAITS) || pairs.iter().any(|pair| (pair.0, pair.1) != (key, element)) {
        return None;
    }

    let mut values = Vec::from_iter(pairs.iter().map(|pair| pair.2.clone()));
    values.sort_by(sql_types::compare);
    let list = Expr::constant(Datum::array(element, values), element.array()?);
    Some(Expr::test(Op::In { is_sorted: true }, vec![key.clone(), list]))
}

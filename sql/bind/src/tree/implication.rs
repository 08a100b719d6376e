//! Whether one condition follows from others, as far as that is plain from their shapes: what decides if a partial index may be read.
//!
//! Source: PostgreSQL's `predtest.c`, of whose proofs these are the simplest.

use std::cmp::Ordering;

use sql_error::stack::level;
use sql_types::{Datum, PgType, compare_sql};

use super::{Comparison, Expr, Op};

impl Expr {
    /// Whether it is certain to be true where all of these are. It never says so wrongly, and often fails to see it.
    pub fn follows_from(&self, conditions: &[&Expr]) -> bool {
        let follows = |part: &Expr| level(|| part.follows_from(conditions));
        match &self.op {
            Op::And => self.args.iter().all(follows),
            Op::Or if self.args.iter().any(follows) => true,
            _ => conditions.iter().any(|condition| level(|| self.follows_from_one(condition))),
        }
    }

    fn follows_from_one(&self, condition: &Expr) -> bool {
        if self.compares_like(condition) {
            return true;
        }
        match (&condition.op, &self.op, &self.args[..]) {
            (Op::And, ..) => self.follows_from(&condition.args.iter().collect::<Vec<_>>()),
            (Op::Or, ..) => condition.args.iter().all(|arm| self.follows_from(&[arm])),
            (_, Op::Not, [test]) if test.op == Op::IsNull => match &condition.op {
                Op::In { .. } => condition.args[0].is_null_with(&|part| *part == test.args[0]),
                _ => condition.is_null_with(&|part| *part == test.args[0]),
            },
            _ => condition.limits().zip(self.limits()).is_some_and(|((subject, given), (wanted_of, wanted))| {
                subject.compares_like(wanted_of)
                    && given.iter().all(|given| wanted.iter().any(|wanted| implies(given, wanted)))
            }),
        }
    }

    /// Skips a cast that changes no value.
    pub fn without_widening(&self) -> &Expr {
        use PgType::{Int2, Int4, Int8, Text, Varchar};
        let (Op::Cast(_), [inner]) = (&self.op, &self.args[..]) else { return self };
        if matches!((inner.ty.base, self.ty.base), (Varchar, Text) | (Int2 | Int4, Int4 | Int8)) { inner } else { self }
    }

    /// Whether they are equal but for widened operands of comparisons. A dump spells those casts out, and queries do not.
    fn compares_like(&self, other: &Expr) -> bool {
        let (one, other) = (self.without_widening(), other.without_widening());
        let is_like = |(left, right): (&Expr, &Expr)| level(|| left.compares_like(right));
        let is_text =
            |value: &Expr| matches!(value.ty.base.element().unwrap_or(value.ty.base), PgType::Text | PgType::Varchar);
        match &one.op {
            Op::Compare(_) | Op::In { .. } | Op::Distinct | Op::IsNull | Op::Not => {
                one.op == other.op && one.args.iter().zip(&other.args).all(is_like)
            }
            Op::Const(value) if is_text(one) && is_text(other) => {
                other.as_const().is_some_and(|own| own == value || compare_sql(own, value).is_some_and(Ordering::is_eq))
            }
            _ => one == other,
        }
    }

    /// Whether it is NULL where such a part of it is.
    pub fn is_null_with(&self, is_such: &impl Fn(&Expr) -> bool) -> bool {
        let is_strict = match &self.op {
            _ if is_such(self) => return true,
            Op::Call(function) => function.is_strict(),
            op => matches!(op, Op::Compare(_) | Op::Arithmetic(_) | Op::Negate | Op::Cast(_) | Op::Not),
        };
        is_strict && self.args.iter().any(|arg| level(|| arg.is_null_with(is_such)))
    }

    /// What it is about, and the comparisons of that with constants of which it says that one holds.
    fn limits(&self) -> Option<(&Expr, Vec<(Comparison, Datum)>)> {
        let only = |subject, by, value: &Datum| Some((subject, vec![(by, value.clone())]));
        match (&self.op, &self.args[..]) {
            (Op::Compare(by), [subject, value]) if let Some(value) = value.as_const() => only(subject, *by, value),
            (Op::Compare(by), [value, subject]) => only(subject, by.swapped(), value.as_const()?),
            (Op::In { .. }, [subject, list]) => Some((
                subject,
                list.as_const()?.elements().iter().map(|one| (Comparison::Equal, one.clone())).collect(),
            )),
            (Op::Is(value), [subject]) => only(subject, Comparison::Equal, &Datum::Bool(*value)),
            (Op::Not, [subject]) => only(subject, Comparison::Equal, &Datum::Bool(false)),
            _ => only(self, Comparison::Equal, &Datum::Bool(true)),
        }
    }
}

/// Whether all values that compare so with one constant compare so with another.
fn implies((given, one): &(Comparison, Datum), (wanted, other): &(Comparison, Datum)) -> bool {
    use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let Some(order) = compare_sql(one, other) else { return false };
    match (given, wanted) {
        (Equal, _) | (LessOrEqual, Less | LessOrEqual) | (GreaterOrEqual, Greater | GreaterOrEqual) => {
            wanted.holds(order)
        }
        (Less, Less | LessOrEqual | NotEqual) => order.is_le(),
        (Greater, Greater | GreaterOrEqual | NotEqual) => order.is_ge(),
        (LessOrEqual, NotEqual) => order.is_lt(),
        (GreaterOrEqual, NotEqual) => order.is_gt(),
        (NotEqual, NotEqual) => order.is_eq(),
        _ => false,
    }
}

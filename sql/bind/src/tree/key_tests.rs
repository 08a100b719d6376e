//! Derives the tests of a partition key from a query's conditions.

use sql_error::stack::level;
use sql_types::{CastContext, Datum, PgType};

use super::{Comparison, Expr, KeyTest, Op, PartitionLevel, Traits};

impl PartitionLevel {
    /// Sets the tests that follow from conditions. Among the values that use columns, only `index_keys` are known.
    pub fn derive_tests(&mut self, conditions: &[Expr], index_keys: &[&Expr]) {
        let extractor = Extractor { level: self, index_keys };
        self.tests = conditions.iter().flat_map(|condition| extractor.tests(condition, true)).collect();
    }
}

/// Derives tests of one partition key from conditions.
struct Extractor<'a> {
    level: &'a PartitionLevel,
    index_keys: &'a [&'a Expr],
}

impl Extractor<'_> {
    /// Tests that a row passes if the condition has this value for it.
    fn tests(&self, condition: &Expr, value: bool) -> Vec<KeyTest> {
        let of_part = |part: &Expr, value: bool| level(|| self.tests(part, value));
        match (&condition.op, &condition.args[..], value) {
            _ if let Some(key) = self.key(condition) => {
                vec![KeyTest::Compare(key, Comparison::Equal, Expr::boolean(value))]
            }
            (Op::Const(constant), ..) if *constant != Datum::Bool(value) => vec![KeyTest::Or(Vec::new())],
            (Op::Distinct, [operand, other], false)
                if are_alike(operand.ty.base, other.ty.base) && self.is_known(other) =>
            {
                Vec::from_iter(self.key(operand).map(|key| KeyTest::NotDistinct(key, other.clone())))
            }
            (Op::And, parts, true) | (Op::Or, parts, false) => {
                parts.iter().flat_map(|part| of_part(part, value)).collect()
            }
            (Op::And | Op::Or, parts, _) => {
                let arms = Vec::from_iter(parts.iter().map(|part| of_part(part, value)));
                if arms.iter().any(Vec::is_empty) { Vec::new() } else { vec![KeyTest::Or(arms)] }
            }
            (Op::Not, [inner], _) => of_part(inner, !value),
            (Op::Is(wanted), [inner], true) => of_part(inner, *wanted),
            (Op::IsNull, [operand], _) => Vec::from_iter(self.key(operand).map(|key| KeyTest::IsNull(key, value))),
            (Op::In { .. }, [operand, array], true)
                if array.ty.base.element().is_some_and(|element| are_alike(operand.ty.base, element))
                    && self.is_known(array) =>
            {
                Vec::from_iter(self.key(operand).map(|key| KeyTest::In(key, array.clone())))
            }
            (Op::Compare(by), [left, right], _) if are_alike(left.ty.base, right.ty.base) => {
                let by = if value { *by } else { by.negated() };
                Vec::from_iter(self.comparison(left, by, right).or_else(|| self.comparison(right, by.swapped(), left)))
            }
            _ => Vec::new(),
        }
    }

    fn comparison(&self, operand: &Expr, by: Comparison, value: &Expr) -> Option<KeyTest> {
        use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
        use PgType::{Date, Int2, Int4, Int8, Numeric, Timestamp, TimestampTz};
        if !self.is_known(value) {
            return None;
        }
        if let Some(key) = self.key(operand) {
            // Only equality of bytes says anything about the order of a collation.
            if by != Equal && self.level.map.order(key).is_some() && operand.as_ordered().is_none() {
                return None;
            }
            let test = |by| KeyTest::Compare(key, by, value.clone());
            return Some(if by == NotEqual {
                KeyTest::Or(vec![vec![test(Less)], vec![test(Greater)]])
            } else {
                test(by)
            });
        }

        // The key was cast to a finer type. The value is rounded to the key's type instead, and may then equal the key.
        let inner = cast_operand(operand)?;
        let keeps_order =
            matches!((inner.ty.base, operand.ty.base), (Int2 | Int4 | Int8, Numeric) | (Date, Timestamp | TimestampTz));
        let by = match by {
            Less | LessOrEqual => LessOrEqual,
            Greater | GreaterOrEqual => GreaterOrEqual,
            Equal => Equal,
            NotEqual => return None,
        };
        let rounded = Expr::new(Op::Cast(CastContext::Explicit), vec![value.clone()], inner.ty.base);
        self.key(inner).filter(|_| keeps_order).map(|key| KeyTest::Compare(key, by, rounded))
    }

    /// The key column that has the same value as an expression.
    fn key(&self, expr: &Expr) -> Option<usize> {
        if let Some((value, order)) = expr.as_ordered() {
            return self.key(value).filter(|key| self.level.map.order(*key) == Some(order));
        }
        let is_same = |form: &Expr| form == expr || (form.as_column().is_some() && form.op == expr.op);
        let found = self.level.keys.iter().find(|(_, form)| is_same(form)).map(|(key, _)| *key);
        found.or_else(|| {
            let inner = cast_operand(expr).filter(|inner| are_alike(inner.ty.base, expr.ty.base))?;
            level(|| self.key(inner))
        })
    }

    /// Whether a value can be computed when the scan starts.
    fn is_known(&self, value: &Expr) -> bool {
        !value.traits.has(Traits::VOLATILE | Traits::WAITS)
            && (!value.uses(|_| true) || self.index_keys.contains(&value))
    }
}

/// The operand of a cast that neither truncates nor rounds to a precision.
fn cast_operand(expr: &Expr) -> Option<&Expr> {
    expr.args.first().filter(|_| matches!(expr.op, Op::Cast(_)) && expr.ty.typmod < 0)
}

/// Whether values of two types compare and hash as if they had one type.
fn are_alike(left: PgType, right: PgType) -> bool {
    left == right
        || (left.is_integer() && right.is_integer())
        || [left, right].iter().all(|ty| matches!(ty, PgType::Text | PgType::Varchar))
}

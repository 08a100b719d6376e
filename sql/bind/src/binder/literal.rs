//! Literals and parameters.

use sql_error::{SqlError, code};
use sql_types::{Datum, IntervalStyle, PgType, Type, bits, interval, interval_modifier};
use sqlparser::ast::{self, Value};

use super::{Binder, Result, fail};
use crate::tree::Expr;

/// The most parameters that the protocol can carry.
const PARAMS_MAX: usize = 65_535;

impl Binder<'_> {
    pub(super) fn literal(&mut self, value: &Value) -> Result<Expr> {
        Ok(match value {
            Value::Number(text, _) => number(text)?,
            Value::SingleQuotedString(text)
            | Value::EscapedStringLiteral(text)
            | Value::UnicodeStringLiteral(text)
            | Value::NationalStringLiteral(text) => string(text),
            Value::DollarQuotedString(text) => string(&text.value),
            Value::SingleQuotedByteStringLiteral(digits) => bit_string('b', digits)?,
            Value::HexStringLiteral(digits) => bit_string('x', digits)?,
            Value::Boolean(value) => Expr::boolean(*value),
            Value::Null => null(),
            Value::Placeholder(pin) if self.pinned.is_some() => self.pinned_value(pin)?,
            Value::Placeholder(name) if self.has_variables() => self.or_variable(
                std::slice::from_ref(name),
                fail(code::UNDEFINED_PARAMETER, format!("there is no parameter {name}")),
            )?,
            Value::Placeholder(name) => match name.strip_prefix('$').and_then(|digits| digits.parse().ok()) {
                Some(number @ 1..=PARAMS_MAX) => self.parameter(number - 1, PgType::Unknown)?,
                _ => return fail(code::UNDEFINED_PARAMETER, format!("there is no parameter {name}")),
            },
            other => return Err(SqlError::unsupported(format!("the literal {other}"))),
        })
    }

    /// The parameter of this number, from 0, whose type becomes `wanted` if it had none.
    pub(super) fn parameter(&mut self, number: usize, wanted: PgType) -> Result<Expr> {
        let ty = self.context.catalog.user_types().resolve(&self.params.infer(number, wanted).into())?;
        self.constrained(self.parameter_or_value(number, ty.base.into()), &ty)
    }
}

pub(super) fn null() -> Expr {
    Expr::constant(Datum::Null, PgType::Unknown)
}

pub(super) fn string(text: &str) -> Expr {
    Expr::constant(text.into(), PgType::Unknown)
}

pub(super) fn integer(value: i32) -> Expr {
    Expr::constant(Datum::Int4(value), PgType::Int4)
}

fn bit_string(base: char, digits: &str) -> Result<Expr> {
    Ok(Expr::constant(Datum::Bits(bits::parse(&format!("{base}{digits}"))?), PgType::Bit))
}

/// A number as PostgreSQL types it: integer, bigint, or numeric.
fn number(text: &str) -> Result<Expr> {
    let digits = text.replace('_', "");
    Ok(match digits.parse::<i64>() {
        Ok(value) => i32::try_from(value).map_or_else(|_| Expr::constant(Datum::Int8(value), PgType::Int8), integer),
        Err(_) => Expr::constant(Datum::Numeric(digits.parse()?), PgType::Numeric),
    })
}

/// A number with the minus signs before it, which are part of it: the smallest integers have no positive twin.
pub(super) fn signed_number(mut expr: &ast::Expr) -> Option<Result<Expr>> {
    let mut is_negative = false;
    loop {
        match expr {
            ast::Expr::Nested(inner) => expr = inner,
            ast::Expr::UnaryOp { op: ast::UnaryOperator::Minus, expr: inner } => {
                (expr, is_negative) = (inner, !is_negative)
            }
            ast::Expr::Value(ast::ValueWithSpan { value: Value::Number(digits, _), .. }) => {
                return Some(number(&format!("{}{digits}", if is_negative { "-" } else { "" })));
            }
            _ => return None,
        }
    }
}

/// `INTERVAL '…' DAY TO HOUR`: a bare number counts the last field, and what is smaller than that field is cut off.
pub(super) fn interval_literal(literal: &ast::Interval, style: IntervalStyle) -> Result<Expr> {
    let text = match &*literal.value {
        ast::Expr::Value(value) => value.value.clone().into_string(),
        _ => None,
    };
    let Some(text) = text else {
        return fail(code::SYNTAX_ERROR, format!("an interval is written as a string, not as {}", literal.value));
    };
    let fields: Vec<String> =
        literal.leading_field.iter().chain(&literal.last_field).map(ToString::to_string).collect();
    let typmod =
        interval_modifier(&fields.join(" to "), literal.fractional_seconds_precision.or(literal.leading_precision))?;
    Ok(Expr::constant(
        Datum::Interval(interval::parse(&text, typmod, style)?),
        Type { typmod, ..PgType::Interval.into() },
    ))
}

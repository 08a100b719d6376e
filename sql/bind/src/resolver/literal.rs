//! Literals.

use sql_catalog::definition::{Constant, NodeKind};
use sql_error::{SqlError, code};
use sql_types::{Datum, IntervalStyle, PgType, Type, bits, interval, interval_modifier};
use sqlparser::ast;

use super::{Resolver, Value};
use crate::errors::{Result, fail};
use crate::expressions::literal::{integer, null, string};
use crate::tree::{Expr, Op};

impl Resolver<'_> {
    /// A literal or a parameter.
    pub(super) fn literal(&mut self, value: &ast::Value) -> Result<Value> {
        use sqlparser::ast::Value as Literal;
        self.constant(match value {
            Literal::Number(text, _) => number(text)?,
            Literal::SingleQuotedString(text)
            | Literal::EscapedStringLiteral(text)
            | Literal::UnicodeStringLiteral(text)
            | Literal::NationalStringLiteral(text) => string(text),
            Literal::DollarQuotedString(text) => string(&text.value),
            Literal::SingleQuotedByteStringLiteral(digits) => bit_string('b', digits)?,
            Literal::HexStringLiteral(digits) => bit_string('x', digits)?,
            Literal::Boolean(value) => Expr::boolean(*value),
            Literal::Null => null(),
            Literal::Placeholder(name) => return self.parameter(name),
            other => return Err(SqlError::unsupported(format!("the literal {other}"))),
        })
    }

    /// The node of a constant expression.
    pub(super) fn constant(&mut self, mut expr: Expr) -> Result<Value> {
        let constant = match &mut expr.op {
            Op::Const(Datum::Text(text)) if !self.infers_types => Constant::Text(std::mem::take(text)),
            Op::Const(Datum::Text(text)) => Constant::Text(text.clone()),
            Op::Const(value) => self.context.catalog.constant(value, expr.ty.base)?,
            _ => return Err(SqlError::internal("a literal is not constant")),
        };
        Ok(self.add_built(NodeKind::Constant(constant), Vec::new(), expr))
    }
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
            ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(digits, _), .. }) => {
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

//! Expressions of every kind: where each is bound, and casts and rows.

use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_functions::Polymorphism;
use sql_types::{CastContext, Datum, PgType, Type};
use sqlparser::ast::{self, AccessExpr, Expr as Ast};

use super::literal::interval_literal;
use super::{Binder, Output, Result, fail, name_parts, normalize};
use crate::tree::{Expr, Op, SubqueryKind};

impl Binder<'_> {
    /// Binds an expression. Its type may be left `unknown`.
    pub fn bind(&mut self, expr: &Ast) -> Result<Expr> {
        let mut bound = level(|| match expr {
            Ast::Nested(inner) => self.bind(inner),
            Ast::Identifier(ident) => self.word(ident),
            Ast::CompoundIdentifier(parts) => {
                self.identifier(parts).or_else(|error| self.computed_column(parts, error))
            }
            Ast::CompoundFieldAccess { root, access_chain } => self.indirection(root, access_chain),
            Ast::QualifiedWildcard(name, _) => self.row_named(name),
            Ast::Value(value) => self.recorded_literal(value),
            Ast::Interval(interval) => interval_literal(interval, self.context.session.types.style.intervals),
            Ast::TypedString(typed) => self.typed_literal(typed),
            Ast::Cast {
                kind: ast::CastKind::Cast | ast::CastKind::DoubleColon,
                expr,
                data_type,
                format: None,
                array: false,
            } => self.explicit_cast(expr, data_type),
            Ast::Collate { expr, collation } => self.collate(expr, collation),
            Ast::UnaryOp { op, expr: operand } => self.unary(expr, *op, operand),
            Ast::BinaryOp { left, op, right } => self.binary(left, op, right),
            Ast::Case { operand, conditions, else_result, .. } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Ast::Function(function) => self.function(function),
            Ast::Array(array) if array.named => self.array(&array.elem, None),
            Ast::Tuple(fields) => self.bind_all(fields).map(row),
            Ast::Subquery(query) => self.subquery(SubqueryKind::Scalar, query),
            other => self.predicate(other),
        });

        if let Ok(bound) = &mut bound {
            self.record_expression(expr, bound);
        }
        bound
    }

    pub(super) fn bind_all<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Ast>) -> Result<Vec<Expr>> {
        exprs.into_iter().map(|expr| self.bind(expr)).collect()
    }

    /// Binds an expression; what has met nothing is text.
    pub fn bind_resolved(&mut self, expr: &Ast) -> Result<Expr> {
        let bound = self.bind(expr)?;
        self.resolve_unknown(bound)
    }

    fn predicate(&mut self, expr: &Ast) -> Result<Expr> {
        let (test, negated) = match expr {
            Ast::IsNull(inner) => return self.null_test(inner, true),
            Ast::IsNotNull(inner) => return self.null_test(inner, false),
            Ast::IsTrue(inner) => (self.truth_test(inner, Op::Is(true), "IS TRUE"), false),
            Ast::IsNotTrue(inner) => (self.truth_test(inner, Op::Is(true), "IS NOT TRUE"), true),
            Ast::IsFalse(inner) => (self.truth_test(inner, Op::Is(false), "IS FALSE"), false),
            Ast::IsNotFalse(inner) => (self.truth_test(inner, Op::Is(false), "IS NOT FALSE"), true),
            Ast::IsUnknown(inner) => (self.truth_test(inner, Op::IsNull, "IS UNKNOWN"), false),
            Ast::IsNotUnknown(inner) => (self.truth_test(inner, Op::IsNull, "IS NOT UNKNOWN"), true),
            Ast::IsDistinctFrom(left, right) => (self.is_distinct(left, right), false),
            Ast::IsNotDistinctFrom(left, right) => (self.is_distinct(left, right), true),
            Ast::Between { expr, negated, low, high } => (self.between(expr, low, high), *negated),
            Ast::InList { expr, list, negated } => (self.in_list(expr, list, *negated), *negated),
            Ast::InSubquery { expr, subquery, negated } => {
                (self.quantified_rows(expr, None, subquery, false), *negated)
            }
            Ast::Exists { subquery, negated } => (self.subquery(SubqueryKind::Exists, subquery), *negated),
            Ast::AnyOp { left, compare_op, right, .. } => return self.quantified(left, compare_op, right, false),
            Ast::AllOp { left, compare_op, right } => return self.quantified(left, compare_op, right, true),
            Ast::Like { negated, any: false, expr, pattern, escape_char } => {
                return self.pattern_match(if *negated { "!~~" } else { "~~" }, expr, pattern, escape_char.as_ref());
            }
            Ast::ILike { negated, any: false, expr, pattern, escape_char } => {
                return self.pattern_match(if *negated { "!~~*" } else { "~~*" }, expr, pattern, escape_char.as_ref());
            }
            Ast::SimilarTo { negated, expr, pattern, escape_char } => {
                return self.pattern_match(if *negated { "!~" } else { "~" }, expr, pattern, escape_char.as_ref());
            }
            other => return self.special_call(other),
        };
        self.not_if(negated, test?)
    }

    fn null_test(&mut self, inner: &Ast, wanted: bool) -> Result<Expr> {
        let value = self.bind(inner)?;
        match value.ty.base {
            ty if ty.is_row() => self.test(Op::FieldsAreNull(wanted), vec![value]),
            _ => self.not_if(!wanted, self.test(Op::IsNull, vec![value])?),
        }
    }

    fn truth_test(&mut self, inner: &Ast, op: Op, construct: &str) -> Result<Expr> {
        let value = self.condition(inner, construct)?;
        self.test(op, vec![value])
    }

    /// A name, or one of the reserved words that are values.
    fn word(&mut self, ident: &ast::Ident) -> Result<Expr> {
        const VALUES: [&str; 6] =
            ["current_role", "current_schema", "current_catalog", "current_user", "session_user", "user"];
        let is = |word: &str| ident.quote_style.is_none() && ident.value.eq_ignore_ascii_case(word);
        match VALUES.into_iter().find(|word| is(word)) {
            Some(function) => self.call(function, Vec::new()),
            // Unlike in PostgreSQL 16, it is not reserved, so a column of this name wins.
            None if is("system_user") => match self.identifier(std::slice::from_ref(ident)) {
                Err(error) if error.code == code::UNDEFINED_COLUMN => self.call("system_user", Vec::new()),
                found => found,
            },
            None if is("default") => fail(code::SYNTAX_ERROR, "DEFAULT is not allowed in this context"),
            None => self.identifier(std::slice::from_ref(ident)),
        }
    }

    /// `t.*` as one value.
    pub(super) fn row_named(&mut self, name: &ast::ObjectName) -> Result<Expr> {
        let parts = name_parts(name)?;
        let row = self.item(&parts).map(|item| self.whole_row(item));
        let row = self.or_variable(&parts, row)?;
        self.use_columns(&row).map(|()| self.record(name, row))
    }

    fn typed_literal(&mut self, literal: &ast::TypedString) -> Result<Expr> {
        let to = self.named_type(&literal.data_type)?;
        let value = self.recorded_literal(&literal.value)?;
        self.cast_explicitly(value, to)
    }

    fn explicit_cast(&mut self, expr: &Ast, name: &ast::DataType) -> Result<Expr> {
        let to = self.named_type(name)?;
        if self.is_pinned_coercion(name) {
            return self.bind(expr).and_then(|value| self.coerce(value, to.base));
        }

        let value = match (unnested(expr), to.base.element()) {
            (syntax @ Ast::Array(array), Some(element)) => {
                self.array(&array.elem, Some(element)).map(|array| self.record(syntax, array))?
            }
            _ => self.bind(expr)?,
        };
        let value = self.record_user_cast(name, value, to.base)?;
        self.cast_explicitly(value, to)
    }

    fn cast_explicitly(&mut self, value: Expr, to: Type) -> Result<Expr> {
        // A polymorphic type only checks the value's kind. Those that need an array, an enum or a range drop its domain.
        if to.base.is_polymorphic()
            && value.ty.base != PgType::Unknown
            && Polymorphism::fits(&[to.base], &[value.ty.base])
        {
            if self.recorder().is_some() {
                return Err(SqlError::unsupported(format!("a cast to {} in a stored definition", to.base)));
            }
            let base = Type { domain: None, ..value.ty.clone() };
            let keeps_domain = matches!(
                to.base,
                PgType::AnyElement | PgType::AnyNonArray | PgType::CompatibleElement | PgType::CompatibleNonArray
            );
            return if keeps_domain || value.ty.domain.is_none() { Ok(value) } else { self.relabel(value, base) };
        }

        let mut value = self.cast(value, &to, CastContext::Explicit)?;
        value.ty.hides_typmod = to.typmod < 0 && to.domain.is_none() && value.ty.typmod >= 0;
        if value.ty.domain == to.domain { Ok(value) } else { self.relabel(value, to) }
    }

    /// Subscripts and fields.
    fn indirection(&mut self, root: &Ast, mut chain: &[AccessExpr]) -> Result<Expr> {
        if let ([AccessExpr::Dot(Ast::Identifier(pin))], true) = (chain, self.pinned.is_some()) {
            return self.pinned_field(root, &pin.value);
        }

        let mut value = match root {
            Ast::Identifier(first) => {
                let mut parts = vec![first.clone()];
                while let [AccessExpr::Dot(Ast::Identifier(part)), rest @ ..] = chain {
                    parts.push(part.clone());
                    chain = rest;
                }
                self.identifier(&parts).map(|column| self.record(root, column))?
            }
            other => self.bind(other)?,
        };
        let is_subscript = |access: &AccessExpr| matches!(access, AccessExpr::Subscript(_));
        for accesses in chain.chunk_by(|one, next| is_subscript(one) && is_subscript(next)) {
            let part = match &accesses[0] {
                AccessExpr::Dot(Ast::Identifier(name)) if self.may_be_computed(name) => {
                    field_named(self.with_fields(&value.ty), value.clone(), &normalize(name))
                        .or_else(|missing| self.computed_field(value, name, missing))?
                }
                AccessExpr::Dot(Ast::Identifier(name)) => {
                    field_named(self.with_fields(&value.ty), value, &normalize(name))?
                }
                AccessExpr::Dot(other) => {
                    return fail(code::SYNTAX_ERROR, format!("syntax error at or near \"{other}\""));
                }
                AccessExpr::Subscript(_) => self.subscripted(value, accesses)?,
            };
            value = self.record(&accesses[0], part);
        }
        Ok(value)
    }
}

/// What stands within parentheses.
pub(super) fn unnested(mut expr: &Ast) -> &Ast {
    while let Ast::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

/// `ROW(…)`.
pub(super) fn row(fields: Vec<Expr>) -> Expr {
    Output::row((1..).zip(fields).map(|(number, expr)| Output { name: format!("f{number}"), expr }).collect())
}

/// The fields of a row, each by itself.
pub(super) fn fields_of(binder: &Binder<'_>, value: &Expr) -> Result<Vec<Output>> {
    let fields = binder.with_fields(&value.ty).fields.filter(|_| value.ty.base.is_row());
    let Some(fields) = fields else {
        return fail(code::WRONG_OBJECT_TYPE, format!("type {} is not composite", value.ty.base));
    };
    let field = |(place, field): (usize, &sql_types::Field)| Output {
        name: field.name.clone(),
        expr: match &value.op {
            Op::Row => value.args[place].clone(),
            Op::Const(Datum::Null) => Expr::constant(Datum::Null, field.ty.clone()),
            _ => Expr::new(Op::Field(place), vec![value.clone()], field.ty.clone()),
        },
    };
    Ok(fields.iter().enumerate().map(field).collect())
}

pub(super) fn field_named(ty: Type, value: Expr, name: &str) -> Result<Expr> {
    if !ty.base.is_row() {
        let message =
            format!("column notation .{name} applied to type {}, which is not a composite type", value.ty.base);
        return fail(code::WRONG_OBJECT_TYPE, message);
    }
    let fields = ty.fields.unwrap_or_default();
    match fields.iter().position(|field| field.name == name) {
        Some(place) => Ok(Expr::new(Op::Field(place), vec![value], fields[place].ty.clone())),
        None if ty.base != PgType::Record => {
            fail(code::UNDEFINED_COLUMN, format!("column \"{name}\" not found in data type {}", ty.base))
        }
        None => fail(code::UNDEFINED_COLUMN, format!("could not identify column \"{name}\" in record data type")),
    }
}

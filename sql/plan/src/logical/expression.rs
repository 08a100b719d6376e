//! Converts expressions between the binder's form and DataFusion's, without losing their PostgreSQL types.
//!
//! An Arrow type stands for several PostgreSQL types. A bare literal or placeholder therefore has the type of the value that it is
//! compared with, and elsewhere one of [`LITERAL_TYPES`]. One of any other type is wrapped in a UDF that records the type.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::common::{Column, Result, internal_datafusion_err, internal_err};
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr as LogicalExpr, Operator, SortExpr, lit};
use sql_bind::tree::{ColumnId, Expr, Op, SortKey};
use sql_error::stack::level;
use sql_types::{Datum, PgType, Type};

use super::context::{Context, Scope, column_id};
use super::function::{Body, as_call, closure, operation};
use super::native::{COMPARISONS, case_results, is_native, native};
use crate::arrow_type::{data_type, from_scalar, to_scalar};

const LITERAL_TYPES: [PgType; 5] = [PgType::Bool, PgType::Int4, PgType::Text, PgType::Date, PgType::Timestamp];

/// Deeper or wider subexpressions become closures. DataFusion takes quadratic time to derive an expression's type.
const DEPTH_MAX: usize = 12;
const ARGUMENTS_MAX: usize = 64;

/// Further conditions of a node share one UDF call, because DataFusion recurses over a conjunction.
pub(super) const CONDITIONS_MAX: usize = 128;

impl Context {
    pub(crate) fn lower_expr(&self, expr: &Expr, scope: &Scope<'_>) -> LogicalExpr {
        self.lower_part(expr, scope, 0)
    }

    pub(super) fn lower_exprs(&self, exprs: &[Expr], scope: &Scope<'_>) -> Vec<LogicalExpr> {
        exprs.iter().map(|expr| self.lower_expr(expr, scope)).collect()
    }

    /// Lowers the conjuncts of a filter or join.
    pub(crate) fn lower_conditions(&self, conditions: &[Expr], scope: &Scope<'_>) -> Vec<LogicalExpr> {
        if conditions.iter().any(|condition| matches!(condition.as_const(), Some(Datum::Null | Datum::Bool(false)))) {
            return vec![lit(false)];
        }

        let (first, rest) = conditions.split_at(conditions.len().min(CONDITIONS_MAX));
        let mut lowered = self.lower_exprs(first, scope);
        if !rest.is_empty() {
            lowered.push(self.lower_closure(&Expr::connect(Op::And, rest.to_vec()), scope));
        }
        lowered
    }

    /// Lowers the value of a computed column. Rules substitute it for the column, so it gets exactly the column's type.
    pub(super) fn lower_definition(&self, id: ColumnId, value: &Expr, scope: &Scope<'_>) -> LogicalExpr {
        let ty = self.ty(id);
        let lowered = match &value.op {
            Op::Const(_) | Op::Param(_) => typed_leaf(&with_type(value.clone(), ty)),
            _ if value.ty == ty => self.lower_expr(value, scope),
            _ => self.lower_expr(&with_type(value.clone(), ty), scope),
        };
        lowered.alias(self.field(id).name())
    }

    pub(super) fn lower_column(&self, id: ColumnId, scope: &Scope<'_>) -> LogicalExpr {
        scope.column(id).map(LogicalExpr::Column).unwrap_or_else(|| {
            let field = self.field(id);
            LogicalExpr::OuterReferenceColumn(field.clone(), Column::new_unqualified(field.name()))
        })
    }

    pub(super) fn lower_sort_keys(&self, keys: &[SortKey], scope: &Scope<'_>) -> Vec<SortExpr> {
        keys.iter().map(|key| self.lower_column(key.column, scope).sort(!key.descending, key.nulls_first)).collect()
    }

    fn lower_part(&self, expr: &Expr, scope: &Scope<'_>, depth: usize) -> LogicalExpr {
        let lower = |arg: &Expr| level(|| self.lower_part(arg, scope, depth + 1));
        match &expr.op {
            Op::Column(id) if self.ty(*id) == expr.ty => self.lower_column(*id, scope),
            Op::Const(_) | Op::Param(_) => lower_leaf(expr, LITERAL_TYPES.contains(&expr.ty.base)),
            Op::Column(_) => self.lower_closure(expr, scope),
            _ if is_closure(expr, depth) => self.lower_closure(expr, scope),
            _ if !is_native(expr) || !is_restorable(expr) => operation(expr, expr.args.iter().map(lower).collect()),
            Op::In { .. } => native(expr, vec![lower(&expr.args[0])]),
            Op::Compare(_) | Op::Distinct => {
                let operand = |own: &Expr, other: &Expr| match is_literal(own) {
                    true => lower_leaf(own, !is_literal(other) && own.ty.base == other.ty.base),
                    false => lower(own),
                };
                native(expr, vec![operand(&expr.args[0], &expr.args[1]), operand(&expr.args[1], &expr.args[0])])
            }
            _ => native(expr, expr.args.iter().map(lower).collect()),
        }
    }

    fn lower_closure(&self, expr: &Expr, scope: &Scope<'_>) -> LogicalExpr {
        let columns = Vec::from_iter(expr.columns());
        let args = columns.iter().map(|id| self.lower_column(*id, scope)).collect();
        closure(expr, columns, args)
    }

    /// The inverse of [`Context::lower_expr`].
    pub(crate) fn lift_expr(&self, expr: &LogicalExpr) -> Result<Expr> {
        let test = |op, arg: &LogicalExpr| self.lift_expr(arg).map(|arg| Expr::test(op, vec![arg]));
        level(|| match expr {
            LogicalExpr::Alias(alias) => self.lift_expr(&alias.expr),
            LogicalExpr::Column(_) | LogicalExpr::OuterReferenceColumn(..) => {
                lift_column(expr).map(|id| Expr::column(id, self.ty(id)))
            }
            LogicalExpr::Literal(value, _) => lift_leaf(expr, literal_type(&value.data_type())?),
            LogicalExpr::Placeholder(Placeholder { field: Some(field), .. }) => {
                lift_leaf(expr, literal_type(field.data_type())?)
            }
            LogicalExpr::BinaryExpr(binary) => self.lift_binary(binary),
            LogicalExpr::Not(arg) => test(Op::Not, arg),
            LogicalExpr::IsNull(arg) => test(Op::IsNull, arg),
            LogicalExpr::IsNotNull(arg) => Ok(Expr::test(Op::Not, vec![test(Op::IsNull, arg)?])),
            LogicalExpr::IsTrue(arg) => test(Op::Is(true), arg),
            LogicalExpr::IsFalse(arg) => test(Op::Is(false), arg),
            LogicalExpr::InList(list) if !list.negated => lift_in_list(self.lift_expr(&list.expr)?, &list.list),
            LogicalExpr::Case(case) if case.expr.is_none() && case.else_expr.is_some() => {
                let parts = case.when_then_expr.iter().flat_map(|(when, then)| [when, then]).chain(&case.else_expr);
                let args = self.lift_exprs(parts.map(|part| &**part))?;
                let ty = args[args.len() - 1].ty.clone();
                Ok(Expr::new(Op::Case, args, ty))
            }
            _ => match as_call(expr) {
                Some((Body::Operation(op, ty), args)) => Ok(Expr::new(op.clone(), self.lift_exprs(args)?, ty.clone())),
                Some((Body::Closure(body, columns), args)) => self.lift_closure(body, columns, args),
                None => internal_err!("unexpected expression in an optimized plan: {expr}"),
            },
        })
    }

    pub(super) fn lift_exprs<'e>(&self, exprs: impl IntoIterator<Item = &'e LogicalExpr>) -> Result<Vec<Expr>> {
        exprs.into_iter().map(|expr| self.lift_expr(expr)).collect()
    }

    /// The conjuncts of these predicates, except for the constant TRUE.
    pub(crate) fn lift_conditions<'e>(
        &self,
        predicates: impl IntoIterator<Item = &'e LogicalExpr>,
    ) -> Result<Vec<Expr>> {
        let mut conditions = Vec::new();
        for conjunct in predicates.into_iter().flat_map(split_conjunction) {
            let mut condition = self.lift_expr(conjunct)?;
            if condition.op == Op::Is(true) && condition.args[0].op == Op::Or {
                condition = condition.args.remove(0);
            }
            conditions.extend(condition.split(&Op::And));
        }
        conditions.retain(|condition| condition.as_const() != Some(&Datum::Bool(true)));
        Ok(conditions)
    }

    fn lift_binary(&self, BinaryExpr { left, op, right }: &BinaryExpr) -> Result<Expr> {
        let op = match (op, COMPARISONS.iter().find(|(_, known)| known == op)) {
            (_, Some((by, _))) => Op::Compare(*by),
            (Operator::IsDistinctFrom, _) => Op::Distinct,
            (Operator::And | Operator::Or, _) => {
                let op = if *op == Operator::And { Op::And } else { Op::Or };
                let left = self.lift_expr(left)?;
                let mut args = if left.op == op { left.args } else { vec![left] };
                args.push(self.lift_expr(right)?);
                return Ok(Expr::test(op, args));
            }
            _ => return internal_err!("unexpected operator in an optimized plan: {op}"),
        };

        let is_bare = |side: &LogicalExpr| matches!(side, LogicalExpr::Literal(..) | LogicalExpr::Placeholder(_));
        let (typed, other) = if is_bare(left) { (right, left) } else { (left, right) };
        let typed = self.lift_expr(typed)?;
        let other = if is_bare(other) { lift_leaf(other, typed.ty.base)? } else { self.lift_expr(other)? };
        Ok(Expr::test(op, if is_bare(left) { vec![other, typed] } else { vec![typed, other] }))
    }

    fn lift_closure(&self, body: &Expr, columns: &[ColumnId], args: &[LogicalExpr]) -> Result<Expr> {
        let mut expr = body.clone();
        for (id, arg) in columns.iter().zip(args) {
            let value = self.lift_expr(arg)?;
            if value.as_column() == Some(*id) {
                continue;
            }

            expr.walk_mut(&mut |part| match part.as_column() == Some(*id) {
                true => *part = with_type(value.clone(), part.ty.clone()),
                false => part.traits = part.args.iter().fold(part.traits, |traits, arg| traits | arg.traits),
            });
            if expr.uses(|used| used == *id) {
                return internal_err!("a rule replaced column {id}, which a subquery refers to");
            }
        }
        Ok(expr)
    }
}

/// Whether `expr` is lowered with a closure over such a column.
pub(super) fn captures(expr: &Expr, depth: usize, is_such: &impl Fn(ColumnId) -> bool) -> bool {
    match is_closure(expr, depth) {
        true => expr.uses(is_such),
        false => expr.args.iter().any(|arg| captures(arg, depth + 1, is_such)),
    }
}

/// The column that `expr` refers to or defines.
pub(super) fn lift_column(expr: &LogicalExpr) -> Result<ColumnId> {
    match expr {
        LogicalExpr::Column(column) | LogicalExpr::OuterReferenceColumn(_, column) => column_id(&column.name),
        LogicalExpr::Alias(alias) => column_id(&alias.name),
        _ => internal_err!("expected a column, found {expr}"),
    }
}

pub(super) fn lift_sort_keys(keys: &[SortExpr]) -> Result<Vec<SortKey>> {
    keys.iter()
        .map(|key| Ok(SortKey { column: lift_column(&key.expr)?, descending: !key.asc, nulls_first: key.nulls_first }))
        .collect()
}

/// Operands and outer columns are bound within their expression, so rules must not take it apart.
fn is_closure(expr: &Expr, depth: usize) -> bool {
    matches!(expr.op, Op::Let | Op::Any | Op::Subquery(_)) || depth >= DEPTH_MAX || expr.args.len() > ARGUMENTS_MAX
}

/// Whether lifting the native form gives `expr` again. Index expressions are matched by equality.
fn is_restorable(expr: &Expr) -> bool {
    match &expr.op {
        Op::Case => case_results(expr).all(|result| result.ty == expr.ty),
        _ if expr.ty != Type::from(PgType::Bool) => false,
        Op::And | Op::Or => expr.args[0].op != expr.op,
        Op::In { .. } => expr.args[1].ty.base.element() == Some(expr.args[0].ty.base),
        _ => true,
    }
}

fn is_literal(expr: &Expr) -> bool {
    matches!(expr.op, Op::Const(_) | Op::Param(_))
}

/// The same value under a binary-compatible type.
pub(crate) fn with_type(expr: Expr, ty: Type) -> Expr {
    // The type of a cast or a constructor affects its result, so an identity operation carries the new type.
    if expr.is_leaf() || expr.ty == ty { Expr { ty, ..expr } } else { Expr::new(Op::Coalesce, vec![expr], ty) }
}

fn lower_leaf(leaf: &Expr, is_type_implied: bool) -> LogicalExpr {
    // `push_down_filter` takes NULL for the lowest bound, and would drop `a > NULL` beside `a > 1`.
    let is_bare = is_type_implied && leaf.ty == Type::from(leaf.ty.base) && leaf.as_const() != Some(&Datum::Null);
    is_bare.then(|| bare_leaf(leaf)).flatten().unwrap_or_else(|| typed_leaf(leaf))
}

/// The argument only shows the value in EXPLAIN.
fn typed_leaf(leaf: &Expr) -> LogicalExpr {
    let shown = match leaf.as_const() {
        Some(Datum::Numeric(number)) => Some(lit(number.to_string())),
        Some(_) if data_type(&leaf.ty) == DataType::Binary => None,
        _ => bare_leaf(leaf),
    };
    closure(leaf, Vec::new(), Vec::from_iter(shown))
}

fn bare_leaf(leaf: &Expr) -> Option<LogicalExpr> {
    match &leaf.op {
        Op::Param(number) => {
            let field = Arc::new(Field::new("", data_type(&leaf.ty), true));
            Some(LogicalExpr::Placeholder(Placeholder { id: format!("${}", number + 1), field: Some(field) }))
        }
        _ => {
            let value = leaf.as_const()?;
            to_scalar(value, &leaf.ty)
                .filter(|scalar| from_scalar(scalar, &leaf.ty).is_ok_and(|same| same == *value))
                .map(lit)
        }
    }
}

fn literal_type(arrow: &DataType) -> Result<PgType> {
    let found = LITERAL_TYPES.into_iter().find(|ty| data_type(&Type::from(*ty)) == *arrow);
    found.ok_or_else(|| internal_datafusion_err!("unexpected literal of type {arrow}"))
}

fn lift_leaf(leaf: &LogicalExpr, ty: PgType) -> Result<Expr> {
    match leaf {
        LogicalExpr::Placeholder(parameter) if let Ok(number @ 1..) = parameter.id[1..].parse::<usize>() => {
            Ok(Expr::new(Op::Param(number - 1), Vec::new(), ty))
        }
        _ => Ok(Expr::constant(lift_literal(leaf, ty)?, ty)),
    }
}

pub(super) fn lift_literal(literal: &LogicalExpr, ty: PgType) -> Result<Datum> {
    let value = literal.as_literal().and_then(|value| from_scalar(value, &ty.into()).ok());
    value.ok_or_else(|| internal_datafusion_err!("expected a literal of type {ty}, found {literal}"))
}

fn lift_in_list(value: Expr, items: &[LogicalExpr]) -> Result<Expr> {
    let element = value.ty.base;
    let ty = element.array().ok_or_else(|| internal_datafusion_err!("type {element} has no array type"))?;
    let mut items = items.iter().map(|item| lift_literal(item, element)).collect::<Result<Vec<_>>>()?;
    items.sort_by(sql_types::compare);
    Ok(Expr::test(Op::In { is_sorted: true }, vec![value, Expr::constant(Datum::array(element, items), ty)]))
}

//! Expressions as they travel. Only such do as give the same on any node, whatever its session's settings and its catalog.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_bind::tree::{ColumnId, Comparison, EvalContext, Expr, Op, Traits};
use sql_error::SqlError;
use sql_functions::{Resolved, resolve};
use sql_storage::unpack;
use sql_types::{BinaryOperator, CastContext, PgType, Type};

use crate::executor::Result;
use crate::executor::buffer::packed;

/// How deep one may nest.
pub(in crate::executor) const EXPRESSION_LEVELS_MAX: usize = 32;

/// The functions that travel with strings, integers and numerics for arguments; and those that do with dates and local times too.
const FUNCTIONS: &str = "|| ~~ ~~* ^@ starts_with lower upper length char_length octet_length substr left right \
    abs sign ceil floor round trunc mod greatest least & | # << >>";
const DATE_FUNCTIONS: &str = "extract date_part date_trunc";

#[derive(Clone, Serialize, Deserialize)]
pub(in crate::executor) struct WireExpr(WireOp, Vec<WireExpr>, Type);

/// See [`Op`].
#[derive(Clone, Serialize, Deserialize)]
enum WireOp {
    /// Packed.
    #[serde(rename = "Const")]
    Const(Vec<u8>),
    #[serde(rename = "Column")]
    Column(ColumnId),
    #[serde(rename = "Let")]
    Let,
    #[serde(rename = "Operand")]
    Operand(usize),
    #[serde(rename = "Arithmetic")]
    Arithmetic(BinaryOperator),
    #[serde(rename = "Negate")]
    Negate,
    #[serde(rename = "Compare")]
    Compare(String),
    #[serde(rename = "Distinct")]
    Distinct,
    #[serde(rename = "And")]
    And,
    #[serde(rename = "Or")]
    Or,
    #[serde(rename = "Not")]
    Not,
    #[serde(rename = "IsNull")]
    IsNull,
    #[serde(rename = "Is")]
    Is(bool),
    #[serde(rename = "Case")]
    Case,
    #[serde(rename = "Coalesce")]
    Coalesce,
    #[serde(rename = "Cast")]
    Cast(CastContext),
    #[serde(rename = "Call")]
    Call(String),
    #[serde(rename = "In")]
    In(bool),
    /// Wraps every operation that gives a `bpchar`. Nodes of cluster version 4 compute those without padding, so each side
    /// refuses the other's, and the gateway computes them itself.
    #[serde(rename = "Padded")]
    Padded(Box<WireOp>),
}

impl WireExpr {
    /// `None` for one that does not travel. What is the same for all rows, such as a parameter or `now()`, is computed here.
    pub fn of(expr: &Expr, context: &EvalContext<'_>, levels: usize) -> Option<Self> {
        let levels = levels.checked_sub(1)?;
        if expr.traits != Traits::default() || expr.ty.base.user_oid().is_some() {
            return None;
        }
        let mut is_constant = true;
        expr.walk(&mut |part| is_constant &= !matches!(part.op, Op::Column(_) | Op::Operand(_)));
        if is_constant {
            let value = packed([&expr.eval(context).ok()?]);
            return Some(WireExpr::new(WireOp::Const(value), Vec::new(), &expr.ty));
        }
        let args = expr.args.iter().map(|arg| WireExpr::of(arg, context, levels)).collect::<Option<_>>()?;
        Some(WireExpr::new(WireOp::of(expr)?, args, &expr.ty))
    }

    fn new(op: WireOp, args: Vec<WireExpr>, ty: &Type) -> Self {
        WireExpr(if ty.base.is_blank_padded() { WireOp::Padded(Box::new(op)) } else { op }, args, ty.clone())
    }

    pub fn to_expr(&self) -> Result<Expr> {
        let WireExpr(op, args, ty) = self;
        let args = args.iter().map(WireExpr::to_expr).collect::<Result<Vec<_>>>()?;
        let op = match op {
            WireOp::Padded(op) => &**op,
            _ if ty.base.is_blank_padded() => {
                return Err(SqlError::internal("the gateway does not pad character values"));
            }
            op => op,
        };
        let op = match op {
            WireOp::Padded(_) => return Err(SqlError::internal("a shipped operation is wrapped twice")),
            WireOp::Const(value) => Op::Const(unpack(&mut &value[..])?),
            WireOp::Column(id) => Op::Column(*id),
            WireOp::Let => Op::Let,
            WireOp::Operand(place) => Op::Operand(*place),
            WireOp::Arithmetic(operator) => Op::Arithmetic(*operator),
            WireOp::Negate => Op::Negate,
            WireOp::Compare(symbol) => {
                Op::Compare(Comparison::by_symbol(symbol).ok_or_else(|| SqlError::internal("an unknown comparison"))?)
            }
            WireOp::Distinct => Op::Distinct,
            WireOp::And => Op::And,
            WireOp::Or => Op::Or,
            WireOp::Not => Op::Not,
            WireOp::IsNull => Op::IsNull,
            WireOp::Is(wanted) => Op::Is(*wanted),
            WireOp::Case => Op::Case,
            WireOp::Coalesce => Op::Coalesce,
            WireOp::Cast(how) => Op::Cast(*how),
            WireOp::Call(name) => Op::Call(Arc::new(resolve(name, &types_of(&args))?)),
            WireOp::In(is_sorted) => Op::In { is_sorted: *is_sorted },
        };
        Ok(Expr::new(op, args, ty.clone()))
    }
}

impl WireOp {
    fn of(expr: &Expr) -> Option<Self> {
        let all = |is_such: fn(PgType) -> bool| expr.args.iter().chain([expr]).all(|part| is_such(part.ty.base));
        Some(match &expr.op {
            Op::Column(id) => WireOp::Column(*id),
            Op::Let => WireOp::Let,
            Op::Operand(place) => WireOp::Operand(*place),
            Op::Arithmetic(operator) if all(|ty| ty.is_number() || is_zoneless(ty)) => WireOp::Arithmetic(*operator),
            Op::Negate => WireOp::Negate,
            Op::Compare(by) => WireOp::Compare(by.symbol().to_owned()),
            Op::Distinct => WireOp::Distinct,
            Op::And => WireOp::And,
            Op::Or => WireOp::Or,
            Op::Not => WireOp::Not,
            Op::IsNull => WireOp::IsNull,
            Op::Is(wanted) => WireOp::Is(*wanted),
            Op::Case => WireOp::Case,
            Op::Coalesce => WireOp::Coalesce,
            Op::Cast(how) if all(PgType::is_number) || all(PgType::is_string) || all(is_zoneless) => WireOp::Cast(*how),
            Op::Call(function) if travels(function, &expr.args) => WireOp::Call(function.name.to_owned()),
            Op::In { is_sorted } => WireOp::In(*is_sorted),
            _ => return None,
        })
    }
}

fn types_of(args: &[Expr]) -> Vec<Type> {
    args.iter().map(|arg| arg.ty.clone()).collect()
}

fn is_zoneless(ty: PgType) -> bool {
    matches!(ty, PgType::Date | PgType::Time | PgType::Timestamp | PgType::Interval)
}

fn travels(function: &Resolved, args: &[Expr]) -> bool {
    let is_among = |names: &str| names.split_whitespace().any(|name| name == function.name);
    let is_of_dates = is_among(DATE_FUNCTIONS);
    let fits =
        |ty: &PgType| ty.is_string() || ty.is_integer() || *ty == PgType::Numeric || (is_of_dates && is_zoneless(*ty));
    (is_of_dates || is_among(FUNCTIONS))
        && function.argument_types().iter().all(fits)
        && resolve(function.name, &types_of(args)).is_ok_and(|found| found == *function)
}

#[cfg(test)]
mod formats;

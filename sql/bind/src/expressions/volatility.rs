//! Decides whether a single operation is immutable. Index expressions and generated columns must be, or their stored
//! values could not be computed again.
//!
//! The registry's volatility is not enough: casts are not in it, and it marks some functions immutable because a plan
//! may fold them, although they read a setting.

use sql_catalog::RoutineVolatility;
use sql_functions::Volatility;
use sql_types::{BinaryOperator, PgType};

use crate::tree::{Expr, Node, Op, Rel};

/// Functions that convert any value to text.
const PRINTING: [&str; 12] = [
    "array_to_json",
    "array_to_string",
    "concat",
    "concat_ws",
    "format",
    "json_build_array",
    "json_build_object",
    "jsonb_build_array",
    "jsonb_build_object",
    "row_to_json",
    "to_json",
    "to_jsonb",
];

/// Functions that take or return a `timestamptz` without reading `TimeZone`.
const ZONE_INDEPENDENT: [&str; 15] = [
    "[]",
    "[:]",
    "array_length",
    "array_lower",
    "array_reverse",
    "array_sort",
    "array_upper",
    "cardinality",
    "date_bin",
    "greatest",
    "isfinite",
    "least",
    "num_nonnulls",
    "num_nulls",
    "uuid_extract_timestamp",
];

/// Whether the result for the same arguments may differ in another session, or later.
pub fn depends_on_session(expr: &Expr) -> bool {
    // DateStyle, IntervalStyle and xmloption affect text formats.
    let is_styled = |ty: PgType| matches!(ty.category(), 'D' | 'T') || ty == PgType::Regconfig;
    let parses_xml = matches!(expr.op, Op::Cast(_)) && scalar(expr.ty.base) == PgType::Xml;

    depends_on_time_zone(expr)
        || depends_on_catalog(expr)
        || (converts_text(expr) && (parses_xml || types(expr).any(is_styled)))
        || match &expr.op {
            Op::Call(function) if function.name == "||" => false,
            Op::Call(function) => function.volatility() != Volatility::Immutable || PRINTING.contains(&function.name),
            Op::Routine(_) => is_mutable_routine(expr),
            op => matches!(op, Op::Effect(_) | Op::Subquery(_) | Op::Param(_)),
        }
}

impl Expr {
    /// Whether its value may depend on a setting or the role. Subqueries are not searched.
    pub fn reads_settings(&self) -> bool {
        let has_output_setting = |ty| matches!(ty, PgType::Float4 | PgType::Float8 | PgType::Bytea);
        let reads = |part: &Expr| match part.op {
            Op::Param(_) | Op::Subquery(_) => false,
            Op::Routine(_) | Op::Constrain(_) => true,
            _ => depends_on_session(part) || (converts_text(part) && types(part).any(has_output_setting)),
        };

        any_part(self, reads)
    }
}

impl Rel {
    /// Whether its rows may differ after the session changes a setting or its role.
    pub fn reads_settings(&self) -> bool {
        let mut found = false;
        self.walk_with_subplans(&mut |rel| {
            found |= matches!(rel.node, Node::System(..));
            rel.node.for_each_expr(|expr| found |= expr.reads_settings());
        });
        found
    }
}

/// Whether it calls a user's function that is not marked IMMUTABLE.
pub(crate) fn is_mutable_routine(expr: &Expr) -> bool {
    matches!(&expr.op, Op::Routine(call) if call.routine.volatility != RoutineVolatility::Immutable)
}

pub(crate) fn any_part(expr: &Expr, test: impl Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found |= test(part));
    found
}

/// Whether it prints or parses an interval, and depends on the session for no other reason.
pub(crate) fn converts_interval(expr: &Expr) -> bool {
    converts_text(expr)
        && types(expr).any(|ty| ty == PgType::Interval)
        && types(expr).all(|ty| ty == PgType::Interval || ty.is_string())
}

/// Whether it prints or parses names that DDL can change, such as enum labels.
pub(crate) fn depends_on_catalog(expr: &Expr) -> bool {
    let has_names = |ty: PgType| {
        matches!(ty.category(), 'E' | 'C' | 'P') || (ty.is_oid() && !matches!(ty, PgType::Oid | PgType::Regconfig))
    };
    converts_text(expr) && types(expr).any(has_names)
}

/// Whether it may read `TimeZone`, or a zone's current offset.
pub(crate) fn depends_on_time_zone(expr: &Expr) -> bool {
    let is_zoned = |ty: PgType| ty == PgType::TimestampTz;
    let base_types = || expr.args.iter().map(|arg| arg.ty.base).chain([expr.ty.base]);

    match &expr.op {
        Op::Cast(_) if scalar(expr.ty.base) == PgType::TimeTz => scalar(expr.args[0].ty.base) != PgType::TimeTz,
        Op::Call(function) if function.name == "timezone" => {
            expr.args.len() == 1 || (expr.ty.base == PgType::TimeTz && expr.args[0].ty.base.is_string())
        }
        _ if !types(expr).any(is_zoned) => false,
        Op::Cast(_) => !types(expr).all(is_zoned),
        Op::Arithmetic(operator) => *operator != BinaryOperator::Subtract || is_zoned(expr.ty.base),
        Op::Call(function) => {
            !(ZONE_INDEPENDENT.contains(&function.name)
                || base_types().any(|ty| ty.range().is_some())
                || matches!((function.name, expr.args.len()), ("to_timestamp", 1) | ("date_add" | "date_subtract", 3)))
        }
        _ => false,
    }
}

/// Whether it is a cast or a concatenation that involves a string.
fn converts_text(expr: &Expr) -> bool {
    let converts = matches!(&expr.op, Op::Cast(_)) || matches!(&expr.op, Op::Call(function) if function.name == "||");
    converts && types(expr).any(PgType::is_string)
}

/// The scalar types of the arguments and the result.
fn types(expr: &Expr) -> impl Iterator<Item = PgType> {
    expr.args.iter().chain([expr]).map(|part| scalar(part.ty.base))
}

/// The type of an array's elements or of a range's bounds; otherwise the type itself.
fn scalar(ty: PgType) -> PgType {
    let ty = ty.element().unwrap_or(ty);
    ty.subtype().unwrap_or(ty)
}

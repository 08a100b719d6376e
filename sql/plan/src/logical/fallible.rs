//! Which expressions may fail, and the order of conditions that follows from that.

use sql_bind::tree::{Expr, Op, Scan, SubqueryKind, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::moment::approximate;

/// The cost of a routine or a subquery, in built-in operations.
const WAITING_COST: usize = 100;

/// Whether an expression may fail for some rows and not for others. Such an expression must not be evaluated for rows that
/// its query excludes.
pub(crate) fn may_fail(expr: &Expr) -> bool {
    match expr.op {
        // The row decides whether a branch is evaluated, and operands hide the columns that they stand for.
        Op::Case | Op::Coalesce | Op::Let | Op::Any => {
            let mut is_safe = true;
            expr.walk(&mut |part| is_safe &= is_total(part));
            !is_safe && expr.uses(|_| true)
        }
        _ if is_total(expr) => expr.args.iter().any(|arg| level(|| may_fail(arg))),
        _ => expr.uses(|_| true),
    }
}

/// Whether a part may fail whatever the row, such as a missing setting or an invalid pattern. Such an expression must not be
/// evaluated unless a row reaches it. Subqueries are not examined.
pub(crate) fn has_fallible_constant(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| {
        found = found || may_reject_pattern(part) || !(is_total(part) || is_safe_constant(part) || part.uses(|_| true));
    });
    found
}

/// Whether each row of a table has an index entry with this value, which proves that it cannot fail. A conditional value does
/// not count: it may still fail for the NULLs of an outer join.
pub(crate) fn is_indexed(value: &Expr, scan: &Scan) -> bool {
    let mut is_conditional = false;
    value.walk(&mut |part| is_conditional |= part.is_conditional());

    let complete = scan.table.indexes.iter().filter(|index| index.predicate.is_none());
    !is_conditional && complete.flat_map(|index| &index.columns).any(|part| scan.is_column(part.column_id, value))
}

/// Puts the cheapest conditions first, as PostgreSQL does. Unlike there, one that may fail stays behind all that precede it.
pub(crate) fn order_by_cost(conditions: &mut Vec<Expr>) {
    if conditions.len() < 2 {
        return;
    }

    let mut highest = 0;
    let mut ranked = Vec::from_iter(conditions.drain(..).map(|condition| {
        let own = if condition.uses(|_| true) { cost(&condition).max(1) } else { 1 };
        highest = highest.max(own);
        let stays = condition.traits.has(Traits::WAITS | Traits::VOLATILE)
            || may_fail(&condition)
            || has_fallible_constant(&condition);
        (if stays { highest } else { own }, condition)
    }));
    ranked.sort_by_key(|(rank, _)| *rank);
    conditions.extend(ranked.into_iter().map(|(_, condition)| condition));
}

/// The number of operators and functions that PostgreSQL would call.
fn cost(expr: &Expr) -> usize {
    let mut sum = 0;
    expr.walk(&mut |part| {
        sum += match &part.op {
            Op::Routine(_) | Op::Subquery(_) | Op::Effect(_) => WAITING_COST,
            Op::Cast(_) if is_total(part) => 0,
            // A conversion through text calls an output function and an input function.
            Op::Cast(_) => 2,
            Op::Call(_) => usize::from(part.as_ordered().is_none()),
            Op::Arithmetic(_) | Op::Negate | Op::Compare(_) | Op::CompareRows(_) | Op::Distinct => 1,
            Op::In { .. } | Op::Any | Op::Constrain(_) => 1,
            _ => 0,
        }
    });
    sum
}

/// Whether the topmost operation has a result for all arguments. An invalid pattern does not count if all rows share it.
pub(super) fn is_total(expr: &Expr) -> bool {
    let takes = |is_such: fn(PgType) -> bool| expr.args.iter().all(|arg| is_such(arg.ty.base));
    match &expr.op {
        Op::Const(_) | Op::Column(_) | Op::Param(_) | Op::Operand(_) | Op::Field(_) => true,
        Op::Compare(_) | Op::CompareRows(_) | Op::Distinct | Op::In { .. } | Op::Any => true,
        Op::And | Op::Or | Op::Not | Op::IsNull | Op::FieldsAreNull(_) | Op::Is(_) => true,
        Op::Case | Op::Coalesce | Op::Let => true,
        Op::Subquery(subquery) => subquery.kind == SubqueryKind::Keys,
        Op::Cast(_) => expr.ty.typmod < 0 && is_widening(expr.args[0].ty.base, expr.ty.base),
        Op::Call(function) => match (function.name, &expr.args[..]) {
            ("lower" | "upper" | "length" | "btrim" | "starts_with" | "||" | "now", _) => takes(PgType::is_string),
            ("~~" | "~~*" | "~" | "~*", [_, pattern]) => {
                takes(PgType::is_string) && matches!(pattern.op, Op::Const(_) | Op::Param(_))
            }
            ("->" | "->>" | "#>" | "#>>" | "?" | "jsonb_typeof", [value, ..]) => value.ty.base == PgType::Jsonb,
            ("@>" | "<@" | "&&", _) => takes(|ty| {
                ty == PgType::Jsonb || ty.element().is_some_and(|element| element.is_string() || element.is_integer())
            }),
            ("@@", _) => takes(|ty| matches!(ty, PgType::TsVector | PgType::TsQuery)),
            _ => expr.as_sort_key().is_some(),
        },
        _ => false,
    }
}

fn may_reject_pattern(expr: &Expr) -> bool {
    let (Op::Call(function), [_, pattern]) = (&expr.op, &expr.args[..]) else { return false };
    let text = pattern.as_const().and_then(Datum::as_str);
    match function.name {
        "~~" | "~~*" => text.is_none_or(|text| text.ends_with('\\')),
        "~" | "~*" => !text.is_some_and(sql_functions::is_valid_regex),
        _ => false,
    }
}

/// Whether the topmost operation of a value without columns has a result.
fn is_safe_constant(expr: &Expr) -> bool {
    let is_time = |value: &Expr| value.ty.base.category() == 'D';
    match (&expr.op, &expr.args[..]) {
        (Op::Subquery(_) | Op::Row, _) => true,
        (Op::Array, items) => items.iter().all(|item| item.ty.base.element().is_none()),
        (Op::Arithmetic(_), _) => stays_in_range(expr),
        (Op::Cast(_), [value]) if value.ty.base == PgType::Date && is_time(expr) => stays_in_range(expr),
        (Op::Cast(_), [value]) => expr.ty.base == PgType::Text || (is_time(value) && is_time(expr)),
        (Op::Call(function), args) => match (function.name, args) {
            ("current_date" | "current_timestamp" | "localtimestamp" | "current_user" | "session_user", _) => true,
            ("plainto_tsquery" | "websearch_to_tsquery" | "unnest", _) => true,
            ("current_setting", [_, may_be_missing]) => may_be_missing.as_const() == Some(&Datum::Bool(true)),
            ("generate_series", [first, _, step @ ..]) => {
                let advances = |step: &Expr| step.as_const().and_then(Datum::as_i64).is_some_and(|step| step != 0);
                first.ty.base.is_integer() && step.iter().all(advances)
            }
            ("date_trunc", [unit, time]) if is_time(time) => {
                matches!(unit.as_const().and_then(Datum::as_str), Some("hour" | "day" | "week" | "month" | "year"))
            }
            _ => false,
        },
        _ => false,
    }
}

/// Whether an expression of constants and the current time has a value for centuries.
fn stays_in_range(time: &Expr) -> bool {
    [0, u64::MAX].into_iter().all(|now_ns| approximate(time, now_ns).is_some())
}

/// Skips the cast of a time that is compared with a timestamp. It fails only if both sides are dates after the year 294,000.
pub(super) fn without_time_cast(value: &Expr) -> &Expr {
    match (&value.op, &value.args[..], value.ty.base) {
        (Op::Cast(_), [time], PgType::Timestamp | PgType::TimestampTz) if time.ty.base.category() == 'D' => time,
        _ => value,
    }
}

fn is_widening(from: PgType, to: PgType) -> bool {
    use PgType::{Bpchar, Float4, Float8, Int2, Int4, Int8, Numeric, Text, Uuid, Varchar};
    matches!(
        (from, to),
        (Int2 | Int4, Int4)
            | (Int2 | Int4 | Int8, Int8 | Numeric | Float8 | Text)
            | (Float4, Float8)
            | (Text | Varchar | Bpchar | Uuid, Text | Varchar)
    )
}

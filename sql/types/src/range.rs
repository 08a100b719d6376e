//! Spans in their canonical form, and sets of them: union, intersection and difference.
//!
//! A set is a list of spans in ascending order of which none touches the next, as [`crate::RangeValue`] holds them.
//!
//! Source: PostgreSQL 15 manual, 8.17 (range types).

use sql_error::{SqlError, code};

use super::PgType;
use super::arithmetic::{BinaryOperator, arithmetic};
use super::compare::{compare, compare_cuts};
use super::datum::{Cut, Datum, Span};

/// The span between two bounds, if anything lies between them. In a built-in type, one of integers or dates includes
/// its lower bound and not its upper.
///
/// # Errors
/// 22000 when the bounds are in the wrong order; 22003 or 22008 when a bound has no successor.
pub fn span(ty: PgType, lower: Cut, upper: Cut) -> Result<Option<Span>, SqlError> {
    if lower.value().zip(upper.value()).is_some_and(|(lower, upper)| compare(lower, upper).is_gt()) {
        let message = "range lower bound must be less than or equal to range upper bound";
        return Err(SqlError::new(code::DATA_EXCEPTION, message));
    }
    if ty.user_oid().is_some() {
        return Ok(between(&lower, &upper));
    }
    let Some(Span { lower, upper }) = between(&lower, &upper) else { return Ok(None) };
    Ok(between(&canonical(lower)?, &canonical(upper)?))
}

/// Where nothing lies between a value and the next, the cut behind the one is the cut before the other.
fn canonical(cut: Cut) -> Result<Cut, SqlError> {
    match cut {
        Cut::Above(Datum::Date(i32::MIN | i32::MAX)) => Ok(cut),
        Cut::Above(value @ (Datum::Int4(_) | Datum::Int8(_) | Datum::Date(_))) => {
            arithmetic(BinaryOperator::Add, &value, &Datum::Int4(1)).map(Cut::Below)
        }
        cut => Ok(cut),
    }
}

fn between(lower: &Cut, upper: &Cut) -> Option<Span> {
    compare_cuts(lower, upper).is_lt().then(|| Span { lower: lower.clone(), upper: upper.clone() })
}

/// The set of what is in any of these spans, which may be in any order and overlap.
pub fn union(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_by(|one, other| compare_cuts(&one.lower, &other.lower));
    let mut set: Vec<Span> = Vec::with_capacity(spans.len());
    for span in spans {
        match set.last_mut() {
            Some(last) if compare_cuts(&span.lower, &last.upper).is_le() => *last = hull(last, &span),
            _ => set.push(span),
        }
    }
    set
}

/// The least span that holds both. Of equal bounds that are written differently, such as `1.0` and `1.00`, it has the second.
pub fn hull(one: &Span, other: &Span) -> Span {
    let lower = if compare_cuts(&one.lower, &other.lower).is_lt() { one } else { other }.lower.clone();
    let upper = if compare_cuts(&one.upper, &other.upper).is_gt() { one } else { other }.upper.clone();
    Span { lower, upper }
}

/// What is in both sets.
pub fn intersection(mut left: &[Span], mut right: &[Span]) -> Vec<Span> {
    let mut set = Vec::new();
    while let ([one, left_rest @ ..], [other, right_rest @ ..]) = (left, right) {
        let lower = if compare_cuts(&one.lower, &other.lower).is_ge() { &one.lower } else { &other.lower };
        if compare_cuts(&one.upper, &other.upper).is_le() {
            set.extend(between(lower, &one.upper));
            left = left_rest;
        } else {
            set.extend(between(lower, &other.upper));
            right = right_rest;
        }
    }
    set
}

/// What is in the first set and not in the second.
pub fn difference(left: &[Span], right: &[Span]) -> Vec<Span> {
    let lowers = [&Cut::Start].into_iter().chain(right.iter().map(|span| &span.upper));
    let uppers = right.iter().map(|span| &span.lower).chain([&Cut::End]);
    let gaps: Vec<Span> = lowers.zip(uppers).filter_map(|(lower, upper)| between(lower, upper)).collect();
    intersection(left, &gaps)
}

/// Whether the first set holds all of the second.
pub fn contains(outer: &[Span], inner: &[Span]) -> bool {
    inner.iter().all(|span| {
        first_past(outer, &span.lower).is_some_and(|found| {
            compare_cuts(&found.lower, &span.lower).is_le() && compare_cuts(&span.upper, &found.upper).is_le()
        })
    })
}

/// Whether the sets have anything in common.
pub fn overlaps(left: &[Span], right: &[Span]) -> bool {
    right
        .iter()
        .any(|span| first_past(left, &span.lower).is_some_and(|found| compare_cuts(&found.lower, &span.upper).is_lt()))
}

/// The first span of a set that ends behind a cut.
fn first_past<'a>(set: &'a [Span], cut: &Cut) -> Option<&'a Span> {
    set.get(set.partition_point(|span| compare_cuts(&span.upper, cut).is_le()))
}

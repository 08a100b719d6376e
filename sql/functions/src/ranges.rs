//! Functions and operators of ranges and multiranges. Both are sets of spans, so most have one body for the two.
//!
//! Source: PostgreSQL 15 manual, 9.20 (range and multirange functions and operators).

use std::cmp::Ordering;

use PgType::{Bool, Text};
use sql_error::{SqlError, code};
use sql_types::{Cut, Datum, PgType, Span, compare_cuts, parse_text, range};

use super::registry::{Arg, Body, Call, Registry, Ret};

const KINDS: [Arg; 2] = [Arg::Range, Arg::Multirange];

pub(super) fn register(r: &mut Registry) {
    constructors(r);
    bounds(r);
    tests(r);
    combinations(r);
}

/// The result's range or multirange of these spans.
fn give(call: &Call<'_>, spans: impl IntoIterator<Item = Span>) -> Result<Datum, SqlError> {
    Ok(Datum::range(call.result, spans.into_iter().collect()))
}

fn constructors(r: &mut Registry) {
    for (range, multirange, subtype) in PgType::RANGES {
        r.strict(range.typname(), &[subtype, subtype], range, construct).called_on_null();
        r.strict(range.typname(), &[subtype, subtype, Text], range, construct).called_on_null();
        r.strict(multirange.typname(), &[range], multirange, gather).variadic().called_on_null();
        // The name of a type with one argument is a cast.
        for ty in [range, multirange] {
            r.strict(ty.typname(), &[ty], ty, |_, a| Ok(a[0].clone()));
            r.strict(ty.typname(), &[Text], ty, |call, a| {
                parse_text(a[0].as_str().unwrap_or_default(), call.result, -1, call.settings())
            })
            .stable();
        }
    }
    r.polymorphic("multirange", &[Arg::Range], Ret::MultirangeOf(0), gather);
}

fn construct(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let flags = a.get(2).map_or(Some("[)"), Datum::as_str);
    let flags = flags
        .ok_or_else(|| SqlError::new(code::DATA_EXCEPTION, "range constructor flags argument must not be null"))?;
    let &[opening @ (b'[' | b'('), closing @ (b']' | b')')] = flags.as_bytes() else {
        return Err(
            SqlError::syntax("invalid range bound flags").hint("Valid values are \"[]\", \"[)\", \"(]\", and \"()\".")
        );
    };
    give(
        call,
        range::span(call.result, Cut::lower(a[0].clone(), opening == b'['), Cut::upper(a[1].clone(), closing == b']'))?,
    )
}

fn gather(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    match a {
        [Datum::Null] => Ok(Datum::Null),
        _ if a.contains(&Datum::Null) => {
            Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "multirange values cannot contain null members"))
        }
        _ => give(call, union_of(a)),
    }
}

/// What is in any of these ranges or multiranges.
pub(super) fn union_of(ranges: &[Datum]) -> Vec<Span> {
    range::union(ranges.iter().flat_map(Datum::spans).cloned().collect())
}

fn lower(range: &Datum) -> Option<&Cut> {
    range.spans().first().map(|span| &span.lower)
}

fn upper(range: &Datum) -> Option<&Cut> {
    range.spans().last().map(|span| &span.upper)
}

fn bounds(r: &mut Registry) {
    let values: [(&str, Body); 2] = [
        ("lower", |_, a| Ok(lower(&a[0]).and_then(Cut::value).cloned().unwrap_or_default())),
        ("upper", |_, a| Ok(upper(&a[0]).and_then(Cut::value).cloned().unwrap_or_default())),
    ];
    let tests: [(&str, Body); 5] = [
        ("isempty", |_, a| Ok(Datum::Bool(a[0].spans().is_empty()))),
        ("lower_inc", |_, a| Ok(Datum::Bool(a[0].spans().first().is_some_and(Span::includes_lower)))),
        ("upper_inc", |_, a| Ok(Datum::Bool(a[0].spans().last().is_some_and(Span::includes_upper)))),
        ("lower_inf", |_, a| Ok(Datum::Bool(lower(&a[0]) == Some(&Cut::Start)))),
        ("upper_inf", |_, a| Ok(Datum::Bool(upper(&a[0]) == Some(&Cut::End)))),
    ];
    for kind in KINDS {
        for (name, body) in values {
            r.polymorphic(name, &[kind], Ret::BoundOf(0), body);
        }
        for (name, body) in tests {
            r.polymorphic(name, &[kind], Ret::Is(Bool), body);
        }
    }
    r.set("unnest", &[Arg::Multirange], Ret::RangeOf(0), |call, a| {
        let (ty, spans) = (call.result, a[0].spans().to_vec());
        Ok(Box::new(spans.into_iter().map(move |span| Ok(Datum::range(ty, vec![span])))))
    });
}

/// Whether two cuts compare so. An empty range has none, and so lies neither left nor right of anything.
fn lie(left: Option<&Cut>, right: Option<&Cut>, is_wanted: fn(Ordering) -> bool) -> bool {
    left.zip(right).is_some_and(|(left, right)| is_wanted(compare_cuts(left, right)))
}

fn holds(range: &Datum, value: &Datum) -> Result<Datum, SqlError> {
    let point = Span { lower: Cut::Below(value.clone()), upper: Cut::Above(value.clone()) };
    Ok(Datum::Bool(range::contains(range.spans(), &[point])))
}

fn tests(r: &mut Registry) {
    let operators: [(&str, Body); 8] = [
        ("@>", |_, a| Ok(Datum::Bool(range::contains(a[0].spans(), a[1].spans())))),
        ("<@", |_, a| Ok(Datum::Bool(range::contains(a[1].spans(), a[0].spans())))),
        ("&&", |_, a| Ok(Datum::Bool(range::overlaps(a[0].spans(), a[1].spans())))),
        ("<<", |_, a| Ok(Datum::Bool(lie(upper(&a[0]), lower(&a[1]), Ordering::is_le)))),
        (">>", |_, a| Ok(Datum::Bool(lie(lower(&a[0]), upper(&a[1]), Ordering::is_ge)))),
        ("&<", |_, a| Ok(Datum::Bool(lie(upper(&a[0]), upper(&a[1]), Ordering::is_le)))),
        ("&>", |_, a| Ok(Datum::Bool(lie(lower(&a[0]), lower(&a[1]), Ordering::is_ge)))),
        ("-|-", |_, a| {
            let meets = |first: &Datum, second: &Datum| lie(upper(first), lower(second), Ordering::is_eq);
            Ok(Datum::Bool(meets(&a[0], &a[1]) || meets(&a[1], &a[0])))
        }),
    ];
    for kind in KINDS {
        for (name, body) in operators {
            r.polymorphic(name, &[kind, Arg::Range], Ret::Is(Bool), body);
            r.polymorphic(name, &[kind, Arg::Multirange], Ret::Is(Bool), body);
        }
        r.polymorphic("@>", &[kind, Arg::Bound], Ret::Is(Bool), |_, a| holds(&a[0], &a[1]));
        r.polymorphic("<@", &[Arg::Bound, kind], Ret::Is(Bool), |_, a| holds(&a[1], &a[0]));
    }
}

fn combinations(r: &mut Registry) {
    fn contiguous(call: &Call<'_>, operation: &str, spans: Vec<Span>) -> Result<Datum, SqlError> {
        if spans.len() > 1 && !call.result.is_multirange() {
            let message = format!("result of range {operation} would not be contiguous");
            return Err(SqlError::new(code::DATA_EXCEPTION, message));
        }
        give(call, spans)
    }
    for kind in KINDS {
        r.polymorphic("+", &[kind; 2], Ret::Same(0), |call, a| contiguous(call, "union", union_of(a)));
        r.polymorphic("*", &[kind; 2], Ret::Same(0), |call, a| {
            give(call, range::intersection(a[0].spans(), a[1].spans()))
        });
        r.polymorphic("-", &[kind; 2], Ret::Same(0), |call, a| {
            contiguous(call, "difference", range::difference(a[0].spans(), a[1].spans()))
        });
    }
    for args in [&[Arg::Range, Arg::Range][..], &[Arg::Multirange]] {
        r.polymorphic("range_merge", args, Ret::RangeOf(0), |call, a| {
            give(call, a.iter().flat_map(Datum::spans).cloned().reduce(|one, other| range::hull(&one, &other)))
        });
    }
}

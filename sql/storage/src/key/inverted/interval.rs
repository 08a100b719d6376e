//! Intervals in an ordered keyspace: grouped by length, and sorted by their start within each group.
//!
//! ```text
//!   query                                 [=====]
//!   shorter than 16                     |-------|     the starts of the intervals that can overlap it
//!   shorter than 256            |---------------|
//!   no upper bound     -------------------------|
//! ```
//!
//! A bound becomes a 64-bit position, which keeps the order of values but may merge close ones. An operator limits both
//! ends of a matching interval. With the lengths of a group, that gives one range of starts per group. Lengths within a
//! group differ by less than a factor of 16, so an overlap search among disjoint intervals reads at most about 16
//! entries too many from it. There are no inner nodes for writers to contend on.
//!
//! A figure has an interval on each axis. Positions and groups are part of the stored format.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use kv_types::encoding::Decimal;
use sql_types::geometry::{Figure, Point};
use sql_types::special::cube;
use sql_types::{Cut, Datum, PgType, Span, Special};

use super::{Term, TermRange, term};
use crate::key::{put_value, to_decimal};

/// Group `n`, from 1, has the intervals whose length has `n` hexadecimal digits.
const LENGTH_GROUPS: u8 = 16;
const NO_UPPER_BOUND: u8 = 17;
/// This group is sorted by the upper bound.
const NO_LOWER_BOUND: u8 = 18;
const EMPTY: u8 = 19;

/// Ranges lie on the first axis.
const X: u8 = 1;
const Y: u8 = 2;
const Z: u8 = 3;

/// A multirange with more intervals is searched for by its hull.
const SEARCHED_INTERVALS_MAX: usize = 8;

/// Exceeds the tolerances of the geometric operators, of which that for a point on a short edge is the largest.
const SEARCH_MARGIN: f64 = 1e-3;
/// Covers their rounding errors.
const RELATIVE_MARGIN: f64 = 1e-14;

const ANYWHERE: RangeInclusive<u64> = 0..=u64::MAX;

/// The positions of a lower and an upper bound, both inclusive.
type Interval = (u64, u64);

/// Where the lower and the upper bound of a matching interval can be.
struct Window(RangeInclusive<u64>, RangeInclusive<u64>);

impl Window {
    fn overlapping((lower, upper): Interval) -> Window {
        Window(0..=upper, lower..=u64::MAX)
    }

    fn ranges(self, axis: u8, length_groups: u8) -> Vec<TermRange> {
        let Window(lower, upper) = self;
        let bounded = (1..=length_groups).filter_map(|group| {
            let longest = u64::MAX >> (4 * (LENGTH_GROUPS - group));
            let shortest = if group == 1 { 0 } else { longest / 16 + 1 };
            let first = upper.start().saturating_sub(longest).max(*lower.start());
            Some((group, first..=upper.end().checked_sub(shortest)?.min(*lower.end())))
        });

        bounded
            .chain(upper.contains(&u64::MAX).then(|| (NO_UPPER_BOUND, lower.clone())))
            .chain(lower.contains(&0).then(|| (NO_LOWER_BOUND, upper.clone())))
            .filter(|(_, positions)| !positions.is_empty())
            .map(|(group, at)| {
                TermRange::inclusive(term_at(axis, group, *at.start()), &term_at(axis, group, *at.end()))
            })
            .collect()
    }
}

pub(super) fn range_terms(value: &Datum) -> BTreeSet<Term> {
    match value.spans() {
        [] => [term_at(X, EMPTY, 0)].into(),
        spans => spans.iter().map(|span| interval_term(X, interval_of(span))).collect(),
    }
}

/// The value is a range, a multirange or an element. `None` if any row may match.
pub(super) fn range_search(operator: &str, value: &Datum) -> Option<Vec<TermRange>> {
    let (intervals, subtype) = match value {
        Datum::Range(range) => (Vec::from_iter(range.spans.iter().map(interval_of)), range.ty.subtype()),
        element => (vec![(position(element), position(element))], element.natural_type()),
    };
    let matches_empty = operator == "<@" || (operator == "=" && intervals.is_empty());
    let empty = matches_empty.then(|| TermRange::from(term_at(X, EMPTY, 0)));
    let (Some(&(lower, first_upper)), Some(&(_, upper))) = (intervals.first(), intervals.last()) else {
        return (operator != "@>").then(|| Vec::from_iter(empty));
    };

    let windows = match operator {
        "&&" if intervals.len() > SEARCHED_INTERVALS_MAX => vec![Window::overlapping((lower, upper))],
        "&&" => intervals.into_iter().map(Window::overlapping).collect(),
        "=" => vec![Window(lower..=lower, first_upper..=first_upper)],
        "@>" => vec![Window(0..=lower, first_upper..=u64::MAX)],
        "<@" => vec![Window(lower..=upper, lower..=upper)],
        "-|-" => vec![Window(upper..=upper, ANYWHERE), Window(ANYWHERE, lower..=lower)],
        "<<" => vec![Window(ANYWHERE, 0..=lower)],
        "&<" => vec![Window(ANYWHERE, 0..=upper)],
        ">>" => vec![Window(upper..=u64::MAX, ANYWHERE)],
        "&>" => vec![Window(lower..=u64::MAX, ANYWHERE)],
        _ => return None,
    };
    let groups = if matches!(subtype, Some(PgType::Int4 | PgType::Date)) { LENGTH_GROUPS / 2 } else { LENGTH_GROUPS };
    Some(windows.into_iter().flat_map(|window| window.ranges(X, groups)).chain(empty).collect())
}

pub(super) fn figure_terms(value: &Datum) -> BTreeSet<Term> {
    let [x, y] = bounding_box(value, 0.0).unwrap_or([ANYWHERE.into_inner(); 2]);
    [interval_term(X, x), interval_term(Y, y)].into()
}

pub(super) fn figure_search(operator: &str, value: &Datum) -> Vec<Vec<TermRange>> {
    let Some([x, y]) = bounding_box(value, SEARCH_MARGIN) else { return Vec::new() };
    let reached = match operator {
        "~=" | "&&" | "@>" | "<@" => vec![(X, x), (Y, y)],
        "<<" | "&<" => vec![(X, (0, x.1))],
        ">>" | "&>" => vec![(X, (x.0, u64::MAX))],
        "<<|" | "&<|" => vec![(Y, (0, y.1))],
        "|>>" | "|&>" => vec![(Y, (y.0, u64::MAX))],
        _ => Vec::new(),
    };
    reached.into_iter().map(|(axis, side)| Window::overlapping(side).ranges(axis, LENGTH_GROUPS)).collect()
}

/// A missing side covers its whole axis, because containment ignores the dimensions that the inner cube lacks.
pub(super) fn cube_terms(value: &Datum) -> BTreeSet<Term> {
    let sides = cube_sides(value).chain(std::iter::repeat(ANYWHERE.into_inner()));
    (X..=Z).zip(sides).map(|(axis, side)| interval_term(axis, side)).collect()
}

pub(super) fn cube_search(value: &Datum) -> Vec<Vec<TermRange>> {
    (X..=Z).zip(cube_sides(value)).map(|(axis, side)| Window::overlapping(side).ranges(axis, LENGTH_GROUPS)).collect()
}

fn cube_sides(value: &Datum) -> impl Iterator<Item = Interval> {
    cube::bounds(value).into_iter().map(|[lower, upper]| {
        if upper.is_nan() { ANYWHERE.into_inner() } else { (float_position(lower), float_position(upper)) }
    })
}

/// `None` unless the value is a finite point, box, polygon or circle.
fn bounding_box(value: &Datum, margin: f64) -> Option<[Interval; 2]> {
    let Datum::Special(special) = value else { return None };
    let Special::Figure(figure) = &**special else { return None };
    let radius = match figure {
        Figure::Circle(_, radius) => *radius,
        Figure::Point(_) | Figure::Box(_) | Figure::Polygon(_) => 0.0,
        _ => return None,
    };

    let side = |coordinate: fn(&Point) -> f64| {
        let all = figure.points().iter().map(coordinate);
        let (low, high) = (all.clone().min_by(f64::total_cmp)? - radius, all.max_by(f64::total_cmp)? + radius);
        let margin = margin + (low.abs() + high.abs()) * RELATIVE_MARGIN;
        margin.is_finite().then(|| (float_position(low - margin), float_position(high + margin)))
    };
    Some([side(|point| point.x)?, side(|point| point.y)?])
}

fn interval_term(axis: u8, interval: Interval) -> Term {
    match interval {
        (lower, u64::MAX) => term_at(axis, NO_UPPER_BOUND, lower),
        (0, upper) => term_at(axis, NO_LOWER_BOUND, upper),
        (lower, upper) => term_at(axis, (upper - lower).max(1).ilog(16) as u8 + 1, lower),
    }
}

fn term_at(axis: u8, group: u8, position: u64) -> Term {
    term(&[&[axis, group][..], &position.to_be_bytes()].concat())
}

fn interval_of(span: &Span) -> Interval {
    let of_cut = |cut: &Cut| cut.value().map(position);
    (of_cut(&span.lower).unwrap_or(0), of_cut(&span.upper).unwrap_or(u64::MAX))
}

/// Equal values of a type have equal positions, and a greater value never has a lesser one.
fn position(value: &Datum) -> u64 {
    let integer = |number: i64| number.abs_diff(i64::MIN);
    match value {
        Datum::Int2(number) => integer((*number).into()),
        Datum::Int4(number) | Datum::Date(number) => integer((*number).into()),
        Datum::Int8(number) | Datum::Time(number) | Datum::Timestamp(number) | Datum::TimestampTz(number) => {
            integer(*number)
        }
        Datum::Interval(length) => integer(length.comparable_micros().clamp(i64::MIN.into(), i64::MAX.into()) as i64),
        Datum::Float4(number) => float_position((*number).into()),
        Datum::Float8(number) => float_position(*number),
        Datum::Numeric(number) => float_position(approximate(to_decimal(number))),
        other => {
            let mut key = Vec::new();
            put_value(&mut key, other);
            u64::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)))
        }
    }
}

fn float_position(number: f64) -> u64 {
    match number {
        _ if number.is_nan() => u64::MAX,
        _ if number < 0.0 => !number.to_bits(),
        _ => number.to_bits() | 1 << 63,
    }
}

/// Unlike the cast, this saturates.
fn approximate(number: Decimal) -> f64 {
    let (is_negative, magnitude) = match number {
        Decimal::NaN => (false, f64::NAN),
        Decimal::Infinity { negative } => (negative, f64::INFINITY),
        Decimal::Finite { negative, exponent, digits } => {
            let digits = String::from_iter(digits.iter().take(20).map(|digit| char::from(b'0' + digit)));
            (negative, format!("0.{digits}0e{exponent}").parse().expect("it is in scientific notation"))
        }
    };
    if is_negative { -magnitude } else { magnitude }
}

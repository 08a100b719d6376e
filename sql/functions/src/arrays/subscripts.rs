//! Elements and slices of arrays, read and assigned.
//!
//! | name | arguments | stands for |
//! |---|---|---|
//! | `[]` | array, subscript, … | `a[1][2]` |
//! | `[:]` | array, lower, upper, … | `a[1:2][3:]` |
//! | `[]=` | array, element, subscript, … | the array after `SET a[1][2] = element` |
//! | `[:]=` | array, array, lower, upper, … | the array after `SET a[1:2][3:] = array` |
//!
//! A bound that was left out is given as a value that is no integer. Reading outside of an array gives NULL or less; assigning there
//! makes an array of one dimension longer, and is an error in any other.
//!
//! Source: PostgreSQL 15 manual, 8.15.3 (accessing arrays) and 8.15.4 (modifying arrays).

use sql_context::names::NAME_BYTES_MAX;
use sql_error::{SqlError, code};
use sql_types::{Datum, Dimension, PgType, char_text};

use super::{filled, shaped, subscript_error, wrong_subscripts};
use crate::registry::{Arg, Call, Registry, Ret, text};

/// The lower and the upper bound of a slice in one dimension, where they are given.
type Bounds = (Option<i32>, Option<i32>);

pub(super) fn register(r: &mut Registry) {
    let (array, subscript) = (Arg::AnyArray, Arg::Is(PgType::Int4));
    r.polymorphic("[]", &[array, subscript], Ret::ElementOf(0), |_, a| Ok(element(&a[0], &a[1..]))).variadic();
    r.polymorphic("[:]", &[array, Arg::Any], Ret::Same(0), |call, a| slice(call, &a[0], &pairs(&a[1..]))).variadic();
    r.polymorphic("[]=", &[array, Arg::Element, subscript], Ret::Same(0), assign_element).variadic().called_on_null();
    r.polymorphic("[:]=", &[array, array, Arg::Any], Ret::Same(0), assign_slice).variadic().called_on_null();
    // A name is an array of 64 bytes, from 0.
    r.strict("name[]", &[PgType::Name, PgType::Int4], PgType::QChar, |_, a| {
        let at = a[1].as_i64().and_then(|at| usize::try_from(at).ok()).filter(|at| *at <= NAME_BYTES_MAX);
        Ok(at.map_or(Datum::Null, |at| Datum::Text(char_text(text(&a[0]).as_bytes().get(at).copied().unwrap_or(0)))))
    });
}

fn given(bound: &Datum) -> Option<i32> {
    if let Datum::Int4(bound) = bound { Some(*bound) } else { None }
}

fn pairs(bounds: &[Datum]) -> Vec<Bounds> {
    bounds.as_chunks().0.iter().map(|[lower, upper]| (given(lower), given(upper))).collect()
}

fn element(array: &Datum, subscripts: &[Datum]) -> Datum {
    let dimensions = array.dimensions();
    let place = dimensions.iter().zip(subscripts).try_fold(0, |place, (dimension, subscript)| {
        let at = given(subscript).filter(|at| (dimension.lower..=dimension.upper()).contains(at))?;
        Some(place * dimension.length + (at - dimension.lower))
    });
    let place = place.filter(|_| dimensions.len() == subscripts.len());
    place.and_then(|place| array.elements().get(place as usize)).cloned().unwrap_or_default()
}

/// The places, among the values of an array, of a part that lies within its dimensions.
fn places(whole: &[Dimension], part: &[Dimension]) -> Vec<usize> {
    whole.iter().zip(part).fold(vec![0], |outer, (whole, part)| {
        let first = |place: usize| place * whole.length as usize + (part.lower - whole.lower) as usize;
        outer.into_iter().flat_map(|place| (first(place)..).take(part.length as usize)).collect()
    })
}

/// Bounds for each dimension: those that are not given are the array's own.
fn completed(dimensions: &[Dimension], bounds: &[Bounds]) -> Vec<(i32, i32)> {
    let complete = |(at, dimension): (usize, &Dimension)| {
        let (lower, upper) = bounds.get(at).copied().unwrap_or_default();
        (lower.unwrap_or(dimension.lower), upper.unwrap_or(dimension.upper()))
    };
    dimensions.iter().enumerate().map(complete).collect()
}

/// What an array has within these bounds, counted from 1.
pub(super) fn slice(call: &Call<'_>, array: &Datum, bounds: &[Bounds]) -> Result<Datum, SqlError> {
    let whole = array.dimensions();
    let clipped = completed(&whole, bounds).into_iter().zip(whole.iter()).map(|((lower, upper), whole)| {
        let (lower, upper) = (lower.max(whole.lower), upper.min(whole.upper()));
        (lower <= upper).then(|| Dimension { lower, length: upper - lower + 1 })
    });
    let Some(mut part) = clipped.collect::<Option<Vec<_>>>().filter(|_| (1..=whole.len()).contains(&bounds.len()))
    else {
        return shaped(call, Vec::new(), &[]);
    };
    let values = places(&whole, &part).into_iter().map(|place| array.elements()[place].clone()).collect();
    part.iter_mut().for_each(|dimension| dimension.lower = 1);
    shaped(call, values, &part)
}

fn check_not_null(subscripts: &[Datum]) -> Result<(), SqlError> {
    if subscripts.iter().any(Datum::is_null) {
        return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "array subscript in assignment must not be null"));
    }
    Ok(())
}

fn assign_element(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let (array, subscripts) = (&a[0], &a[2..]);
    check_not_null(subscripts)?;
    if !array.elements().is_empty() && array.dimensions().len() != subscripts.len() {
        return Err(wrong_subscripts());
    }
    let bounds: Vec<Bounds> = subscripts.iter().map(|at| (given(at), given(at))).collect();
    assign(call, array, &bounds, &a[1..2])
}

fn assign_slice(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    check_not_null(&a[2..])?;
    match (&a[0], &a[1]) {
        (array, Datum::Null) => shaped(call, array.elements().to_vec(), &array.dimensions()),
        (array, source) => assign(call, array, &pairs(&a[2..]), source.elements()),
    }
}

/// The array with the first of these values in the places within the bounds.
fn assign(call: &Call<'_>, array: &Datum, bounds: &[Bounds], source: &[Datum]) -> Result<Datum, SqlError> {
    let old = array.dimensions();
    let part = if old.is_empty() { new_dimensions(bounds)? } else { assigned_part(&old, bounds)? };
    let count = Dimension::count_elements(&part)?;
    let source = source.get(..count).ok_or_else(|| subscript_error("source array too small"))?;
    let (whole, mut values) = match (&old[..], &part[..]) {
        ([], _) => return shaped(call, source.to_vec(), &part),
        ([old], [part]) => {
            let whole = Dimension::between(old.lower.min(part.lower), old.upper().max(part.upper()))?;
            let mut values = filled(&Datum::Null, &[whole])?;
            values[(old.lower - whole.lower) as usize..][..old.length as usize].clone_from_slice(array.elements());
            (vec![whole], values)
        }
        _ => (old.to_vec(), array.elements().to_vec()),
    };
    places(&whole, &part).into_iter().zip(source).for_each(|(place, value)| values[place] = value.clone());
    shaped(call, values, &whole)
}

/// An empty array takes the dimensions that an assignment names.
fn new_dimensions(bounds: &[Bounds]) -> Result<Vec<Dimension>, SqlError> {
    let dimension = |bounds: &Bounds| match *bounds {
        (Some(lower), Some(upper)) => Dimension::between(lower, upper),
        _ => Err(subscript_error("array slice subscript must provide both boundaries")
            .detail("When assigning to a slice of an empty array value, slice boundaries must be fully specified.")),
    };
    bounds.iter().map(dimension).collect()
}

fn assigned_part(whole: &[Dimension], bounds: &[Bounds]) -> Result<Vec<Dimension>, SqlError> {
    if bounds.len() > whole.len() {
        return Err(wrong_subscripts());
    }
    let dimension = |((lower, upper), own): ((i32, i32), &Dimension)| {
        if upper < lower {
            return Err(subscript_error("upper bound cannot be less than lower bound"));
        }
        if whole.len() > 1 && (lower < own.lower || upper > own.upper()) {
            return Err(subscript_error("array subscript out of range"));
        }
        Dimension::between(lower, upper)
    };
    completed(whole, bounds).into_iter().zip(whole).map(dimension).collect()
}

//! Functions of arrays.
//!
//! Source: PostgreSQL 15 manual, 9.19 (array functions and operators).

pub mod order;
mod subscripts;

use std::borrow::Cow;

use PgType::{Bool, Int4, Int4Array, Text, TextArray};
use sql_context::interrupt;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, Dimension, PgType, compare, row_bytes, to_text};

use super::registry::{Arg, Body, Call, Registry, Ret, Rows, elements, fields_of, text};
use super::strings::bounded;

fn int(datum: &Datum) -> i64 {
    datum.as_i64().unwrap_or_default()
}

/// The result's array of these values.
fn array(call: &Call<'_>, values: Vec<Datum>) -> Result<Datum, SqlError> {
    Ok(Datum::array(call.result.element().unwrap_or(Text), values))
}

/// The result's array of these values and dimensions.
fn shaped(call: &Call<'_>, values: Vec<Datum>, dimensions: &[Dimension]) -> Result<Datum, SqlError> {
    Datum::shaped_array(call.result.element().unwrap_or(Text), values, dimensions)
}

/// The values of an array of these dimensions that has one value everywhere.
fn filled(value: &Datum, dimensions: &[Dimension]) -> Result<Vec<Datum>, SqlError> {
    let count = Dimension::count_elements(dimensions)?;
    bounded(count.saturating_mul(size_of::<Datum>() + value.heap_bytes()))?;
    Ok(vec![value.clone(); count])
}

fn subscript_error(message: impl Into<String>) -> SqlError {
    SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, message)
}

pub(super) fn wrong_subscripts() -> SqlError {
    subscript_error("wrong number of array subscripts")
}

fn equal(left: &Datum, right: &Datum) -> bool {
    !left.is_null() && !right.is_null() && compare(left, right).is_eq()
}

fn within(needle: &Datum, values: &[Datum]) -> bool {
    checkpoint::work(values.len().saturating_mul(size_of::<Datum>() + needle.heap_bytes()));
    values.iter().any(|value| equal(needle, value))
}

pub(super) fn register(r: &mut Registry) {
    measures(r);
    order::register(r);
    subscripts::register(r);
    searches(r);
    comparisons(r);
    concatenations(r);
    changes(r);
    strings(r);
}

/// The dimensions of the first argument. A vector has its one even if it is empty.
fn dimensions<'a>(call: &Call<'_>, a: &'a [Datum]) -> Cow<'a, [Dimension]> {
    let is_empty_vector = call.types[0].is_vector() && a[0].elements().is_empty();
    if is_empty_vector { Cow::Borrowed(&[Dimension { lower: 0, length: 0 }]) } else { a[0].dimensions() }
}

/// The dimension of the first argument that the second one numbers.
fn numbered(call: &Call<'_>, a: &[Datum]) -> Option<Dimension> {
    dimensions(call, a).get(usize::try_from(int(&a[1]) - 1).ok()?).copied()
}

fn measures(r: &mut Registry) {
    fn measure(call: &Call<'_>, a: &[Datum], of: fn(Dimension) -> i32) -> Result<Datum, SqlError> {
        Ok(numbered(call, a).map_or(Datum::Null, |dimension| Datum::Int4(of(dimension))))
    }
    let dimension = [Arg::AnyArray, Arg::Is(Int4)];
    r.polymorphic("array_length", &dimension, Ret::Is(Int4), |call, a| measure(call, a, |one| one.length));
    r.polymorphic("array_lower", &dimension, Ret::Is(Int4), |call, a| measure(call, a, |one| one.lower));
    r.polymorphic("array_upper", &dimension, Ret::Is(Int4), |call, a| measure(call, a, Dimension::upper));
    r.polymorphic("cardinality", &[Arg::AnyArray], Ret::Is(Int4), |_, a| Ok(Datum::Int4(a[0].elements().len() as i32)));
    r.polymorphic("array_ndims", &[Arg::AnyArray], Ret::Is(Int4), |call, a| match dimensions(call, a).len() {
        0 => Ok(Datum::Null),
        count => Ok(Datum::Int4(count as i32)),
    });
    r.polymorphic("array_dims", &[Arg::AnyArray], Ret::Is(Text), |call, a| match &*dimensions(call, a) {
        [] => Ok(Datum::Null),
        all => Ok(Datum::Text(all.iter().map(Dimension::to_string).collect())),
    });
    r.set("unnest", &[Arg::AnyArray], Ret::ElementOf(0), |_, a| Ok(elements(a[0].clone())));
    let subscripts: Body<Rows> = |call, a| {
        let all = numbered(call, a).into_iter().flat_map(|one| one.lower..=one.upper()).map(|at| Ok(Datum::Int4(at)));
        Ok(if a.get(2) == Some(&Datum::Bool(true)) { Box::new(all.rev()) } else { Box::new(all) })
    };
    r.set("generate_subscripts", &dimension, Ret::Is(Int4), subscripts);
    r.set("generate_subscripts", &[Arg::AnyArray, Arg::Is(Int4), Arg::Is(Bool)], Ret::Is(Int4), subscripts);
    for (ty, columns) in [
        (PgType::Int2Vector, NUMBERED_INT2),
        (PgType::Int2Array, NUMBERED_INT2),
        (PgType::Int4Array, NUMBERED_INT4),
        (PgType::OidVector, NUMBERED_OID),
        (PgType::OidArray, NUMBERED_OID),
        (PgType::TextArray, NUMBERED_TEXT),
    ] {
        let body: Body<Rows> = match columns[0].1 {
            PgType::Int2 => |_, a| Ok(with_numbers(&a[0], NUMBERED_INT2)),
            Int4 => |_, a| Ok(with_numbers(&a[0], NUMBERED_INT4)),
            PgType::Oid => |_, a| Ok(with_numbers(&a[0], NUMBERED_OID)),
            _ => |_, a| Ok(with_numbers(&a[0], NUMBERED_TEXT)),
        };
        r.set("information_schema._pg_expandarray", &[Arg::Is(ty)], Ret::Columns(columns), body);
    }
}

/// The columns of `_pg_expandarray`, by which drivers take the columns of keys apart.
const NUMBERED_INT2: &[(&str, PgType)] = &[("x", PgType::Int2), ("n", Int4)];
const NUMBERED_INT4: &[(&str, PgType)] = &[("x", Int4), ("n", Int4)];
const NUMBERED_OID: &[(&str, PgType)] = &[("x", PgType::Oid), ("n", Int4)];
const NUMBERED_TEXT: &[(&str, PgType)] = &[("x", Text), ("n", Int4)];

/// Each element with its number, from 1.
fn with_numbers(array: &Datum, columns: &[(&str, PgType)]) -> Rows {
    let (fields, numbered) = (fields_of(columns), array.clone().into_elements().into_iter().zip(1..));
    Box::new(numbered.map(move |(value, number)| Datum::record(fields.clone(), vec![value, Datum::Int4(number)])))
}

/// The subscript of the first element of a list; `None` for an array of several dimensions.
fn first_subscript(array: &Datum) -> Option<i32> {
    match *array.dimensions() {
        [] => Some(1),
        [only] => Some(only.lower),
        _ => None,
    }
}

/// The result's array of one dimension.
fn list(call: &Call<'_>, lower: i32, values: Vec<Datum>) -> Result<Datum, SqlError> {
    let length = values.len() as i32;
    shaped(call, values, &[Dimension { lower, length }])
}

fn searches(r: &mut Registry) {
    /// The subscripts at which the first argument has the second.
    fn positions(a: &[Datum]) -> Result<impl Iterator<Item = i32>, SqlError> {
        let refusal = "searching for elements in multidimensional arrays is not supported";
        let first = first_subscript(&a[0]).ok_or_else(|| SqlError::new(code::FEATURE_NOT_SUPPORTED, refusal))?;
        Ok(a[0].elements().iter().zip(first..).filter(|(value, _)| compare(value, &a[1]).is_eq()).map(|(_, at)| at))
    }
    let args = [Arg::AnyArray, Arg::Element, Arg::Is(Int4)];
    for args in [&args[..2], &args] {
        r.polymorphic("array_position", args, Ret::Is(Int4), |_, a| {
            let mut found = positions(a)?;
            let start = match a.get(2) {
                Some(Datum::Null) if !a[0].elements().is_empty() => {
                    return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "initial position must not be null"));
                }
                start => start.map_or(i64::MIN, int),
            };
            Ok(found.find(|at| i64::from(*at) >= start).map_or(Datum::Null, Datum::Int4))
        })
        .called_on_null();
    }
    r.polymorphic("array_positions", &args[..2], Ret::Is(Int4Array), |call, a| {
        if a[0].is_null() { Ok(Datum::Null) } else { array(call, positions(a)?.map(Datum::Int4).collect()) }
    })
    .called_on_null();
}

fn comparisons(r: &mut Registry) {
    let pair = [Arg::AnyArray, Arg::AnyArray];
    r.polymorphic("@>", &pair, Ret::Is(Bool), |_, a| {
        Ok(Datum::Bool(a[1].elements().iter().all(|value| within(value, a[0].elements()))))
    });
    r.polymorphic("<@", &pair, Ret::Is(Bool), |_, a| {
        Ok(Datum::Bool(a[0].elements().iter().all(|value| within(value, a[1].elements()))))
    });
    r.polymorphic("&&", &pair, Ret::Is(Bool), |_, a| {
        Ok(Datum::Bool(a[0].elements().iter().any(|value| within(value, a[1].elements()))))
    });
}

fn concatenations(r: &mut Registry) {
    fn first_of_list(array: &Datum) -> Result<i32, SqlError> {
        first_subscript(array)
            .ok_or_else(|| SqlError::new(code::DATA_EXCEPTION, "argument must be empty or one-dimensional array"))
    }
    for name in ["array_append", "||"] {
        r.polymorphic(name, &[Arg::AnyArray, Arg::Element], Ret::Same(0), |call, a| {
            list(call, first_of_list(&a[0])?, [a[0].elements(), &a[1..]].concat())
        })
        .called_on_null();
    }
    for name in ["array_prepend", "||"] {
        r.polymorphic(name, &[Arg::Element, Arg::AnyArray], Ret::Same(1), |call, a| {
            list(call, first_of_list(&a[1])?, [&a[..1], a[1].elements()].concat())
        })
        .called_on_null();
    }
    for name in ["array_cat", "||"] {
        r.polymorphic(name, &[Arg::AnyArray, Arg::AnyArray], Ret::Same(0), concatenate).called_on_null();
    }
}

/// Joins arrays along their outermost dimension. One that has a dimension less than the other counts as an element of that.
fn concatenate(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let (left, right) = (a[0].dimensions(), a[1].dimensions());
    let longer = |outer: &Dimension, by: i32, inner: &[Dimension]| {
        [&[Dimension { lower: outer.lower, length: outer.length + by }], inner].concat()
    };
    let dimensions = match (&*left, &*right) {
        _ if a.iter().all(Datum::is_null) => return Ok(Datum::Null),
        ([], only) | (only, []) => only.to_vec(),
        ([outer, inner @ ..], [other, others @ ..]) if inner == others => longer(outer, other.length, inner),
        ([outer, inner @ ..], element) | (element, [outer, inner @ ..]) if inner == element => longer(outer, 1, inner),
        _ => {
            let detail = match left.len().abs_diff(right.len()) {
                0 => "Arrays with differing element dimensions".to_owned(),
                1 => "Arrays with differing dimensions".to_owned(),
                _ => format!("Arrays of {} and {} dimensions", left.len(), right.len()),
            };
            return Err(subscript_error("cannot concatenate incompatible arrays")
                .detail(format!("{detail} are not compatible for concatenation.")));
        }
    };
    interrupt::room_for(row_bytes(a))?;
    shaped(call, [a[0].elements(), a[1].elements()].concat(), &dimensions)
}

fn changes(r: &mut Registry) {
    r.polymorphic("array_remove", &[Arg::AnyArray, Arg::Element], Ret::Same(0), |call, a| {
        let refusal = "removing elements from multidimensional arrays is not supported";
        let first = first_subscript(&a[0]).ok_or_else(|| SqlError::new(code::FEATURE_NOT_SUPPORTED, refusal))?;
        let kept = a[0].elements().iter().filter(|value| compare(value, &a[1]).is_ne());
        if a[0].is_null() { Ok(Datum::Null) } else { list(call, first, kept.cloned().collect()) }
    })
    .called_on_null();
    r.polymorphic("array_replace", &[Arg::AnyArray, Arg::Element, Arg::Element], Ret::Same(0), |_, a| {
        let Datum::Array(array) = &a[0] else { return Ok(Datum::Null) };
        array.map(array.element, |value| Ok(if compare(value, &a[1]).is_eq() { &a[2] } else { value }.clone()))
    })
    .called_on_null();
    r.polymorphic("trim_array", &[Arg::AnyArray, Arg::Is(Int4)], Ret::Same(0), |call, a| {
        let outermost = a[0].dimensions().first().copied().unwrap_or(Dimension { lower: 1, length: 0 });
        if !(0..=i64::from(outermost.length)).contains(&int(&a[1])) {
            return Err(subscript_error(format!(
                "number of elements to trim must be between 0 and {}",
                outermost.length
            )));
        }
        match outermost.upper().checked_sub(int(&a[1]) as i32) {
            Some(upper) => subscripts::slice(call, &a[0], &[(None, Some(upper))]),
            None => array(call, Vec::new()),
        }
    });
    let args = [Arg::Element, Arg::Is(Int4Array), Arg::Is(Int4Array)];
    for args in [&args[..2], &args] {
        r.polymorphic("array_fill", args, Ret::ArrayOf(0), fill).called_on_null();
    }
}

/// An array of one value, of the given lengths and perhaps lower bounds.
fn fill(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let null = |message| Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, message));
    for numbers in &a[1..] {
        match numbers.elements() {
            _ if numbers.is_null() => return null("dimension array or low bound array cannot be null"),
            _ if numbers.dimensions().len() > 1 => {
                return Err(wrong_subscripts().detail("Dimension array must be one dimensional."));
            }
            numbers if numbers.contains(&Datum::Null) => return null("dimension values cannot be null"),
            numbers if numbers.len() != a[1].elements().len() => {
                return Err(wrong_subscripts().detail("Low bound array has different size than dimensions array."));
            }
            _ => {}
        }
    }
    let dimension = |(at, length): (usize, &Datum)| Dimension {
        lower: a.get(2).map_or(1, |lowers| int(&lowers.elements()[at]) as i32),
        length: int(length) as i32,
    };
    let dimensions: Vec<Dimension> = a[1].elements().iter().enumerate().map(dimension).collect();
    shaped(call, filled(&a[0], &dimensions)?, &dimensions)
}

fn strings(r: &mut Registry) {
    let join = |call: &Call<'_>, a: &[Datum]| {
        if a[0].is_null() || a[1].is_null() {
            return Ok(Datum::Null);
        }
        let element = call.types[0].element().unwrap_or(Text);
        let null = a.get(2).and_then(Datum::as_str);
        let written = a[0].elements().iter().filter_map(|value| match value.is_null() {
            true => null.inspect(|null| checkpoint::allocate(null.len())).map(str::to_owned),
            false => Some(to_text(value, element, -1, call.settings())),
        });
        let written: Vec<String> = written.collect();
        bounded(written.iter().map(|part| part.len() + text(&a[1]).len()).sum())?;
        Ok(Datum::Text(written.join(text(&a[1]))))
    };
    r.polymorphic("array_to_string", &[Arg::AnyArray, Arg::Is(Text)], Ret::Is(Text), join).called_on_null().stable();
    r.polymorphic("array_to_string", &[Arg::AnyArray, Arg::Is(Text), Arg::Is(Text)], Ret::Is(Text), join)
        .called_on_null()
        .stable();
    for count in [2, 3] {
        let args = vec![Arg::Is(Text); count];
        r.polymorphic("string_to_array", &args, Ret::Is(TextArray), split).called_on_null();
        r.set("string_to_table", &args, Ret::Is(Text), |call, a| split(call, a).map(elements)).called_on_null();
    }
}

fn split(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let Some(whole) = a[0].as_str() else { return Ok(Datum::Null) };
    let null = a.get(2).and_then(Datum::as_str);
    let mut values = Vec::new();
    let mut push = |part: &str| {
        interrupt::check_at(values.len())?;
        values.push(if null == Some(part) { Datum::Null } else { Datum::Text(part.to_owned()) });
        Ok::<(), SqlError>(())
    };
    match a[1].as_str() {
        _ if whole.is_empty() => {}
        None => whole.split("").filter(|part| !part.is_empty()).try_for_each(&mut push)?,
        Some("") => push(whole)?,
        Some(delimiter) => whole.split(delimiter).try_for_each(&mut push)?,
    }
    array(call, values)
}

//! Functions of arrays.

use PgType::{Bool, Int4, Text, TextArray};
use sql_context::interrupt;
use sql_error::SqlError;
use sql_types::{Datum, PgType, compare, to_text};

use super::registry::{Arg, Call, Registry, Ret, elements};
use super::strings::bounded;

fn int(datum: &Datum) -> i64 {
    datum.as_i64().unwrap_or_default()
}

fn text(datum: &Datum) -> &str {
    datum.as_str().unwrap_or_default()
}

/// The result's array of these values.
fn array(call: &Call<'_>, values: Vec<Datum>) -> Result<Datum, SqlError> {
    Ok(Datum::array(call.result.element().unwrap_or(Text), values))
}

fn equal(left: &Datum, right: &Datum) -> bool {
    !left.is_null() && !right.is_null() && compare(left, right).is_eq()
}

fn within(needle: &Datum, values: &[Datum]) -> bool {
    values.iter().any(|value| equal(needle, value))
}

pub(super) fn register(r: &mut Registry) {
    measures(r);
    parts(r);
    comparisons(r);
    changes(r);
    strings(r);
}

fn measures(r: &mut Registry) {
    fn extent(a: &[Datum], of_length: impl Fn(i64) -> i64) -> Result<Datum, SqlError> {
        let length = a[0].elements().len() as i64;
        Ok(if length == 0 || int(&a[1]) != 1 { Datum::Null } else { Datum::Int4(of_length(length) as i32) })
    }
    let dimension = [Arg::AnyArray, Arg::Is(Int4)];
    r.polymorphic("array_length", &dimension, Ret::Is(Int4), |_, a| extent(a, |length| length));
    r.polymorphic("array_lower", &dimension, Ret::Is(Int4), |call, a| extent(a, |_| lower_bound(call)));
    r.polymorphic("array_upper", &dimension, Ret::Is(Int4), |call, a| {
        extent(a, |length| lower_bound(call) + length - 1)
    });
    r.polymorphic("cardinality", &[Arg::AnyArray], Ret::Is(Int4), |_, a| Ok(Datum::Int4(a[0].elements().len() as i32)));
    r.polymorphic("array_ndims", &[Arg::AnyArray], Ret::Is(Int4), |_, a| {
        Ok(if a[0].elements().is_empty() { Datum::Null } else { Datum::Int4(1) })
    });
    r.polymorphic("array_dims", &[Arg::AnyArray], Ret::Is(Text), |_, a| match a[0].elements().len() {
        0 => Ok(Datum::Null),
        length => Ok(Datum::Text(format!("[1:{length}]"))),
    });
    r.polymorphic("array_position", &[Arg::AnyArray, Arg::Element], Ret::Is(Int4), |call, a| {
        let same = |value: &Datum| compare(value, &a[1]).is_eq();
        let place = a[0].elements().iter().position(same);
        Ok(place.map_or(Datum::Null, |place| Datum::Int4(place as i32 + lower_bound(call) as i32)))
    })
    .called_on_null();
}

/// The subscript of the first element of the first argument: the vectors of the system tables count from 0.
fn lower_bound(call: &Call<'_>) -> i64 {
    i64::from(!matches!(call.types[0], PgType::Int2Vector | PgType::OidVector))
}

fn parts(r: &mut Registry) {
    r.polymorphic("[]", &[Arg::AnyArray, Arg::Is(Int4)], Ret::ElementOf(0), |call, a| {
        Ok(usize::try_from(int(&a[1]) - lower_bound(call))
            .ok()
            .and_then(|place| a[0].elements().get(place))
            .cloned()
            .unwrap_or_default())
    });
    r.polymorphic("[]", &[Arg::AnyArray, Arg::Is(Int4), Arg::Is(Int4)], Ret::Same(0), |call, a| {
        let within =
            (lower_bound(call)..).zip(a[0].elements()).filter(|(at, _)| (int(&a[1])..=int(&a[2])).contains(at));
        array(call, within.map(|(_, value)| value.clone()).collect())
    });
    r.set("unnest", &[Arg::AnyArray], Ret::ElementOf(0), |_, a| Ok(elements(a[0].clone())));
    r.set("generate_subscripts", &[Arg::AnyArray, Arg::Is(Int4)], Ret::Is(Int4), |call, a| {
        let count = if int(&a[1]) == 1 { a[0].elements().len() } else { 0 };
        Ok(Box::new((lower_bound(call) as i32..).take(count).map(|at| Ok(Datum::Int4(at)))))
    });
    r.polymorphic("array_positions", &[Arg::AnyArray, Arg::Element], Ret::Is(PgType::Int4Array), |call, a| {
        let found =
            (lower_bound(call) as i32..).zip(a[0].elements()).filter(|(_, value)| compare(value, &a[1]).is_eq());
        if a[0].is_null() { Ok(Datum::Null) } else { array(call, found.map(|(at, _)| Datum::Int4(at)).collect()) }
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

fn changes(r: &mut Registry) {
    for name in ["array_append", "||"] {
        r.polymorphic(name, &[Arg::AnyArray, Arg::Element], Ret::Same(0), |call, a| {
            array(call, a[0].elements().iter().chain([&a[1]]).cloned().collect())
        })
        .called_on_null();
    }
    for name in ["array_prepend", "||"] {
        r.polymorphic(name, &[Arg::Element, Arg::AnyArray], Ret::Same(1), |call, a| {
            array(call, [&a[0]].into_iter().chain(a[1].elements()).cloned().collect())
        })
        .called_on_null();
    }
    for name in ["array_cat", "||"] {
        r.polymorphic(name, &[Arg::AnyArray, Arg::AnyArray], Ret::Same(0), |call, a| match (&a[0], &a[1]) {
            (Datum::Null, Datum::Null) => Ok(Datum::Null),
            _ => array(call, a[0].elements().iter().chain(a[1].elements()).cloned().collect()),
        })
        .called_on_null();
    }
    r.polymorphic("array_remove", &[Arg::AnyArray, Arg::Element], Ret::Same(0), |call, a| match &a[0] {
        Datum::Null => Ok(Datum::Null),
        list => array(call, list.elements().iter().filter(|value| compare(value, &a[1]).is_ne()).cloned().collect()),
    })
    .called_on_null();
    r.polymorphic("array_replace", &[Arg::AnyArray, Arg::Element, Arg::Element], Ret::Same(0), |call, a| {
        let replaced = |value: &Datum| if compare(value, &a[1]).is_eq() { a[2].clone() } else { value.clone() };
        match &a[0] {
            Datum::Null => Ok(Datum::Null),
            list => array(call, list.elements().iter().map(replaced).collect()),
        }
    })
    .called_on_null();
}

fn strings(r: &mut Registry) {
    let join = |call: &Call<'_>, a: &[Datum]| {
        if a[0].is_null() || a[1].is_null() {
            return Ok(Datum::Null);
        }
        let element = call.types[0].element().unwrap_or(Text);
        let null = a.get(2).and_then(Datum::as_str);
        let written = a[0].elements().iter().filter_map(|value| match value.is_null() {
            true => null.map(str::to_owned),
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

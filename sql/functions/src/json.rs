//! Functions and operators that compare and change jsonb.

use PgType::{Bool, Int4, Jsonb, Text, TextArray};
use serde_json::Value;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, PgType, TypeSettings, json, to_text};

use super::registry::{Registry, text};

fn parse(datum: &Datum) -> Result<Value, SqlError> {
    json::parse(text(datum))
}

/// A value as jsonb.
pub(super) fn give(value: &Value) -> Result<Datum, SqlError> {
    json::to_canonical(value).map(Datum::Jsonb)
}

fn path(datums: &[Datum]) -> Vec<String> {
    datums.iter().filter_map(|datum| datum.as_str().map(str::to_owned)).collect()
}

fn items(datum: &Datum) -> &[Datum] {
    match datum {
        Datum::Array(array) => &array.values,
        _ => &[],
    }
}

/// The elements of an array that may have no more than one dimension.
fn list(array: &Datum) -> Result<&[Datum], SqlError> {
    if array.dimensions().len() > 1 { Err(super::arrays::wrong_subscripts()) } else { Ok(array.elements()) }
}

pub(super) fn register(r: &mut Registry) {
    containment(r);
    changes(r);
    describing(r);
}

fn same(left: &Value, right: &Value) -> bool {
    match (json::to_canonical(left), json::to_canonical(right)) {
        (Ok(a), Ok(b)) => sql_types::compare(&Datum::Jsonb(a), &Datum::Jsonb(b)).is_eq(),
        _ => false,
    }
}

/// Whether `outer @> inner`.
fn contains(outer: &Value, inner: &Value, top: bool) -> bool {
    checkpoint::step();
    match (outer, inner) {
        (Value::Object(outer), Value::Object(inner)) => inner.iter().all(|(key, value)| {
            checkpoint::work(key.len());
            outer.get(key).is_some_and(|found| contains(found, value, false))
        }),
        (Value::Array(outer), Value::Array(inner)) => {
            inner.iter().all(|value| outer.iter().any(|found| contains(found, value, false)))
        }
        // An array may contain a bare value, at the top only.
        (Value::Array(outer), value) if top && !value.is_object() => outer.iter().any(|found| same(found, value)),
        (a, b) => same(a, b),
    }
}

fn has_key(value: &Value, key: &str) -> bool {
    match value {
        Value::Object(members) => members.contains_key(key),
        Value::Array(items) => checkpoint::each(items.iter()).any(|item| item.as_str() == Some(key)),
        Value::String(text) => text == key,
        _ => false,
    }
}

fn containment(r: &mut Registry) {
    r.strict("@>", &[Jsonb, Jsonb], Bool, |_, a| Ok(Datum::Bool(contains(&parse(&a[0])?, &parse(&a[1])?, true))));
    r.strict("<@", &[Jsonb, Jsonb], Bool, |_, a| Ok(Datum::Bool(contains(&parse(&a[1])?, &parse(&a[0])?, true))));
    r.strict("?", &[Jsonb, Text], Bool, |_, a| Ok(Datum::Bool(has_key(&parse(&a[0])?, text(&a[1])))));
    r.strict("?|", &[Jsonb, TextArray], Bool, |_, a| {
        let value = parse(&a[0])?;
        Ok(Datum::Bool(path(items(&a[1])).iter().any(|key| has_key(&value, key))))
    });
    r.strict("?&", &[Jsonb, TextArray], Bool, |_, a| {
        let value = parse(&a[0])?;
        Ok(Datum::Bool(path(items(&a[1])).iter().all(|key| has_key(&value, key))))
    });
}

fn changes(r: &mut Registry) {
    r.strict("||", &[Jsonb, Jsonb], Jsonb, |_, a| {
        let joined = match (parse(&a[0])?, parse(&a[1])?) {
            (Value::Object(mut left), Value::Object(right)) => {
                left.extend(right);
                Value::Object(left)
            }
            (left, right) => {
                let list = |value| if let Value::Array(items) = value { items } else { vec![value] };
                Value::Array(list(left).into_iter().chain(list(right)).collect())
            }
        };
        give(&joined)
    });
    r.strict("-", &[Jsonb, Text], Jsonb, |_, a| {
        let mut value = parse(&a[0])?;
        remove(&mut value, text(&a[1]))?;
        give(&value)
    });
    r.strict("-", &[Jsonb, TextArray], Jsonb, |_, a| {
        let mut value = parse(&a[0])?;
        path(list(&a[1])?).iter().try_for_each(|key| remove(&mut value, key))?;
        give(&value)
    });
    r.strict("-", &[Jsonb, Int4], Jsonb, |_, a| {
        let Value::Array(mut items) = parse(&a[0])? else {
            return Err(SqlError::new("22023", "cannot delete from object using integer index"));
        };
        let index = a[1].as_i64().unwrap_or(0);
        let index = if index < 0 { items.len() as i64 + index } else { index };
        if let Some(index) = usize::try_from(index).ok().filter(|index| *index < items.len()) {
            items.remove(index);
        }
        give(&Value::Array(items))
    });
    r.strict("#-", &[Jsonb, TextArray], Jsonb, |_, a| edit(a, Edit::Delete));
    for count in [3, 4] {
        let args = &[Jsonb, TextArray, Jsonb, Bool][..count];
        r.strict("jsonb_set", args, Jsonb, |_, a| {
            edit(a, Edit::Set { creates: a.get(3) != Some(&Datum::Bool(false)) })
        });
        r.strict("jsonb_insert", args, Jsonb, |_, a| {
            edit(a, Edit::Insert { is_after: a.get(3) == Some(&Datum::Bool(true)) })
        });
    }
    for count in 3..=5 {
        r.strict("jsonb_set_lax", &[Jsonb, TextArray, Jsonb, Bool, Text][..count], Jsonb, |_, a| set_lax(a))
            .called_on_null();
    }
    r.strict("jsonb[]=", &[Jsonb, TextArray, Jsonb], Jsonb, |_, a| assign(a)).called_on_null();
    r.strict("jsonb_strip_nulls", &[Jsonb], Jsonb, |_, a| {
        let mut value = parse(&a[0])?;
        strip_nulls(&mut value);
        give(&value)
    });
}

fn remove(value: &mut Value, key: &str) -> Result<(), SqlError> {
    let count = value.as_array().map(Vec::len).or(value.as_object().map(serde_json::Map::len));
    checkpoint::work(count.unwrap_or(0) * size_of::<Value>());
    match value {
        Value::Object(members) => drop(members.shift_remove(key)),
        Value::Array(items) => items.retain(|item| item.as_str() != Some(key)),
        _ => return Err(SqlError::new("22023", "cannot delete from scalar")),
    }
    Ok(())
}

/// What is done at the end of a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Edit {
    Delete,
    Set { creates: bool },
    Insert { is_after: bool },
}

/// The first argument, changed where the second leads; the third is the new value. A path that leads nowhere changes nothing.
fn edit(a: &[Datum], edit: Edit) -> Result<Datum, SqlError> {
    let (mut whole, path) = (parse(&a[0])?, list(&a[1])?);
    let adds = !matches!(edit, Edit::Delete | Edit::Set { creates: false });
    match &whole {
        Value::Array(items) if items.is_empty() && !adds => return Ok(a[0].clone()),
        Value::Object(members) if members.is_empty() && !adds => return Ok(a[0].clone()),
        Value::Array(_) | Value::Object(_) => {}
        _ if edit == Edit::Delete => return Err(SqlError::new("22023", "cannot delete path in scalar")),
        _ => return Err(SqlError::new("22023", "cannot set path in scalar")),
    }
    let mut at = Some(&mut whole);
    for (number, step) in (1..).zip(path) {
        let Some(value) = at.take() else { break };
        let wrong = |code, what: &str| SqlError::new(code, format!("path element at position {number} is {what}"));
        let key = step.as_str().ok_or_else(|| wrong("22004", "null"))?;
        let new = || a.get(2).map_or(Ok(Value::Null), parse);
        match value {
            Value::Object(members) => match (edit, members.contains_key(key)) {
                _ if number < path.len() => at = members.get_mut(key),
                (Edit::Delete, _) => drop(members.shift_remove(key)),
                (Edit::Insert { .. }, true) => {
                    return Err(SqlError::new("22023", "cannot replace existing key")
                        .hint("Try using the function jsonb_set to replace key value."));
                }
                (_, false) if !adds => {}
                _ => drop(members.insert(key.to_owned(), new()?)),
            },
            Value::Array(items) => {
                let index: i32 = key
                    .trim_ascii_start()
                    .parse()
                    .map_err(|_| wrong("22P02", &format!("not an integer: \"{key}\"")))?;
                let place = i64::from(index) + if index < 0 { items.len() as i64 } else { 0 };
                match (edit, usize::try_from(place).ok().filter(|place| *place < items.len())) {
                    (_, place) if number < path.len() => at = place.map(|place| &mut items[place]),
                    (Edit::Delete, Some(place)) => drop(items.remove(place)),
                    (Edit::Set { .. }, Some(place)) => items[place] = new()?,
                    (Edit::Insert { is_after }, Some(place)) => items.insert(place + usize::from(is_after), new()?),
                    (_, None) if adds => items.insert(if place < 0 { 0 } else { items.len() }, new()?),
                    (_, None) => {}
                }
            }
            _ => {}
        }
    }
    give(&whole)
}

/// `SET column[…] = value`, with the arguments of `jsonb_set`. What the path lacks is made: an array for a number, else an object.
fn assign(a: &[Datum]) -> Result<Datum, SqlError> {
    let null = || SqlError::new("22004", "jsonb subscript in assignment must not be null");
    let path = a[1].elements().iter().map(|step| step.as_str().ok_or_else(null)).collect::<Result<Vec<_>, _>>()?;
    json::check_depth(path.len())?;
    let mut whole = parse(&a[0])?;
    let (mut at, mut is_new) = (&mut whole, false);
    for (number, key) in (1..).zip(path) {
        let wrong = |code, what: String| SqlError::new(code, format!("path element at position {number} is {what}"));
        let index = key.trim_ascii_start().parse::<i32>();
        if is_new {
            *at = if index.is_ok() { Value::Array(Vec::new()) } else { Value::Object(Default::default()) };
        }
        (is_new, at) = match at {
            Value::Object(members) => (!members.contains_key(key), members.entry(key).or_insert(Value::Null)),
            Value::Array(items) => {
                let index = index.map_err(|_| wrong("22P02", format!("not an integer: \"{key}\"")))?;
                let place = match usize::try_from(index) {
                    Ok(place) => place,
                    Err(_) if is_new => 0,
                    Err(_) => (items.len().checked_sub(index.unsigned_abs() as usize))
                        .ok_or_else(|| wrong("22023", format!("out of range: {index}")))?,
                };
                let is_beyond = place >= items.len();
                if is_beyond {
                    super::strings::bounded((place + 1) * size_of::<Value>())?;
                    items.resize(place + 1, Value::Null);
                }
                (is_beyond, &mut items[place])
            }
            _ => {
                return Err(SqlError::new("22023", "cannot replace existing key")
                    .detail("The path assumes key is a composite object, but it is a scalar value."));
            }
        };
    }
    *at = if a[2].is_null() { Value::Null } else { parse(&a[2])? };
    // It may be deeper now than can be read again.
    let assigned = give(&whole)?;
    parse(&assigned).map(|_| assigned)
}

fn strip_nulls(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|_, value| !value.is_null());
            members.values_mut().for_each(strip_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(strip_nulls),
        _ => {}
    }
}

/// Any value as JSON.
pub(super) fn to_json(datum: &Datum, ty: PgType, settings: &TypeSettings) -> Result<Value, SqlError> {
    checkpoint::step();
    Ok(match datum {
        Datum::Null => Value::Null,
        Datum::Bool(value) => Value::Bool(*value),
        Datum::Json(text) | Datum::Jsonb(text) => json::parse(text)?,
        Datum::Array(array) => {
            let values = array.values.iter().map(|value| to_json(value, array.element, settings));
            Value::Array(array.nest(values.collect::<Result<_, _>>()?, Value::Array))
        }
        Datum::Record(record) => {
            let members = record.fields.iter().zip(&record.values);
            let members =
                members.map(|(field, value)| Ok((field.name.clone(), to_json(value, field.ty.base, settings)?)));
            Value::Object(members.collect::<Result<_, SqlError>>()?)
        }
        Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_) | Datum::Numeric(_) | Datum::Float4(_) | Datum::Float8(_) => {
            let text = to_text(datum, ty, -1, settings);
            // NaN and the infinities are strings in JSON.
            json::parse(&text).unwrap_or(Value::String(text))
        }
        Datum::Timestamp(_) | Datum::TimestampTz(_) => {
            // ISO 8601, with a T and minutes in the offset.
            let text = to_text(datum, ty, -1, &settings.in_default_style()).replacen(' ', "T", 1);
            let (moment, era) = text.split_at(text.find(' ').unwrap_or(text.len()));
            let is_short = matches!((datum, moment.as_bytes()), (Datum::TimestampTz(_), [.., b'+' | b'-', _, _]));
            Value::String([moment, if is_short { ":00" } else { "" }, era].concat())
        }
        Datum::Date(_) => Value::String(to_text(datum, ty, -1, &settings.in_default_style())),
        other => Value::String(to_text(other, ty, -1, settings)),
    })
}

fn describing(r: &mut Registry) {
    r.strict("jsonb_pretty", &[Jsonb], Text, |_, a| {
        let mut out = String::new();
        pretty(&json::parse(&json::canonical(text(&a[0]))?)?, 0, &mut out)?;
        Ok(Datum::Text(out))
    });
}

fn pretty(value: &Value, depth: usize, out: &mut String) -> Result<(), SqlError> {
    checkpoint::work(8 * depth);
    let indent = |out: &mut String, depth: usize| out.push_str(&"    ".repeat(depth));
    match value {
        Value::Array(items) => {
            out.push_str("[\n");
            for (index, item) in items.iter().enumerate() {
                indent(out, depth + 1);
                pretty(item, depth + 1, out)?;
                out.push_str(if index + 1 < items.len() { ",\n" } else { "\n" });
            }
            indent(out, depth);
            out.push(']');
        }
        Value::Object(members) => {
            out.push_str("{\n");
            for (index, (key, member)) in members.iter().enumerate() {
                indent(out, depth + 1);
                json::write_string(key, out);
                out.push_str(": ");
                pretty(member, depth + 1, out)?;
                out.push_str(if index + 1 < members.len() { ",\n" } else { "\n" });
            }
            indent(out, depth);
            out.push('}');
        }
        other => out.push_str(&json::to_canonical(other)?),
    }
    Ok(())
}

/// As `jsonb_set`, with a last argument that says what to do if the new value is NULL.
fn set_lax(a: &[Datum]) -> Result<Datum, SqlError> {
    let set = Edit::Set { creates: a.get(3) != Some(&Datum::Bool(false)) };
    match a.get(4).map_or(Some("use_json_null"), Datum::as_str) {
        _ if a[..2].iter().chain(a.get(3)).any(Datum::is_null) => Ok(Datum::Null),
        Some(_) if !a[2].is_null() => edit(a, set),
        Some("use_json_null") => edit(&[a[0].clone(), a[1].clone(), give(&Value::Null)?], set),
        Some("delete_key") => edit(&a[..2], Edit::Delete),
        Some("return_target") => Ok(a[0].clone()),
        Some("raise_exception") => Err(SqlError::new("22004", "JSON value must not be null")),
        _ => Err(SqlError::new(
            code::INVALID_PARAMETER_VALUE,
            "null_value_treatment must be \"delete_key\", \"return_target\", \"use_json_null\", or \"raise_exception\"",
        )),
    }
}

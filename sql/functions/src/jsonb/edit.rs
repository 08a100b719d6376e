//! Changing jsonb. Only the containers on the path to a change are rebuilt; their other parts are copied whole.

use std::collections::BTreeSet;

use PgType::{Bool, Int4, Jsonb, Text, TextArray};
use sql_error::stack::level;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, JsonKind, JsonbBuilder, JsonbRef, PgType, json};

use super::document;
use crate::json_parts::wrong_kind;
use crate::registry::Registry;

type Result<T> = std::result::Result<T, SqlError>;

pub(super) fn register(r: &mut Registry) {
    r.strict("||", &[Jsonb, Jsonb], Jsonb, |_, a| concatenate([document(&a[0]), document(&a[1])]));
    r.strict("-", &[Jsonb, Text], Jsonb, |_, a| remove_keys(document(&a[0]), &a[1..]));
    r.strict("-", &[Jsonb, TextArray], Jsonb, |_, a| remove_keys(document(&a[0]), list(&a[1])?));
    r.strict("-", &[Jsonb, Int4], Jsonb, |call, a| match document(&a[0]).kind() {
        JsonKind::Array => edit(a, &[Datum::Text(call.text(a, 1))], Action::Delete),
        JsonKind::Object => Err(wrong_kind("cannot delete from object using integer index")),
        _ => Err(wrong_kind("cannot delete from scalar")),
    });
    r.strict("#-", &[Jsonb, TextArray], Jsonb, |_, a| edit(a, list(&a[1])?, Action::Delete));
    for count in [3, 4] {
        let args = &[Jsonb, TextArray, Jsonb, Bool][..count];
        r.strict("jsonb_set", args, Jsonb, |_, a| set(a));
        r.strict("jsonb_insert", args, Jsonb, |_, a| {
            edit(a, list(&a[1])?, Action::Insert { is_after: a.get(3) == Some(&Datum::Bool(true)) })
        });
    }
    for count in 3..=5 {
        r.strict("jsonb_set_lax", &[Jsonb, TextArray, Jsonb, Bool, Text][..count], Jsonb, |_, a| set_lax(a))
            .called_on_null();
    }
    r.strict("jsonb[]=", &[Jsonb, TextArray, Jsonb], Jsonb, |_, a| assign(a)).called_on_null();
    for args in [&[Jsonb][..], &[Jsonb, PgType::Bool]] {
        r.strict("jsonb_strip_nulls", args, Jsonb, |_, a| {
            let mut out = JsonbBuilder::default();
            strip_nulls(document(&a[0]), a.get(1) == Some(&Datum::Bool(true)), &mut out);
            out.finish().map(Datum::Jsonb)
        });
    }
}

/// The elements of an array that may have no more than one dimension.
fn list(array: &Datum) -> Result<&[Datum]> {
    if array.dimensions().len() > 1 { Err(crate::arrays::wrong_subscripts()) } else { Ok(array.elements()) }
}

fn concatenate(both: [JsonbRef<'_>; 2]) -> Result<Datum> {
    let mut out = JsonbBuilder::default();
    if both.iter().all(|value| value.kind() == JsonKind::Object) {
        out.begin_object();
        both.into_iter().flat_map(JsonbRef::members).for_each(|(key, value)| out.member(key, value));
    } else {
        out.begin_array();
        for value in both {
            value.elements().chain((value.kind() != JsonKind::Array).then_some(value)).for_each(|part| out.value(part));
        }
    }
    out.finish().map(Datum::Jsonb)
}

fn remove_keys(value: JsonbRef<'_>, keys: &[Datum]) -> Result<Datum> {
    let mut removed = BTreeSet::new();
    removed.extend(checkpoint::each(keys.iter()).filter_map(Datum::as_str));

    let mut out = JsonbBuilder::default();
    match value.kind() {
        JsonKind::Object => out.begin_object(),
        JsonKind::Array => out.begin_array(),
        _ => return Err(wrong_kind("cannot delete from scalar")),
    }
    value.members().filter(|(key, _)| !removed.contains(key)).for_each(|(key, member)| out.member(key, member));
    value
        .elements()
        .filter(|part| part.as_str().is_none_or(|text| !removed.contains(text)))
        .for_each(|part| out.value(part));
    out.finish().map(Datum::Jsonb)
}

fn strip_nulls(value: JsonbRef<'_>, in_arrays: bool, out: &mut JsonbBuilder) {
    match value.kind() {
        JsonKind::Object => out.begin_object(),
        JsonKind::Array => out.begin_array(),
        _ => return out.value(value),
    }
    level(|| {
        for (key, member) in value.members().filter(|(_, member)| member.kind() != JsonKind::Null) {
            out.string(key);
            strip_nulls(member, in_arrays, out);
        }
        for element in value.elements().filter(|element| !in_arrays || element.kind() != JsonKind::Null) {
            strip_nulls(element, in_arrays, out);
        }
    });
    out.end();
}

fn set(a: &[Datum]) -> Result<Datum> {
    edit(a, list(&a[1])?, if a.get(3) == Some(&Datum::Bool(false)) { Action::Replace } else { Action::Set })
}

/// As `jsonb_set`, with a last argument that says what to do if the new value is NULL.
fn set_lax(a: &[Datum]) -> Result<Datum> {
    match a.get(4).map_or(Some("use_json_null"), Datum::as_str) {
        _ if a[..2].iter().chain(a.get(3)).any(Datum::is_null) => Ok(Datum::Null),
        Some(treatment) if !a[2].is_null() || treatment == "use_json_null" => set(a),
        Some("delete_key") => edit(a, list(&a[1])?, Action::Delete),
        Some("return_target") => Ok(a[0].clone()),
        Some("raise_exception") => Err(SqlError::new("22004", "JSON value must not be null")),
        _ => Err(SqlError::new(
            code::INVALID_PARAMETER_VALUE,
            "null_value_treatment must be \"delete_key\", \"return_target\", \"use_json_null\", or \"raise_exception\"",
        )),
    }
}

/// `SET column[…] = value`, with the arguments of `jsonb_set`.
fn assign(a: &[Datum]) -> Result<Datum> {
    let path = a[1].elements();
    if path.iter().any(Datum::is_null) {
        return Err(SqlError::new("22004", "jsonb subscript in assignment must not be null"));
    }
    json::check_depth(path.len())?;
    edit(a, path, Action::Assign)
}

/// The change at the end of a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Delete,
    Replace,
    /// Replaces or adds.
    Set,
    Insert {
        is_after: bool,
    },
    /// Also creates the containers that the path lacks, and pads arrays with nulls.
    Assign,
}

/// Changes the first argument; the third is the new value. A path that leads nowhere changes nothing.
fn edit(a: &[Datum], path: &[Datum], action: Action) -> Result<Datum> {
    let whole = document(&a[0]);
    match action {
        Action::Assign => {}
        Action::Delete if whole.is_scalar() => return Err(wrong_kind("cannot delete path in scalar")),
        _ if whole.is_scalar() => return Err(wrong_kind("cannot set path in scalar")),
        Action::Delete | Action::Replace if whole.count() == 0 => return Ok(a[0].clone()),
        _ if path.is_empty() => return Ok(a[0].clone()),
        _ => {}
    }

    let edit = Edit { path, action, new: a.get(2).map_or(JsonbRef::NULL, document) };
    JsonbBuilder::build(|out| edit.write(Some(whole), 0, out)).map(Datum::Jsonb)
}

struct Edit<'a> {
    path: &'a [Datum],
    action: Action,
    new: JsonbRef<'a>,
}

impl Edit<'_> {
    /// Writes the replacement of the value that the first `step` steps lead to; `None` if there is no such value yet.
    fn write(&self, value: Option<JsonbRef<'_>>, step: usize, out: &mut JsonbBuilder) -> Result<()> {
        let Some(key) = self.path.get(step) else {
            out.value(self.new);
            return Ok(());
        };
        let key = key.as_str().ok_or_else(|| wrong_step("22004", step, "null"))?;
        let index = key.trim_ascii_start().parse::<i32>().ok();

        let old = value.unwrap_or(JsonbRef::NULL);
        level(|| match (value.map(JsonbRef::kind), index) {
            (Some(JsonKind::Object), _) | (None, None) => self.write_object(old, key, step, out),
            (None, Some(index)) => self.write_array(old, index.max(0), step, out),
            (Some(JsonKind::Array), Some(index)) => self.write_array(old, index, step, out),
            (Some(JsonKind::Array), None) => Err(wrong_step("22P02", step, &format!("not an integer: \"{key}\""))),
            _ if self.action == Action::Assign => Err(wrong_kind("cannot replace existing key")
                .detail("The path assumes key is a composite object, but it is a scalar value.")),
            _ => {
                out.value(old);
                Ok(())
            }
        })
    }

    /// The action on the part that a step names. On the way to the last step, existing parts are replaced.
    fn action_at(&self, step: usize) -> Action {
        if step + 1 == self.path.len() || self.action == Action::Assign { self.action } else { Action::Replace }
    }

    fn write_object(&self, object: JsonbRef<'_>, key: &str, step: usize, out: &mut JsonbBuilder) -> Result<()> {
        out.begin_object();
        let mut others = object.members().filter(|(other, _)| *other != key).peekable();
        while let Some((other, value)) = others.next_if(|(other, _)| (other.len(), *other) < (key.len(), key)) {
            out.member(other, value);
        }

        match (self.action_at(step), object.member(key)) {
            (Action::Delete, _) | (Action::Replace, None) => {}
            (Action::Insert { .. }, Some(_)) => {
                return Err(wrong_kind("cannot replace existing key")
                    .hint("Try using the function jsonb_set to replace key value."));
            }
            (_, old) => {
                out.string(key);
                self.write(old, step + 1, out)?;
            }
        }

        others.for_each(|(other, value)| out.member(other, value));
        out.end();
        Ok(())
    }

    fn write_array(&self, array: JsonbRef<'_>, index: i32, step: usize, out: &mut JsonbBuilder) -> Result<()> {
        let (action, old) = (self.action_at(step), array.element(index.into()));
        let count = array.count() as i64;
        let position = i64::from(index) + if index < 0 { count } else { 0 };
        let before = match action {
            Action::Assign if position < 0 => return Err(wrong_step("22023", step, &format!("out of range: {index}"))),
            Action::Assign => crate::strings::bounded(position as usize * size_of::<Datum>()).map(|()| position)?,
            Action::Insert { is_after } => (position + i64::from(is_after)).clamp(0, count),
            _ => position.clamp(0, count),
        };

        out.begin_array();
        let mut rest = array.elements();
        (0..before).for_each(|_| out.value(rest.next().unwrap_or(JsonbRef::NULL)));
        if !matches!((action, old), (Action::Delete, _) | (Action::Replace, None)) {
            self.write(old, step + 1, out)?;
        }

        let drops_old = old.is_some() && !matches!(action, Action::Insert { .. });
        rest.skip(drops_old.into()).for_each(|element| out.value(element));
        out.end();
        Ok(())
    }
}

fn wrong_step(code: &'static str, step: usize, problem: &str) -> SqlError {
    SqlError::new(code, format!("path element at position {} is {problem}", step + 1))
}

//! hstore: the functions and operators on maps of strings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{AnyElement, Bool, Hstore, Json, Jsonb, Record, Text, TextArray};
use sql_types::json::{validate, write_string};
use sql_types::special::hstore::{Pair, of_array, of_datums, of_pairs, pairs, to_json};
use sql_types::{Datum, Dimension, Field, PgType, parse_text, to_text};

use crate::function::{Result, boolean, comparisons, function, text};
use crate::{Call, Extension, ExtensionType, Function};

pub(crate) const EXTENSION: Extension = Extension {
    types: &[ExtensionType { ty: Hstore, io_functions: ["hstore_in", "hstore_out", "hstore_recv", "hstore_send"] }],
    function_groups: &[
        &comparisons(
            ["hstore_eq", "hstore_ne", "hstore_lt", "hstore_le", "hstore_gt", "hstore_ge", "hstore_cmp"],
            ORDERING,
            &[Hstore; 2],
        ),
        LOOKUPS,
        CONSTRUCTORS,
        CONVERSIONS,
    ],
    internal_functions: "hstore_subscript_assign",
    first_oid: 15_100,
    ..Extension::new("hstore", "1.8", "data type for storing sets of (key, value) pairs")
};

const ORDERING: [&[&str]; 4] = [&["#<#"], &["#<=#"], &["#>#"], &["#>=#"]];
const PAIR_COLUMNS: &[(&str, PgType)] = &[("key", Text), ("value", Text)];

const LOOKUPS: &[Function] = &[
    function("fetchval", &[Hstore, Text], Text, |_, a| Ok(nullable(value_of(a)))).operators(&["->"]).cheap(),
    function("slice_array", &[Hstore, TextArray], TextArray, values_of_keys).operators(&["->"]),
    function("exist", &[Hstore, Text], Bool, |_, a| boolean(find(a).is_some())).operators(&["?"]).cheap(),
    function("isexists", &[Hstore, Text], Bool, |_, a| boolean(find(a).is_some())),
    function("defined", &[Hstore, Text], Bool, |_, a| boolean(value_of(a).is_some())),
    function("isdefined", &[Hstore, Text], Bool, |_, a| boolean(value_of(a).is_some())),
    function("exists_any", &[Hstore, TextArray], Bool, |_, a| boolean(select(a, true).next().is_some()))
        .operators(&["?|"])
        .cheap(),
    function("exists_all", &[Hstore, TextArray], Bool, |_, a| boolean(select(a, true).count() == key_set(&a[1]).len()))
        .operators(&["?&"])
        .cheap(),
    function("hs_contains", &[Hstore; 2], Bool, |_, a| boolean(except(&a[1], &a[0]).next().is_none()))
        .operators(&["@>"])
        .cheap(),
    function("hs_contained", &[Hstore; 2], Bool, |_, a| boolean(except(&a[0], &a[1]).next().is_none()))
        .operators(&["<@"])
        .cheap(),
];

const CONSTRUCTORS: &[Function] = &[
    function("hstore", &[Text; 2], Hstore, of_pair).called_on_null().cheap(),
    function("tconvert", &[Text; 2], Hstore, of_pair).called_on_null(),
    function("hstore", &[TextArray; 2], Hstore, of_arrays).called_on_null().cheap(),
    function("hstore", &[TextArray], Hstore, |_, a| of_array(&a[0])).cheap(),
    // The text of a field may depend on settings.
    function("hstore", &[Record], Hstore, of_record).stable(),
    function("slice", &[Hstore, TextArray], Hstore, |_, a| Ok(of_pairs(select(a, true)))),
    function("delete", &[Hstore, Text], Hstore, |_, a| {
        Ok(of_pairs(pairs(&a[0]).filter(|(key, _)| *key != text(&a[1]))))
    })
    .operators(&["-"]),
    function("delete", &[Hstore, TextArray], Hstore, |_, a| Ok(of_pairs(select(a, false)))).operators(&["-"]),
    function("delete", &[Hstore; 2], Hstore, |_, a| Ok(of_pairs(except(&a[0], &a[1])))).operators(&["-"]),
    function("hs_concat", &[Hstore; 2], Hstore, |_, a| Ok(of_pairs(pairs(&a[1]).chain(pairs(&a[0])))))
        .operators(&["||"])
        .cheap(),
    function("hstore_subscript_assign", &[Hstore, Text, Text], Hstore, assign).called_on_null().cheap(),
];

const CONVERSIONS: &[Function] = &[
    function("akeys", &[Hstore], TextArray, keys),
    function("skeys", &[Hstore], Text, keys).set(),
    function("avals", &[Hstore], TextArray, values),
    function("svals", &[Hstore], Text, values).set(),
    Function { columns: PAIR_COLUMNS, ..function("each", &[Hstore], Record, each).set() },
    function("hstore_to_array", &[Hstore], TextArray, |_, a| Ok(Datum::array(Text, flattened(&a[0]))))
        .operators(&["%%"]),
    function("hstore_to_matrix", &[Hstore], TextArray, to_matrix).operators(&["%#"]),
    function("hstore_to_json", &[Hstore], Json, |_, a| to_json(&a[0], Json, write_string)),
    function("hstore_to_jsonb", &[Hstore], Jsonb, |_, a| to_json(&a[0], Jsonb, write_string)),
    function("hstore_to_json_loose", &[Hstore], Json, |_, a| to_json(&a[0], Json, write_loosely)),
    function("hstore_to_jsonb_loose", &[Hstore], Jsonb, |_, a| to_json(&a[0], Jsonb, write_loosely)),
    function("populate_record", &[AnyElement, Hstore], AnyElement, populate)
        .operators(&["#="])
        .called_on_null()
        .stable(),
];

fn nullable(value: Option<&str>) -> Datum {
    value.map_or(Datum::Null, Datum::from)
}

/// The pair of the first argument whose key is the second.
fn find(a: &[Datum]) -> Option<Pair<'_>> {
    pairs(&a[0]).find(|(key, _)| *key == text(&a[1]))
}

fn value_of(a: &[Datum]) -> Option<&str> {
    find(a)?.1
}

fn key_set(array: &Datum) -> BTreeSet<&str> {
    let mut keys = BTreeSet::new();
    keys.extend(checkpoint::each(array.elements().iter()).filter_map(Datum::as_str));
    keys
}

fn by_key(hstore: &Datum) -> BTreeMap<&str, Option<&str>> {
    // Unlike `collect`, which sorts at the end, this reaches a checkpoint for each pair.
    let mut map = BTreeMap::new();
    map.extend(pairs(hstore));
    map
}

/// The pairs of the first argument whose keys are, or are not, in the second.
fn select(a: &[Datum], is_listed: bool) -> impl Iterator<Item = Pair<'_>> {
    let keys = key_set(&a[1]);
    pairs(&a[0]).filter(move |(key, _)| keys.contains(key) == is_listed)
}

fn except<'a>(all: &'a Datum, removed: &'a Datum) -> impl Iterator<Item = Pair<'a>> {
    let removed = by_key(removed);
    pairs(all).filter(move |(key, value)| removed.get(key) != Some(value))
}

fn values_of_keys(_: &Call<'_>, a: &[Datum]) -> Result {
    let Datum::Array(keys) = &a[1] else { return Ok(Datum::Null) };
    let map = by_key(&a[0]);
    keys.map(Text, |key| Ok(nullable(key.as_str().and_then(|key| *map.get(key)?))))
}

fn of_pair(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(a[0].as_str().map_or(Datum::Null, |key| of_pairs([(key, a[1].as_str())])))
}

fn of_arrays(_: &Call<'_>, a: &[Datum]) -> Result {
    if a[0].is_null() {
        return Ok(Datum::Null);
    }
    if a.iter().any(|array| array.dimensions().len() > 1) {
        return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts"));
    }
    if !a[1].is_null() && a[0].dimensions() != a[1].dimensions() {
        return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, "arrays must have same bounds"));
    }

    // A NULL array of values makes every value NULL.
    of_datums(a[0].elements().iter().zip(a[1].elements().iter().chain(std::iter::repeat(&a[1]))))
}

fn of_record(call: &Call<'_>, a: &[Datum]) -> Result {
    let Datum::Record(row) = &a[0] else { return Ok(Datum::Null) };
    let texts = Vec::from_iter(row.fields.iter().zip(&row.values).map(|(field, value)| {
        (!value.is_null()).then(|| to_text(value, field.ty.base, field.ty.typmod, &call.session.types))
    }));
    Ok(of_pairs(row.fields.iter().zip(&texts).map(|(field, value)| (field.name.as_str(), value.as_deref()))))
}

/// `map[key] = value`. A NULL map counts as empty.
fn assign(_: &Call<'_>, a: &[Datum]) -> Result {
    let null_key = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "hstore subscript in assignment must not be null");
    Ok(of_pairs([(a[1].as_str().ok_or_else(null_key)?, a[2].as_str())].into_iter().chain(pairs(&a[0]))))
}

fn keys(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::array(Text, pairs(&a[0]).map(|(key, _)| key.into()).collect()))
}

fn values(_: &Call<'_>, a: &[Datum]) -> Result {
    Ok(Datum::array(Text, pairs(&a[0]).map(|(_, value)| nullable(value)).collect()))
}

fn each(_: &Call<'_>, a: &[Datum]) -> Result {
    let fields: Arc<[Field]> =
        PAIR_COLUMNS.iter().map(|&(name, ty)| Field { name: name.to_owned(), ty: ty.into() }).collect();
    let rows = pairs(&a[0]).map(|(key, value)| Datum::record(fields.clone(), vec![key.into(), nullable(value)]));
    Ok(Datum::array(Record, rows.collect::<Result<_>>()?))
}

fn flattened(hstore: &Datum) -> Vec<Datum> {
    pairs(hstore).flat_map(|(key, value)| [key.into(), nullable(value)]).collect()
}

fn to_matrix(_: &Call<'_>, a: &[Datum]) -> Result {
    let values = flattened(&a[0]);
    let dimensions = [values.len() as i32 / 2, 2].map(|length| Dimension { lower: 1, length });
    Datum::shaped_array(Text, values, &dimensions)
}

/// Writes values that look like Booleans or numbers without quotes.
fn write_loosely(value: &str, out: &mut String) {
    let may_be_number = value.starts_with(|c: char| c == '-' || c.is_ascii_digit()) && value.trim_end() == value;
    match value {
        "t" => out.push_str("true"),
        "f" => out.push_str("false"),
        _ if may_be_number && validate(value).is_ok() => out.push_str(value),
        _ => write_string(value, out),
    }
}

/// The binder checks the domains in the result.
fn populate(call: &Call<'_>, a: &[Datum]) -> Result {
    let settings = &call.session.types;
    let (fields, mut values) = match (&a[0], settings.user_types.fields(call.result)) {
        (Datum::Record(row), _) => (&row.fields, row.values.clone()),
        (_, Some(_)) if a[1].is_null() => return Ok(Datum::Null),
        (_, Some(fields)) => (fields, vec![Datum::Null; fields.len()]),
        _ => return Err(SqlError::new(code::DATATYPE_MISMATCH, "first argument must be a rowtype")),
    };

    let map = by_key(&a[1]);
    for (Field { name, ty }, value) in fields.iter().zip(&mut values) {
        let Some(given) = map.get(name.as_str()) else { continue };
        if call.result == Record && ty.domain.is_some() {
            return Err(SqlError::unsupported("setting a domain field of an anonymous record from an hstore"));
        }
        *value = given.map_or(Ok(Datum::Null), |text| parse_text(text, ty.base.or_text(), ty.typmod, settings))?;
    }
    Datum::record(fields.clone(), values)
}

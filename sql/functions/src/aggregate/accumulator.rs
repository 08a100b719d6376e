//! What each aggregate remembers, and how it ends.

use std::collections::BTreeSet;

use sql_context::interrupt::guarded;
use sql_error::{SqlError, code};
use sql_extensions::vector;
use sql_storage::integer_datum;
use sql_types::{
    BinaryOperator, Datum, JsonKind, JsonbBuilder, Numeric, PgType, TypeSettings, arithmetic, compare, json, range,
};

use super::statistics::Statistics;
use super::{AggregateFunction, Kind};
use crate::bits::bitwise;
use crate::ranges::union_of;
use crate::specials::add_money;
use crate::strings::bounded;
use crate::{json_build, jsonb, sql_xml};

/// An aggregate at work.
#[derive(Clone, Default)]
pub struct Accumulator {
    /// The rows that count.
    count: i64,
    /// The sum of integers.
    integers: i128,
    /// In a sum of numerics, the terms that have its scale. Without them it would have fewer digits.
    widest_terms: i64,
    /// The result so far; NULL before the first row.
    value: Datum,
    statistics: Option<Box<Statistics>>,
    /// The open array or object of a jsonb aggregate.
    document: Option<Box<JsonbBuilder>>,
    /// The keys so far, if they must be unique.
    keys: BTreeSet<String>,
}

impl Accumulator {
    /// Takes in the arguments of one row, and leaves those that it does not keep. Fails where a sum overflows.
    pub fn add(
        &mut self,
        function: &AggregateFunction,
        args: &mut Vec<Datum>,
        settings: &TypeSettings,
    ) -> Result<(), SqlError> {
        guarded(|| self.add_row(function, args, settings))
    }

    fn add_row(
        &mut self,
        function: &AggregateFunction,
        args: &mut Vec<Datum>,
        settings: &TypeSettings,
    ) -> Result<(), SqlError> {
        let is_skipped = match function.kind {
            Kind::Array | Kind::JsonArray | Kind::JsonObject => false,
            Kind::Strings => args[0].is_null(),
            _ => args.iter().any(Datum::is_null),
        };
        if is_skipped {
            return Ok(());
        }
        self.count += 1;
        if let (Kind::Sum | Kind::Average, [Datum::Numeric(term)]) = (function.kind, &args[..]) {
            self.count_scale(term);
        }

        match (function.kind, &mut self.value) {
            (Kind::Count, _) => {}
            (Kind::UserDefined, _) => return Err(SqlError::internal("a user-defined aggregate has no accumulator")),
            _ if function.sums_integers() => self.integers += i128::from(args[0].as_i64().unwrap_or(0)),
            (Kind::Spread | Kind::Regression, _) => self.statistics.get_or_insert_default().add(args, self.count)?,
            (Kind::JsonArray | Kind::JsonObject, _) => self.add_json_item(function, args, settings)?,
            (Kind::Array, all) if function.args[0].is_nested_in_arrays() => {
                if all.is_null() {
                    *all = Datum::array(function.result.base.element().unwrap_or(PgType::Text), Vec::new());
                }
                all.accumulate(args.swap_remove(0))?;
            }
            (Kind::Array | Kind::OrderedSet | Kind::RangeUnion, Datum::Array(array)) => array.values.append(args),
            (Kind::Array | Kind::OrderedSet | Kind::RangeUnion, value) => {
                *value = Datum::array(function.args[0].base, std::mem::take(args))
            }
            (Kind::Average, sums) if function.result.base.is_embedding() => vector::accumulate(sums, &args[0])?,
            (Kind::Xml, Datum::Text(all)) => sql_xml::append(all, sql_xml::markup(&args[0])),
            (Kind::Xml, all) => *all = Datum::Text(sql_xml::markup(&args[0]).to_owned()),
            (_, value @ Datum::Null) => *value = args.swap_remove(0),
            (Kind::Sum, sum) if function.result.base.is_embedding() => *sum = vector::add(sum, &args[0])?,
            (Kind::Sum, sum @ Datum::Special(_)) => *sum = add_money(sum, &args[0])?,
            (Kind::Sum | Kind::Average, sum) => *sum = arithmetic(BinaryOperator::Add, sum, &args[0])?,
            (Kind::Min, least) if compare(&args[0], least).is_le() => *least = args.swap_remove(0),
            (Kind::Max, most) if compare(&args[0], most).is_ge() => *most = args.swap_remove(0),
            (Kind::Strings, Datum::Text(all)) => all.extend(args.iter().rev().filter_map(Datum::as_str)),
            (Kind::Strings, Datum::Bytea(all)) => {
                all.extend(
                    args.iter().rev().flat_map(|part| if let Datum::Bytea(bytes) = part { &bytes[..] } else { &[] }),
                );
            }
            (Kind::RangeIntersection, common) => {
                *common = Datum::range(function.result.base, range::intersection(common.spans(), args[0].spans()));
            }
            (Kind::Bits, bits) => *bits = combine_bits(function, [std::mem::take(bits), args.swap_remove(0)])?,
            (Kind::Min | Kind::Max | Kind::AnyValue | Kind::Strings, _) => {}
        }
        Ok(())
    }

    /// Adds an element, or a key with its value. The `_strict` aggregates skip NULL, but still check its key.
    fn add_json_item(
        &mut self,
        function: &AggregateFunction,
        args: &[Datum],
        settings: &TypeSettings,
    ) -> Result<(), SqlError> {
        let is_binary = function.result.base == PgType::Jsonb;
        let key = if let [key, _] = args { Some(json_build::key(key, function.args[0].base, settings)?) } else { None };
        if let Some(key) = key.as_deref().filter(|_| function.name.contains("_unique"))
            && !self.keys.insert(key.to_owned())
        {
            let mut message = "duplicate JSON object key value".to_owned();
            if !is_binary {
                message.push_str(": ");
                json::write_string(key, &mut message);
            }
            return Err(SqlError::new("22030", message));
        }

        let (value, ty) = (&args[args.len() - 1], function.args[args.len() - 1].base);
        // PostgreSQL's jsonb objects also lose JSON nulls.
        let is_json_null = || match value {
            Datum::Jsonb(value) => value.root().kind() == JsonKind::Null,
            Datum::Json(text) => text.trim_ascii() == "null",
            _ => false,
        };
        let is_skipped =
            function.name.ends_with("_strict") && (value.is_null() || (is_binary && key.is_some() && is_json_null()));

        if !is_binary {
            let mut all = if let Datum::Text(all) = std::mem::take(&mut self.value) { all } else { String::new() };
            if !is_skipped {
                add_json(&mut all, key.as_deref(), value, ty, settings)?;
            }
            self.value = Datum::Text(all);
            return Ok(());
        }

        let out = self.document.get_or_insert_with(|| {
            let mut out = Box::<JsonbBuilder>::default();
            if key.is_some() {
                out.begin_object()
            } else {
                out.begin_array()
            }
            out
        });
        if is_skipped {
            return Ok(());
        }
        key.iter().for_each(|key| out.string(key));
        jsonb::build::add(out, value, ty, settings)
    }

    /// Takes the oldest row back. Returns false if that cannot be done exactly, and then the accumulator is of no use.
    pub fn remove(&mut self, function: &AggregateFunction, args: &[Datum]) -> bool {
        if args.iter().any(Datum::is_null) {
            return matches!(function.kind, Kind::Count | Kind::Sum | Kind::Average | Kind::Min | Kind::Max);
        }

        self.count -= 1;
        match (function.kind, &self.value, args) {
            (Kind::Count, ..) => true,
            (_, _, [value]) if function.sums_integers() => {
                self.integers -= i128::from(value.as_i64().unwrap_or(0));
                true
            }
            (Kind::Sum | Kind::Average, Datum::Numeric(sum), [Datum::Numeric(term)]) if sum.is_finite() => {
                self.widest_terms -= i64::from(term.scale() == sum.scale());
                let difference = arithmetic(BinaryOperator::Subtract, &self.value, &args[0]);
                self.widest_terms > 0 && difference.map(|rest| self.value = rest).is_ok()
            }
            (Kind::Min | Kind::Max, extreme, [value]) => compare(value, extreme).is_ne(),
            _ => false,
        }
    }

    fn count_scale(&mut self, term: &Numeric) {
        let scale = if let Datum::Numeric(sum) = &self.value { sum.scale() } else { 0 };
        self.widest_terms = if term.scale() > scale { 1 } else { self.widest_terms + i64::from(term.scale() == scale) };
    }

    /// The aggregate's value over the rows that were added.
    pub fn finish(self, function: &AggregateFunction) -> Result<Datum, SqlError> {
        guarded(|| self.result(function))
    }

    fn result(self, function: &AggregateFunction) -> Result<Datum, SqlError> {
        let Accumulator { count, integers, value, statistics, document, .. } = self;
        let sum = |value| if function.sums_integers() { Datum::Numeric(Numeric::new(integers, 0)) } else { value };
        if let Some(document) = document {
            return document.finish().map(Datum::Jsonb);
        }
        match (function.kind, function.result.base) {
            (Kind::Count | Kind::Regression, PgType::Int8) => Ok(Datum::Int8(count)),
            _ if count == 0 => Ok(Datum::Null),
            (Kind::Sum, PgType::Int8) => i64::try_from(integers)
                .map(Datum::Int8)
                .map_err(|_| SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range")),
            (Kind::Sum, _) => Ok(sum(value)),
            (Kind::Average, ty) if ty.is_embedding() => vector::average(ty, &value, count),
            // Unlike a sum, an average starts from positive zero.
            (Kind::Average, _) if matches!(value, Datum::Float8(0.0)) => Ok(Datum::Float8(0.0)),
            (Kind::Average, _) => arithmetic(BinaryOperator::Divide, &sum(value), &Datum::Int8(count)),
            (Kind::Spread | Kind::Regression, _) => statistics.unwrap_or_default().finish(function.name, count),
            (Kind::RangeUnion, ty) => Ok(Datum::range(ty, union_of(value.elements()))),
            (Kind::JsonArray, _) => Ok(Datum::Json(format!("[{}]", value.as_str().unwrap_or_default()))),
            (Kind::JsonObject, _) => Ok(Datum::Json(format!("{{ {} }}", value.as_str().unwrap_or_default()))),
            (Kind::Xml, _) => sql_xml::of_markup(value.as_str().unwrap_or_default().to_owned()),
            (Kind::Strings, _) => bounded(value.heap_bytes()).map(|_| value),
            _ => Ok(value),
        }
    }
}

/// A step of `bit_and`, `bit_or` or `bit_xor`.
fn combine_bits(function: &AggregateFunction, pair: [Datum; 2]) -> Result<Datum, SqlError> {
    match (function.name, pair[0].as_i64().zip(pair[1].as_i64())) {
        ("bit_and", Some((one, other))) => integer_datum(one & other, function.result.base),
        ("bit_or", Some((one, other))) => integer_datum(one | other, function.result.base),
        (_, Some((one, other))) => integer_datum(one ^ other, function.result.base),
        ("bit_and", None) => bitwise(&pair, "AND", |one, other| one & other),
        ("bit_or", None) => bitwise(&pair, "OR", |one, other| one | other),
        (_, None) => bitwise(&pair, "XOR", |one, other| one ^ other),
    }
}

/// Adds an element, or a key with its value, spaced as PostgreSQL spaces them.
fn add_json(
    all: &mut String,
    key: Option<&str>,
    value: &Datum,
    ty: PgType,
    settings: &TypeSettings,
) -> Result<(), SqlError> {
    if !all.is_empty() {
        all.push_str(if matches!((key, value), (None, Datum::Array(_) | Datum::Record(_))) { ", \n " } else { ", " });
    }
    if let Some(key) = key {
        json::write_string(key, all);
        all.push_str(" : ");
    }
    json_build::write(all, value, ty, settings)
}

//! Finds the overload that PostgreSQL would choose for a built-in operator or function.
//!
//! The binder compares `varchar` with `text` and adds `integer` to `numeric` directly. PostgreSQL casts an operand first,
//! and prints that cast.
//!
//! Source: PostgreSQL 15 manual, 10.2 and 10.3.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use sql_catalog::pg_catalog::{builtin, operators, table};
use sql_types::{CastContext, Datum, PgType, cast_context};

/// A declared parameter type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Parameter {
    Exact(PgType),
    Any,
    NonArray,
    Array,
    Enum,
    Range,
    Multirange,
    Row,
}

/// A row of `pg_operator` or `pg_proc`.
pub(super) struct Overload {
    /// The parameters before the variadic one.
    pub fixed: Vec<Parameter>,
    /// The element type of the variadic parameter.
    pub variadic: Option<Parameter>,
}

static OVERLOADS: LazyLock<BTreeMap<String, Vec<Overload>>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let mut all: BTreeMap<String, Vec<Overload>> = BTreeMap::new();
    let mut add = |name: &str, types: Vec<u32>, variadic: Option<Parameter>| {
        let fixed = &types[..types.len() - usize::from(variadic.is_some())];
        if let Some(fixed) = fixed.iter().map(|oid| Parameter::from_oid(*oid)).collect() {
            all.entry(name.to_owned()).or_default().push(Overload { fixed, variadic });
        }
    };

    for operator in operators() {
        add(operator.symbol, operator.sides.into_iter().filter(|side| *side != 0).collect(), None);
    }
    for [name, types, variadic] in built_in_rows("pg_proc", ["proname", "proargtypes", "provariadic"]) {
        let types = types.elements().iter().map(oid).collect();
        add(name.as_str().unwrap_or_default(), types, Parameter::from_oid(oid(&variadic)));
    }
    all
});

static FUNCTION_CASTS: LazyLock<BTreeSet<(u32, u32)>> = LazyLock::new(|| {
    let _suspended = sql_error::checkpoint::suspend();
    let casts = built_in_rows("pg_cast", ["castsource", "casttarget", "castmethod"]);
    casts.filter(|[.., method]| method.as_str() == Some("f")).map(|[from, to, _]| (oid(&from), oid(&to))).collect()
});

/// The single best overload for arguments of these types.
pub(super) fn choose(name: &str, given: &[PgType]) -> Option<&'static Overload> {
    // An extension may have a better overload, so the binder's casts must stay.
    if given.iter().any(|ty| ty.is_from_extension()) {
        return None;
    }

    let scored = OVERLOADS.get(name)?.iter().filter_map(|overload| Some((overload.score(given)?, overload)));
    let scored = Vec::from_iter(scored);

    let best = scored.iter().map(|(score, _)| *score).max()?;
    let mut winners = scored.into_iter().filter(|(score, _)| *score == best);
    let (_, winner) = winners.next()?;
    winners.next().is_none().then_some(winner)
}

pub(super) fn has_cast_function(from: PgType, to: PgType) -> bool {
    from != to && FUNCTION_CASTS.contains(&(from.oid(), to.oid()))
}

impl Overload {
    /// The parameter for each argument. Endless if the overload is variadic.
    pub fn parameters(&self) -> impl Iterator<Item = Parameter> {
        self.fixed.iter().copied().chain(self.variadic.into_iter().cycle())
    }

    /// Counts exact matches, conversions to a preferred type, and untyped literals taken as strings. `None` if it does not fit.
    fn score(&self, given: &[PgType]) -> Option<[usize; 3]> {
        let extra = given.len().checked_sub(self.fixed.len())?;
        if (extra > 0) != self.variadic.is_some() {
            return None;
        }

        let mut score = [0; 3];
        for (&from, parameter) in given.iter().zip(self.parameters()) {
            match parameter {
                _ if !parameter.accepts(from) => return None,
                Parameter::Exact(to) if from == to => score[0] += 1,
                Parameter::Exact(to) if to.is_preferred() && to.category() == from.category() => score[1] += 1,
                Parameter::Exact(PgType::Text) if from == PgType::Unknown => score[2] += 2,
                Parameter::Exact(to) if from == PgType::Unknown && to.is_string() => score[2] += 1,
                _ => {}
            }
        }
        Some(score)
    }
}

impl Parameter {
    fn from_oid(oid: u32) -> Option<Parameter> {
        Some(match builtin::built_in_type_name(oid)? {
            "any" | "anyelement" | "anycompatible" => Parameter::Any,
            "anynonarray" | "anycompatiblenonarray" => Parameter::NonArray,
            "anyarray" | "anycompatiblearray" => Parameter::Array,
            "anyenum" => Parameter::Enum,
            "anyrange" => Parameter::Range,
            "anymultirange" => Parameter::Multirange,
            "record" => Parameter::Row,
            _ => Parameter::Exact(PgType::from_oid(oid).filter(|ty| !ty.is_polymorphic())?),
        })
    }

    fn accepts(self, ty: PgType) -> bool {
        match self {
            _ if ty == PgType::Unknown => true,
            Parameter::Exact(to) => cast_context(ty, to) == Some(CastContext::Implicit),
            Parameter::Any => true,
            Parameter::NonArray => !ty.is_array(),
            Parameter::Array => ty.is_array(),
            Parameter::Enum => ty.category() == 'E',
            Parameter::Range => ty.range() == Some(ty),
            Parameter::Multirange => ty.is_multirange(),
            Parameter::Row => ty.is_row(),
        }
    }
}

fn built_in_rows<const N: usize>(name: &str, columns: [&str; N]) -> impl Iterator<Item = [Datum; N]> {
    let table = table("pg_catalog", name).expect("a table of pg_catalog");
    let position = |name| table.columns.iter().position(|column| column.name == name).expect("a column of the table");
    let positions = columns.map(position);
    builtin::rows(table).iter().map(move |row| positions.map(|position| row[position].clone()))
}

fn oid(value: &Datum) -> u32 {
    if let Datum::Oid(oid) = value { *oid } else { 0 }
}

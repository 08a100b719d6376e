//! PostgreSQL's aggregates and their types: `sum(int8)` is numeric, `avg(int4)` too.
//!
//! DISTINCT, ORDER BY and FILTER are the executor's: an [`Accumulator`] is given the rows that count, in their order.

mod accumulator;
mod statistics;

pub use accumulator::Accumulator;

use sql_error::SqlError;
use sql_types::{CastContext, PgType, Type, cast_context};

use super::resolve::{no_function, not_unique};

/// The aggregate of one call site.
#[derive(Clone, Debug, PartialEq)]
pub struct AggregateFunction {
    /// Its name, in lower case.
    pub name: &'static str,
    kind: Kind,
    /// After casts.
    args: Vec<Type>,
    /// The type of its value.
    pub result: Type,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Count,
    Sum,
    Average,
    Min,
    Max,
    AnyValue,
    Bits,
    Strings,
    Xml,
    Array,
    RangeUnion,
    RangeIntersection,
    JsonArray,
    JsonObject,
    /// Variances and standard deviations.
    Spread,
    /// Of two variables.
    Regression,
    /// It gathers the values of WITHIN GROUP, for the function of its name to pick from.
    OrderedSet,
    /// The executor computes it, without an [`Accumulator`].
    UserDefined,
}

const NAMES: [(Kind, &str); 17] = [
    (Kind::Count, "count"),
    (Kind::Sum, "sum"),
    (Kind::Average, "avg"),
    (Kind::Min, "min bool_and every"),
    (Kind::Max, "max bool_or"),
    (Kind::AnyValue, "any_value"),
    (Kind::Bits, "bit_and bit_or bit_xor"),
    (Kind::Strings, "string_agg"),
    (Kind::Xml, "xmlagg"),
    (Kind::Array, "array_agg"),
    (Kind::RangeUnion, "range_agg"),
    (Kind::RangeIntersection, "range_intersect_agg"),
    (Kind::JsonArray, "json_agg jsonb_agg json_agg_strict jsonb_agg_strict"),
    (
        Kind::JsonObject,
        "json_object_agg json_object_agg_strict json_object_agg_unique json_object_agg_unique_strict \
         jsonb_object_agg jsonb_object_agg_strict jsonb_object_agg_unique jsonb_object_agg_unique_strict",
    ),
    (Kind::Spread, "stddev stddev_samp stddev_pop variance var_samp var_pop"),
    (
        Kind::Regression,
        "corr covar_pop covar_samp regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy",
    ),
    (Kind::OrderedSet, "mode percentile_cont percentile_disc"),
];

fn find(name: &str) -> Option<(Kind, &'static str)> {
    NAMES.into_iter().find_map(|(kind, names)| Some((kind, names.split(' ').find(|known| *known == name)?)))
}

/// Whether there is an aggregate of this name.
pub fn is_aggregate(name: &str) -> bool {
    find(name).is_some()
}

impl AggregateFunction {
    /// # Errors
    /// 42883 when there is none for such arguments.
    pub fn resolve(name: &str, args: &[Type]) -> Result<Self, SqlError> {
        use PgType::{
            Bool, Bytea, Float4, Float8, Int2, Int4, Int8, Interval, Json, Jsonb, Numeric, Text, Time, Unknown, Varchar,
        };
        let given: Vec<PgType> = args.iter().map(|ty| ty.base).collect();
        let (kind, name) = find(name).ok_or_else(|| no_function(name, &given))?;
        // The type of all arguments, where they are cast; and of the result.
        let (wanted, result): (Option<PgType>, Type) = match (kind, &given[..]) {
            (Kind::Count, [] | [_]) | (Kind::Sum, [Int2 | Int4]) => (None, Int8.into()),
            (Kind::Sum | Kind::Average | Kind::Bits | Kind::Array, [Unknown]) => return Err(not_unique(name, &given)),
            (Kind::Sum | Kind::Average, [Int2 | Int4 | Int8 | Numeric]) => (None, Numeric.into()),
            (Kind::Sum | Kind::Average, [Interval | Time]) => (Some(Interval), Interval.into()),
            (Kind::Sum | Kind::Average, [PgType::PgVector | PgType::HalfVector]) => (None, given[0].into()),
            (Kind::Sum, [Float4 | PgType::Money]) | (Kind::Bits, [Int2 | Int4 | Int8]) => (None, given[0].into()),
            (Kind::Bits, [PgType::Bit | PgType::Varbit]) => (Some(PgType::Bit), PgType::Bit.into()),
            (Kind::Spread, [Int2 | Int4 | Int8 | Numeric]) => (Some(Numeric), Numeric.into()),
            (Kind::Regression, [_, _]) if name == "regr_count" => (Some(Float8), Int8.into()),
            (Kind::Sum | Kind::Average | Kind::Spread, [_]) | (Kind::Regression, [_, _]) => {
                (Some(Float8), Float8.into())
            }
            (Kind::Min | Kind::Max, [_]) if !matches!(name, "min" | "max") => (Some(Bool), Bool.into()),
            (Kind::Min | Kind::Max, [PgType::Name]) | (Kind::Min | Kind::Max | Kind::AnyValue, [Unknown | Varchar]) => {
                (Some(Text), Text.into())
            }
            (Kind::Min | Kind::Max, [PgType::Lsn | PgType::Tid | PgType::Xid8 | Bytea]) => (None, given[0].into()),
            (Kind::Min | Kind::Max, [ty]) if ty.is_row() && args[0].is_comparable() => {
                (None, Type { domain: None, ..args[0].clone() })
            }
            (Kind::Min | Kind::Max, [PgType::Cidr]) => (Some(PgType::Inet), PgType::Inet.into()),
            (Kind::Min | Kind::Max, [ty]) if !matches!(ty.category(), 'B' | 'C' | 'G' | 'U' | 'P' | 'R' | 'V') => {
                (None, Type { domain: None, ..args[0].clone() })
            }
            (Kind::AnyValue, [_]) => (None, args[0].clone()),
            (Kind::Strings, [Bytea, _]) => (Some(Bytea), Bytea.into()),
            (Kind::Strings, [_, _]) => (Some(Text), Text.into()),
            (Kind::Xml, [_]) => (Some(PgType::Xml), PgType::Xml.into()),
            (Kind::OrderedSet, [ty]) if name == "percentile_cont" && *ty != Interval => {
                (Some(Float8), PgType::Float8Array.into())
            }
            (Kind::Array, [_]) if args[0].is_nested_in_arrays() => (None, args[0].clone()),
            (Kind::Array | Kind::OrderedSet, [_]) => (None, args[0].array()?),
            (Kind::RangeUnion, [ty]) if let Some(multirange) = ty.multirange() => (None, multirange.into()),
            (Kind::RangeIntersection, [ty]) if ty.range().is_some() => (None, args[0].clone()),
            (Kind::JsonArray, [_]) | (Kind::JsonObject, [_, _]) => {
                (None, if name.starts_with("jsonb") { Jsonb } else { Json }.into())
            }
            _ => return Err(no_function(name, &given)),
        };
        if wanted.is_some_and(|wanted| given.iter().any(|ty| cast_context(*ty, wanted) != Some(CastContext::Implicit)))
        {
            return Err(no_function(name, &given));
        }
        Ok(AggregateFunction {
            name,
            kind,
            args: args.iter().map(|ty| wanted.map_or_else(|| ty.clone(), Type::from)).collect(),
            result,
        })
    }

    /// The signature of a user-defined aggregate. Its name matches no rule for built-in ones.
    pub fn user_defined(args: Vec<Type>, result: Type) -> Self {
        AggregateFunction { name: "user_defined", kind: Kind::UserDefined, args, result }
    }

    /// How many arguments it takes.
    pub fn arity(&self) -> usize {
        self.args.len()
    }

    /// What the arguments must be cast to.
    pub fn argument_types(&self) -> Vec<PgType> {
        self.args.iter().map(|ty| ty.base).collect()
    }

    /// Whether it is called with WITHIN GROUP.
    pub fn is_ordered_set(&self) -> bool {
        self.kind == Kind::OrderedSet
    }

    fn sums_integers(&self) -> bool {
        matches!(self.kind, Kind::Sum | Kind::Average) && self.args[0].base.is_integer()
    }
}

/// The names of all built-in aggregates.
pub fn aggregate_names() -> impl Iterator<Item = &'static str> {
    NAMES.into_iter().flat_map(|(_, names)| names.split(' '))
}

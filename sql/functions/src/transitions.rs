//! The transition and final functions of PostgreSQL's aggregates, from which users build their own.

use PgType::{Bool, Float8, Float8Array, Int2, Int4, Int8, Int8Array};
use sql_error::{SqlError, code};
use sql_types::BinaryOperator::{Add, Divide, Multiply, Subtract};
use sql_types::{BinaryOperator, Datum, Numeric, PgType, arithmetic, compare};

use super::registry::{Arg, Registry, Ret};

/// The functions behind `min` and `max`.
const EXTREMES: [(&str, &str, Arg); 20] = [
    ("array_smaller", "array_larger", Arg::AnyArray),
    ("bytea_smaller", "bytea_larger", Arg::Is(PgType::Bytea)),
    ("cashsmaller", "cashlarger", Arg::Is(PgType::Money)),
    ("date_smaller", "date_larger", Arg::Is(PgType::Date)),
    ("enum_smaller", "enum_larger", Arg::Enum),
    ("float4smaller", "float4larger", Arg::Is(PgType::Float4)),
    ("float8smaller", "float8larger", Arg::Is(Float8)),
    ("int2smaller", "int2larger", Arg::Is(Int2)),
    ("int4smaller", "int4larger", Arg::Is(Int4)),
    ("int8smaller", "int8larger", Arg::Is(Int8)),
    ("interval_smaller", "interval_larger", Arg::Is(PgType::Interval)),
    ("network_smaller", "network_larger", Arg::Is(PgType::Inet)),
    ("numeric_smaller", "numeric_larger", Arg::Is(PgType::Numeric)),
    ("oidsmaller", "oidlarger", Arg::Is(PgType::Oid)),
    ("pg_lsn_smaller", "pg_lsn_larger", Arg::Is(PgType::Lsn)),
    ("tidsmaller", "tidlarger", Arg::Is(PgType::Tid)),
    ("time_smaller", "time_larger", Arg::Is(PgType::Time)),
    ("timestamp_smaller", "timestamp_larger", Arg::Is(PgType::Timestamp)),
    ("timestamptz_smaller", "timestamptz_larger", Arg::Is(PgType::TimestampTz)),
    ("timetz_smaller", "timetz_larger", Arg::Is(PgType::TimeTz)),
];

const ONE: Datum = Datum::Int8(1);

pub(super) fn register(r: &mut Registry) {
    for (smaller, larger, arg) in EXTREMES {
        r.polymorphic(smaller, &[arg; 2], Ret::Same(0), |_, a| {
            Ok(a[usize::from(compare(&a[0], &a[1]).is_ge())].clone())
        });
        r.polymorphic(
            larger,
            &[arg; 2],
            Ret::Same(0),
            |_, a| Ok(a[usize::from(compare(&a[0], &a[1]).is_le())].clone()),
        );
    }
    r.strict("booland_statefunc", &[Bool; 2], Bool, |_, a| Ok(Datum::Bool(!a.contains(&Datum::Bool(false)))));
    r.strict("boolor_statefunc", &[Bool; 2], Bool, |_, a| Ok(Datum::Bool(a.contains(&Datum::Bool(true)))));

    r.strict("int8inc", &[Int8], Int8, |_, a| arithmetic(Add, &a[0], &ONE));
    r.strict("int8dec", &[Int8], Int8, |_, a| arithmetic(Subtract, &a[0], &ONE));
    r.polymorphic("int8inc_any", &[Arg::Is(Int8), Arg::Any], Ret::Is(Int8), |_, a| arithmetic(Add, &a[0], &ONE));
    r.polymorphic("int8dec_any", &[Arg::Is(Int8), Arg::Any], Ret::Is(Int8), |_, a| arithmetic(Subtract, &a[0], &ONE));

    for (ty, sum, add, remove) in [
        (Int2, "int2_sum", "int2_avg_accum", "int2_avg_accum_inv"),
        (Int4, "int4_sum", "int4_avg_accum", "int4_avg_accum_inv"),
    ] {
        r.strict(sum, &[Int8, ty], Int8, |_, a| match (a[0].as_i64(), a[1].as_i64()) {
            (Some(_), Some(_)) => arithmetic(Add, &a[0], &a[1]),
            (sum, value) => Ok(sum.or(value).map_or(Datum::Null, Datum::Int8)),
        })
        .called_on_null();
        r.strict(add, &[Int8Array, ty], Int8Array, |_, a| count_and_sum(Add, a));
        r.strict(remove, &[Int8Array, ty], Int8Array, |_, a| count_and_sum(Subtract, a));
    }
    r.strict("int8_avg", &[Int8Array], PgType::Numeric, |_, a| match state::<2>(&a[0])? {
        [Datum::Int8(0), _] => Ok(Datum::Null),
        [count, sum] => arithmetic(Divide, &Datum::Numeric(Numeric::new(sum.as_i64().unwrap_or(0), 0)), count),
    });

    r.strict("float8_accum", &[Float8Array, Float8], Float8Array, |_, a| {
        let no_deviation = arithmetic(Subtract, &a[1], &a[1])?;
        combine_moments(state(&a[0])?, &[Datum::Float8(1.0), a[1].clone(), no_deviation])
    });
    r.strict("float8_combine", &[Float8Array; 2], Float8Array, |_, a| combine_moments(state(&a[0])?, state(&a[1])?));
    r.strict("float8_avg", &[Float8Array], Float8, |_, a| match state::<3>(&a[0])? {
        [Datum::Float8(0.0), _, _] => Ok(Datum::Null),
        [count, sum, _] => arithmetic(Divide, sum, count),
    });
}

fn state<const N: usize>(array: &Datum) -> Result<&[Datum; N], SqlError> {
    let values = <&[Datum; N]>::try_from(array.elements()).ok().filter(|values| !values.iter().any(Datum::is_null));
    values.ok_or_else(|| {
        SqlError::new(code::INVALID_PARAMETER_VALUE, format!("expected an array of {N} values that are not null"))
    })
}

fn count_and_sum(operator: BinaryOperator, args: &[Datum]) -> Result<Datum, SqlError> {
    let [count, sum] = state(&args[0])?;
    Ok(Datum::array(Int8, vec![arithmetic(operator, count, &ONE)?, arithmetic(operator, sum, &args[1])?]))
}

/// Merges two states of a count, a sum, and a sum of squared deviations from the mean.
fn combine_moments(left: &[Datum; 3], right: &[Datum; 3]) -> Result<Datum, SqlError> {
    let mut merged =
        left.iter().zip(right).map(|(one, other)| arithmetic(Add, one, other)).collect::<Result<Vec<_>, _>>()?;

    let weight = arithmetic(Multiply, &left[0], &right[0])?;
    if weight != Datum::Float8(0.0) {
        let gap = arithmetic(
            Subtract,
            &arithmetic(Multiply, &right[1], &left[0])?,
            &arithmetic(Multiply, &left[1], &right[0])?,
        )?;
        let between =
            arithmetic(Divide, &arithmetic(Multiply, &gap, &gap)?, &arithmetic(Multiply, &weight, &merged[0])?)?;
        merged[2] = arithmetic(Add, &merged[2], &between)?;
    }
    Ok(Datum::array(Float8, merged))
}

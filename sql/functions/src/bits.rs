//! Functions and operators of bit strings. They take bit, which bit varying becomes implicitly; only `||` has it the other way round.
//!
//! Source: PostgreSQL 15 manual, 9.6 (bit string functions and operators).

use PgType::{Bit, Int4, Int8, Varbit};
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, PgType};

use super::registry::Registry;

type Result<T = Datum> = std::result::Result<T, SqlError>;

/// A bit takes a byte in memory, so this is as large as a string may grow.
const LENGTH_MAX: usize = 1 << 30;

pub(super) fn register(r: &mut Registry) {
    r.strict("||", &[Varbit, Varbit], Varbit, |_, a| joined(&[bits(&a[0]), bits(&a[1])]));
    r.strict("&", &[Bit, Bit], Bit, |_, a| bitwise(a, "AND", |one, other| one & other));
    r.strict("|", &[Bit, Bit], Bit, |_, a| bitwise(a, "OR", |one, other| one | other));
    r.strict("#", &[Bit, Bit], Bit, |_, a| bitwise(a, "XOR", |one, other| one ^ other));
    r.strict("~", &[Bit], Bit, |_, a| Ok(Datum::Bits(bits(&a[0]).iter().map(|bit| !bit).collect())));
    r.strict("<<", &[Bit, Int4], Bit, |_, a| Ok(shifted_left(bits(&a[0]), int(&a[1]))));
    r.strict(">>", &[Bit, Int4], Bit, |_, a| Ok(shifted_left(bits(&a[0]), -int(&a[1]))));
    for name in ["length", "bit_length"] {
        r.strict(name, &[Bit], Int4, |_, a| Ok(Datum::Int4(bits(&a[0]).len() as i32)));
    }
    r.strict("octet_length", &[Bit], Int4, |_, a| Ok(Datum::Int4(bits(&a[0]).len().div_ceil(8) as i32)));
    r.strict("bit_count", &[Bit], Int8, |_, a| Ok(Datum::Int8(bits(&a[0]).iter().map(|bit| i64::from(*bit)).sum())));
    r.strict("substring", &[Bit, Int4], Bit, |_, a| joined(&[between(bits(&a[0]), int(&a[1]), i64::MAX)]));
    r.strict("substring", &[Bit, Int4, Int4], Bit, |_, a| match (int(&a[1]), int(&a[2])) {
        (start, count @ 0..) => joined(&[between(bits(&a[0]), start, start + count)]),
        _ => Err(negative_length()),
    });
    r.strict("overlay", &[Bit, Bit, Int4], Bit, |_, a| overlay(a, bits(&a[1]).len() as i64));
    r.strict("overlay", &[Bit, Bit, Int4, Int4], Bit, |_, a| overlay(a, int(&a[3])));
    r.strict("position", &[Bit, Bit], Int4, |_, a| position(bits(&a[0]), bits(&a[1])));
    r.strict("get_bit", &[Bit, Int4], Int4, |_, a| Ok(Datum::Int4(bits(&a[0])[index(a)?].into())));
    r.strict("set_bit", &[Bit, Int4, Int4], Bit, |_, a| {
        let (mut all, index) = (bits(&a[0]).to_vec(), index(a)?);
        all[index] = match int(&a[2]) {
            bit @ (0 | 1) => bit == 1,
            _ => return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "new bit must be 0 or 1")),
        };
        Ok(Datum::Bits(all))
    });
}

fn bits(datum: &Datum) -> &[bool] {
    if let Datum::Bits(bits) = datum { bits } else { &[] }
}

fn int(datum: &Datum) -> i64 {
    datum.as_i64().unwrap_or(0)
}

fn joined(parts: &[&[bool]]) -> Result {
    if parts.iter().map(|part| part.len()).sum::<usize>() > LENGTH_MAX {
        return Err(SqlError::new("54000", format!("bit string length exceeds the maximum allowed ({LENGTH_MAX})")));
    }
    checkpoint::allocate(parts.iter().map(|part| part.len()).sum());
    Ok(Datum::Bits(parts.concat()))
}

pub(super) fn bitwise(a: &[Datum], name: &str, combine: fn(bool, bool) -> bool) -> Result {
    let (left, right) = (bits(&a[0]), bits(&a[1]));
    if left.len() != right.len() {
        return Err(SqlError::new("22026", format!("cannot {name} bit strings of different sizes")));
    }
    Ok(Datum::Bits(left.iter().zip(right).map(|(one, other)| combine(*one, *other)).collect()))
}

/// The length stays, and zeros come in.
fn shifted_left(all: &[bool], distance: i64) -> Datum {
    let at = |place: i64| usize::try_from(place + distance).is_ok_and(|from| all.get(from) == Some(&true));
    Datum::Bits(checkpoint::each(0..all.len() as i64).map(at).collect())
}

/// From `start` to before `end`, which count from 1 and may lie outside. REQUIRES: `start <= end`.
fn between(all: &[bool], start: i64, end: i64) -> &[bool] {
    let [start, end] = [start, end].map(|place| (place - 1).clamp(0, all.len() as i64) as usize);
    &all[start..end]
}

fn negative_length() -> SqlError {
    SqlError::new("22011", "negative substring length not allowed")
}

fn overlay(a: &[Datum], count: i64) -> Result {
    let (all, start) = (bits(&a[0]), int(&a[2]));
    if start < 1 {
        return Err(negative_length());
    }
    joined(&[between(all, 1, start), bits(&a[1]), between(all, start + count, i64::MAX)])
}

fn position(all: &[bool], part: &[bool]) -> Result {
    for start in 0..all.len() {
        checkpoint::work(part.len());
        if all[start..].starts_with(part) {
            return Ok(Datum::Int4(start as i32 + 1));
        }
    }
    Ok(Datum::Int4(0))
}

/// The second argument as a place in the first, from 0.
fn index(a: &[Datum]) -> Result<usize> {
    let (length, index) = (bits(&a[0]).len() as i64, int(&a[1]));
    if !(0..length).contains(&index) {
        return Err(SqlError::new("2202E", format!("bit index {index} out of valid range (0..{})", length - 1)));
    }
    Ok(index as usize)
}

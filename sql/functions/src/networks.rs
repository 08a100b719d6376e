//! Functions and operators of inet and cidr. Most take an inet, which a cidr becomes implicitly.
//!
//! Source: PostgreSQL 15 manual, 9.12 (network address functions and operators).

use PgType::{Bool, Cidr, Inet, Int4, Int8, Text};
use sql_error::{SqlError, code};
use sql_types::{Datum, Network, PgType};

use super::registry::{Body, Call, Registry};

type Result<T = Datum> = std::result::Result<T, SqlError>;

pub(super) fn register(r: &mut Registry) {
    tests(r);
    parts(r);
    arithmetic(r);
}

fn network(datum: &Datum) -> Result<Network> {
    if let Datum::Network(value) = datum { Ok(*value) } else { Err(SqlError::internal("an address is expected")) }
}

fn give(call: &Call<'_>, value: Network) -> Result {
    Ok(Datum::Network(value.cast(call.result)))
}

fn test(a: &[Datum], holds: fn(Network, Network) -> bool) -> Result {
    Ok(Datum::Bool(holds(network(&a[0])?, network(&a[1])?)))
}

fn tests(r: &mut Registry) {
    let tests: [(&str, Body); 6] = [
        ("<<", |_, a| test(a, |one, other| other.contains(one) && !one.contains(other))),
        ("<<=", |_, a| test(a, |one, other| other.contains(one))),
        (">>", |_, a| test(a, |one, other| one.contains(other) && !other.contains(one))),
        (">>=", |_, a| test(a, Network::contains)),
        ("&&", |_, a| test(a, |one, other| one.contains(other) || other.contains(one))),
        ("inet_same_family", |_, a| test(a, |one, other| one.address_bits() == other.address_bits())),
    ];
    for (name, body) in tests {
        r.strict(name, &[Inet, Inet], Bool, body);
    }
}

fn parts(r: &mut Registry) {
    fn mask(value: Network, bits: u128) -> Network {
        value.with_number(bits).with_prefix(value.address_bits())
    }
    fn changed(call: &Call<'_>, a: &[Datum], change: fn(Network) -> Network) -> Result {
        give(call, change(network(&a[0])?))
    }
    r.strict("host", &[Inet], Text, |_, a| Ok(Datum::Text(network(&a[0])?.host())));
    r.strict("masklen", &[Inet], Int4, |_, a| Ok(Datum::Int4(network(&a[0])?.prefix_bits().into())));
    r.strict("family", &[Inet], Int4, |_, a| Ok(Datum::Int4(if network(&a[0])?.address().is_ipv4() { 4 } else { 6 })));
    r.strict("network", &[Inet], Cidr, |call, a| give(call, network(&a[0])?));
    r.strict("netmask", &[Inet], Inet, |call, a| changed(call, a, |one| mask(one, !one.host_mask())));
    r.strict("hostmask", &[Inet], Inet, |call, a| changed(call, a, |one| mask(one, one.host_mask())));
    r.strict("broadcast", &[Inet], Inet, |call, a| {
        changed(call, a, |one| one.with_number(one.number() | one.host_mask()))
    });
    r.strict("~", &[Inet], Inet, |call, a| changed(call, a, |one| one.with_number(!one.number())));
    for ty in [Inet, Cidr] {
        r.strict("abbrev", &[ty], Text, |_, a| Ok(Datum::Text(network(&a[0])?.abbreviated())));
        r.strict("set_masklen", &[ty, Int4], ty, |call, a| {
            let (value, bits) = (network(&a[0])?, a[1].as_i64().unwrap_or(-1));
            if !(-1..=value.address_bits().into()).contains(&bits) {
                return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid mask length: {bits}")));
            }
            give(call, value.with_prefix(u8::try_from(bits).unwrap_or(value.address_bits())))
        });
    }
}

/// Two addresses of one family.
fn pair(a: &[Datum], otherwise: &str) -> Result<(Network, Network)> {
    let (one, other) = (network(&a[0])?, network(&a[1])?);
    if one.address_bits() != other.address_bits() {
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, otherwise));
    }
    Ok((one, other))
}

fn out_of_range() -> SqlError {
    SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range")
}

fn moved(address: &Datum, distance: &Datum, sign: i128) -> Result {
    let value = network(address)?;
    let number = value.number().checked_add_signed(sign * i128::from(distance.as_i64().unwrap_or(0)));
    let number = number.filter(|number| value.with_number(*number).number() == *number).ok_or_else(out_of_range)?;
    Ok(Datum::Network(value.with_number(number)))
}

fn arithmetic(r: &mut Registry) {
    fn bitwise(a: &[Datum], name: &str, combine: fn(u128, u128) -> u128) -> Result {
        let (one, other) = pair(a, &format!("cannot {name} inet values of different sizes"))?;
        let bits = one.prefix_bits().max(other.prefix_bits());
        Ok(Datum::Network(one.with_number(combine(one.number(), other.number())).with_prefix(bits)))
    }
    r.strict("&", &[Inet, Inet], Inet, |_, a| bitwise(a, "AND", |one, other| one & other));
    r.strict("|", &[Inet, Inet], Inet, |_, a| bitwise(a, "OR", |one, other| one | other));
    r.strict("+", &[Inet, Int8], Inet, |_, a| moved(&a[0], &a[1], 1));
    r.strict("+", &[Int8, Inet], Inet, |_, a| moved(&a[1], &a[0], 1));
    r.strict("-", &[Inet, Int8], Inet, |_, a| moved(&a[0], &a[1], -1));
    r.strict("-", &[Inet, Inet], Int8, |_, a| {
        let (one, other) = pair(a, "cannot subtract inet values of different sizes")?;
        i64::try_from(one.number().wrapping_sub(other.number()) as i128).map(Datum::Int8).map_err(|_| out_of_range())
    });
    r.strict("inet_merge", &[Inet, Inet], Cidr, |call, a| {
        let (one, other) = pair(a, "cannot merge addresses from different families")?;
        let common_bits = (one.number() ^ other.number()).leading_zeros() as u8 - (128 - one.address_bits());
        give(call, one.with_prefix(common_bits.min(one.prefix_bits()).min(other.prefix_bits())))
    });
}

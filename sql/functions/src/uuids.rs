//! Generates UUIDs, and extracts their parts.
//!
//! Source: RFC 9562.

use sql_error::SqlError;
use sql_types::{Datum, PgType, add_interval_in_zone};
use uuid::{Builder, Uuid, Variant};

use super::registry::{Call, Registry};

/// From 1582-10-15, where the time in version 1 starts, to the Unix epoch.
const GREGORIAN_OFFSET_MICROS: i64 = 12_219_292_800_000_000;

pub(super) fn register(r: &mut Registry) {
    for name in ["gen_random_uuid", "uuidv4"] {
        r.strict(name, &[], PgType::Uuid, |call, _| {
            let random = call.context.session.random.next_u128().to_be_bytes();
            Ok(Datum::Uuid(Builder::from_random_bytes(random).into_uuid().into_bytes()))
        })
        .volatile();
    }
    for args in [&[][..], &[PgType::Interval]] {
        r.strict("uuidv7", args, PgType::Uuid, version_7).volatile();
    }

    r.strict("uuid_extract_version", &[PgType::Uuid], PgType::Int2, |_, a| {
        Ok(standard(&a[0]).map_or(Datum::Null, |uuid| Datum::Int2(uuid.get_version_num() as i16)))
    });
    r.strict("uuid_extract_timestamp", &[PgType::Uuid], PgType::TimestampTz, |_, a| {
        Ok(standard(&a[0]).and_then(unix_micros).map_or(Datum::Null, Datum::TimestampTz))
    });
}

/// The UUID, if it has the variant that the RFC defines.
fn standard(value: &Datum) -> Option<Uuid> {
    let Datum::Uuid(bytes) = value else { return None };
    Some(Uuid::from_bytes(*bytes)).filter(|uuid| uuid.get_variant() == Variant::RFC4122)
}

fn unix_micros(uuid: Uuid) -> Option<i64> {
    let (first, second, third, _) = uuid.as_fields();
    let [first, second, third] = [i64::from(first), second.into(), third.into()];
    match uuid.get_version_num() {
        1 => Some(((third & 0xfff) << 48 | second << 32 | first) / 10 - GREGORIAN_OFFSET_MICROS),
        7 => Some((first << 16 | second) * 1_000),
        _ => None,
    }
}

/// 48 bits of milliseconds, the version, 12 bits of a fraction of a millisecond, the variant and 62 random bits.
fn version_7(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let out_of_range = |what: &str| SqlError::new("22008", format!("{what} out of range for UUID version 7"));
    let now_ns = call.context.session.uuid_clock.next_ns()?;

    let mut micros = (now_ns / 1_000) as i64;
    if let [Datum::Interval(shift)] = a {
        if !shift.is_finite() {
            return Err(out_of_range("interval").detail("UUID version 7 does not support infinite intervals."));
        }
        micros = add_interval_in_zone(micros, *shift, &call.settings().timezone)?;
    }
    if !(0..1_000 << 48).contains(&micros) {
        let detail = "UUID version 7 supports timestamps from 1970-01-01 to approximately year 10889.";
        return Err(out_of_range("timestamp").detail(detail));
    }

    let fraction = (micros as u64 % 1_000 * 1_000 + now_ns % 1_000) * 4_096 / 1_000_000;
    let high = (micros as u64 / 1_000) << 16 | 0x7000 | fraction;
    let low = 1 << 63 | call.context.session.random.next_u64() >> 2;
    Ok(Datum::Uuid(Uuid::from_u64_pair(high, low).into_bytes()))
}

//! The hashes of values, equal to those of PostgreSQL on a little-endian machine.
//!
//! They decide which hash partition stores a row, so they must never change. They match PostgreSQL's because pg_dump
//! loads each partition directly. [`crate::partition_dump`] handles the exceptions.
//!
//! Source: Bob Jenkins, "lookup3" (2006).

use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_types::{Datum, Encoding, JsonKind, JsonbRef, Numeric, PgType, Span, UserKind, char_byte, encode_binary};

/// The seed of the hashes that select a partition.
pub const PARTITION_SEED: u64 = 0x7A5B_2236_7996_DCFD;
const JSON_ARRAY: u64 = 0x4000_0000_4000_0000;
const JSON_OBJECT: u64 = 0x2000_0000_2000_0000;
const MICROS_PER_DAY: i64 = 86_400_000_000;

/// Whether a type can be part of a hash partition key.
pub fn is_hashable(ty: PgType) -> bool {
    let scalar = ty.element().unwrap_or(ty);
    is_hashable_in_version_5(ty)
        || matches!(scalar, PgType::Jsonb | PgType::Tid | PgType::Xid8)
        || (scalar.range().is_some() && scalar.user_oid().is_none())
}

/// Whether nodes of cluster version 5 can hash it too.
pub fn is_hashable_in_version_5(ty: PgType) -> bool {
    use PgType::{Bool, Bytea, Cidr, Float4, Float8, Inet, Interval, QChar, Uuid};
    match ty.element() {
        Some(element) => is_hashable_in_version_5(element),
        None => {
            ty.is_integer()
                || ty.is_oid()
                || matches!(ty.category(), 'D' | 'S')
                || ty == PgType::Numeric
                || matches!(ty, PgType::MacAddr | PgType::MacAddr8 | PgType::Lsn | PgType::User(UserKind::Enum, _))
                || matches!(ty, Bool | Bytea | Float4 | Float8 | Inet | Cidr | Interval | QChar | Uuid)
        }
    }
}

/// Adds the hash of a value to that of a partition key, which starts at 0.
pub(crate) fn add_to_hash(combined: u64, hash: u64) -> u64 {
    let terms = [hash, 0x49A0_F4DD_15E5_A8E3, combined << 54, combined >> 7];
    combined ^ terms.into_iter().fold(0, u64::wrapping_add)
}

/// The 64-bit hash of a value. With seed 0, its low half is the 32-bit hash.
///
/// # Errors
/// 42883 unless the type [is hashable](is_hashable).
pub fn hash_value(value: &Datum, ty: PgType, seed: u64) -> Result<u64, SqlError> {
    let binary = || {
        let mut bytes = Vec::new();
        encode_binary(value, ty, -1, Encoding::UTF8, &mut bytes).map(|_| bytes)
    };

    Ok(match value {
        _ if !is_hashable(ty) => {
            let message = format!("could not identify a hash function for type {ty}");
            return Err(SqlError::new(code::UNDEFINED_FUNCTION, message));
        }
        _ if let Some(integer) = value.as_i64() => hash_integer(integer, seed),
        Datum::Null => 0,
        Datum::Bool(value) => hash_integer((*value).into(), seed),
        Datum::Float4(value) => hash_float((*value).into(), seed),
        Datum::Float8(value) => hash_float(*value, seed),
        Datum::Numeric(Numeric::Finite { .. }) => hash_numeric(&binary()?, seed),
        Datum::Numeric(_) => seed,
        Datum::Text(text) if ty == PgType::QChar => hash_integer(char_byte(text).cast_signed().into(), seed),
        Datum::Padded(text) => hash_bytes(text.trim_end_matches(' ').as_bytes(), seed),
        Datum::Text(text) => hash_bytes(text.as_bytes(), seed),
        Datum::Special(text) if ty == PgType::Citext => hash_bytes(&text.to_key(), seed),
        Datum::Enum(value) => hash_bytes(&value.key, seed),
        Datum::Interval(span) => {
            let days = i64::from(span.months) * 30 + i64::from(span.days);
            hash_integer(days.wrapping_mul(MICROS_PER_DAY).wrapping_add(span.micros), seed)
        }
        Datum::Network(_) => {
            // The family, the prefix length and the address.
            let bytes = binary()?;
            hash_bytes(&[&bytes[..2], &bytes[4..]].concat(), seed)
        }
        Datum::Array(array) => array.values.iter().try_fold(1, |combined: u64, element| {
            hash_value(element, array.element, seed).map(|hash| combined.wrapping_mul(31).wrapping_add(hash))
        })?,
        Datum::Jsonb(json) if json.root().is_scalar() => add_json(JSON_ARRAY, json.root(), seed)?,
        Datum::Jsonb(json) if json.root().count() == 0 => seed,
        Datum::Jsonb(json) => add_json(0, json.root(), seed)?,
        Datum::Range(range) if ty.is_multirange() => range.spans.iter().try_fold(1, |combined: u64, span| {
            hash_range(Some(span), ty, seed).map(|hash| combined.wrapping_mul(31).wrapping_add(hash))
        })?,
        Datum::Range(range) => hash_range(range.spans.first(), ty, seed)?,
        _ if ty == PgType::Tid => hash_bytes(&little_endian_pairs(&binary()?), seed),
        // The binary format counts from PostgreSQL's epoch. That of timetz has two integers.
        _ if ty.category() == 'D' || matches!(ty, PgType::Lsn | PgType::Xid8) => {
            binary()?.chunks(8).fold(0, |combined, part| combined ^ hash_integer(big_endian(part), seed))
        }
        _ => hash_bytes(&binary()?, seed),
    })
}

/// Mixes the containers, keys and scalars of a document into a hash, in their stored order.
fn add_json(hash: u64, json: JsonbRef<'_>, seed: u64) -> Result<u64, SqlError> {
    let scalar = match json.kind() {
        JsonKind::Array => {
            return json
                .elements()
                .try_fold(hash ^ JSON_ARRAY, |hash, element| level(|| add_json(hash, element, seed)));
        }
        JsonKind::Object => {
            return json.members().try_fold(hash ^ JSON_OBJECT, |hash, (key, value)| {
                level(|| add_json(rotate_halves(hash) ^ hash_bytes(key.as_bytes(), seed), value, seed))
            });
        }
        JsonKind::Null => seed.wrapping_add(1),
        JsonKind::String => hash_bytes(json.as_str().unwrap_or_default().as_bytes(), seed),
        JsonKind::Number => hash_value(&json.as_number().map_or(Datum::Null, Datum::Numeric), PgType::Numeric, seed)?,
        JsonKind::Bool => match (json.as_bool() == Some(true), seed) {
            (true, 0) => 2,
            (false, 0) => 4,
            (value, _) => hash_integer(value.into(), seed),
        },
    };
    Ok(rotate_halves(hash) ^ scalar)
}

/// Hashes the flags of a range's binary format, and its bounds. `None` is the empty range.
fn hash_range(span: Option<&Span>, ty: PgType, seed: u64) -> Result<u64, SqlError> {
    let Some(span) = span else { return Ok(rotate_halves(hash_integer(1, seed))) };
    let Span { lower, upper } = span;
    let bits = [span.includes_lower(), span.includes_upper(), lower.value().is_none(), upper.value().is_none()];
    let flags: i64 = bits.into_iter().zip([2_i64, 4, 8, 16]).map(|(is_set, bit)| i64::from(is_set) * bit).sum();

    let bound =
        |value: Option<&Datum>| value.zip(ty.subtype()).map_or(Ok(0), |(value, ty)| hash_value(value, ty, seed));
    Ok(rotate_halves(hash_integer(flags, seed) ^ bound(lower.value())?) ^ bound(upper.value())?)
}

fn rotate_halves(hash: u64) -> u64 {
    u64::from(((hash >> 32) as u32).rotate_left(1)) << 32 | u64::from((hash as u32).rotate_left(1))
}

/// Converts big-endian 16-bit integers.
fn little_endian_pairs(bytes: &[u8]) -> Vec<u8> {
    bytes.chunks(2).flat_map(|pair| [pair[1], pair[0]]).collect()
}

fn big_endian(bytes: &[u8]) -> i64 {
    bytes[1..].iter().fold(bytes[0].cast_signed().into(), |value, byte| value << 8 | i64::from(*byte))
}

/// Equal integers of different widths have the same hash.
fn hash_integer(value: i64, seed: u64) -> u64 {
    let high = (value >> 32) ^ (value >> 63);
    hash_bytes(&(value ^ high).to_le_bytes()[..4], seed)
}

fn hash_float(value: f64, seed: u64) -> u64 {
    const QUIET_NAN: u64 = 0x7FF8 << 48;
    match value {
        0.0 => seed,
        _ if value.is_nan() => hash_bytes(&QUIET_NAN.to_le_bytes(), seed),
        _ => hash_bytes(&value.to_le_bytes(), seed),
    }
}

/// Hashes the digits and the weight in the binary format of a finite numeric, which has no leading or trailing zeros.
fn hash_numeric(binary: &[u8], seed: u64) -> u64 {
    let digits = little_endian_pairs(&binary[8..]);
    if digits.is_empty() {
        return seed.wrapping_sub(1);
    }
    hash_bytes(&digits, seed) ^ big_endian(&binary[2..4]).cast_unsigned()
}

/// PostgreSQL's variant differs from the published one in its initial state, its seeding and its last block.
fn hash_bytes(bytes: &[u8], seed: u64) -> u64 {
    let mut state = [0x9E73_5650_u32.wrapping_add(bytes.len() as u32); 3];
    if seed != 0 {
        add(&mut state, &seed.rotate_left(32).to_le_bytes());
        mix(&mut state);
    }

    let (blocks, rest) = bytes.as_chunks::<12>();
    for block in blocks {
        add(&mut state, block);
        mix(&mut state);
    }
    let mut last = [0; 12];
    for (at, byte) in rest.iter().enumerate() {
        last[at + usize::from(at >= 8)] = *byte;
    }
    add(&mut state, &last);

    for (round, bits) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let (target, source) = ((round + 2) % 3, state[(round + 1) % 3]);
        state[target] = (state[target] ^ source).wrapping_sub(source.rotate_left(bits));
    }
    u64::from(state[1]) << 32 | u64::from(state[2])
}

fn add(state: &mut [u32; 3], block: &[u8]) {
    for (word, bytes) in state.iter_mut().zip(block.as_chunks::<4>().0) {
        *word = word.wrapping_add(u32::from_le_bytes(*bytes));
    }
}

fn mix(state: &mut [u32; 3]) {
    for (round, bits) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
        let [target, next, source] = [round % 3, (round + 1) % 3, (round + 2) % 3];
        state[target] = state[target].wrapping_sub(state[source]) ^ state[source].rotate_left(bits);
        state[source] = state[source].wrapping_add(state[next]);
    }
}

//! Ranges and multiranges in binary format.
//!
//! ```text
//!   range        byte flags | per bound that it has: int32 length, bytes
//!   multirange   int32 count | per range: int32 length, bytes
//! ```

use sql_error::SqlError;

use super::{decode_binary, encode_binary, fixed, insufficient, take_word};
use crate::range::{span, union};
use crate::{Cut, Datum, Encoding, PgType, RangeValue, Span, TypeSettings};

const EMPTY: u8 = 1;
const LOWER_INCLUSIVE: u8 = 2;
const UPPER_INCLUSIVE: u8 = 4;
const LOWER_INFINITE: u8 = 8;
const UPPER_INFINITE: u8 = 16;

/// Reads a value of a range type or a multirange type.
pub(super) fn decode(mut input: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Datum, SqlError> {
    if !ty.is_multirange() {
        return Ok(Datum::range(ty, Vec::from_iter(decode_range(input, ty, settings)?)));
    }
    let mut spans = Vec::new();
    for _ in 0..take_word(&mut input)? as u32 {
        spans.extend(decode_range(take_sized(&mut input)?, ty, settings)?);
    }
    fixed::<0>(input)?;
    Ok(Datum::range(ty, union(spans)))
}

fn decode_range(mut input: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Option<Span>, SqlError> {
    let subtype = ty.subtype().unwrap_or(PgType::Text);
    let flags = *input.split_off_first().ok_or_else(insufficient)?;
    let mut bound = |infinite: u8| match flags & (EMPTY | infinite) {
        0 => decode_binary(take_sized(&mut input)?, subtype, -1, settings),
        _ => Ok(Datum::Null),
    };
    let lower = Cut::lower(bound(LOWER_INFINITE)?, flags & LOWER_INCLUSIVE != 0);
    let upper = Cut::upper(bound(UPPER_INFINITE)?, flags & UPPER_INCLUSIVE != 0);
    fixed::<0>(input)?;
    if flags & EMPTY == 0 { span(ty, lower, upper) } else { Ok(None) }
}

fn take_sized<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], SqlError> {
    let size = take_word(input)? as u32 as usize;
    input.split_off(..size).ok_or_else(insufficient)
}

/// Appends a range or a multirange.
pub(super) fn encode(range: &RangeValue, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), SqlError> {
    let subtype = range.ty.subtype().unwrap_or(PgType::Text);
    if range.ty.is_multirange() {
        out.extend((range.spans.len() as u32).to_be_bytes());
        return range.spans.iter().try_for_each(|span| put_sized(out, |out| encode_span(span, subtype, encoding, out)));
    }
    out.extend(range.spans.is_empty().then_some(EMPTY));
    range.spans.iter().try_for_each(|span| encode_span(span, subtype, encoding, out))
}

fn encode_span(span: &Span, subtype: PgType, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), SqlError> {
    let flags = [
        (span.includes_lower(), LOWER_INCLUSIVE),
        (span.includes_upper(), UPPER_INCLUSIVE),
        (span.lower == Cut::Start, LOWER_INFINITE),
        (span.upper == Cut::End, UPPER_INFINITE),
    ];
    out.push(flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag).sum());
    let mut bounds = [&span.lower, &span.upper].into_iter().filter_map(Cut::value);
    bounds.try_for_each(|bound| put_sized(out, |out| encode_binary(bound, subtype, -1, encoding, out)))
}

fn put_sized(out: &mut Vec<u8>, put: impl FnOnce(&mut Vec<u8>) -> Result<(), SqlError>) -> Result<(), SqlError> {
    let at = out.len();
    out.extend([0; 4]);
    put(out)?;
    let size = (out.len() - at - 4) as u32;
    out[at..at + 4].copy_from_slice(&size.to_be_bytes());
    Ok(())
}

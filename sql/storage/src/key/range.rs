//! Ranges and multiranges as keys: their cuts in order, then 1. So the empty one sorts first, then the lower bound decides.
//!
//! ```text
//!   2             no lower bound
//!   3 value 0     just before a value
//!   3 value 1     just behind it
//!   4             no upper bound
//! ```

use kv_types::encoding::DecodeError;
use sql_types::{Cut, Datum, PgType, RangeValue, Span};

use super::{put_value, take_value, wrong};

const NO_MORE: u8 = 1;
const START: u8 = 2;
const BESIDE: u8 = 3;
const END: u8 = 4;
const BELOW: u8 = 0;
const ABOVE: u8 = 1;

pub(super) fn put(out: &mut Vec<u8>, range: &RangeValue) {
    for cut in range.cuts() {
        match cut {
            Cut::Start => out.push(START),
            Cut::Below(value) | Cut::Above(value) => {
                out.push(BESIDE);
                put_value(out, value);
                out.push(if matches!(cut, Cut::Below(_)) { BELOW } else { ABOVE });
            }
            Cut::End => out.push(END),
        }
    }
    out.push(NO_MORE);
}

pub(super) fn take(input: &mut &[u8], ty: PgType, subtype: PgType) -> Result<Datum, DecodeError> {
    let mut spans = Vec::new();
    while let Some(lower) = take_cut(input, subtype)? {
        spans.push(Span { lower, upper: take_cut(input, subtype)?.ok_or_else(wrong)? });
    }
    Ok(Datum::range(ty, spans))
}

fn take_cut(input: &mut &[u8], subtype: PgType) -> Result<Option<Cut>, DecodeError> {
    Ok(Some(match input.split_off_first().copied() {
        Some(NO_MORE) => return Ok(None),
        Some(START) => Cut::Start,
        Some(END) => Cut::End,
        Some(BESIDE) => match (take_value(input, subtype)?, input.split_off_first().copied()) {
            (value, Some(BELOW)) => Cut::Below(value),
            (value, Some(ABOVE)) => Cut::Above(value),
            _ => return Err(wrong()),
        },
        _ => return Err(wrong()),
    }))
}

//! cube: a point `(1, 2)` or a box `(1, 2),(3, 4)` with up to 100 dimensions.
//!
//! The stored and binary formats are the number of dimensions in 32 bits, with the highest bit set for a point, followed
//! by the coordinates of each corner. Cubes sort by their lower corner, their upper corner, and their dimensions.

use sql_error::{SqlError, code};

use super::base_type::{BaseType, Result};
use crate::float::{format_f64, parse_f64};
use crate::input::{invalid, invalid_syntax};
use crate::{Datum, PgType, Special, TextStyle, TypeSettings};

/// As in PostgreSQL.
pub const DIMENSIONS_MAX: usize = 100;

const POINT_FLAG: u8 = 0x80;
const SIGN_BIT: u64 = 1 << 63;

/// In a key, each coordinate follows the sign of the next one that is not zero. Missing coordinates then sort as zeros.
const NEGATIVE: u8 = 0;
const ONLY_ZEROS: u8 = 1;
const POSITIVE: u8 = 2;

/// The coordinates of both corners in one dimension.
pub type Side = [f64; 2];

/// The sides of a cube, with the corners as they were written.
pub fn sides(cube: &Datum) -> Vec<Side> {
    decode(cube.encoded_bytes()).unwrap_or_default()
}

/// The sides of a cube, each with its lower bound first.
pub fn bounds(cube: &Datum) -> Vec<Side> {
    sides(cube).into_iter().map(ordered).collect()
}

/// Whether both corners are the same.
pub fn is_point(sides: &[Side]) -> bool {
    sides.iter().all(|[first, second]| first == second || (first.is_nan() && second.is_nan()))
}

/// The cube with these sides.
///
/// # Errors
/// 54000 if there are too many.
pub fn of_sides(sides: impl IntoIterator<Item = Side>) -> Result<Datum> {
    encode(&Vec::from_iter(sides.into_iter().take(DIMENSIONS_MAX + 1))).map(Datum::from)
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        let malformed = || invalid_syntax("cube", text);
        let (first, second) = corners(text).ok_or_else(malformed)?;
        let [first, second] = [coordinates(first)?, coordinates(second)?];
        if first.len() != second.len() {
            return Err(malformed().detail("The corners have different dimensions."));
        }

        let sides = Vec::from_iter(first.into_iter().zip(second).map(Side::from));
        encode(&sides).map_err(|error| malformed().detail(error.message.clone()))
    }

    fn format(&self, value: &Special, style: TextStyle) -> String {
        let sides = decode(value.encoded_bytes()).unwrap_or_default();
        let corner = |at: usize| {
            Vec::from_iter(sides.iter().map(|side| format_f64(side[at], style.float_digits_less))).join(", ")
        };
        if is_point(&sides) { format!("({})", corner(0)) } else { format!("({}),({})", corner(0), corner(1)) }
    }

    fn receive(&self, bytes: &[u8], _: PgType, _: &TypeSettings) -> Result<Special> {
        encode(&decode(bytes).ok_or_else(|| invalid("incorrect binary data format"))?)
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        let sides = decode(value.encoded_bytes()).unwrap_or_default();
        let mut key = Vec::new();
        for corner in 0..2 {
            let numbers = Vec::from_iter(sides.iter().map(|side| ordered(*side)[corner]));
            for (at, number) in numbers.iter().enumerate() {
                let Some(next) = numbers[at..].iter().find(|next| **next != 0.0) else { break };
                key.push(if *next < 0.0 { NEGATIVE } else { POSITIVE });
                key.extend(sortable_bits(*number).to_be_bytes());
            }
            key.push(ONLY_ZEROS);
        }
        key.push(sides.len() as u8);
        key
    }

    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        let (dimensions, mut rest) = key.split_last()?;
        let mut sides = vec![[0.0; 2]; usize::from(*dimensions)];
        for corner in 0..2 {
            let mut unread = sides.iter_mut();
            while *rest.split_off_first()? != ONLY_ZEROS {
                let bits = u64::from_be_bytes(rest.split_off(..8)?.try_into().ok()?);
                unread.next()?[corner] = f64::from_bits(if bits & SIGN_BIT == 0 { !bits } else { bits ^ SIGN_BIT });
            }
        }
        encode(&sides).ok()
    }
}

fn ordered([first, second]: Side) -> Side {
    if first > second || first.is_nan() { [second, first] } else { [first, second] }
}

fn sortable_bits(number: f64) -> u64 {
    match number {
        _ if number.is_nan() => u64::MAX,
        _ if number < 0.0 => !number.to_bits(),
        _ => number.to_bits() | SIGN_BIT,
    }
}

/// The two lists of coordinates in `list`, `(list)`, `(list),(list)` or `[(list),(list)]`.
fn corners(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_ascii();
    if !text.starts_with(['(', '[']) {
        return (!text.is_empty()).then_some((text, text));
    }

    let bracketed = enclosed(text, '[', ']');
    let lists = enclosed(bracketed.unwrap_or(text), '(', ')')?;
    match lists.split_once(')') {
        Some((first, rest)) => Some((first, rest.trim_ascii().strip_prefix(',')?.trim_ascii().strip_prefix('(')?)),
        None => bracketed.is_none().then_some((lists, lists)),
    }
}

fn enclosed(text: &str, open: char, close: char) -> Option<&str> {
    Some(text.strip_prefix(open)?.strip_suffix(close)?.trim_ascii())
}

fn coordinates(list: &str) -> Result<Vec<f64>> {
    if list.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    list.split(',').take(DIMENSIONS_MAX + 1).map(|number| parse_f64(number.trim_ascii())).collect()
}

fn decode(bytes: &[u8]) -> Option<Vec<Side>> {
    let [flag @ (0 | POINT_FLAG), 0, 0, dimensions, numbers @ ..] = bytes else { return None };
    let dimensions = usize::from(*dimensions);
    let second_corner = if *flag == POINT_FLAG { 0 } else { dimensions };

    let side = |at: usize| [at, second_corner + at].map(|at| f64::from_be_bytes(numbers.as_chunks::<8>().0[at]));
    (numbers.len() == 8 * (second_corner + dimensions)).then(|| (0..dimensions).map(side).collect())
}

fn encode(sides: &[Side]) -> Result<Special> {
    if sides.len() > DIMENSIONS_MAX {
        let message = format!("a cube cannot have more than {DIMENSIONS_MAX} dimensions");
        return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
    }

    let (flag, corners) = if is_point(sides) { (POINT_FLAG, 1) } else { (0, 2) };
    let mut bytes = vec![flag, 0, 0, sides.len() as u8];
    for corner in 0..corners {
        bytes.extend(sides.iter().flat_map(|side| side[corner].to_be_bytes()));
    }
    Ok(Special::Encoded(PgType::Cube, bytes))
}

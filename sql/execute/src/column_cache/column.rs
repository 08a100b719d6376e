//! One column of a page, compressed so that each value can still be read by itself: only the rows that pass a filter are ever unpacked.
//!
//! ```text
//!   integers, dates, times      frame of reference, bit-packed
//!   values that repeat          a dictionary, and bit-packed codes
//!   short numerics of a scale   their digits, as integers
//!   all others                  as they are
//! ```
//!
//! Source: Lang and others, "Data Blocks" (2016).

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, UInt32Array};
use arrow::buffer::NullBuffer;
use arrow::compute::take;
use arrow::datatypes::{DataType, Int64Type};
use sql_error::SqlError;
use sql_storage::{Decimal, integer_datum};
use sql_types::{Datum, Numeric, PgType};

use super::packed::Packed;
use crate::columns::{decimal_array, decimals, load_datum};

/// A dictionary is given up once it has an entry for fewer rows than these.
const ROWS_AN_ENTRY_MIN: usize = 4;

/// See the module.
#[derive(Debug)]
pub(crate) enum Column {
    Integers(Integers),
    /// With their scale.
    Decimals(Integers, u32),
    /// Each row's place among the values, of which NULL may be one.
    Dictionary(Packed, ArrayRef),
    Plain(ArrayRef),
}

#[derive(Debug)]
pub(crate) struct Integers(pub(super) Packed, pub(super) Option<NullBuffer>);

impl Integers {
    #[inline]
    pub fn get(&self, at: usize) -> Option<i64> {
        self.1.as_ref().is_none_or(|nulls| nulls.is_valid(at)).then(|| self.0.get(at))
    }
}

impl Column {
    pub fn compress(array: &ArrayRef) -> Self {
        match array.as_primitive_opt::<Int64Type>() {
            Some(values) => Column::Integers(Integers(Packed::of(values.iter()), array.nulls().cloned())),
            None => as_dictionary(array).or_else(|| as_decimals(array)).unwrap_or_else(|| Column::Plain(array.clone())),
        }
    }

    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Column::Integers(Integers(values, nulls)) | Column::Decimals(Integers(values, nulls), _) => {
                    values.bytes() + nulls.as_ref().map_or(0, |nulls| nulls.buffer().capacity())
                }
                Column::Dictionary(codes, values) => codes.bytes() + values.get_array_memory_size(),
                Column::Plain(values) => values.get_array_memory_size(),
            }
    }

    /// The values at some places, in memory of their own.
    pub fn take(&self, places: &[u32]) -> Result<ArrayRef, SqlError> {
        let each = places.iter().map(|at| *at as usize);
        let (values, places) = match self {
            Column::Integers(Integers(values, nulls)) => {
                let nulls = nulls.as_ref().map(|nulls| each.clone().map(|at| nulls.is_valid(at)).collect());
                return Ok(Arc::new(Int64Array::new(Vec::from_iter(each.map(|at| values.get(at))).into(), nulls)));
            }
            Column::Decimals(digits, scale) => {
                return Ok(decimal_array(each.map(|at| Some(Decimal { unscaled: digits.get(at)?, scale: *scale }))));
            }
            Column::Dictionary(codes, values) => (values, each.map(|at| codes.get(at) as u32).collect()),
            Column::Plain(values) => (values, places.to_vec()),
        };
        take(values, &UInt32Array::from(places), None).map_err(SqlError::internal)
    }

    /// As [`load_datum`].
    pub fn load(&self, ty: PgType, at: usize, slot: &mut Datum) -> Result<(), SqlError> {
        *slot = match self {
            Column::Integers(values) => values.get(at).map_or(Ok(Datum::Null), |value| integer_datum(value, ty))?,
            Column::Decimals(digits, scale) => {
                digits.get(at).map_or(Datum::Null, |digits| Datum::Numeric(Numeric::new(digits, *scale)))
            }
            Column::Dictionary(codes, values) => return load_datum(ty, values, codes.get(at) as usize, slot),
            Column::Plain(values) => return load_datum(ty, values, at, slot),
        };
        Ok(())
    }

    /// `None` for NULL, and in a column of anything else.
    pub fn integer(&self, at: usize) -> Option<i64> {
        if let Column::Integers(values) = self { values.get(at) } else { None }
    }

    /// Numbers that are equal only where its values are.
    pub fn codes(&self) -> Option<&Packed> {
        match self {
            Column::Integers(Integers(codes, None)) | Column::Dictionary(codes, _) => Some(codes),
            _ => None,
        }
    }

    /// What tells a value from all others of its type, on any page, where that is at hand. It may be put into `room`.
    pub fn identity<'a>(&'a self, at: usize, room: &'a mut [u8; 8]) -> Option<&'a [u8]> {
        match self {
            Column::Integers(values) => {
                *room = values.get(at)?.to_le_bytes();
                Some(room)
            }
            Column::Decimals(..) => None,
            Column::Dictionary(codes, values) => bytes_at(values, codes.get(at) as usize),
            Column::Plain(values) => bytes_at(values, at),
        }
    }
}

fn bytes_at(array: &ArrayRef, at: usize) -> Option<&[u8]> {
    match array.data_type() {
        _ if array.is_null(at) => None,
        DataType::Utf8 => Some(array.as_string::<i32>().value(at).as_bytes()),
        DataType::Binary => Some(array.as_binary::<i32>().value(at)),
        _ => None,
    }
}

fn as_dictionary(array: &ArrayRef) -> Option<Column> {
    let (codes, firsts) = match array.as_string_opt::<i32>() {
        Some(strings) => number(strings.iter().map(|text| text.map(str::as_bytes)))?,
        None => number(array.as_binary_opt::<i32>()?.iter())?,
    };
    Some(Column::Dictionary(codes, take(array, &UInt32Array::from(firsts), None).ok()?))
}

/// Numbers the distinct values: each row's number, and each number's first row. `None` if there are too many.
fn number<'a>(values: impl ExactSizeIterator<Item = Option<&'a [u8]>>) -> Option<(Packed, Vec<u32>)> {
    let (most, mut codes, mut firsts) =
        (values.len() / ROWS_AN_ENTRY_MIN, Vec::with_capacity(values.len()), Vec::new());
    let mut known = HashMap::with_hasher(foldhash::fast::RandomState::default());
    for (value, at) in values.zip(0..) {
        codes.push(*known.entry(value).or_insert_with(|| {
            firsts.push(at);
            firsts.len() as i64 - 1
        }));
        if firsts.len() > most {
            return None;
        }
    }
    Some((Packed::of(codes.iter().copied().map(Some)), firsts))
}

fn as_decimals(array: &ArrayRef) -> Option<Column> {
    let values = decimals(array)?;
    let mut scales = values.iter().flatten().map(|value| value.scale);
    let scale = scales.next().filter(|first| scales.all(|scale| scale == *first))?;
    let digits = Packed::of(values.iter().map(|value| value.map(|value| value.unscaled)));
    Some(Column::Decimals(Integers(digits, array.nulls().cloned()), scale))
}

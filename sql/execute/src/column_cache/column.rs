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

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, UInt32Array};
use arrow::buffer::NullBuffer;
use arrow::compute::take;
use arrow::datatypes::DataType;
use sql_error::SqlError;
use sql_storage::integer_datum;
use sql_types::{Datum, Numeric, PgType};

use super::packed::Packed;
use crate::columns::{Decimals, conform, integer_array, integers, load_datum};

/// A dictionary is given up once it has an entry for fewer rows than these.
const ROWS_AN_ENTRY_MIN: usize = 4;

/// It is also given up if this many leading values are all different.
const SAMPLE_ROWS: usize = 1024;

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
pub(crate) struct Integers(pub Packed, pub Option<NullBuffer>);

impl Integers {
    pub(super) fn pack(values: &Int64Array) -> Self {
        match values.nulls() {
            Some(nulls) => Integers(Packed::of(values.iter()), Some(nulls.clone())),
            None => Integers(Packed::of(values.values().iter().copied().map(Some)), None),
        }
    }

    fn take(&self, places: &[u32]) -> Int64Array {
        let nulls = self.1.as_ref().map(|nulls| places.iter().map(|at| nulls.is_valid(*at as usize)).collect());
        Int64Array::new(Vec::from_iter(places.iter().copied().map(self.0.reader())).into(), nulls)
    }

    #[inline]
    pub fn get(&self, at: usize) -> Option<i64> {
        self.1.as_ref().is_none_or(|nulls| nulls.is_valid(at)).then(|| self.0.get(at))
    }
}

impl Column {
    pub fn compress(array: &ArrayRef) -> Self {
        if let Some(values) = integers(array) {
            Column::Integers(Integers::pack(&values))
        } else if let Some(Decimals { digits, scale }) = Decimals::of(array) {
            Column::Decimals(Integers::pack(&digits), scale)
        } else {
            as_dictionary(array).unwrap_or_else(|| Column::Plain(array.clone()))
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
    pub fn take(&self, places: &[u32], to: &DataType) -> Result<ArrayRef, SqlError> {
        let (values, places) = match self {
            Column::Integers(values) => return Ok(integer_array(values.take(places), to)),
            Column::Decimals(digits, scale) => {
                let values = Decimals { digits: digits.take(places), scale: *scale };
                return values.to_array(to).map_or_else(|| conform(values.to_packed(), to), Ok);
            }
            Column::Dictionary(codes, values) => {
                (values, places.iter().copied().map(codes.reader()).map(|code| code as u32).collect())
            }
            Column::Plain(values) => (values, places.to_vec()),
        };
        conform(take(values, &UInt32Array::from(places), None).map_err(SqlError::internal)?, to)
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

    /// Numbers that are equal only where its values are.
    pub fn codes(&self) -> Option<&Packed> {
        match self {
            Column::Integers(Integers(codes, None))
            | Column::Decimals(Integers(codes, None), _)
            | Column::Dictionary(codes, _) => Some(codes),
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
pub(super) fn number<'a>(values: impl ExactSizeIterator<Item = Option<&'a [u8]>>) -> Option<(Packed, Vec<u32>)> {
    let (most, mut codes, mut firsts) =
        (values.len() / ROWS_AN_ENTRY_MIN, Vec::with_capacity(values.len()), Vec::new());
    let mut known = HashMap::with_hasher(foldhash::fast::RandomState::default());
    for (value, at) in values.zip(0..) {
        codes.push(*known.entry(value).or_insert_with(|| {
            firsts.push(at);
            firsts.len() as i64 - 1
        }));
        if firsts.len() > most || (codes.len() == SAMPLE_ROWS && firsts.len() == SAMPLE_ROWS) {
            return None;
        }
    }
    Some((Packed::of(codes.iter().copied().map(Some)), firsts))
}

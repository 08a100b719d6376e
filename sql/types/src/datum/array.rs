//! The shape of an array: its dimensions, each with a lower bound of its own.
//!
//! ```text
//!   '[0:1][1:3]={{a,b,c},{d,e,f}}'      values       a b c d e f          the last subscript varies fastest
//!                                       dimensions   2 from 0 · 3 from 1
//! ```
//!
//! An empty array has no dimensions. The lengths of any other multiply to the number of its values.
//!
//! Source: PostgreSQL 15 manual, 8.15 (arrays).

use std::borrow::Cow;

use sql_error::{SqlError, checkpoint, code};

use super::Datum;
use crate::PgType;

/// How many elements an array may have, as in PostgreSQL.
const ELEMENTS_MAX: i64 = (1 << 27) - 1;

/// An array of any number of dimensions.
#[derive(Clone, Debug, PartialEq)]
pub struct ArrayValue {
    /// The type of the elements.
    pub element: PgType,
    /// The elements, NULLs included, row by row. Only an array without a [`ArrayValue::shape`] may be made longer or shorter here.
    pub values: Vec<Datum>,
    /// Empty for the usual array, which has one dimension that counts from 1: that one costs no allocation.
    shape: Vec<Dimension>,
}

/// The subscripts that an array has in one dimension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dimension {
    /// The first subscript.
    pub lower: i32,
    /// How many there are.
    pub length: i32,
}

impl Dimension {
    /// How many an array may have.
    pub const COUNT_MAX: usize = 6;

    /// The subscripts from one bound to the other, both inclusive.
    ///
    /// # Errors
    /// 54000 when they are too many.
    pub fn between(lower: i32, upper: i32) -> Result<Dimension, SqlError> {
        let length = i32::try_from(i64::from(upper) - i64::from(lower) + 1).map_err(|_| too_large())?;
        Ok(Dimension { lower, length })
    }

    /// The last subscript. REQUIRES: it has passed [`Dimension::count_elements`], as those of arrays have.
    pub const fn upper(self) -> i32 {
        self.lower + (self.length - 1)
    }

    /// Whether an array may have so many dimensions.
    ///
    /// # Errors
    /// 54000 when it may not.
    pub fn check_count(count: usize) -> Result<(), SqlError> {
        if count <= Self::COUNT_MAX {
            return Ok(());
        }
        let message = format!("number of array dimensions ({count}) exceeds the maximum allowed ({})", Self::COUNT_MAX);
        Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message))
    }

    /// How many elements an array of these dimensions has.
    ///
    /// # Errors
    /// 54000 when there can be no such array.
    pub fn count_elements(dimensions: &[Dimension]) -> Result<usize, SqlError> {
        Self::check_count(dimensions.len())?;
        let mut count = i64::from(!dimensions.is_empty());
        for Dimension { lower, length } in dimensions {
            count *= i64::from(*length);
            if *length < 0 || count > ELEMENTS_MAX {
                return Err(too_large());
            }
            if lower.checked_add(*length).is_none() {
                let message = format!("array lower bound is too large: {lower}");
                return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
            }
        }
        Ok(count as usize)
    }
}

impl std::fmt::Display for Dimension {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "[{}:{}]", self.lower, self.upper())
    }
}

fn too_large() -> SqlError {
    SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, format!("array size exceeds the maximum allowed ({ELEMENTS_MAX})"))
}

impl ArrayValue {
    /// Its dimensions, the outermost first; none if it is empty.
    pub fn dimensions(&self) -> Cow<'_, [Dimension]> {
        match self.values.len() {
            length @ 1.. if self.shape.is_empty() => Cow::Owned(vec![Dimension { lower: 1, length: length as i32 }]),
            _ => Cow::Borrowed(&self.shape),
        }
    }

    /// Its dimensions if they are more than one, or one that does not count from 1; else none.
    pub fn shape(&self) -> &[Dimension] {
        &self.shape
    }

    /// An array of the same shape, with something else for each element.
    ///
    /// # Errors
    /// The first of `convert`.
    pub fn map(
        &self,
        element: PgType,
        convert: impl FnMut(&Datum) -> Result<Datum, SqlError>,
    ) -> Result<Datum, SqlError> {
        let values = checkpoint::each(self.values.iter()).map(convert).collect::<Result<_, _>>()?;
        Ok(Datum::Array(Box::new(ArrayValue { element, values, shape: self.shape.clone() })))
    }

    /// Groups items, one for each element, as the inner dimensions group those. Gives an item for each subscript of the outermost.
    pub fn nest<T>(&self, mut items: Vec<T>, group: impl Fn(Vec<T>) -> T) -> Vec<T> {
        for dimension in self.shape.iter().skip(1).rev() {
            let (length, mut inner) = (dimension.length as usize, items.into_iter());
            items = checkpoint::each(0..inner.len() / length)
                .map(|_| group(inner.by_ref().take(length).collect()))
                .collect();
        }
        items
    }
}

impl Datum {
    /// An array of `element`s in one dimension that counts from 1.
    pub fn array(element: PgType, values: Vec<Datum>) -> Datum {
        Datum::Array(Box::new(ArrayValue { element, values, shape: Vec::new() }))
    }

    /// An `int2vector` or an `oidvector`, which count from 0.
    pub fn vector(element: PgType, values: Vec<Datum>) -> Datum {
        let shape = Vec::from_iter((!values.is_empty()).then_some(Dimension { lower: 0, length: values.len() as i32 }));
        Datum::Array(Box::new(ArrayValue { element, values, shape }))
    }

    /// An array of these dimensions, whose values are given row by row.
    ///
    /// # Errors
    /// 54000 when there can be no such array, 2202E when the values are not as many as it has.
    pub fn shaped_array(element: PgType, values: Vec<Datum>, dimensions: &[Dimension]) -> Result<Datum, SqlError> {
        if Dimension::count_elements(dimensions)? != values.len() {
            return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, "array dimensions do not match array contents"));
        }
        let is_usual = values.is_empty() || matches!(dimensions, [Dimension { lower: 1, .. }]);
        let shape = if is_usual { Vec::new() } else { dimensions.to_vec() };
        Ok(Datum::Array(Box::new(ArrayValue { element, values, shape })))
    }

    /// `ARRAY[…]` of arrays: it has one dimension more than they have. It is empty if all of them are empty or NULL.
    ///
    /// # Errors
    /// 2202E when their dimensions differ.
    pub fn nested_array(element: PgType, arrays: Vec<Datum>) -> Result<Datum, SqlError> {
        let inner = arrays.first().map(Datum::dimensions).unwrap_or_default();
        if arrays.iter().any(|array| array.dimensions() != inner) {
            let message = "multidimensional arrays must have array expressions with matching dimensions";
            return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, message));
        }
        if inner.is_empty() {
            return Ok(Datum::array(element, Vec::new()));
        }
        let dimensions = [&[Dimension { lower: 1, length: arrays.len() as i32 }], &*inner].concat();
        Datum::shaped_array(element, arrays.into_iter().flat_map(Datum::into_elements).collect(), &dimensions)
    }

    /// Adds an array to this one as the last of its outermost dimension, as `array_agg` of arrays does. REQUIRES: this array began empty.
    ///
    /// # Errors
    /// 22004 for NULL, 2202E for an empty array or one of other dimensions than those before it.
    pub fn accumulate(&mut self, next: Datum) -> Result<(), SqlError> {
        let (Datum::Array(all), Datum::Array(next)) = (self, next) else {
            return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "cannot accumulate null arrays"));
        };
        let refuse = |message| Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, message));
        let length = match all.shape.split_first() {
            None if next.values.is_empty() => return refuse("cannot accumulate empty arrays"),
            None => 1,
            Some((outermost, inner)) if *inner == *next.dimensions() => outermost.length + 1,
            Some(_) => return refuse("cannot accumulate arrays of different dimensionality"),
        };
        let shape = [&[Dimension { lower: 1, length }], &*next.dimensions()].concat();
        Dimension::count_elements(&shape)?;
        all.shape = shape;
        all.values.extend(next.values);
        Ok(())
    }

    /// The elements of an array, row by row; none of anything else.
    pub fn elements(&self) -> &[Datum] {
        if let Datum::Array(array) = self { &array.values } else { &[] }
    }

    /// As [`Datum::elements`], to keep.
    pub fn into_elements(self) -> Vec<Datum> {
        if let Datum::Array(array) = self { array.values } else { Vec::new() }
    }

    /// The dimensions of an array; none of anything else.
    pub fn dimensions(&self) -> Cow<'_, [Dimension]> {
        if let Datum::Array(array) = self { array.dimensions() } else { Cow::Borrowed(&[]) }
    }
}

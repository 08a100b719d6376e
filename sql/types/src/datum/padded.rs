//! Values of `character(n)` and `bpchar`.
//!
//! Trailing blanks are part of such a value, but comparisons, keys and casts to other string types ignore them. A value
//! that ends in a blank is a [`Datum::Padded`]. Any other behaves exactly like text, and is a [`Datum::Text`].

use sql_error::checkpoint;

use super::Datum;

impl Datum {
    /// A `bpchar` value, padded to the length in `typmod` if there is one.
    pub fn bpchar(mut text: String, typmod: i32) -> Datum {
        let blanks = padding(&text, typmod);
        checkpoint::allocate(blanks);
        match blanks {
            0..256 => text.extend(std::iter::repeat_n(' ', blanks)),
            _ => text.push_str(&" ".repeat(blanks)),
        }
        if text.ends_with(' ') { Datum::Padded(text) } else { Datum::Text(text) }
    }

    /// Pads a `bpchar`, or each element of an array of them, to the length in `typmod`.
    pub fn pad(&mut self, typmod: i32) {
        match self {
            Datum::Text(text) | Datum::Padded(text) => *self = Datum::bpchar(std::mem::take(text), typmod),
            Datum::Array(array) => array.values.iter_mut().for_each(|element| element.pad(typmod)),
            _ => {}
        }
    }

    /// Removes the trailing blanks of a `bpchar`, or of each element of an array of them.
    pub fn unpad(&mut self) {
        match self {
            Datum::Padded(text) => *self = text.trim_end_matches(' ').into(),
            Datum::Array(array) => array.values.iter_mut().for_each(Datum::unpad),
            _ => {}
        }
    }
}

/// The number of blanks that a string lacks to have the length of a `character(n)` with this modifier.
pub fn padding(value: &str, typmod: i32) -> usize {
    if typmod > 4 { (typmod as usize - 4).saturating_sub(value.chars().count()) } else { 0 }
}

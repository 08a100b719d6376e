//! jsonb in a binary form that is read in place.
//!
//! ```text
//!   null, false, true   tag
//!   string              tag · UTF-8
//!   number              tag · the digits, as numeric prints them
//!   array               tag · depth · element … · end offset of each · number of offsets
//!   object              tag · depth · key · value … · end offset of each · number of offsets
//! ```
//!
//! A value's length is known from its container, and every part is a complete value: finding an element takes constant
//! time, finding a key is a binary search, and either is extracted by copying a slice. The offsets come last so that a
//! document is built in one pass. They are little-endian, and 1, 2 or 4 bytes wide as the tag's high four bits say.
//!
//! Invariants: keys are unique strings, ordered by length and then by bytes. Values that print alike have equal bytes.
//! Reading never panics, whatever the bytes; stored values carry a checksum, so that damage is an error.
//!
//! Source: PostgreSQL 15 manual, 8.14.

mod builder;
mod compare;
mod format;
mod parse;
mod stored;

use std::cmp::Ordering;

use sql_error::checkpoint;

use crate::Numeric;
pub use builder::JsonbBuilder;
pub use stored::JsonbForm;

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const STRING: u8 = 3;
const NUMBER: u8 = 4;
const ARRAY: u8 = 5;
const OBJECT: u8 = 6;
/// The tag and the depth of a container.
const HEADER_BYTES: usize = 2;

/// A jsonb value. `==` compares representations, so `1.0` and `1` differ.
#[derive(Clone, PartialEq, Eq)]
pub struct Jsonb(Vec<u8>);

/// A borrowed jsonb value, or a part of one.
#[derive(Clone, Copy)]
pub struct JsonbRef<'a>(&'a [u8]);

/// The kinds of values, in jsonb's sort order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "named as in JSON")]
pub enum JsonKind {
    Null,
    String,
    Number,
    Bool,
    Array,
    Object,
}

impl JsonKind {
    /// Its name in `jsonb_typeof`.
    pub fn name(self) -> &'static str {
        ["null", "string", "number", "boolean", "array", "object"][self as usize]
    }
}

impl Jsonb {
    /// A string.
    pub fn string(text: &str) -> Jsonb {
        Jsonb([&[STRING], text.as_bytes()].concat())
    }

    /// A number. NaN and the infinities become strings, because JSON has no such numbers.
    pub fn number(number: &Numeric) -> Jsonb {
        Jsonb([&[if number.is_finite() { NUMBER } else { STRING }], number.to_string().as_bytes()].concat())
    }

    /// The whole value, for reading.
    #[inline]
    pub fn root(&self) -> JsonbRef<'_> {
        JsonbRef(&self.0)
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.0.len()
    }
}

impl From<JsonbRef<'_>> for Jsonb {
    fn from(part: JsonbRef<'_>) -> Jsonb {
        checkpoint::allocate(part.0.len());
        Jsonb(part.0.to_vec())
    }
}

impl<'a> JsonbRef<'a> {
    /// JSON's `null`.
    pub const NULL: JsonbRef<'static> = JsonbRef(&[NULL]);

    /// `true` or `false`.
    pub fn boolean(value: bool) -> Self {
        JsonbRef(if value { &[TRUE] } else { &[FALSE] })
    }

    /// Its kind.
    #[inline]
    pub fn kind(self) -> JsonKind {
        match self.0.first().map_or(NULL, |tag| tag & 0xf) {
            FALSE | TRUE => JsonKind::Bool,
            STRING => JsonKind::String,
            NUMBER => JsonKind::Number,
            ARRAY => JsonKind::Array,
            OBJECT => JsonKind::Object,
            _ => JsonKind::Null,
        }
    }

    /// Whether it is neither an array nor an object.
    pub fn is_scalar(self) -> bool {
        self.kind() < JsonKind::Array
    }

    /// The number of nested containers, up to 255; zero for a scalar.
    pub fn depth(self) -> u8 {
        self.0.get(1).filter(|_| !self.is_scalar()).map_or(0, |depth| *depth)
    }

    /// The value of a boolean.
    pub fn as_bool(self) -> Option<bool> {
        (self.kind() == JsonKind::Bool).then(|| self.0 == [TRUE])
    }

    /// The value of a string.
    pub fn as_str(self) -> Option<&'a str> {
        (self.kind() == JsonKind::String).then(|| self.text())
    }

    /// The value of a number.
    pub fn as_number(self) -> Option<Numeric> {
        let digits = (self.kind() == JsonKind::Number).then(|| self.text())?;
        digits.parse::<i64>().map(Numeric::from).or_else(|_| digits.parse()).ok()
    }

    /// The number of elements or members; zero for a scalar.
    pub fn count(self) -> usize {
        self.parts(JsonKind::Array).count + self.parts(JsonKind::Object).count / 2
    }

    /// An element of an array. Negative indexes count from the end.
    pub fn element(self, index: i64) -> Option<JsonbRef<'a>> {
        let parts = self.parts(JsonKind::Array);
        let index = usize::try_from(if index < 0 { parts.count as i64 + index } else { index }).ok()?;
        (index < parts.count).then(|| parts.get(index))
    }

    /// The elements of an array; none for other kinds.
    pub fn elements(self) -> impl Iterator<Item = JsonbRef<'a>> {
        self.parts(JsonKind::Array).iter()
    }

    /// The value of an object's member.
    pub fn member(self, key: &str) -> Option<JsonbRef<'a>> {
        checkpoint::work(key.len());
        let parts = self.parts(JsonKind::Object);
        let (mut low, mut high) = (0, parts.count / 2);
        while low < high {
            let middle = low.midpoint(high);
            match key_order(parts.get(2 * middle).payload(), key.as_bytes()) {
                Ordering::Less => low = middle + 1,
                Ordering::Greater => high = middle,
                Ordering::Equal => return Some(parts.get(2 * middle + 1)),
            }
        }
        None
    }

    /// The members of an object in key order; none for other kinds.
    pub fn members(self) -> impl Iterator<Item = (&'a str, JsonbRef<'a>)> {
        let parts = self.parts(JsonKind::Object);
        checkpoint::each(0..parts.count / 2).map(move |at| (parts.get(2 * at).text(), parts.get(2 * at + 1)))
    }

    fn payload(self) -> &'a [u8] {
        self.0.get(1..).unwrap_or_default()
    }

    fn text(self) -> &'a str {
        checkpoint::work(self.0.len());
        std::str::from_utf8(self.payload()).unwrap_or_default()
    }

    /// Empty unless the value is a container of this kind.
    #[inline]
    fn parts(self, kind: JsonKind) -> Parts<'a> {
        if self.kind() == kind { Parts::of(self.0).unwrap_or_default() } else { Parts::default() }
    }
}

/// The elements of an array, or the keys and values of an object in turn.
#[derive(Clone, Copy, Default)]
struct Parts<'a> {
    values: &'a [u8],
    ends: &'a [u8],
    width: usize,
    count: usize,
}

impl<'a> Parts<'a> {
    fn of(container: &'a [u8]) -> Option<Self> {
        let width = usize::from(container.first()? >> 4);
        let body = container.get(HEADER_BYTES..)?;
        let (body, count) = body.split_at(body.len().checked_sub(width)?);
        let count = read_offset(count);
        let (values, ends) = body.split_at(body.len().checked_sub(count.checked_mul(width)?)?);
        Some(Parts { values, ends, width, count })
    }

    /// REQUIRES: `index < count`.
    #[inline]
    fn get(self, index: usize) -> JsonbRef<'a> {
        let end = |index: usize| read_offset(&self.ends[index * self.width..][..self.width]);
        JsonbRef(self.values.get(index.checked_sub(1).map_or(0, end)..end(index)).unwrap_or_default())
    }

    fn iter(self) -> impl Iterator<Item = JsonbRef<'a>> {
        checkpoint::each(0..self.count).map(move |index| self.get(index))
    }
}

#[inline]
fn read_offset(bytes: &[u8]) -> usize {
    match *bytes {
        [only] => only.into(),
        [a, b] => u16::from_le_bytes([a, b]).into(),
        [a, b, c, d] => u32::from_le_bytes([a, b, c, d]) as usize,
        _ => 0,
    }
}

fn key_order(left: &[u8], right: &[u8]) -> Ordering {
    left.len().cmp(&right.len()).then_with(|| left.cmp(right))
}

impl JsonbRef<'_> {
    /// The position of its bytes within a document, if it is a part of that one.
    pub fn offset_in(self, document: JsonbRef<'_>) -> Option<usize> {
        let offset = self.0.as_ptr().addr().checked_sub(document.0.as_ptr().addr())?;
        // A container's first part follows its header, so no two objects have the same offset.
        (offset < document.0.len()).then_some(offset)
    }
}

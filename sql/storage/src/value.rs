//! The value of a row: its columns by ID.
//!
//! | kind | payload |
//! |---|---|
//! | 0 | none: NULL |
//! | 1 | zigzag varint: integers, dates, times, OIDs |
//! | 2 | 8 bytes, little-endian: float8 |
//! | 3 | 4 bytes, little-endian: float4 |
//! | 4 | varint length, bytes: text, bytea, numeric, interval, json, arrays, ranges, enums, composites; inet, cidr, bit strings and the special types in their binary form |
//! | 5, 6 | none: false, true |
//! | 7 | 16 bytes: uuid |
//!
//! An array's bytes are the number of its elements, then those. If it is not of one dimension that counts from 1, the lower bound and
//! the length of each dimension follow. Those of a range or a multirange are its bounds in order, each as a column whose ID is 1 if the
//! bound is inclusive; one that is infinite is NULL.
//!
//! A `character(n)` is stored without its padding, which decoding restores. A `bpchar` without a length keeps its blanks.

mod decimal;
pub mod out_of_line;
mod raw;
mod user;

pub use decimal::Decimal;
pub use raw::RawValue;

use std::sync::Arc;

use sql_error::SqlError;
use sql_types::numeric::BigInt;
use sql_types::{
    ArrayValue, Collation, Cut, Datum, Dimension, Domain, EnumValue, Field, Interval, Jsonb, JsonbForm, Network,
    Numeric, PgType, Span, Special, Type, UserKind, UserTypes, bits,
};

use decimal::{SCALE_OFFSET, small_integer};

const NULL: u64 = 0;
const VARINT: u64 = 1;
const EIGHT: u64 = 2;
const FOUR: u64 = 3;
const BYTES: u64 = 4;
const FALSE: u64 = 5;
const TRUE: u64 = 6;
const SIXTEEN: u64 = 7;

/// The room of a longer string is given back with its row.
const REUSED_BYTES_MAX: usize = 4 << 10;

/// A column as a codec stores it.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredColumn {
    /// Never reused within a table.
    pub id: u32,
    /// What its values are.
    pub ty: PgType,
    /// The type modifier; -1 for none.
    pub typmod: i32,
    /// Stands in for rows written before the column was added.
    pub missing: Datum,
}

/// Encodes and decodes rows of these columns; also of fewer columns than a row has: the others are skipped.
#[derive(Clone, Debug)]
pub struct RowCodec {
    /// In ascending order of ID, each with its place in the row.
    columns: Vec<(StoredColumn, usize)>,
    width: usize,
    user_types: Arc<UserTypes>,
}

impl RowCodec {
    /// A codec for rows whose datums are in the order of `columns`.
    pub fn new(columns: impl IntoIterator<Item = StoredColumn>) -> RowCodec {
        let mut columns: Vec<(StoredColumn, usize)> =
            columns.into_iter().enumerate().map(|(place, column)| (column, place)).collect();
        columns.sort_by_key(|(column, _)| column.id);
        RowCodec { width: columns.len(), columns, user_types: Arc::default() }
    }

    /// The same, for columns that may be of these enums and composite types.
    pub fn with_types(self, user_types: Arc<UserTypes>) -> RowCodec {
        RowCodec { user_types, ..self }
    }

    /// Columns in a row.
    pub fn width(&self) -> usize {
        self.width
    }

    /// Its columns in ascending order of ID, each with its place in a row.
    pub fn columns(&self) -> impl Iterator<Item = &(StoredColumn, usize)> {
        self.columns.iter()
    }

    /// Whether it decodes the column with this ID.
    pub fn has_column(&self, id: u32) -> bool {
        self.columns.binary_search_by_key(&id, |(column, _)| column.id).is_ok()
    }

    /// The bytes of a row, as every release can read them.
    pub fn encode(&self, row: &[Datum]) -> Vec<u8> {
        self.encode_as(row, JsonbForm::Text)
    }

    /// The bytes of a row, with its jsonb values in this form.
    pub fn encode_as(&self, row: &[Datum], form: JsonbForm) -> Vec<u8> {
        let mut out = Vec::with_capacity(8 + row.len() * 6);
        let mut previous = 0;
        for (column, place) in &self.columns {
            let header = u64::from(column.id - previous) << 3;
            previous = column.id;
            user::put_stored(&mut out, header, &row[*place], column.ty, column.typmod, &self.user_types, form);
        }
        out
    }

    /// The row of these bytes; XX001 when they are none.
    pub fn decode(&self, bytes: &[u8]) -> Result<Vec<Datum>, SqlError> {
        let mut row = vec![Datum::Null; self.width];
        self.decode_into(bytes, &mut row)?;
        Ok(row)
    }

    /// The same, but it decodes only the columns at such places.
    pub fn only(&self, is_wanted: impl Fn(usize) -> bool) -> RowCodec {
        RowCodec {
            columns: self.columns.iter().filter(|(_, place)| is_wanted(*place)).cloned().collect(),
            width: self.width,
            user_types: self.user_types.clone(),
        }
    }

    /// Decodes into the places that its columns have in a row. A string that is there already lends its room to the new one.
    pub fn decode_into(&self, bytes: &[u8], row: &mut [Datum]) -> Result<(), SqlError> {
        self.decode_some(bytes, |_| true, row)
    }

    /// The same for the columns at such places. For many rows, [`RowCodec::only`] is quicker.
    #[inline]
    pub fn decode_some(
        &self,
        bytes: &[u8],
        is_wanted: impl Fn(usize) -> bool,
        row: &mut [Datum],
    ) -> Result<(), SqlError> {
        find(self.columns().filter(|(_, place)| is_wanted(*place)), bytes, |column, place, kind, input| {
            match (kind, &mut row[place]) {
                (Some(VARINT), slot) => *slot = integer_datum(unzigzag(take_varint(input)?), column.ty)?,
                (Some(BYTES), slot) if column.ty == PgType::Bpchar => {
                    let mut text = match std::mem::take(slot) {
                        Datum::Text(text) | Datum::Padded(text) if text.capacity() <= REUSED_BYTES_MAX => text,
                        _ => String::with_capacity(column.typmod.max(0) as usize),
                    };
                    take_text(input)?.clone_into(&mut text);
                    *slot = Datum::bpchar(text, column.typmod);
                }
                (Some(BYTES), Datum::Text(text)) if column.ty.is_string() && text.capacity() <= REUSED_BYTES_MAX => {
                    take_text(input)?.clone_into(text);
                }
                (Some(kind), slot) => {
                    *slot = user::take_stored(input, kind, column.ty, column.typmod, &self.user_types)?
                }
                (None, slot) => slot.clone_from(&column.missing),
            }
            Ok(())
        })
    }

    /// Gives each of its columns, with its place in a row, decoded no further than a column of Arrow's needs.
    pub fn read(
        &self,
        bytes: &[u8],
        mut give: impl FnMut(usize, StoredValue<'_>) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        find(self.columns(), bytes, |column, place, kind, input| {
            let value = match kind {
                Some(VARINT) => StoredValue::Integer(unzigzag(take_varint(input)?)),
                Some(BYTES) if column.ty == PgType::Bpchar => match take_text(input)? {
                    text if sql_types::padding(text, column.typmod) == 0 => StoredValue::Text(text),
                    text => StoredValue::Decoded(Datum::bpchar(text.to_owned(), column.typmod)),
                },
                Some(BYTES) if column.ty.is_string() => StoredValue::Text(take_text(input)?),
                Some(kind @ (EIGHT | FOUR | SIXTEEN | BYTES))
                    if column.ty.user_oid().is_none() && !column.ty.is_blank_padded() =>
                {
                    let rest = *input;
                    skip(input, kind)?;
                    let payload = &rest[..rest.len() - input.len()];
                    StoredValue::Encoded(Encoded { header: column.ty.code() << 3 | kind, payload })
                }
                Some(kind) => {
                    StoredValue::Decoded(user::take_stored(input, kind, column.ty, column.typmod, &self.user_types)?)
                }
                None => StoredValue::Decoded(column.missing.clone()),
            };
            give(place, value)
        })
    }
}

/// Has `take` take the payload of each of these columns off the input. The kind is `None` where the row lacks the column.
#[inline]
fn find<'c>(
    columns: impl Iterator<Item = &'c (StoredColumn, usize)>,
    row: &[u8],
    mut take: impl FnMut(&StoredColumn, usize, Option<u64>, &mut &[u8]) -> Result<(), SqlError>,
) -> Result<(), SqlError> {
    let mut input = row;
    // The column that the input has come to, and its kind while its payload is not taken.
    let (mut id, mut pending) = (0_u64, None);
    for (column, place) in columns {
        while pending.is_none() || id < u64::from(column.id) {
            pending.take().map_or(Ok(()), |kind| skip(&mut input, kind))?;
            if input.is_empty() {
                break;
            }
            let header = take_varint(&mut input)?;
            (id, pending) = (id.saturating_add(header >> 3), Some(header & 7));
        }
        let kind = pending.take_if(|_| id == u64::from(column.id));
        if kind.is_none() && out_of_line::has_references(row) {
            out_of_line::check_not_missing(row, column.id)?;
        }
        take(column, *place, kind, &mut input)?;
    }
    Ok(())
}

/// A column of a stored row, as [`RowCodec::read`] gives it.
#[derive(Debug)]
pub enum StoredValue<'a> {
    /// Of a type that is held as an integer: see [`integer_datum`].
    Integer(i64),
    /// Of a type of strings.
    Text(&'a str),
    /// Of another built-in type.
    Encoded(Encoded<'a>),
    /// NULL, a boolean, a padded string, a value of a user's type, or the default of a column that is younger than the row.
    Decoded(Datum),
}

/// A value as it is stored, with its type.
#[derive(Debug)]
pub struct Encoded<'a> {
    header: u64,
    payload: &'a [u8],
}

impl Encoded<'_> {
    /// Appends it so that [`unpack`] gives the value.
    pub fn pack(&self, out: &mut Vec<u8>) {
        put_varint(out, self.header);
        out.extend_from_slice(self.payload);
    }
}

/// Appends a value with its type, for as long as a statement keeps it.
pub fn pack(out: &mut Vec<u8>, datum: &Datum) {
    pack_as(out, datum, JsonbForm::Binary);
}

/// Like [`pack`], for values that a node of cluster version 4 may read.
pub fn pack_portable(out: &mut Vec<u8>, datum: &Datum) {
    pack_as(out, datum, JsonbForm::Text);
}

fn pack_as(out: &mut Vec<u8>, datum: &Datum, form: JsonbForm) {
    put_datum(out, datum.natural_type().map_or(0, PgType::code) << 3, datum, form);
}

/// Takes what [`pack`] has put.
pub fn unpack(input: &mut &[u8]) -> Result<Datum, SqlError> {
    let mut value = Datum::Null;
    unpack_into(input, &mut value).map(|()| value)
}

/// The same, into a place. A string that is there already lends its room to the new one.
pub fn unpack_into(input: &mut &[u8], slot: &mut Datum) -> Result<(), SqlError> {
    let header = take_varint(input)?;
    match slot {
        Datum::Text(text) if header == PgType::Text.code() << 3 | BYTES && text.capacity() <= REUSED_BYTES_MAX => {
            take_text(input)?.clone_into(text);
        }
        _ => *slot = take_datum(input, header & 7, PgType::from_code(header >> 3).unwrap_or(PgType::Unknown))?,
    }
    Ok(())
}

/// The stored bytes of a packed value of a type that is held as bytes, without copying them; `None` for other types.
pub fn packed_bytes(mut packed: &[u8], ty: PgType) -> Option<&[u8]> {
    take_varint(&mut packed).ok().filter(|header| *header == ty.code() << 3 | BYTES)?;
    let length = take_varint(&mut packed).ok()?;
    packed.get(..length.try_into().ok()?)
}

fn record_from(mut input: &[u8]) -> Result<Datum, SqlError> {
    let (mut fields, mut values) = (Vec::new(), Vec::new());
    while !input.is_empty() {
        let (ty, length) = (take_type(&mut input)?, take_varint(&mut input)? as usize);
        fields.push(Field { name: String::from_utf8_lossy(take(&mut input, length)?).into_owned(), ty });
        values.push(unpack(&mut input)?);
    }
    Datum::record(fields.into(), values)
}

fn put_type(out: &mut Vec<u8>, ty: &Type) {
    put_varint(out, ty.base.code());
    // The collation changes only the high half, which nodes before cluster version 6 ignore.
    let collation = i64::from(ty.collation.oid() ^ Collation::Default.oid()) << 32;
    put_varint(out, zigzag(i64::from(ty.typmod) ^ collation));
    put_varint(out, ty.domain.map_or(0, |domain| domain.oid.into()));
    ty.domain.into_iter().for_each(|domain| put_varint(out, domain.base.code()));
}

fn take_type(input: &mut &[u8]) -> Result<Type, SqlError> {
    let take_base = |input: &mut &[u8]| PgType::from_code(take_varint(input)?).ok_or_else(corrupt);
    let base = take_base(input)?;
    let modifiers = unzigzag(take_varint(input)?);
    let typmod = modifiers as i32;
    let collation = match ((modifiers ^ i64::from(typmod)) >> 32) as u32 ^ Collation::Default.oid() {
        0 => Collation::Indeterminate,
        oid => Collation::from_oid(oid),
    };

    let ty = Type { collation, ..Type::new(base, typmod) };
    Ok(match take_varint(input)? as u32 {
        0 => ty,
        oid => Type { domain: Some(Domain { oid, base: take_base(input)? }), ..ty },
    })
}

#[cold]
fn corrupt() -> SqlError {
    SqlError::new("XX001", "a stored row does not decode")
}

#[inline]
fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[inline]
fn take_varint(input: &mut &[u8]) -> Result<u64, SqlError> {
    let mut value = 0u64;
    for (index, byte) in input.iter().enumerate().take(10) {
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            *input = &input[index + 1..];
            return Ok(value);
        }
    }
    Err(corrupt())
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

fn take<'a>(input: &mut &'a [u8], count: usize) -> Result<&'a [u8], SqlError> {
    let (head, rest) = input.split_at_checked(count).ok_or_else(corrupt)?;
    *input = rest;
    Ok(head)
}

fn take_text<'a>(input: &mut &'a [u8]) -> Result<&'a str, SqlError> {
    let length = usize::try_from(take_varint(input)?).map_err(|_| corrupt())?;
    std::str::from_utf8(take(input, length)?).map_err(|_| corrupt())
}

fn put_datum(out: &mut Vec<u8>, header: u64, datum: &Datum, form: JsonbForm) {
    let integer = |out: &mut Vec<u8>, value: i64| {
        put_varint(out, header | VARINT);
        put_varint(out, zigzag(value));
    };
    let bytes = |out: &mut Vec<u8>, value: &[u8]| {
        put_varint(out, header | BYTES);
        put_varint(out, value.len() as u64);
        out.extend_from_slice(value);
    };
    match datum {
        Datum::Null => put_varint(out, header | NULL),
        Datum::Bool(value) => put_varint(out, header | if *value { TRUE } else { FALSE }),
        Datum::Int2(value) => integer(out, i64::from(*value)),
        Datum::Int4(value) | Datum::Date(value) => integer(out, i64::from(*value)),
        Datum::Int8(value) | Datum::Time(value) | Datum::Timestamp(value) | Datum::TimestampTz(value) => {
            integer(out, *value);
        }
        Datum::Oid(value) => integer(out, i64::from(*value)),
        Datum::Float4(value) => {
            put_varint(out, header | FOUR);
            out.extend_from_slice(&value.to_le_bytes());
        }
        Datum::Float8(value) => {
            put_varint(out, header | EIGHT);
            out.extend_from_slice(&value.to_le_bytes());
        }
        Datum::Text(value) | Datum::Padded(value) | Datum::Json(value) => bytes(out, value.as_bytes()),
        Datum::Jsonb(value) => bytes(out, &value.to_stored(form)),
        Datum::Bytea(value) => bytes(out, value),
        Datum::Uuid(value) => {
            put_varint(out, header | SIXTEEN);
            out.extend_from_slice(value);
        }
        Datum::Network(value) => bytes(out, &value.to_bytes()),
        Datum::Bits(value) => bytes(out, &bits::to_bytes(value)),
        Datum::Special(value) => bytes(out, &value.to_bytes()),
        Datum::Numeric(value) => bytes(out, &numeric_bytes(value)),
        Datum::Interval(value) => {
            let mut inner = Vec::with_capacity(12);
            for field in [i64::from(value.months), i64::from(value.days), value.micros] {
                put_varint(&mut inner, zigzag(field));
            }
            bytes(out, &inner);
        }
        // A label has no NUL in it.
        Datum::Enum(value) => bytes(out, &[value.label.as_bytes(), &[0], &value.key].concat()),
        Datum::Record(record) => {
            let mut inner = Vec::new();
            for (Field { name, ty }, value) in record.fields.iter().zip(&record.values) {
                put_type(&mut inner, ty);
                put_varint(&mut inner, name.len() as u64);
                inner.extend_from_slice(name.as_bytes());
                pack_as(&mut inner, value, form);
            }
            bytes(out, &inner);
        }
        Datum::Array(array) => bytes(out, &array_bytes(array, form)),
        Datum::Range(range) => bytes(out, &range_bytes(&range.spans)),
    }
}

fn array_bytes(array: &ArrayValue, form: JsonbForm) -> Vec<u8> {
    let mut out = Vec::with_capacity(2 + array.values.len() * 4);
    put_varint(&mut out, array.values.len() as u64);
    array.values.iter().for_each(|value| put_datum(&mut out, 0, value, form));
    for number in array.shape().iter().flat_map(|dimension| [dimension.lower, dimension.length]) {
        put_varint(&mut out, zigzag(number.into()));
    }
    out
}

fn range_bytes(spans: &[Span]) -> Vec<u8> {
    let mut out = Vec::new();
    for span in spans {
        for (cut, is_inclusive) in [(&span.lower, span.includes_lower()), (&span.upper, span.includes_upper())] {
            put_datum(&mut out, u64::from(is_inclusive) << 3, cut.value().unwrap_or(&Datum::Null), JsonbForm::Text);
        }
    }
    out
}

fn range_from(mut input: &[u8], ty: PgType, subtype: PgType) -> Result<Datum, SqlError> {
    let mut spans = Vec::new();
    while !input.is_empty() {
        let mut bound = |cut: fn(Datum, bool) -> Cut| {
            let header = take_varint(&mut input)?;
            take_datum(&mut input, header & 7, subtype).map(|value| cut(value, header >> 3 == 1))
        };
        spans.push(Span { lower: bound(Cut::lower)?, upper: bound(Cut::upper)? });
    }
    Ok(Datum::range(ty, spans))
}

/// `scale + 3` as a varint, then two's complement digits; 0, 1 and 2 are NaN and the infinities.
fn numeric_bytes(value: &Numeric) -> Vec<u8> {
    match value {
        Numeric::Finite { unscaled, scale } => {
            let mut out = Vec::with_capacity(12);
            put_varint(&mut out, u64::from(*scale) + SCALE_OFFSET);
            out.extend_from_slice(&unscaled.to_signed_bytes_le());
            out
        }
        Numeric::NaN => vec![0],
        Numeric::Infinity => vec![1],
        Numeric::NegativeInfinity => vec![2],
    }
}

fn numeric_from(bytes: &[u8]) -> Result<Numeric, SqlError> {
    let mut input = bytes;
    Ok(match take_varint(&mut input)? {
        0 => Numeric::NaN,
        1 => Numeric::Infinity,
        2 => Numeric::NegativeInfinity,
        scale => {
            let unscaled = small_integer(input).map_or_else(|| BigInt::from_signed_bytes_le(input), BigInt::from);
            Numeric::new(unscaled, (scale - SCALE_OFFSET) as u32)
        }
    })
}

#[inline]
fn skip(input: &mut &[u8], kind: u64) -> Result<(), SqlError> {
    match kind {
        NULL | FALSE | TRUE => {}
        VARINT => drop(take_varint(input)?),
        EIGHT => drop(take(input, 8)?),
        FOUR => drop(take(input, 4)?),
        SIXTEEN => drop(take(input, 16)?),
        _ => {
            let length = take_varint(input)?;
            take(input, usize::try_from(length).map_err(|_| corrupt())?)?;
        }
    }
    Ok(())
}

fn take_datum(input: &mut &[u8], kind: u64, ty: PgType) -> Result<Datum, SqlError> {
    match kind {
        NULL => Ok(Datum::Null),
        FALSE => Ok(Datum::Bool(false)),
        TRUE => Ok(Datum::Bool(true)),
        VARINT => integer_datum(unzigzag(take_varint(input)?), ty),
        EIGHT => Ok(Datum::Float8(f64::from_le_bytes(take(input, 8)?.try_into().expect("eight bytes were taken")))),
        FOUR => Ok(Datum::Float4(f32::from_le_bytes(take(input, 4)?.try_into().expect("four bytes were taken")))),
        SIXTEEN => Ok(Datum::Uuid(take(input, 16)?.try_into().expect("sixteen bytes were taken"))),
        _ => {
            let length = usize::try_from(take_varint(input)?).map_err(|_| corrupt())?;
            bytes_datum(take(input, length)?, ty)
        }
    }
}

/// The value of a type that is held as an integer.
#[inline]
pub fn integer_datum(value: i64, ty: PgType) -> Result<Datum, SqlError> {
    Ok(match ty {
        PgType::Int4 => Datum::Int4(value as i32),
        PgType::Int8 => Datum::Int8(value),
        PgType::Int2 => Datum::Int2(value as i16),
        PgType::Date => Datum::Date(value as i32),
        PgType::Time => Datum::Time(value),
        PgType::Timestamp => Datum::Timestamp(value),
        PgType::TimestampTz => Datum::TimestampTz(value),
        ty if ty.is_oid() => Datum::Oid(value as u32),
        _ => return Err(corrupt()),
    })
}

fn bytes_datum(bytes: &[u8], ty: PgType) -> Result<Datum, SqlError> {
    let text = || std::str::from_utf8(bytes).map(str::to_owned).map_err(|_| corrupt());
    Ok(match ty {
        PgType::Bpchar => Datum::bpchar(text()?, -1),
        ty if ty.is_string() => Datum::Text(text()?),
        PgType::Numeric => Datum::Numeric(numeric_from(bytes)?),
        PgType::Void => Datum::Text(text()?),
        ty if ty.is_row() => record_from(bytes)?,
        PgType::User(UserKind::Enum, type_oid) => {
            let end = bytes.iter().position(|byte| *byte == 0).ok_or_else(corrupt)?;
            let label = String::from_utf8_lossy(&bytes[..end]).into_owned();
            Datum::Enum(Arc::new(EnumValue { type_oid, key: bytes[end + 1..].to_vec(), label }))
        }
        PgType::Bytea => Datum::Bytea(bytes.to_vec()),
        PgType::Inet | PgType::Cidr => Datum::Network(Network::from_bytes(bytes, ty).map_err(|_| corrupt())?),
        PgType::Bit | PgType::Varbit => Datum::Bits(bits::from_bytes(bytes).map_err(|_| corrupt())?),
        ty if ty.is_special() => Special::from_bytes(bytes, ty).map_err(|_| corrupt())?.into(),
        PgType::Json => Datum::Json(text()?),
        PgType::Jsonb => Datum::Jsonb(Jsonb::from_stored(bytes).ok_or_else(corrupt)?),
        PgType::Interval => {
            let mut input = bytes;
            let mut field = || Ok::<i64, SqlError>(unzigzag(take_varint(&mut input)?));
            Datum::Interval(Interval { months: field()? as i32, days: field()? as i32, micros: field()? })
        }
        ty if let Some(subtype) = ty.subtype() => range_from(bytes, ty, subtype)?,
        ty => array_from(bytes, ty)?,
    })
}

fn array_from(mut input: &[u8], ty: PgType) -> Result<Datum, SqlError> {
    let element = ty.element().ok_or_else(corrupt)?;
    let count = take_varint(&mut input)? as usize;
    let (mut values, mut shape) = (Vec::with_capacity(count.min(input.len())), Vec::new());
    for _ in 0..count {
        let kind = take_varint(&mut input)? & 7;
        values.push(take_datum(&mut input, kind, element)?);
    }
    while !input.is_empty() {
        let mut number = || take_varint(&mut input).map(|number| unzigzag(number) as i32);
        shape.push(Dimension { lower: number()?, length: number()? });
    }
    match shape[..] {
        _ if ty.is_vector() => Ok(Datum::vector(element, values)),
        [] => Ok(Datum::array(element, values)),
        _ => Datum::shaped_array(element, values, &shape).map_err(|_| corrupt()),
    }
}

//! Decodes stored rows into compressed columns.
//!
//! One pass over the rows gathers integers, short numerics and strings without making values of them. A second pass handles the
//! columns of other types, and those in which the first met something unusual, such as NaN or a row older than the column.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, NullBufferBuilder, StringArray};
use arrow::buffer::OffsetBuffer;
use sql_error::SqlError;
use sql_plan::arrow_type::data_type;
use sql_storage::{Decimal, RawValue, RowCodec, StoredColumn};
use sql_types::{PgType, padding};
use txn::KeyValue;

use super::column::{Column, Integers, number};
use crate::columns::{BatchBuilder, is_integral};

/// Whether a column costs little to decode and to cache, compared with reading its rows again.
pub(crate) fn is_cheap(column: &StoredColumn) -> bool {
    const CODE_TYPMODS: std::ops::Range<i32> = 0..32;
    match column.ty {
        PgType::Numeric => column.typmod >= 0,
        PgType::Bpchar => CODE_TYPMODS.contains(&column.typmod),
        ty => is_integral(&data_type(&ty.into())),
    }
}

/// The given columns of some rows.
pub(crate) fn decode(columns: &[StoredColumn], rows: &[KeyValue]) -> Result<Vec<Arc<Column>>, SqlError> {
    let mut gathered = Vec::from_iter(columns.iter().map(|column| Gathered::new(column.ty, rows.len())));
    let codec = RowCodec::new(columns.iter().cloned());
    let first = codec.only(|place| !matches!(gathered[place], Gathered::Nothing));
    for row in rows {
        first.read_raw(&row.value, |place, value| gathered[place].push(value))?;
    }
    let decoded = gathered.into_iter().zip(columns).map(|(values, column)| values.compress(column, rows.len()));
    let mut decoded = Vec::from_iter(decoded);

    let rest = Vec::from_iter((0..columns.len()).filter(|place| decoded[*place].is_none()));
    if !rest.is_empty() {
        let codec = RowCodec::new(rest.iter().map(|place| columns[*place].clone()));
        let mut builder = BatchBuilder::new(rest.iter().map(|place| (place.to_string(), columns[*place].ty)));
        let places = Vec::from_iter(0..rest.len());
        rows.iter().try_for_each(|row| builder.push_stored(&codec, &row.value, &places))?;
        for (place, array) in rest.into_iter().zip(builder.finish()?.columns()) {
            decoded[place] = Some(Column::compress(array));
        }
    }
    Ok(decoded.into_iter().flatten().map(Arc::new).collect())
}

/// The usual values of a column. Others are left out, which shows in the length.
enum Gathered<'a> {
    Integers(Vec<i64>, NullBufferBuilder),
    /// With the scale of the first value.
    Decimals(Vec<i64>, NullBufferBuilder, Option<u32>),
    Strings(Vec<Option<&'a [u8]>>),
    Nothing,
}

impl<'a> Gathered<'a> {
    fn new(ty: PgType, rows: usize) -> Self {
        let nulls = NullBufferBuilder::new(rows);
        match ty {
            PgType::Numeric => Gathered::Decimals(Vec::with_capacity(rows), nulls, None),
            _ if is_integral(&data_type(&ty.into())) => Gathered::Integers(Vec::with_capacity(rows), nulls),
            _ if ty.is_string() => Gathered::Strings(Vec::with_capacity(rows)),
            _ => Gathered::Nothing,
        }
    }

    #[inline]
    fn push(&mut self, value: RawValue<'a>) {
        match (self, value) {
            (Gathered::Integers(values, nulls), RawValue::Integer(value)) => {
                values.push(value);
                nulls.append_non_null();
            }
            (Gathered::Decimals(values, nulls, scale), RawValue::Bytes(bytes)) => {
                if let Some(value) = Decimal::from_stored(bytes)
                    && *scale.get_or_insert(value.scale) == value.scale
                {
                    values.push(value.unscaled);
                    nulls.append_non_null();
                }
            }
            (Gathered::Integers(values, nulls) | Gathered::Decimals(values, nulls, _), RawValue::Null) => {
                values.push(0);
                nulls.append_null();
            }
            (Gathered::Strings(values), RawValue::Bytes(bytes)) => values.push(Some(bytes)),
            (Gathered::Strings(values), RawValue::Null) => values.push(None),
            _ => {}
        }
    }

    fn compress(self, column: &StoredColumn, rows: usize) -> Option<Column> {
        let pack = |values: Vec<i64>, mut nulls: NullBufferBuilder| {
            (values.len() == rows).then(|| Integers::pack(&Int64Array::new(values.into(), nulls.finish())))
        };
        match self {
            Gathered::Integers(values, nulls) => pack(values, nulls).map(Column::Integers),
            Gathered::Decimals(values, nulls, scale) => Some(Column::Decimals(pack(values, nulls)?, scale?)),
            Gathered::Strings(values) if values.len() == rows => Some(match number(values.iter().copied()) {
                Some((codes, firsts)) => {
                    let distinct = Vec::from_iter(firsts.iter().map(|at| values[*at as usize]));
                    Column::Dictionary(codes, strings(&distinct, column)?)
                }
                None => Column::Plain(strings(&values, column)?),
            }),
            _ => None,
        }
    }
}

/// `None` if they are not UTF-8, or too long for one array.
fn strings(values: &[Option<&[u8]>], column: &StoredColumn) -> Option<ArrayRef> {
    let mut bytes = Vec::with_capacity(values.iter().flatten().map(|value| value.len()).sum());
    let mut nulls = NullBufferBuilder::new(values.len());
    let mut offsets = Vec::with_capacity(values.len() + 1);
    offsets.push(0);
    for value in values {
        nulls.append(value.is_some());
        bytes.extend_from_slice(value.unwrap_or_default());
        if let (Some(value), PgType::Bpchar) = (value, column.ty) {
            bytes.resize(bytes.len() + padding(str::from_utf8(value).ok()?, column.typmod), b' ');
        }
        offsets.push(i32::try_from(bytes.len()).ok()?);
    }

    bytes.shrink_to_fit();
    Some(Arc::new(StringArray::try_new(OffsetBuffer::new(offsets.into()), bytes.into(), nulls.finish()).ok()?))
}

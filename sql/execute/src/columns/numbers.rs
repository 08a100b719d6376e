//! Arrays whose values fit 64-bit integers: integers, dates, times and most numerics.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Int64Array, NullBufferBuilder};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Date32Type, Decimal128Type, Time64MicrosecondType, TimestampMicrosecondType};
use sql_storage::Decimal;
use sql_types::Datum;

/// Whether [`integers`] and [`integer_array`] convert arrays of this type.
pub(crate) fn is_integral(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Int64 | DataType::Date32 | DataType::Time64(_) | DataType::Timestamp(..))
}

/// The number that represents an integer, a date or a time.
pub(super) fn integer_of(value: &Datum) -> Option<i64> {
    match value {
        Datum::Date(days) => Some(i64::from(*days)),
        Datum::Time(at) | Datum::Timestamp(at) | Datum::TimestampTz(at) => Some(*at),
        _ => value.as_i64(),
    }
}

/// [`integer_of`] for an array.
pub(crate) fn integers(array: &ArrayRef) -> Option<Int64Array> {
    match array.data_type() {
        DataType::Date32 => Some(array.as_primitive::<Date32Type>().unary(i64::from)),
        DataType::Time64(_) => Some(array.as_primitive::<Time64MicrosecondType>().reinterpret_cast()),
        DataType::Timestamp(..) => Some(array.as_primitive::<TimestampMicrosecondType>().reinterpret_cast()),
        _ => array.as_primitive_opt().cloned(),
    }
}

/// The inverse of [`integers`].
pub(crate) fn integer_array(values: Int64Array, to: &DataType) -> ArrayRef {
    match to {
        DataType::Date32 => Arc::new(values.unary::<_, Date32Type>(|days| days as i32)),
        DataType::Time64(_) => Arc::new(values.reinterpret_cast::<Time64MicrosecondType>()),
        DataType::Timestamp(_, zone) => {
            Arc::new(values.reinterpret_cast::<TimestampMicrosecondType>().with_timezone_opt(zone.clone()))
        }
        _ => Arc::new(values),
    }
}

/// Short numerics that all have the same display scale.
#[derive(Clone)]
pub(crate) struct Decimals {
    pub digits: Int64Array,
    pub scale: u32,
}

impl Decimals {
    /// `None` unless the array has such numerics, or integers.
    pub fn of(array: &ArrayRef) -> Option<Self> {
        let (digits, scale) = match array.data_type() {
            DataType::Int64 => (array.as_primitive().clone(), 0),
            DataType::Decimal128(_, scale) => {
                (array.as_primitive::<Decimal128Type>().try_unary(i64::try_from).ok()?, *scale as u32)
            }
            _ => {
                let packed = array.as_binary_opt::<i32>()?;
                let (digits, scale) = unpack_fixed(packed).or_else(|| unpack_uniform(packed))?;
                (Int64Array::new(digits.into(), array.nulls().cloned()), scale)
            }
        };
        Some(Decimals { digits, scale })
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = Option<Decimal>> {
        self.digits.iter().map(|digits| Some(Decimal { unscaled: digits?, scale: self.scale }))
    }

    /// `None` if the type cannot hold them.
    pub fn to_array(&self, to: &DataType) -> Option<ArrayRef> {
        match to {
            DataType::Decimal128(_, scale) if *scale as u32 == self.scale => {
                Some(Arc::new(self.digits.unary::<_, Decimal128Type>(i128::from).with_data_type(to.clone())))
            }
            DataType::Binary => Some(self.to_packed()),
            _ => None,
        }
    }

    pub fn to_packed(&self) -> ArrayRef {
        let Some(prefix) = Decimal::fixed_prefix(self.scale) else { return decimal_array(self.iter()) };
        let pack = |digits: &i64| {
            let mut packed = [0; FIXED_BYTES];
            packed[..PREFIX_BYTES].copy_from_slice(&prefix);
            packed[PREFIX_BYTES..].copy_from_slice(&digits.to_le_bytes());
            packed
        };
        let bytes = Vec::from_iter(self.digits.values().iter().map(pack)).into_flattened();
        let offsets = OffsetBuffer::from_repeated_length(FIXED_BYTES, self.digits.len());
        Arc::new(BinaryArray::new(offsets, bytes.into(), self.digits.nulls().cloned()))
    }
}

const PREFIX_BYTES: usize = 4;
const FIXED_BYTES: usize = PREFIX_BYTES + size_of::<i64>();

/// The inverse of [`Decimals::to_packed`].
fn unpack_fixed(packed: &BinaryArray) -> Option<(Vec<i64>, u32)> {
    let offsets = packed.value_offsets();
    let bytes = &packed.value_data()[offsets[0] as usize..offsets[packed.len()] as usize];
    let values = bytes.as_chunks::<FIXED_BYTES>().0;
    let scale = Decimal::unpack(values.first()?)?.scale;
    let prefix = Decimal::fixed_prefix(scale)?;

    // The prefix includes the length, so these are the array's values.
    let is_fixed =
        bytes.len() == FIXED_BYTES * packed.len() && values.iter().all(|value| value[..PREFIX_BYTES] == prefix);
    is_fixed.then(|| (values.iter().map(|[_, _, _, _, digits @ ..]| i64::from_le_bytes(*digits)).collect(), scale))
}

fn unpack_uniform(packed: &BinaryArray) -> Option<(Vec<i64>, u32)> {
    let scale = Decimal::unpack(packed.iter().flatten().next()?)?.scale;
    let digits = |packed| Decimal::unpack(packed).filter(|value| value.scale == scale).map(|value| value.unscaled);
    Some((packed.iter().map(|packed| packed.map_or(Some(0), digits)).collect::<Option<_>>()?, scale))
}

/// Packed numerics of any scales; `None` unless all are short.
pub(crate) fn decimals(array: &ArrayRef) -> Option<Vec<Option<Decimal>>> {
    let values = array.as_binary_opt::<i32>()?.iter();
    values.map(|packed| packed.map_or(Some(None), |packed| Decimal::unpack(packed).map(Some))).collect()
}

/// The inverse of [`decimals`].
pub(crate) fn decimal_array(values: impl ExactSizeIterator<Item = Option<Decimal>>) -> ArrayRef {
    let (mut offsets, mut nulls) = (Vec::with_capacity(values.len() + 1), NullBufferBuilder::new(values.len()));
    let mut bytes = Vec::with_capacity(10 * values.len());
    offsets.push(0);
    for value in values {
        nulls.append(value.map(|value| value.pack(&mut bytes)).is_some());
        offsets.push(bytes.len() as i32);
    }
    Arc::new(BinaryArray::new(OffsetBuffer::new(offsets.into()), bytes.into(), nulls.finish()))
}

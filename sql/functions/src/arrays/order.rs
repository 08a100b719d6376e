//! Functions that reorder the slices of an array along its first dimension, or search a sorted array.

use std::cmp::Ordering;

use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, Dimension, PgType, compare};

use crate::registry::{Arg, Call, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    r.polymorphic("array_reverse", &[Arg::AnyArray], Ret::Same(0), |call, a| {
        from_slices(call, &a[0], &Vec::from_iter((0..outer_length(&a[0])).rev()), None)
    });
    r.polymorphic("width_bucket", &[Arg::Element, Arg::AnyArray], Ret::Is(PgType::Int4), bucket);
    for count in 1..=3 {
        let args = [Arg::AnyArray, Arg::Is(PgType::Bool), Arg::Is(PgType::Bool)];
        r.polymorphic("array_sort", &args[..count], Ret::Same(0), sort);
    }
}

/// The length of the first dimension.
pub fn outer_length(array: &Datum) -> usize {
    array.dimensions().first().map_or(0, |first| first.length as usize)
}

/// The array of the slices at these positions, which count from 0. `first` replaces the first dimension.
pub fn from_slices(
    call: &Call<'_>,
    array: &Datum,
    positions: &[usize],
    first: Option<Dimension>,
) -> Result<Datum, SqlError> {
    if positions.is_empty() {
        return super::array(call, Vec::new());
    }

    let width = array.elements().len() / outer_length(array);
    let values = positions.iter().flat_map(|at| &array.elements()[at * width..][..width]);
    let mut dimensions = array.dimensions().into_owned();
    dimensions[0] = first.unwrap_or(dimensions[0]);
    super::shaped(call, values.cloned().collect(), &dimensions)
}

/// The number of thresholds that a value has reached.
fn bucket(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let element = call.types[0];
    if element.is_collatable() || element.is_row() || !sql_types::Type::from(element).is_comparable() {
        return Err(SqlError::unsupported(format!("width_bucket with thresholds of type {element}")));
    }
    if a[1].dimensions().len() > 1 {
        return Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, "thresholds must be one-dimensional array"));
    }
    if a[1].elements().iter().any(Datum::is_null) {
        return Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "thresholds array must not contain NULLs"));
    }
    Ok(Datum::Int4(a[1].elements().partition_point(|threshold| compare(threshold, &a[0]).is_le()) as i32))
}

/// The binder sets [`Call::order`] if the elements sort by a collation.
fn sort(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let is_descending = a.get(1) == Some(&Datum::Bool(true));
    let nulls_first = a.get(2).map_or(is_descending, |flag| *flag == Datum::Bool(true));
    let keys = call.order.map(|order| order.key(&a[0], Some(call.context.catalog))).transpose()?;
    let keys = keys.as_ref().unwrap_or(&a[0]).elements();

    let is_flat = a[0].dimensions().len() == 1;
    let width = keys.len() / outer_length(&a[0]).max(1);
    let mut positions = Vec::from_iter(0..outer_length(&a[0]));
    positions.sort_by(|left, right| {
        let [left, right] = [left, right].map(|at| &keys[at * width..][..width]);
        if is_flat && (left[0].is_null() || right[0].is_null()) {
            let order = left[0].is_null().cmp(&right[0].is_null());
            return if nulls_first { order.reverse() } else { order };
        }

        let mut orders = checkpoint::each(left.iter().zip(right)).map(|(left, right)| compare(left, right));
        let order = orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal);
        if is_descending { order.reverse() } else { order }
    });
    from_slices(call, &a[0], &positions, None)
}

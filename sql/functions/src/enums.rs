//! Functions of enums. They ask the type of their arguments, so that a NULL does as well as a value.

use std::sync::Arc;

use sql_error::{SqlError, code};
use sql_types::{Datum, EnumValue, compare};

use super::registry::{Arg, Call, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    r.polymorphic("enum_first", &[Arg::Enum], Ret::Same(0), |call, _| end(call, values(call).first()))
        .called_on_null()
        .stable();
    r.polymorphic("enum_last", &[Arg::Enum], Ret::Same(0), |call, _| end(call, values(call).last()))
        .called_on_null()
        .stable();
    r.polymorphic("enum_range", &[Arg::Enum], Ret::ArrayOf(0), |call, _| Ok(range(call, &Datum::Null, &Datum::Null)))
        .called_on_null()
        .stable();
    r.polymorphic("enum_range", &[Arg::Enum; 2], Ret::ArrayOf(0), |call, a| Ok(range(call, &a[0], &a[1])))
        .called_on_null()
        .stable();
}

fn values<'a>(call: &'a Call<'_>) -> &'a [Arc<EnumValue>] {
    call.settings().user_types.values(call.types[0])
}

fn end(call: &Call<'_>, value: Option<&Arc<EnumValue>>) -> Result<Datum, SqlError> {
    value.cloned().map(Datum::Enum).ok_or_else(|| {
        SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("enum {} contains no values", call.types[0]))
    })
}

/// The values from one to another, both included; NULL for either is no bound.
fn range(call: &Call<'_>, low: &Datum, high: &Datum) -> Datum {
    let is_within = |value: &Datum| (low.is_null() || compare(low, value).is_le()) && compare(value, high).is_le();
    Datum::array(call.types[0], values(call).iter().cloned().map(Datum::Enum).filter(is_within).collect())
}

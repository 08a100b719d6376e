//! The internal functions through which a collation takes effect. The binder adds their calls.
//!
//! | Function | Result | Used for |
//! |---|---|---|
//! | [`SORT_KEY`] | `bytea`, or `bytea[]` for an array | Comparisons, joins, sorts |
//! | [`COLLATED`] | The value together with its key; only the key is compared | Grouping, DISTINCT, set operations, `min` |
//! | [`UNCOLLATED`] | That value again | The results of those |

use sql_catalog::string_order::key_bytes;
use sql_error::{SqlError, code};
use sql_storage::{pack, unpack};
use sql_types::{Datum, PgType};

use super::registry::{Arg, Call, Registry, Ret};

/// The name of the function that gives a value's sort key.
pub const SORT_KEY: &str = "meridian.sort_key";
/// The name of the function that pairs a value with its sort key.
pub const COLLATED: &str = "meridian.collated";
/// The name of its inverse.
pub const UNCOLLATED: &str = "meridian.uncollated";

/// The binder sets the result types.
pub(super) fn register(r: &mut Registry) {
    r.polymorphic(SORT_KEY, &[Arg::Any], Ret::Is(PgType::Bytea), |call, a| key(call, &a[0]));
    r.polymorphic(COLLATED, &[Arg::Any], Ret::Is(PgType::Bytea), |call, a| {
        let key = key_bytes(&[key(call, &a[0])?]);
        let mut bytes = [&(key.len() as u32).to_be_bytes()[..], &key].concat();
        pack(&mut bytes, &a[0]);
        Ok(Datum::encoded(PgType::Collated, bytes))
    });
    r.polymorphic(UNCOLLATED, &[Arg::Any], Ret::Same(0), |_, a| uncollated(a[0].clone()));
}

/// The value within a result of [`COLLATED`]. Any other value is unchanged.
///
/// # Errors
/// XX001 if it does not decode.
pub fn uncollated(value: Datum) -> Result<Datum, SqlError> {
    if value.natural_type() != Some(PgType::Collated) {
        return Ok(value);
    }
    let parts = value.encoded_bytes().split_first_chunk();
    let packed = parts.and_then(|(length, rest)| rest.get(u32::from_be_bytes(*length) as usize..));
    unpack(&mut packed.unwrap_or_default())
}

fn key(call: &Call<'_>, value: &Datum) -> Result<Datum, SqlError> {
    let direct = || SqlError::new(code::FEATURE_NOT_SUPPORTED, "sort key functions cannot be called directly");
    call.order.ok_or_else(direct)?.key(value, Some(call.context.catalog))
}

//! The internal functions through which a collation takes effect. The binder adds their calls.
//!
//! | Function | Result | Used for |
//! |---|---|---|
//! | [`SORT_KEY`] | `bytea`, or `bytea[]` for an array | Comparisons, joins, sorts |
//! | [`COLLATED`] | The value together with its key; only the key is compared | Grouping, DISTINCT, set operations, `min` |
//! | [`UNCOLLATED`] | That value again | The results of those |

use sql_error::{SqlError, code};
use sql_storage::{KeyColumn, collated_jsonb_key, encode_key, pack, unpack};
use sql_types::{Datum, PgType};

use super::letters::StringOrder;
use super::registry::{Arg, Call, Registry, Ret};

/// The name of the function that gives a value's sort key.
pub const SORT_KEY: &str = "meridian.sort_key";
/// The name of the function that pairs a value with its sort key.
pub const COLLATED: &str = "meridian.collated";
/// The name of its inverse.
pub const UNCOLLATED: &str = "meridian.uncollated";

/// The binder sets the result types.
pub(super) fn register(r: &mut Registry) {
    r.polymorphic(SORT_KEY, &[Arg::Any], Ret::Is(PgType::Bytea), |call, a| key(order_of(call)?, &a[0]));
    r.polymorphic(COLLATED, &[Arg::Any], Ret::Is(PgType::Bytea), |call, a| {
        let key = encoded(&[key(order_of(call)?, &a[0])?]);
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

fn order_of<'a>(call: &Call<'a>) -> Result<&'a StringOrder, SqlError> {
    call.order.ok_or_else(|| SqlError::new(code::FEATURE_NOT_SUPPORTED, "sort key functions cannot be called directly"))
}

fn key(order: &StringOrder, value: &Datum) -> Result<Datum, SqlError> {
    match (order, value) {
        (StringOrder::Strings(collator), _) => Ok(collator.key(value)),
        (_, Datum::Array(array)) => array.map(PgType::Bytea, |element| key(order, element)),
        (StringOrder::Json(collator), Datum::Jsonb(json)) => {
            collated_jsonb_key(json.root(), *collator).map(Datum::Bytea)
        }
        (StringOrder::Byte, _) if let Some(text) = value.as_str() => Ok(Datum::Bytea(vec![sql_types::char_byte(text)])),
        (StringOrder::Fields(orders), Datum::Record(row)) => {
            let keys = row.values.iter().enumerate().map(|(at, field)| match orders.get(at) {
                Some(Some(order)) => key(order, field),
                _ => Ok(field.clone()),
            });
            Ok(Datum::Bytea(encoded(&keys.collect::<Result<Vec<_>, _>>()?)))
        }
        (_, other) => Ok(other.clone()),
    }
}

fn encoded(values: &[Datum]) -> Vec<u8> {
    let mut bytes = Vec::new();
    values.iter().for_each(|value| encode_key(&mut bytes, value, &KeyColumn::ascending(PgType::Unknown)));
    bytes
}

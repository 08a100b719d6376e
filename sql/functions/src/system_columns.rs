//! What the system columns `ctid` and `xmin` are computed by. Rows have no place in a file here, and no transaction's number.
//!
//! | column | is | changes when | serves to |
//! |---|---|---|---|
//! | `ctid` | the primary key, or the hidden row ID, as one number | that key does | tell equal rows apart, and find one again |
//! | `xmin` | 32 bits of a hash of the row's values | one of them does | notice that a row was changed since it was read |

use sha2::{Digest, Sha256};
use sql_error::SqlError;
use sql_types::special::tid;
use sql_types::{Datum, Encoding, PgType, encode_binary};

use super::registry::{Arg, Call, Registry, Ret};

/// The function of a key's columns that gives `ctid`.
pub const CTID_OF: &str = "meridian.ctid";
/// The function of a row's columns that gives `xmin`.
pub const XMIN_OF: &str = "meridian.xmin";
/// The function of a seed and a key's columns by which TABLESAMPLE … REPEATABLE chooses: from 0 up to, but not including, 1.
pub const SAMPLE_OF: &str = "meridian.sample";

/// The function that checks the percentage of TABLESAMPLE, and turns it into a share from 0 to 1.
pub const SAMPLE_SHARE: &str = "meridian.sample_share";

pub(super) fn register(r: &mut Registry) {
    r.polymorphic(SAMPLE_SHARE, &[Arg::Any], Ret::Is(PgType::Float8), |_, percentage| match percentage {
        [Datum::Float8(percent @ 0.0..=100.0)] => Ok(Datum::Float8(percent / 100.0)),
        _ => Err(SqlError::new(
            sql_error::code::INVALID_TABLESAMPLE_ARGUMENT,
            "sample percentage must be between 0 and 100",
        )),
    })
    .called_on_null();
    r.polymorphic(CTID_OF, &[Arg::Any], Ret::Is(PgType::Tid), |call, key| {
        let number = match key {
            [Datum::Int2(only)] => only.to_be_bytes().into(),
            [Datum::Int4(only)] => only.to_be_bytes().into(),
            [Datum::Int8(only)] => only.to_be_bytes().into(),
            _ => unambiguous(call, key)?,
        };
        Ok(tid::of_number(&number).into())
    })
    .variadic();
    r.polymorphic(XMIN_OF, &[Arg::Any], Ret::Is(PgType::Xid), |call, row| hash(call, row).map(Datum::Oid))
        .variadic()
        .called_on_null();
    r.polymorphic(SAMPLE_OF, &[Arg::Any; 3], Ret::Is(PgType::Float8), |call, values| match values[0].is_null() {
        true => Err(SqlError::new("2202G", "TABLESAMPLE REPEATABLE parameter cannot be null")),
        false => Ok(Datum::Float8(f64::from(hash(call, values)?) / 2f64.powi(32))),
    })
    .variadic()
    .called_on_null();
}

fn hash(call: &Call<'_>, values: &[Datum]) -> Result<u32, SqlError> {
    let hash = Sha256::digest(unambiguous(call, values)?);
    Ok(u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]))
}

/// Bytes that no other values of these types have. The first is not 0.
fn unambiguous(call: &Call<'_>, values: &[Datum]) -> Result<Vec<u8>, SqlError> {
    let mut bytes = vec![1];
    for (value, ty) in values.iter().zip(call.types) {
        let start = bytes.len();
        if !value.is_null() {
            encode_binary(value, *ty, -1, Encoding::UTF8, &mut bytes)?;
        }
        bytes.extend(if value.is_null() { -1 } else { (bytes.len() - start) as i32 }.to_be_bytes());
    }
    Ok(bytes)
}

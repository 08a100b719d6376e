//! The functions of tsvector that need neither a dictionary nor a query.
//!
//! Source: PostgreSQL 15 manual, 9.13 (text search functions and operators).

use sql_error::SqlError;
use sql_types::PgType::{self, Bool, Int4, Text, TextArray};
use sql_types::{Datum, TsVector};

use super::registry::{Arg, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    let ty = PgType::TsVector;
    r.strict("length", &[ty], Int4, |_, a| Ok(Datum::Int4(vector(&a[0])?.words().len() as i32)));
    r.strict("strip", &[ty], ty, |_, a| Ok(Datum::TsVector(vector(&a[0])?.stripped())));
    r.strict("||", &[ty, ty], ty, |_, a| vector(&a[0])?.followed_by(vector(&a[1])?).map(Datum::TsVector));
    r.strict("tsvector_to_array", &[ty], TextArray, |_, a| {
        Ok(Datum::array(Text, vector(&a[0])?.words().map(Datum::from).collect()))
    });
    // Declared so that they are refused by name, and not said not to exist.
    r.set("unnest", &[Arg::Is(ty)], Ret::Is(Text), |_, _| Err(SqlError::unsupported("unnest of a tsvector")));
    for args in [[ty, Text], [Text, ty]] {
        r.strict("@@", &args, Bool, |_, _| Err(SqlError::unsupported("text search with the operator @@")));
    }
}

fn vector(datum: &Datum) -> Result<&TsVector, SqlError> {
    if let Datum::TsVector(vector) = datum { Ok(vector) } else { Err(SqlError::internal("a tsvector is expected")) }
}

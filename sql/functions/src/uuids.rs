//! `gen_random_uuid`.

use sql_types::{Datum, PgType};
use uuid::Builder;

use super::registry::Registry;

pub(super) fn register(r: &mut Registry) {
    r.strict("gen_random_uuid", &[], PgType::Uuid, |call, _| {
        let random = call.context.session.random.next_u128().to_be_bytes();
        Ok(Datum::Uuid(Builder::from_random_bytes(random).into_uuid().into_bytes()))
    })
    .volatile();
}

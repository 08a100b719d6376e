//! UUIDs: `gen_random_uuid`, and the functions of the extension `uuid-ossp`.
//!
//! Source: RFC 9562.

use md5::{Digest, Md5};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use sql_error::SqlError;
use sql_types::Datum;
use sql_types::PgType::{Text, Uuid};
use uuid::Builder;

use super::registry::{Call, Registry, text};

/// From 15 October 1582, where the time of a UUID begins, to the Unix epoch, in 100 ns.
const TICKS_TO_UNIX_EPOCH: u64 = 122_192_928_000_000_000;

fn value(uuid: uuid::Uuid) -> Result<Datum, SqlError> {
    Ok(Datum::Uuid(uuid.into_bytes()))
}

fn random(call: &Call<'_>) -> [u8; 16] {
    call.context.session.random.next_u128().to_be_bytes()
}

/// A namespace and a name, as they are hashed.
fn named(arguments: &[Datum]) -> Vec<u8> {
    let namespace = if let Datum::Uuid(bytes) = &arguments[0] { &bytes[..] } else { &[] };
    [namespace, text(&arguments[1]).as_bytes()].concat()
}

pub(super) fn register(r: &mut Registry) {
    for function in ["gen_random_uuid", "uuid_generate_v4"] {
        r.strict(function, &[], Uuid, |call, _| value(Builder::from_random_bytes(random(call)).into_uuid())).volatile();
    }
    // The time is the transaction's, and the node a random multicast address for both: 61 random bits keep them apart.
    for function in ["uuid_generate_v1", "uuid_generate_v1mc"] {
        r.strict(function, &[], Uuid, |call, _| {
            let ticks = TICKS_TO_UNIX_EPOCH + call.settings().transaction_micros.unsigned_abs() * 10;
            let [high, low, first, b, c, d, e, f, ..] = random(call);
            value(
                Builder::from_gregorian_timestamp(ticks, u16::from_be_bytes([high, low]), &[first | 1, b, c, d, e, f])
                    .into_uuid(),
            )
        })
        .volatile();
    }
    r.strict("uuid_generate_v3", &[Uuid, Text], Uuid, |_, a| {
        value(Builder::from_md5_bytes(Md5::digest(named(a)).into()).into_uuid())
    });
    r.strict("uuid_generate_v5", &[Uuid, Text], Uuid, |_, a| {
        let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, &named(a));
        value(Builder::from_sha1_bytes(std::array::from_fn(|at| hash.as_ref()[at])).into_uuid())
    });
    r.strict("uuid_nil", &[], Uuid, |_, _| value(uuid::Uuid::nil()));
    r.strict("uuid_ns_dns", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_DNS));
    r.strict("uuid_ns_oid", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_OID));
    r.strict("uuid_ns_url", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_URL));
    r.strict("uuid_ns_x500", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_X500));
}

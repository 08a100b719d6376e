//! uuid-ossp: UUIDs of versions 1, 3, 4 and 5.
//!
//! Source: RFC 9562.

use md5::{Digest, Md5};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use sql_types::Datum;
use sql_types::PgType::{Text, Uuid};
use uuid::Builder;

use crate::function::{Result, function, text};
use crate::{Call, Extension, Function};

pub(crate) const EXTENSION: Extension = Extension {
    needs_version_5: false,
    function_groups: &[FUNCTIONS],
    first_oid: 15_800,
    ..Extension::new("uuid-ossp", "1.1", "generate universally unique identifiers (UUIDs)")
};

const FUNCTIONS: &[Function] = &[
    function("uuid_generate_v1", &[], Uuid, version_1).volatile().cheap(),
    function("uuid_generate_v1mc", &[], Uuid, version_1).volatile().cheap(),
    function("uuid_generate_v3", &[Uuid, Text], Uuid, version_3).cheap(),
    function("uuid_generate_v4", &[], Uuid, version_4).volatile().cheap(),
    function("uuid_generate_v5", &[Uuid, Text], Uuid, version_5).cheap(),
    function("uuid_nil", &[], Uuid, |_, _| value(uuid::Uuid::nil())).cheap(),
    function("uuid_ns_dns", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_DNS)).cheap(),
    function("uuid_ns_oid", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_OID)).cheap(),
    function("uuid_ns_url", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_URL)).cheap(),
    function("uuid_ns_x500", &[], Uuid, |_, _| value(uuid::Uuid::NAMESPACE_X500)).cheap(),
];

/// From 15 October 1582, where the time of a UUID begins, to the Unix epoch, in 100 ns.
const TICKS_TO_UNIX_EPOCH: u64 = 122_192_928_000_000_000;

/// The time is the transaction's, and the node a random multicast address: 61 random bits keep the values apart.
fn version_1(call: &Call<'_>, _: &[Datum]) -> Result {
    let ticks = TICKS_TO_UNIX_EPOCH + call.session.types.transaction_micros.unsigned_abs() * 10;
    let [high, low, first, b, c, d, e, f, ..] = random(call);
    let node = [first | 1, b, c, d, e, f];
    value(Builder::from_gregorian_timestamp(ticks, u16::from_be_bytes([high, low]), &node).into_uuid())
}

fn version_3(_: &Call<'_>, a: &[Datum]) -> Result {
    value(Builder::from_md5_bytes(Md5::digest(named(a)).into()).into_uuid())
}

fn version_4(call: &Call<'_>, _: &[Datum]) -> Result {
    value(Builder::from_random_bytes(random(call)).into_uuid())
}

fn version_5(_: &Call<'_>, a: &[Datum]) -> Result {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, &named(a));
    value(Builder::from_sha1_bytes(std::array::from_fn(|at| hash.as_ref()[at])).into_uuid())
}

fn value(uuid: uuid::Uuid) -> Result {
    Ok(Datum::Uuid(uuid.into_bytes()))
}

fn random(call: &Call<'_>) -> [u8; 16] {
    call.session.random.next_u128().to_be_bytes()
}

/// A namespace and a name, as they are hashed.
fn named(arguments: &[Datum]) -> Vec<u8> {
    let namespace = if let Datum::Uuid(bytes) = &arguments[0] { &bytes[..] } else { &[] };
    [namespace, text(&arguments[1]).as_bytes()].concat()
}

//! Hash functions.

use md5::Md5;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use sql_types::Datum;
use sql_types::PgType::{Bytea, Int8, Text};

use super::registry::{Registry, text};

pub(super) fn bytes(value: &Datum) -> &[u8] {
    if let Datum::Bytea(bytes) = value { bytes } else { text(value).as_bytes() }
}

fn digest<D: Digest>(bytes: &[u8]) -> Vec<u8> {
    D::digest(bytes).to_vec()
}

pub(super) fn register(r: &mut Registry) {
    for ty in [Text, Bytea] {
        r.strict("md5", &[ty], Text, |_, a| {
            let mut hex = String::with_capacity(32);
            for byte in digest::<Md5>(bytes(&a[0])) {
                hex.extend([byte >> 4, byte & 0xf].map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])));
            }
            Ok(Datum::Text(hex))
        });
    }
    r.strict("crc32", &[Bytea], Int8, |_, a| Ok(Datum::Int8(crc32fast::hash(bytes(&a[0])).into())));
    r.strict("crc32c", &[Bytea], Int8, |_, a| Ok(Datum::Int8(crc32c::crc32c(bytes(&a[0])).into())));
    r.strict("sha224", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha224>(bytes(&a[0])))));
    r.strict("sha256", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha256>(bytes(&a[0])))));
    r.strict("sha384", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha384>(bytes(&a[0])))));
    r.strict("sha512", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha512>(bytes(&a[0])))));
}

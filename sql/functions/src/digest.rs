//! Hash functions.

use md5::Md5;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use sql_types::Datum;
use sql_types::PgType::{Bytea, Text};

use super::registry::Registry;

fn digest<D: Digest>(value: &Datum) -> Vec<u8> {
    match value {
        Datum::Bytea(bytes) => D::digest(bytes).to_vec(),
        text => D::digest(text.as_str().unwrap_or_default()).to_vec(),
    }
}

pub(super) fn register(r: &mut Registry) {
    for ty in [Text, Bytea] {
        r.strict("md5", &[ty], Text, |_, a| {
            let bits = digest::<Md5>(&a[0]).into_iter().fold(0_u128, |bits, byte| bits << 8 | u128::from(byte));
            Ok(Datum::Text(format!("{bits:032x}")))
        });
    }
    r.strict("sha224", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha224>(&a[0]))));
    r.strict("sha256", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha256>(&a[0]))));
    r.strict("sha384", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha384>(&a[0]))));
    r.strict("sha512", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(digest::<Sha512>(&a[0]))));
}

//! Functions between texts and bytes: encodings, Unicode's normal forms, and the binary forms of values.

use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{self, Bool, Bytea, Name, Text};
use sql_types::{Datum, Encoding, encode_binary};
use unicode_normalization::UnicodeNormalization;

use super::digest::bytes;
use super::registry::{Registry, text};

const SENDERS: [(&str, PgType); 11] = [
    ("boolsend", Bool),
    ("int2send", PgType::Int2),
    ("int4send", PgType::Int4),
    ("int8send", PgType::Int8),
    ("float4send", PgType::Float4),
    ("float8send", PgType::Float8),
    ("numeric_send", PgType::Numeric),
    ("uuid_send", PgType::Uuid),
    ("date_send", PgType::Date),
    ("timestamp_send", PgType::Timestamp),
    ("timestamptz_send", PgType::TimestampTz),
];

pub(super) fn register(r: &mut Registry) {
    r.strict("convert_from", &[Bytea, Name], Text, |_, a| decoded(a).map(Datum::Text));
    r.strict("convert_to", &[Text, Name], Bytea, |_, a| encoded(text(&a[0]), &a[1]));
    r.strict("convert", &[Bytea, Name, Name], Bytea, |_, a| encoded(&decoded(a)?, &a[2]));
    for args in [&[Text][..], &[Text, Text]] {
        r.strict("normalize", args, Text, |_, a| normalized(a).map(Datum::Text));
        r.strict("is_normalized", args, Bool, |_, a| Ok(Datum::Bool(normalized(a)? == text(&a[0]))));
    }
    for (name, ty) in SENDERS {
        r.strict(name, &[ty], Bytea, |call, a| {
            let mut sent = Vec::new();
            encode_binary(&a[0], call.types[0], -1, Encoding::UTF8, &mut sent).map(|()| Datum::Bytea(sent))
        });
    }
}

fn decoded(a: &[Datum]) -> Result<String, SqlError> {
    Encoding::supported(text(&a[1]))?.decode(bytes(&a[0])).map(String::from)
}

fn encoded(value: &str, encoding: &Datum) -> Result<Datum, SqlError> {
    Encoding::supported(text(encoding))?.encode(value).map(|bytes| Datum::Bytea(bytes.into()))
}

fn normalized(a: &[Datum]) -> Result<String, SqlError> {
    let (value, form) = (text(&a[0]), a.get(1).map_or("NFC", text));
    let value = checkpoint::each(value.chars());
    Ok(match &*form.to_ascii_uppercase() {
        "NFC" => value.nfc().collect(),
        "NFD" => value.nfd().collect(),
        "NFKC" => value.nfkc().collect(),
        "NFKD" => value.nfkd().collect(),
        _ => return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid normalization form: {form}"))),
    })
}

//! OpenPGP's ASCII armor: Base64 between two marker lines, with headers and a checksum.
//!
//! Source: RFC 4880, section 6.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sql_error::{SqlError, checkpoint, code};
use sql_types::{Datum, Field, PgType};

use crate::Call;
use crate::function::{Result, bytes, external_error, text};

pub(super) const HEADER: &[(&str, PgType)] = &[("key", PgType::Text), ("value", PgType::Text)];

/// The bytes in a line of 76 characters.
const LINE_BYTES: usize = 57;

pub(super) fn armor(_: &Call<'_>, a: &[Datum]) -> Result {
    let mut out = "-----BEGIN PGP MESSAGE-----\n".to_owned();
    if let [_, keys, values] = a {
        let wrong = |message: &str| Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, message));
        if keys.dimensions().len() > 1 || keys.dimensions().len() != values.dimensions().len() {
            return wrong("wrong number of array subscripts");
        }
        if keys.elements().len() != values.elements().len() {
            return wrong("mismatched array dimensions");
        }
        for (key, value) in checkpoint::each(keys.elements().iter().zip(values.elements())) {
            out.extend([header_part(key, "key")?, ": ", header_part(value, "value")?, "\n"]);
        }
    }

    out.push('\n');
    checkpoint::allocate(bytes(&a[0]).len() * 2);
    for line in checkpoint::each(bytes(&a[0]).chunks(LINE_BYTES)) {
        STANDARD.encode_string(line, &mut out);
        out.push('\n');
    }
    Ok(Datum::Text(out + "=" + &checksum(bytes(&a[0])) + "\n-----END PGP MESSAGE-----\n"))
}

pub(super) fn dearmor(_: &Call<'_>, a: &[Datum]) -> Result {
    let (_, body) = split(text(&a[0])).ok_or_else(corrupt)?;
    let (last, lines) = body.split_last().ok_or_else(corrupt)?;
    let digits = String::from_iter(checkpoint::each(lines.iter()).flat_map(|line| line.split_ascii_whitespace()));

    let data = STANDARD.decode(digits).map_err(|_| corrupt())?;
    if last.trim_ascii_end().strip_prefix('=') == Some(&checksum(&data)) {
        Ok(Datum::Bytea(data))
    } else {
        Err(corrupt())
    }
}

/// `pgp_armor_headers`.
pub(super) fn headers(_: &Call<'_>, a: &[Datum]) -> Result {
    let fields: Arc<[Field]> =
        HEADER.iter().map(|(name, ty)| Field { name: (*name).into(), ty: (*ty).into() }).collect();
    let (headers, _) = split(text(&a[0])).ok_or_else(corrupt)?;
    let rows = checkpoint::each(headers.into_iter()).map(|line| {
        let (key, value) = line.split_once(": ").ok_or_else(corrupt)?;
        Datum::record(fields.clone(), vec![key.into(), value.into()])
    });
    Ok(Datum::array(PgType::Record, rows.collect::<Result<_>>()?))
}

fn corrupt() -> SqlError {
    external_error("Corrupt ascii-armor")
}

fn header_part<'a>(part: &'a Datum, kind: &str) -> Result<&'a str> {
    let missing = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, format!("null value not allowed for header {kind}"));
    let forbidden = match part.as_str().ok_or_else(missing)? {
        part if !part.is_ascii() => "non-ASCII characters",
        part if kind == "key" && part.contains(": ") => "\": \"",
        part if part.contains('\n') => "newlines",
        part => return Ok(part),
    };
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("header {kind} must not contain {forbidden}")))
}

/// The lines between the markers: the headers, and the rest after the empty line.
fn split(armored: &str) -> Option<(Vec<&str>, Vec<&str>)> {
    let is_marker = |line: &str, start: &str| line.starts_with(start) && line.trim_ascii_end().ends_with("-----");
    let mut lines = checkpoint::each(armored.lines()).skip_while(|line| !is_marker(line, "-----BEGIN")).skip(1);

    let headers = Vec::from_iter(lines.by_ref().take_while(|line| !line.is_empty()));
    let mut body = Vec::from_iter(lines.filter(|line| !line.is_empty()));
    body.truncate(body.iter().position(|line| is_marker(line, "-----END"))?);
    Some((headers, body))
}

/// CRC-24, in Base64.
fn checksum(data: &[u8]) -> String {
    let shift = |crc: u32, _| if crc & 0x80_0000 == 0 { crc << 1 } else { crc << 1 ^ 0x186_4cfb };
    let crc =
        checkpoint::each(data.iter()).fold(0xb7_04ce, |crc, byte| (0..8).fold(crc ^ u32::from(*byte) << 16, shift));
    STANDARD.encode(&crc.to_be_bytes()[1..])
}

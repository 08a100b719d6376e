//! What the server sends.

use std::convert::Infallible;

use bytes::BytesMut;
use pgwire::messages::Message;
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use sql::types::Encoding;
use sql::{Column, SqlError};

/// The longest field of an error that is sent whole.
const MAX_FIELD_BYTES: usize = 128 << 10;

/// Appends a message whose size is known to be within the protocol's bounds.
pub fn append<M: Message>(out: &mut BytesMut, message: &M, encoding: Encoding) {
    let before = out.len();
    if let Err(error) = message.encode(out) {
        tracing::error!(%error, "failed to encode a message to a client");
        out.truncate(before);
    } else if !encoding.is_verbatim() {
        convert_strings(out, before, encoding);
    }
}

/// Writes the last message, which begins at `start`, again in the client's encoding.
fn convert_strings(out: &mut BytesMut, start: usize, encoding: Encoding) {
    // How many bytes are no text, before its strings.
    let other_bytes = match out[start] {
        b'E' | b'N' | b'S' => 0,
        b'A' => 4,
        _ => return,
    };
    let message = out.split_off(start);
    let (other, strings) = message[5..].split_at(other_bytes);
    let Ok(()) = in_place(out, message[0], |out| {
        out.extend_from_slice(other);
        out.extend_from_slice(&encoding.encode_lossy(&String::from_utf8_lossy(strings)));
        Ok::<_, Infallible>(())
    });
}

/// Appends a RowDescription of columns, of which those at such places come in their binary format.
pub fn describe_rows(out: &mut BytesMut, columns: &[Column], is_binary: impl Fn(usize) -> bool, encoding: Encoding) {
    let Ok(()) = in_place(out, b'T', |out| {
        out.extend_from_slice(&(columns.len() as i16).to_be_bytes());
        for (index, column) in columns.iter().enumerate() {
            out.extend_from_slice(&encoding.encode_lossy(&column.name));
            out.extend_from_slice(&[0]);
            out.extend_from_slice(&column.table_oid.to_be_bytes());
            out.extend_from_slice(&column.column_number.to_be_bytes());
            out.extend_from_slice(&column.ty.oid().to_be_bytes());
            out.extend_from_slice(&column.ty.typlen().to_be_bytes());
            out.extend_from_slice(&column.typmod.to_be_bytes());
            out.extend_from_slice(&i16::from(is_binary(index)).to_be_bytes());
        }
        Ok::<_, Infallible>(())
    });
}

/// An error as the protocol's fields. `severity` is `ERROR` or `FATAL`.
pub fn error(severity: &str, error: &SqlError) -> ErrorResponse {
    ErrorResponse::new(fields(severity, error))
}

/// A notice as the protocol's fields. `severity` is `NOTICE`, `WARNING` or another level of RAISE.
pub fn notice(severity: &str, notice: &SqlError) -> NoticeResponse {
    NoticeResponse::new(fields(severity, notice))
}

fn fields(severity: &str, error: &SqlError) -> Vec<(u8, String)> {
    let mut fields = vec![
        (b'S', severity.to_owned()),
        (b'V', severity.to_owned()),
        (b'C', error.sqlstate().to_owned()),
        (b'M', shorten(&error.message)),
    ];
    let optional = [
        (b'D', error.detail.as_deref()),
        (b'H', error.hint.as_deref()),
        (b'W', error.context.as_deref()),
        (b's', error.schema.as_deref()),
        (b't', error.table.as_deref()),
        (b'c', error.column.as_deref()),
        (b'd', error.data_type.as_deref()),
        (b'n', error.constraint.as_deref()),
        (b'R', error.routine),
    ];
    fields.extend(optional.into_iter().filter_map(|(kind, text)| Some((kind, shorten(text?)))));
    if let Some(position) = error.position {
        fields.push((b'P', position.to_string()));
    }
    if let Some(location) = error.location {
        fields.extend([(b'F', location.file().to_owned()), (b'L', location.line().to_string())]);
    }
    fields
}

fn shorten(text: &str) -> String {
    if text.len() <= MAX_FIELD_BYTES {
        return text.to_owned();
    }
    let mut end = MAX_FIELD_BYTES;
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    format!("{}…", &text[..end])
}

/// Writes a message in place: its type, a length that is filled in afterwards, and what `write` appends.
pub fn in_place<E>(out: &mut BytesMut, kind: u8, write: impl FnOnce(&mut BytesMut) -> Result<(), E>) -> Result<(), E> {
    let start = out.len();
    out.extend_from_slice(&[kind, 0, 0, 0, 0]);
    if let Err(error) = write(out) {
        out.truncate(start);
        return Err(error);
    }
    let length = (out.len() - start - 1) as u32;
    out[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

//! Framing of the protocol's messages, and checked access to their fields.
//!
//! `postgres-protocol` encodes our messages. Its decoder lacks `CopyBothResponse`, and allocates what a length announces.

use bytes::{Buf, Bytes, BytesMut};
use sql_error::SqlError;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::dialer::Socket;
use crate::errors::{connection_lost, malformed};

/// The limit of a message with a row, which is also PostgreSQL's.
const MAX_ROW_BYTES: usize = 1 << 30;
/// The limit of any other message.
const MAX_CONTROL_BYTES: usize = 1 << 20;
const READ_BYTES: usize = 64 << 10;
const HEADER_BYTES: usize = 5;

/// A socket with its buffers. All methods are cancel-safe.
pub(crate) struct Wire {
    socket: Box<dyn Socket>,
    input: BytesMut,
    /// Messages that [`Wire::flush`] has yet to send.
    pub output: BytesMut,
    /// Whether rows are expected. A server that has not authenticated us gets the small limit only.
    pub accepts_rows: bool,
    /// TLS may still hold a part of the output.
    is_flushing: bool,
}

impl Wire {
    pub fn new(socket: Box<dyn Socket>) -> Self {
        Wire { socket, input: BytesMut::new(), output: BytesMut::new(), accepts_rows: false, is_flushing: false }
    }

    pub async fn flush(&mut self) -> Result<(), SqlError> {
        self.is_flushing = true;
        self.socket.write_all_buf(&mut self.output).await.map_err(connection_lost)?;
        self.socket.flush().await.map_err(connection_lost)?;
        self.is_flushing = false;
        Ok(())
    }

    pub fn is_flushed(&self) -> bool {
        self.output.is_empty() && !self.is_flushing
    }

    /// The type and body of the next message.
    pub async fn receive(&mut self) -> Result<(u8, Fields), SqlError> {
        loop {
            if let Some(message) = self.buffered()? {
                return Ok(message);
            }
            self.fill().await?;
        }
    }

    /// Waits for more input.
    pub async fn fill(&mut self) -> Result<(), SqlError> {
        if self.input.capacity() - self.input.len() < READ_BYTES / 8 {
            self.input.reserve(READ_BYTES);
        }
        match self.socket.read_buf(&mut self.input).await.map_err(connection_lost)? {
            0 => Err(connection_lost("it closed the connection unexpectedly")),
            _ => Ok(()),
        }
    }

    /// The next message, if all of it has arrived.
    pub fn buffered(&mut self) -> Result<Option<(u8, Fields)>, SqlError> {
        let Some(&[tag, ref length @ ..]) = self.input.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        let length = u32::from_be_bytes(*length) as usize;
        let is_row = self.accepts_rows && matches!(tag, b'D' | b'd');
        let limit = if is_row { MAX_ROW_BYTES } else { MAX_CONTROL_BYTES };
        if !(4..=limit).contains(&length) {
            return Err(malformed(format_args!("message type \"{}\" has length {length}", tag.escape_ascii())));
        }
        if self.input.len() <= length {
            return Ok(None);
        }

        self.input.advance(HEADER_BYTES);
        let body = self.input.split_to(length - 4).freeze();
        if length > MAX_CONTROL_BYTES {
            // The allocation of a large row must not outlive it.
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(Some((tag, Fields(body))))
    }
}

/// The unread part of a message's body.
pub(crate) struct Fields(pub Bytes);

impl Fields {
    pub fn u8(&mut self) -> Result<u8, SqlError> {
        self.0.try_get_u8().map_err(|_| truncated())
    }

    pub fn u16(&mut self) -> Result<u16, SqlError> {
        self.0.try_get_u16().map_err(|_| truncated())
    }

    pub fn u32(&mut self) -> Result<u32, SqlError> {
        self.0.try_get_u32().map_err(|_| truncated())
    }

    pub fn u64(&mut self) -> Result<u64, SqlError> {
        self.0.try_get_u64().map_err(|_| truncated())
    }

    pub fn i64(&mut self) -> Result<i64, SqlError> {
        self.0.try_get_i64().map_err(|_| truncated())
    }

    pub fn bytes(&mut self, length: usize) -> Result<Bytes, SqlError> {
        if length > self.0.len() {
            return Err(truncated());
        }
        Ok(self.0.split_to(length))
    }

    /// The bytes up to the next zero.
    pub fn terminated(&mut self) -> Result<Bytes, SqlError> {
        let length = self.0.iter().position(|&byte| byte == 0).ok_or_else(truncated)?;
        let bytes = self.0.split_to(length);
        self.0.advance(1);
        Ok(bytes)
    }

    pub fn string(&mut self) -> Result<String, SqlError> {
        text(&self.terminated()?)
    }

    /// Checks that nothing is left.
    pub fn finish(self) -> Result<(), SqlError> {
        match self.0.len() {
            0 => Ok(()),
            extra => Err(malformed(format_args!("{extra} bytes follow the last field"))),
        }
    }

    /// The error that an `ErrorResponse` describes. One that ends the session is a lost connection.
    pub fn into_error(self) -> SqlError {
        match self.error_fields() {
            Ok((error, true)) => connection_lost(&error.message),
            Ok((error, false)) | Err(error) => error,
        }
    }

    /// The content of an `ErrorResponse`, and whether it ends the session.
    pub fn error_fields(mut self) -> Result<(SqlError, bool), SqlError> {
        let mut fields = Vec::new();
        while let tag @ 1.. = self.u8()? {
            // Errors during startup are in the server's encoding.
            fields.push((tag, String::from_utf8_lossy(&self.terminated()?).into_owned()));
        }
        let field = |wanted: u8| fields.iter().find(|(tag, _)| *tag == wanted).map(|(_, text)| text.as_str());

        // `raised` keeps the session from mistaking the publisher's SQLSTATE for a local event, such as a conflict.
        let sqlstate = field(b'C').filter(|code| sql_error::is_sqlstate(code));
        let sqlstate = sqlstate.ok_or_else(|| malformed("an error has no SQLSTATE"))?;
        let mut error = SqlError::raised(sqlstate, field(b'M').unwrap_or_default());
        if let Some(detail) = field(b'D') {
            error = error.detail(detail);
        }
        if let Some(hint) = field(b'H') {
            error = error.hint(hint);
        }
        if let Some(context) = field(b'W') {
            error = error.context(context);
        }
        Ok((error, matches!(field(b'V').or(field(b'S')), Some("FATAL" | "PANIC"))))
    }
}

pub(crate) fn text(bytes: &[u8]) -> Result<String, SqlError> {
    str::from_utf8(bytes).map(str::to_owned).map_err(|_| malformed("a string is not valid UTF-8"))
}

fn truncated() -> SqlError {
    malformed("a message ends inside a field")
}

//! A session on the publisher: simple queries and `COPY … TO STDOUT`.

use std::sync::Arc;

use bytes::Bytes;
use postgres_protocol::message::frontend;
use sql_error::{SqlError, code};

use crate::connection_info::{ConnectOptions, ConnectionInfo};
use crate::dialer::Dialer;
use crate::errors::{malformed, unexpected};
use crate::startup::{self, Canceler, Established};
use crate::wire::{Fields, text};

/// The limit of a query's whole result.
const MAX_RESULT_BYTES: usize = 64 << 20;

/// A row in text form.
pub type Row = Vec<Option<String>>;

/// A logical replication connection, which also runs SQL.
///
/// Its encoding is UTF-8, its search path is empty, and its text forms are exact and unambiguous. Dropping it closes it.
/// After a method's future was dropped, it accepts no more commands.
pub struct Connection {
    pub(crate) session: Established,
    /// A command has not ended with `ReadyForQuery`.
    is_busy: bool,
}

impl Connection {
    /// Connects to the first of the hosts that answers and suits `target_session_attrs`.
    ///
    /// # Errors
    /// 08006 with the reason for each host. 2F003 or 42501 if `options` forbid the connection.
    pub async fn open(
        dialer: &Arc<dyn Dialer>,
        info: &ConnectionInfo,
        options: &ConnectOptions,
    ) -> Result<Self, SqlError> {
        Ok(Connection { session: startup::connect(&**dialer, info, options).await?, is_busy: false })
    }

    /// A handle that cancels its commands.
    pub fn canceler(&self) -> Canceler {
        self.session.canceler.clone()
    }

    /// The publisher's major version, such as 15.
    pub fn major_version(&self) -> u32 {
        self.session.major_version
    }

    /// Runs SQL or a replication command, and returns the rows of all its statements.
    ///
    /// # Errors
    /// The publisher's error, after which the connection is still usable. 08006 or 08P01, after which it is not.
    pub async fn query(&mut self, command: &str) -> Result<Vec<Row>, SqlError> {
        self.send(command).await?;
        self.results().await
    }

    /// Starts a `COPY … TO STDOUT`.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn copy_out(&mut self, command: &str) -> Result<CopyOut<'_>, SqlError> {
        self.start_copy(command, b'H').await?;
        Ok(CopyOut { connection: self })
    }

    /// Ends the session, so that the publisher logs no broken connection.
    pub async fn close(mut self) {
        frontend::terminate(&mut self.session.wire.output);
        // It may be gone already.
        let _ = tokio::time::timeout(std::time::Duration::from_secs(1), self.session.wire.flush()).await;
    }

    /// Sends a command whose first answer has the type `response`.
    pub(crate) async fn start_copy(&mut self, command: &str, response: u8) -> Result<(), SqlError> {
        self.send(command).await?;
        match self.receive().await? {
            (tag, _) if tag == response => Ok(()),
            (tag, _) => Err(unexpected(tag)),
        }
    }

    async fn send(&mut self, command: &str) -> Result<(), SqlError> {
        if self.is_busy {
            return Err(SqlError::internal("the previous command to the publisher has not ended"));
        }
        frontend::query(command, &mut self.session.wire.output).map_err(SqlError::internal)?;
        self.is_busy = true;
        self.session.wire.flush().await
    }

    /// Reads to the end of the current command.
    async fn results(&mut self) -> Result<Vec<Row>, SqlError> {
        let mut rows = Vec::new();
        let mut result_bytes = 0;
        let mut width = None;
        loop {
            match self.receive().await? {
                (b'T', mut fields) => width = Some(fields.u16()?),
                (b'D', fields) => {
                    result_bytes += fields.0.len() + size_of::<Row>() * (1 + usize::from(width.unwrap_or(0)));
                    if result_bytes > MAX_RESULT_BYTES {
                        return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, "the publisher's result is too large"));
                    }
                    rows.push(row(fields, width)?);
                }
                (b'C' | b'I', _) => width = None,
                (b'Z', _) => break,
                (tag, _) => return Err(unexpected(tag)),
            }
        }

        self.is_busy = false;
        Ok(rows)
    }

    /// The next message that answers the command. An error is returned once the publisher is ready again.
    async fn receive(&mut self) -> Result<(u8, Fields), SqlError> {
        let mut failure = None;
        loop {
            match (self.session.wire.receive().await, failure.take()) {
                (Ok((b'N' | b'S' | b'A', _)), earlier) => failure = earlier,
                (Ok((b'E', fields)), None) => failure = Some(fields.into_error()),
                (received, None) => return received,
                (received, Some(error)) => {
                    self.is_busy = !matches!(received, Ok((b'Z', _)));
                    return Err(error);
                }
            }
        }
    }
}

/// The output of a `COPY`.
pub struct CopyOut<'a> {
    connection: &'a mut Connection,
}

impl CopyOut<'_> {
    /// The next piece, which PostgreSQL makes one row with its newline. `None` once the `COPY` has succeeded.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn next(&mut self) -> Result<Option<Bytes>, SqlError> {
        if !self.connection.is_busy {
            return Ok(None);
        }
        match self.connection.receive().await? {
            (b'd', fields) => Ok(Some(fields.0)),
            (b'c', _) => self.connection.results().await.map(|_| None),
            (tag, _) => Err(unexpected(tag)),
        }
    }
}

fn row(mut fields: Fields, width: Option<u16>) -> Result<Row, SqlError> {
    let count = fields.u16()?;
    if Some(count) != width {
        return Err(malformed("a row does not match its description"));
    }

    let mut row = Vec::new();
    for _ in 0..count {
        row.push(match fields.u32()? {
            u32::MAX => None,
            length => Some(text(&fields.bytes(length as usize)?)?),
        });
    }
    fields.finish()?;
    Ok(row)
}

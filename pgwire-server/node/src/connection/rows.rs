//! Rows on their way to the client.

use std::borrow::Cow;
use std::ops::Range;

use bytes::BytesMut;
use sql::cpu::TimeSlice;
use sql::types::{self, Datum, PgType, TypeSettings};
use sql::{CancelToken, Cell, Column, ExecuteOptions, RowStream, Rows, Session, SqlError};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Connection, Failure, PROTOCOL_VIOLATION};
use crate::wire::{Framed, backend};

/// Room for one value while it is encoded.
#[derive(Default)]
pub(super) struct Scratch {
    text: String,
    binary: Vec<u8>,
}

impl Scratch {
    /// Replaces `binary` or `text` with a value.
    fn format(
        &mut self,
        datum: &Datum,
        column: &Column,
        is_binary: bool,
        settings: &TypeSettings,
    ) -> Result<(), SqlError> {
        if is_binary {
            self.binary.clear();
            return types::encode_binary(datum, column.ty, column.typmod, settings.style.encoding, &mut self.binary);
        }
        self.text.clear();
        types::format_text(datum, column.ty, column.typmod, settings, &mut self.text);
        Ok(())
    }

    /// Room for a large value is not kept for the next one.
    fn shrink(&mut self) {
        const KEPT_BYTES: usize = 64 << 10;
        self.text.clear();
        self.text.shrink_to(KEPT_BYTES);
        self.binary.clear();
        self.binary.shrink_to(KEPT_BYTES);
    }
}

/// The format of each column of a result.
#[derive(Clone, Debug)]
pub(super) enum Formats {
    All(i16),
    Each(Vec<i16>),
}

impl Formats {
    /// The formats a Bind asks for: none for all text, one for all columns, or one each.
    pub fn of(requested: &[i16], columns: usize) -> Result<Self, SqlError> {
        match requested {
            [] => Ok(Formats::All(0)),
            [one] => Ok(Formats::All(*one)),
            each if each.len() == columns => Ok(Formats::Each(each.into())),
            each => {
                let message = format!("bind message has {} result formats but query has {columns} columns", each.len());
                Err(SqlError::new(PROTOCOL_VIOLATION, message))
            }
        }
    }

    fn is_binary(&self, column: usize) -> bool {
        match self {
            Formats::All(format) => *format == 1,
            Formats::Each(formats) => formats[column] == 1,
        }
    }
}

/// Appends one row as a DataRow message.
fn append_row(
    out: &mut BytesMut,
    (scratch, settings): (&mut Scratch, &TypeSettings),
    (rows, row): (&Rows, usize),
    columns: &[Column],
    formats: &Formats,
    (session, options): (&Session, &ExecuteOptions),
) -> Result<(), SqlError> {
    let encoding = settings.style.encoding;
    backend::in_place(out, b'D', |out| {
        out.extend_from_slice(&(columns.len() as i16).to_be_bytes());
        for (index, column) in columns.iter().enumerate() {
            let bytes = match rows.cell(row, index)? {
                Cell::Text(text) => encoding.encode(text)?,
                Cell::Value(Cow::Borrowed(Datum::Text(text)))
                    if matches!(column.ty, PgType::Text | PgType::Varchar) =>
                {
                    encoding.encode(text)?
                }
                Cell::Value(datum) if datum.is_null() => {
                    out.extend_from_slice(&(-1_i32).to_be_bytes());
                    continue;
                }
                Cell::Value(datum) => {
                    let is_binary = formats.is_binary(index);
                    let mut format = || scratch.format(&datum, column, is_binary, settings);
                    // The output of these can be far larger than the value.
                    match *datum {
                        Datum::Array(_) | Datum::Record(_) | Datum::Range(_) | Datum::Special(_) => {
                            session.format_result(options, format)?
                        }
                        _ => format()?,
                    }
                    if is_binary { scratch.binary.as_slice().into() } else { encoding.encode(&scratch.text)? }
                }
            };
            out.extend_from_slice(&(bytes.len() as i32).to_be_bytes());
            out.extend_from_slice(&bytes);
        }
        Ok(())
    })
}

/// Appends some of the rows, sending whenever the buffer is full.
pub(super) async fn append_rows<S>(
    framed: &mut Framed<S>,
    (scratch, settings): (&mut Scratch, &TypeSettings),
    (rows, some): (&Rows, Range<usize>),
    columns: &[Column],
    formats: &Formats,
    (session, options): (&Session, &ExecuteOptions),
) -> Result<u64, Failure>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (mut count, mut slice) = (0, None);
    for row in some {
        append_row(framed.outgoing(), (scratch, settings), (rows, row), columns, formats, (session, options))
            .inspect_err(|_| scratch.shrink())?;
        if framed.is_full() {
            framed.flush().await?;
            slice.get_or_insert_with(TimeSlice::begin).give_way().await;
        }
        count += 1;
    }
    scratch.shrink();
    Ok(count)
}

/// The next batch of rows, or the error that the client has cancelled or left.
pub(super) async fn next_batch<S>(
    framed: &mut Framed<S>,
    rows: &mut RowStream,
    cancel: &CancelToken,
) -> Result<Option<Rows>, Failure>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    if rows.is_ready() {
        return Ok(rows.next_as_computed().await?);
    }
    tokio::select! {
        biased;
        batch = rows.next_as_computed() => Ok(batch?),
        () = cancel.cancelled() => Err(canceled().into()),
        () = framed.closed() => Err(canceled().into()),
    }
}

/// What a cancelled statement fails with.
pub(super) fn canceled() -> SqlError {
    SqlError::new("57014", "canceling statement due to user request")
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    pub(super) fn send_row_description(&mut self, columns: &[Column], formats: &Formats) {
        self.framed.describe_rows(columns, |column| formats.is_binary(column));
    }

    /// Sends all rows of a stream; returns how many.
    pub(super) async fn send_rows(
        &mut self,
        columns: &[Column],
        formats: &Formats,
        rows: &mut RowStream,
        cancel: &CancelToken,
    ) -> Result<u64, Failure> {
        let _span = traces::span!("send rows");
        let (view, mut count) = (self.session.timeless_view(), 0);
        while let Some(batch) = next_batch(&mut self.framed, rows, cancel).await? {
            let limits = (&self.session, &self.options(false, cancel));
            let room = (&mut self.scratch, &view.types);
            count += append_rows(&mut self.framed, room, (&batch, 0..batch.len()), columns, formats, limits).await?;
        }
        Ok(count)
    }
}

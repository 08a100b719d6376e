//! COPY … TO STDOUT: rows out as lines.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use sql_context::cpu::TimeSlice;
use sql_context::interrupt::guarded;
use sql_context::{Column, Deadline, Row, SessionView};
use sql_error::SqlError;
use sql_types::{Datum, format_text};

use super::binary;
use super::options::{CopyFormat, CopyOptions};
use crate::RowStream;

/// Lines are put together up to about so much.
const CHUNK_BYTES: usize = 64 << 10;

/// Rows of COPY as they are sent, in order.
pub struct CopyStream {
    /// How they are laid out.
    pub format: CopyFormat,
    chunks: Pin<Box<dyn Stream<Item = Result<CopyChunk, SqlError>> + Send>>,
}

/// A piece of what COPY sends.
#[derive(Debug)]
pub struct CopyChunk {
    /// Its lines, each a message of its own.
    pub lines: Vec<bytes::Bytes>,
    /// How many rows they are: a header is none.
    pub rows: u64,
}

impl CopyStream {
    /// The same, ended by an error when the time is up.
    #[must_use]
    pub fn until(self, deadline: Deadline) -> Self {
        CopyStream { chunks: Box::pin(deadline.cut(self.chunks)), ..self }
    }

    /// The next chunk; `None` at the end.
    ///
    /// # Errors
    /// Whatever computing the rows met.
    pub async fn next(&mut self) -> Result<Option<CopyChunk>, SqlError> {
        self.chunks.next().await.transpose()
    }
}

impl std::fmt::Debug for CopyStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CopyStream")
    }
}

impl CopyStream {
    /// The lines of these rows.
    pub fn new(rows: RowStream, columns: Arc<[Column]>, view: Arc<SessionView>, options: CopyOptions) -> Self {
        let header = options.header.then(|| {
            let mut line = String::new();
            let names = columns.iter().map(|column| Some(column.name.clone()));
            put_line(names, &CopyOptions { forced: Vec::new(), ..options.clone() }, &mut line);
            line
        });
        let (format, before) =
            (options.format, if options.format == CopyFormat::Binary { binary::header() } else { Vec::new() });
        let output = Output {
            rows,
            batch: Vec::new().into_iter(),
            columns,
            view,
            options,
            header,
            before,
            is_done: false,
            slice: TimeSlice::begin(),
        };
        let data = stream::try_unfold(output, |mut output| async move {
            Ok(output.next_chunk().await?.map(|chunk| (chunk, output)))
        });
        CopyStream { format, chunks: Box::pin(data) }
    }
}

/// Rows on their way to be lines.
struct Output {
    rows: RowStream,
    /// What is left of the batch at hand.
    batch: std::vec::IntoIter<Row>,
    columns: Arc<[Column]>,
    view: Arc<SessionView>,
    options: CopyOptions,
    header: Option<String>,
    /// What the first message begins with.
    before: Vec<u8>,
    is_done: bool,
    slice: TimeSlice,
}

impl Output {
    /// The next lines; `None` at the end.
    async fn next_chunk(&mut self) -> Result<Option<CopyChunk>, SqlError> {
        let of_client = self.view.types.style.encoding;
        let encoding = self.options.encoding.unwrap_or(of_client);
        if let Some(header) = self.header.take() {
            return Ok(Some(CopyChunk { lines: vec![encoding.encode(&header)?.into_owned().into()], rows: 0 }));
        }
        let mut data = std::mem::take(&mut self.before);
        while self.batch.as_slice().is_empty() {
            if self.is_done {
                return Ok(None);
            }
            let Some(batch) = self.rows.next().await? else {
                self.is_done = true;
                data.extend(binary::TRAILER);
                return Ok((self.options.format == CopyFormat::Binary)
                    .then(|| CopyChunk { lines: vec![data.into()], rows: 0 }));
            };
            self.batch = batch.into_iter();
        }
        data.reserve(CHUNK_BYTES.min(self.batch.len() * self.columns.len() * 16));
        let (mut line, mut ends) = (String::new(), Vec::new());
        while data.len() < CHUNK_BYTES {
            let Some(row) = self.batch.next() else { break };
            if self.options.format == CopyFormat::Binary {
                guarded(|| binary::put_row(&row, &self.columns, of_client, &mut data))?;
            } else {
                line.clear();
                guarded(|| {
                    self.put_row(&row, &mut line);
                    Ok(())
                })?;
                data.extend_from_slice(&encoding.encode(&line)?);
            }
            ends.push(data.len());
            self.slice.give_way().await;
        }
        let rows = ends.len() as u64;
        let mut data = Bytes::from(data);
        let lines = ends.into_iter().scan(0, |start, end| Some(data.split_to(end - std::mem::replace(start, end))));
        Ok(Some(CopyChunk { lines: lines.collect(), rows }))
    }

    fn put_row(&self, row: &[Datum], out: &mut String) {
        let fields = row.iter().zip(self.columns.iter()).map(|(value, column)| match value {
            Datum::Null => None,
            value => {
                let mut text = String::new();
                format_text(value, column.ty, column.typmod, &self.view.types, &mut text);
                Some(text)
            }
        });
        put_line(fields, &self.options, out);
    }
}

fn put_line(fields: impl Iterator<Item = Option<String>>, options: &CopyOptions, out: &mut String) {
    let delimiter = char::from(options.delimiter);
    for (at, field) in fields.enumerate() {
        if at > 0 {
            out.push(delimiter);
        }
        // Unless it is escaped or quoted, COPY FROM would skip this character as a byte order mark.
        let resembles_mark = at == 0 && field.as_ref().is_some_and(|text| text.starts_with('\u{feff}'));
        match field {
            None => out.push_str(&options.null),
            Some(text) if options.format == CopyFormat::Text => {
                out.extend(resembles_mark.then_some('\\'));
                put_text(&text, delimiter, out);
            }
            Some(text) => put_csv(&text, options, options.forced_on(at).quote || resembles_mark, out),
        }
    }
    out.push('\n');
}

fn put_text(text: &str, delimiter: char, out: &mut String) {
    for at in text.chars() {
        match at {
            '\\' => out.push_str("\\\\"),
            '\x08' => out.push_str("\\b"),
            '\x0c' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\x0b' => out.push_str("\\v"),
            at if at == delimiter => {
                out.push('\\');
                out.push(at);
            }
            at => out.push(at),
        }
    }
}

fn put_csv(text: &str, options: &CopyOptions, is_forced: bool, out: &mut String) {
    let (quote, escape) = (char::from(options.quote), char::from(options.escape));
    let special = |at: char| at == char::from(options.delimiter) || at == quote || at == '\n' || at == '\r';
    if !is_forced && !text.contains(special) && text != options.null && text != "\\." {
        out.push_str(text);
        return;
    }
    out.push(quote);
    for at in text.chars() {
        if at == quote || at == escape {
            out.push(escape);
        }
        out.push(at);
    }
    out.push(quote);
}

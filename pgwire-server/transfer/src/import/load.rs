//! Sends a file's rows in one `COPY`, and traces the server's errors back to the file.

use std::pin::pin;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::SinkExt;
use indicatif::ProgressBar;
use tokio_postgres::Client;
use tokio_postgres::error::{DbError, SqlState};

use crate::copy_text::{self, Row};
use crate::progress::{self, counted};
use crate::server::{Column, Table, describe, quoted};

pub(super) const NOTHING_IMPORTED: &str = "nothing was imported";
const OUTCOME_UNKNOWN: &str = "the import may or may not have been committed; check the table before you repeat it";
const MESSAGE_BYTES: usize = 64 << 10;

/// The rows of a file.
pub(super) trait Source {
    /// The columns that each row has values for.
    fn columns(&self) -> &[Column];

    fn next_row(&mut self) -> Result<Option<Row>>;

    /// The place in the file of the row with this number, counted from 1.
    fn locate(&self, row: u64) -> String;

    /// How much has been read, and the total, in any unit.
    fn progress(&self) -> (u64, u64);

    /// Everything that was skipped or assumed.
    fn notes(&self) -> Vec<String>;

    /// Signs that the values may not mean what they were read as.
    fn warnings(&self) -> Vec<String>;
}

/// Runs the statement `preparation` and the `COPY` in one transaction. Returns the number of rows that were committed.
pub(super) async fn load(client: &Client, table: &Table, source: &mut dyn Source, preparation: &str) -> Result<u64> {
    let bar = progress::bar(Some(source.progress().1));

    // The driver does not wait for the implicit commit of a COPY, and would miss its failure.
    let begin = format!("BEGIN; {preparation}");
    client.batch_execute(&begin).await.map_err(describe).context(NOTHING_IMPORTED)?;
    let rows = copy(client, table, source, &bar).await.context(NOTHING_IMPORTED)?;

    bar.set_message(format!("committing {}", counted(rows, "row")));
    let Err(error) = client.batch_execute("COMMIT").await else { return Ok(rows) };
    let outcome = if error.code().is_some_and(is_rollback) { NOTHING_IMPORTED } else { OUTCOME_UNKNOWN };
    Err(describe(error).context(outcome))
}

async fn copy(client: &Client, table: &Table, source: &mut dyn Source, bar: &ProgressBar) -> Result<u64> {
    let names = Vec::from_iter(source.columns().iter().map(|column| quoted(&column.name)));
    let statement = format!("COPY {} ({}) FROM STDIN", table.name, names.join(", "));
    // Dropping the sink before `finish` aborts the statement.
    let mut sink = pin!(client.copy_in::<_, Bytes>(&statement).await.map_err(describe)?);

    let mut rows = 0;
    loop {
        let mut message = Vec::new();
        while message.len() < MESSAGE_BYTES
            && let Some(row) = source.next_row()?
        {
            copy_text::encode(&row, &mut message);
            rows += 1;
        }
        if message.is_empty() {
            break;
        }

        sink.send(message.into()).await.map_err(describe)?;
        bar.set_position(source.progress().0);
        bar.set_message(counted(rows, "row"));
    }

    sink.finish().await.map_err(|error| match error.as_db_error().and_then(|error| place_of(error, source)) {
        Some(place) => describe(error).context(place),
        None => describe(error),
    })
}

/// Whether this error of a COMMIT proves that the transaction was rolled back.
fn is_rollback(state: &SqlState) -> bool {
    state.code().starts_with("23") || matches!(state.code(), "40001" | "40P01")
}

/// Translates a context such as `COPY t, line 3, column c: "x"` or `COPY t, lines 1 to 9`.
fn place_of(error: &DbError, source: &dyn Source) -> Option<String> {
    let context = error.where_()?.lines().find(|line| line.starts_with("COPY "))?;
    let (_, place) = context.split_once(", line")?;
    let place = place.split(':').next()?;
    let locate = |row: &str| row.trim().parse().ok().map(|row| source.locate(row));

    if let Some((first, last)) = place.strip_prefix('s').and_then(|range| range.split_once(" to ")) {
        return Some(format!("{} to {}", locate(first)?, locate(last)?));
    }
    match place.split_once(", column ") {
        Some((row, column)) => Some(format!("{}, column {column:?}", locate(row)?)),
        None => locate(place),
    }
}

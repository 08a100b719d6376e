//! The rows of a statement, on their way to whoever asked for them.

use std::borrow::Cow;
use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use sql_context::memory::{ClientMemory, Hold, PIECE_BYTES};
use sql_context::{Deadline, Row};
use sql_error::SqlError;
use sql_types::{Datum, row_bytes};

use crate::KeptRows;
use crate::columns::ColumnRows;

/// Batches of rows, in order. What large ones hold is counted until the next one is asked for.
pub struct RowStream {
    source: RowSource,
    /// Of the batch that was given last.
    held: Option<Hold>,
    /// The rest of the query, which follows these rows once its session resumes it.
    pub suspended: Option<Box<SuspendedQuery>>,
    /// Computing rows fails after this time.
    pub deadline: Option<Deadline>,
}

/// A query that has stopped between two rows, and needs its session to compute more.
pub struct SuspendedQuery {
    /// Gives one row per request.
    pub rows: RowStream,
    /// The data that it sees; `None` if it has read all its rows, and only skips those that change.
    pub view: Option<txn::StatementView>,
    /// The transaction that it belongs to.
    pub transaction: std::sync::Weak<txn::Transaction>,
    /// The version of the session's settings when it was suspended.
    pub settings_version: u64,
    /// Its calls to the session.
    pub routines: Arc<crate::routines::Routines>,
    /// The tables that it uses, by ID.
    pub tables: Vec<u32>,
}

/// Where rows come from.
enum RowSource {
    /// All rows are here already. Taken whole by the first call of [`RowStream::next`].
    Ready(Batch),
    /// Rows come as they are computed.
    Stream(Batches),
}

/// Some rows, in the form in which they were computed.
#[derive(Debug)]
pub enum Rows {
    /// Row by row.
    Values(Vec<Row>),
    /// Column by column.
    Columns(ColumnRows),
}

/// One value of a row.
#[derive(Debug)]
pub enum Cell<'a> {
    /// A string whose text and binary formats are its bytes.
    Text(&'a str),
    /// Any value.
    Value(Cow<'a, Datum>),
}

impl Default for Rows {
    fn default() -> Self {
        Rows::Values(Vec::new())
    }
}

impl Rows {
    /// How many they are.
    pub fn len(&self) -> usize {
        match self {
            Rows::Values(rows) => rows.len(),
            Rows::Columns(columns) => columns.count(),
        }
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The value in a row and a column, both counted from 0.
    ///
    /// # Errors
    /// XX001 when it does not decode.
    pub fn cell(&self, row: usize, column: usize) -> Result<Cell<'_>, SqlError> {
        Ok(match self {
            Rows::Values(rows) => Cell::Value(Cow::Borrowed(&rows[row][column])),
            Rows::Columns(columns) if let Some(text) = columns.text(row, column) => Cell::Text(text),
            Rows::Columns(columns) => Cell::Value(Cow::Owned(columns.value(row, column)?)),
        })
    }

    /// Converts them to rows of values.
    ///
    /// # Errors
    /// As [`Rows::cell`].
    pub fn into_values(self) -> Result<Vec<Row>, SqlError> {
        match self {
            Rows::Values(rows) => Ok(rows),
            Rows::Columns(columns) => (0..columns.count()).map(|row| columns.row(row)).collect(),
        }
    }
}

/// Rows, with what they hold where that is much.
#[derive(Debug, Default)]
pub struct Batch {
    /// In their order.
    pub rows: Rows,
    hold: Option<Hold>,
}

/// Batches as they are computed.
pub type Batches = Pin<Box<dyn Stream<Item = Result<Batch, SqlError>> + Send>>;

impl Batch {
    /// Rows that are there, and may be large. Encoding takes the largest of them twice more: as text, and in the buffer that is sent.
    ///
    /// # Errors
    /// 53200.
    pub fn counted(rows: Vec<Row>, memory: &ClientMemory) -> Result<Batch, SqlError> {
        let (mut bytes, mut largest) = (0, 0);
        for row in &rows {
            let row_bytes = row_bytes(row);
            bytes += row_bytes;
            largest = row_bytes.max(largest);
        }
        let hold = (bytes > PIECE_BYTES).then(|| memory.hold(bytes + 2 * largest)).transpose()?;
        Ok(Batch { rows: Rows::Values(rows), hold })
    }

    /// The same for rows that lie in columns, of which one may be nearly all.
    pub(crate) fn of_columns(columns: ColumnRows, memory: &ClientMemory) -> Result<Batch, SqlError> {
        let bytes = columns.bytes();
        let hold = (bytes > PIECE_BYTES).then(|| memory.hold(3 * bytes)).transpose()?;
        Ok(Batch { rows: Rows::Columns(columns), hold })
    }
}

impl RowStream {
    /// The rows as a step of another statement, which reads them once and in order.
    pub fn into_step(self, memory: &sql_context::memory::ClientMemory) -> Arc<crate::StepRows> {
        crate::StepRows::streamed(self.into_row_batches(), memory)
    }

    /// The rows as a fused stream.
    pub(crate) fn into_row_batches(self) -> futures::stream::BoxStream<'static, Result<Vec<Row>, SqlError>> {
        let batches = futures::stream::try_unfold(self, |mut rows| async move {
            rows.next().await.map(|batch| batch.map(|batch| (batch, rows)))
        });
        Box::pin(futures::StreamExt::fuse(batches))
    }

    /// No rows.
    pub fn empty() -> Self {
        Self::from(RowSource::Ready(Batch::default()))
    }

    /// Rows that are here: few, and small.
    pub fn few(rows: Vec<Row>) -> Self {
        Self::from(RowSource::Ready(Batch { rows: Rows::Values(rows), hold: None }))
    }

    /// Rows that are here.
    pub fn ready(batch: Batch) -> Self {
        Self::from(RowSource::Ready(batch))
    }

    /// Rows that were kept.
    pub fn kept(rows: KeptRows) -> Self {
        let (rows, hold) = rows.into_parts();
        Self::from(RowSource::Ready(Batch { rows: Rows::Values(rows), hold: Some(hold) }))
    }

    /// Rows as they are computed.
    pub fn stream(batches: impl Stream<Item = Result<Batch, SqlError>> + Send + 'static) -> Self {
        Self::from(RowSource::Stream(Box::pin(batches)))
    }

    fn from(source: RowSource) -> Self {
        RowStream { source, held: None, suspended: None, deadline: None }
    }

    /// Whether all rows are here.
    pub fn is_ready(&self) -> bool {
        matches!(self.source, RowSource::Ready(_))
    }

    /// The same, with what is still to be computed changed.
    fn map_stream(self, change: impl FnOnce(Batches) -> Batches) -> Self {
        match self.source {
            RowSource::Ready(_) => self,
            RowSource::Stream(batches) => Self::from(RowSource::Stream(change(batches))),
        }
    }

    /// The same, with something held for as long as there are rows to be computed.
    pub fn holding(self, held: impl Send + 'static) -> Self {
        self.map_stream(|batches| {
            Box::pin(batches.map(move |batch| {
                let _held = &held;
                batch
            }))
        })
    }

    /// The same rows, each changed in place.
    pub fn map_rows(self, change: impl Fn(&mut Row) -> Result<(), SqlError> + Send + 'static) -> Self {
        Self::stream(futures::stream::try_unfold((self, change), |(mut rest, change)| async move {
            let Some(mut rows) = rest.next().await? else { return Ok(None) };
            rows.iter_mut().try_for_each(&change)?;
            Ok(Some((Batch { rows: Rows::Values(rows), hold: None }, (rest, change))))
        }))
    }

    /// The next batch, never empty; `None` at the end. The batch before must be gone.
    ///
    /// # Errors
    /// Whatever computing the rows met. Nothing comes after an error.
    pub async fn next(&mut self) -> Result<Option<Vec<Row>>, SqlError> {
        self.next_as_computed().await?.map(Rows::into_values).transpose()
    }

    /// The same, for whoever looks at each value once.
    ///
    /// # Errors
    /// As [`RowStream::next`].
    pub async fn next_as_computed(&mut self) -> Result<Option<Rows>, SqlError> {
        self.held = None;
        let Some(batch) = self.next_batch().await? else { return Ok(None) };
        self.held = batch.hold;
        Ok(Some(batch.rows))
    }

    async fn next_batch(&mut self) -> Result<Option<Batch>, SqlError> {
        match &mut self.source {
            RowSource::Ready(batch) if batch.rows.is_empty() => Ok(None),
            RowSource::Ready(batch) => Ok(Some(std::mem::take(batch))),
            RowSource::Stream(batches) => loop {
                let next = match &mut self.deadline {
                    None => batches.next().await,
                    Some(deadline) => tokio::select! {
                        biased;
                        error = deadline.reached() => Some(Err(error)),
                        next = batches.next() => next,
                    },
                };
                match next.transpose()? {
                    None => return Ok(None),
                    Some(batch) if batch.rows.is_empty() => {}
                    Some(batch) => return Ok(Some(batch)),
                }
            },
        }
    }

    /// Computes the first batch, so that an error in it shows now; a stream that ends with it is ready then.
    pub async fn prime(&mut self) -> Result<(), SqlError> {
        let Some(first) = self.next_batch().await? else {
            *self = RowStream::empty();
            return Ok(());
        };
        *self = match std::mem::replace(&mut self.source, RowSource::Ready(Batch::default())) {
            RowSource::Stream(rest) => RowStream::stream(futures::stream::iter([Ok(first)]).chain(rest)),
            RowSource::Ready(_) => RowStream::ready(first),
        };
        Ok(())
    }

    /// Computes the rows that are left now, and keeps them, counted.
    ///
    /// # Errors
    /// As [`RowStream::next`]; 53200.
    pub async fn materialize(&mut self, memory: &ClientMemory) -> Result<(), SqlError> {
        if self.is_ready() {
            return Ok(());
        }
        let held = self.held.take();
        let rest = std::mem::replace(self, RowStream::empty()).keep(memory).await?;
        *self = RowStream { held, ..RowStream::kept(rest) };
        Ok(())
    }

    /// All rows that are left. Not counted: for whoever knows that they are few.
    ///
    /// # Errors
    /// As [`RowStream::next`].
    pub async fn collect(mut self) -> Result<Vec<Row>, SqlError> {
        let mut all = Vec::new();
        while let Some(mut rows) = self.next().await? {
            all.append(&mut rows);
        }
        Ok(all)
    }

    /// All rows that are left, counted.
    ///
    /// # Errors
    /// As [`RowStream::next`]; 53200.
    pub async fn keep(mut self, memory: &ClientMemory) -> Result<KeptRows, SqlError> {
        let mut kept = KeptRows::new(memory);
        while let Some(rows) = self.next().await? {
            for row in rows {
                kept.push(row)?;
            }
        }
        Ok(kept)
    }
}

impl std::fmt::Debug for RowStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.source {
            RowSource::Ready(batch) => f.debug_tuple("Ready").field(&batch.rows.len()).finish(),
            RowSource::Stream(_) => f.write_str("Stream"),
        }
    }
}

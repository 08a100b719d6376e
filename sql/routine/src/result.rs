//! The result of a statement within a routine.

use std::sync::Arc;

use sql_context::memory::{ClientMemory, Hold};
use sql_context::{Column, Row};
use sql_error::SqlError;
use sql_execute::executor::is_row_error;
use sql_execute::{KeptRows, RowStream, SuspendedQuery};
use sql_types::{Datum, Field, Type};

/// The rows of a statement that a routine needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// Only the row count.
    Count,
    /// The first row and the row count.
    FirstAndCount,
    /// At most this many rows. A query stops there.
    First(usize),
    /// This many rows for now if the query has side effects, and otherwise all rows.
    Batch(usize),
    /// As `Batch(1)`, but the error of a later row is returned beside the rows before it.
    OnDemand,
    /// All rows.
    All,
    /// None for now: they become those of a new cursor with this name and SCROLL option.
    Cursor(Arc<str>, Option<bool>),
}

/// The rows and the row count of a statement. The default is the result of a statement that has neither.
#[derive(Default)]
pub struct StatementResult {
    /// `None` if the statement cannot return rows.
    pub(crate) columns: Option<Arc<[Column]>>,
    /// `columns` with their types resolved.
    pub(crate) fields: Option<Arc<[Field]>>,
    pub(crate) rows: Vec<Row>,
    /// The number of rows returned or changed.
    pub count: Option<u64>,
    /// For CALL, the variable that receives each output.
    pub(crate) targets: Option<Vec<Option<usize>>>,
    /// The variables that the statement used, if it should have returned one row and did not.
    pub(crate) parameters: Vec<(String, Datum, Type)>,
    /// The rest of a query after [`Fetch::Batch`].
    pub(crate) suspended: Option<Box<SuspendedQuery>>,
    /// The error that follows the rows after [`Fetch::OnDemand`].
    pub(crate) later_error: Option<SqlError>,
    _hold: Option<Hold>,
}

impl StatementResult {
    /// The result of a statement that returns only a command tag.
    pub fn from_tag(tag: &str) -> Self {
        StatementResult { count: tag.rsplit(' ').next().and_then(|last| last.parse().ok()), ..Self::default() }
    }

    /// Counts the rows of a stream and keeps the requested ones.
    ///
    /// # Errors
    /// Those of the stream; 53200.
    pub async fn from_rows(
        columns: Arc<[Column]>,
        mut stream: RowStream,
        fetch: Fetch,
        memory: &ClientMemory,
    ) -> Result<Self, SqlError> {
        let limit = match fetch {
            Fetch::Count => 0,
            Fetch::FirstAndCount => 1,
            Fetch::First(rows) => rows,
            Fetch::Batch(_) | Fetch::OnDemand | Fetch::All | Fetch::Cursor(..) => usize::MAX,
        };

        let mut kept = KeptRows::new(memory);
        let mut count = 0;
        let later_error = loop {
            let batch = match stream.next().await {
                Ok(Some(batch)) => batch,
                Ok(None) => break None,
                Err(error) if fetch == Fetch::OnDemand && count > 0 && is_row_error(&error) => break Some(error),
                Err(error) => return Err(error),
            };
            count += batch.len() as u64;
            batch.into_iter().take(limit - kept.rows().len()).try_for_each(|row| kept.push(row))?;
        };

        let (rows, hold) = kept.into_parts();
        Ok(StatementResult {
            columns: Some(columns),
            rows,
            count: Some(count),
            suspended: stream.suspended,
            later_error,
            _hold: Some(hold),
            ..Self::default()
        })
    }
}

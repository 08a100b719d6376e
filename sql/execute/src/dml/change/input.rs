//! Reads the input of an UPDATE or DELETE, in the batches that are locked and written together.

use shortcuts::Shortcut;
use sql_bind::tree::{EvalContext, Traits};
use sql_context::Row;
use sql_context::memory::Hold;
use sql_error::SqlError;
use sql_types::row_bytes;
use txn::LockStrength;

use super::Change;
use crate::dml::row_change::{BATCH_ROWS, Found};
use crate::executor::{PointRead, StoredRows, all_hold, execute};
use crate::large_values::ValueLoader;
use crate::profile::Stopwatch;
use crate::{RowStream, Running};

/// A changed row is held in its old form, its new form and its encoded form.
const COPIES: usize = 3;

pub(super) struct Input<'p> {
    operator: &'p Change,
    rows: Rows<'p>,
    /// Counts the stored rows that wait for the end of their scan.
    memory: Hold,
}

enum Rows<'p> {
    Stored {
        pages: Box<StoredRows<'p>>,
        is_pipelined: bool,
    },
    /// Each has the identity of a target row, followed by values.
    Computed {
        batch: std::vec::IntoIter<Row>,
        rest: Box<RowStream>,
    },
}

impl<'p> Input<'p> {
    pub async fn open(operator: &'p Change, running: &'p Running) -> Result<Self, SqlError> {
        let plan = &operator.plan.input;
        let rows = if let Some(scan) = operator.target.scan {
            let unread = operator.change.rules.unloaded(running);
            let pages = Box::new(StoredRows::open(plan, operator.scan_lock(running), unread, running).await?);
            Rows::Stored { pages, is_pipelined: scan.is_pipelined }
        } else {
            let mut rest = execute(plan, running).await?;
            if !plan.traits.has(Traits::SEES_WRITES) && !running.interleaves_steps() {
                rest = RowStream::kept(rest.keep(&running.memory).await?);
            }
            Rows::Computed { batch: Vec::new().into_iter(), rest: Box::new(rest) }
        };
        Ok(Input { operator, rows, memory: running.memory.nothing() })
    }

    /// The next matches, perhaps none. A table's row is still to be read unless the input is its scan.
    pub async fn next(&mut self) -> Result<Option<Vec<Found>>, SqlError> {
        match &mut self.rows {
            Rows::Stored { pages, is_pipelined } => {
                let mut found = Vec::new();
                while let Some(page) = pages.next().await? {
                    for stored in page {
                        let row = self.operator.change.decode(stored)?;
                        if !*is_pipelined {
                            self.memory.grow(COPIES * (row.key.len() + row_bytes(&row.old)))?;
                        }
                        found.push(row);
                    }
                    if *is_pipelined {
                        return Ok(Some(found));
                    }
                }
                Ok((!found.is_empty()).then_some(found))
            }
            Rows::Computed { batch, rest } => {
                if batch.as_slice().is_empty() {
                    let Some(rows) = rest.next().await? else { return Ok(None) };
                    *batch = rows.into_iter();
                }
                let rows = batch.take(Shortcut::WriteBatches.batch_rows(BATCH_ROWS));
                Shortcut::WriteBatches.reached_if(rows.len() > 1);
                rows.map(|row| self.operator.change.identify(row)).collect::<Result<_, _>>().map(Some)
            }
        }
    }
}

/// The bypass for an input that reads one row by its primary key.
pub(super) async fn read_point(
    point: PointRead<'_>,
    Change { plan, change, .. }: &Change,
    lock: LockStrength,
    running: &Running,
) -> Result<Vec<Found>, SqlError> {
    let stopwatch = Stopwatch::start(&running.profile);
    let stored = point.get(lock, running).await?;
    let rows_read = stored.iter().len();

    let mut found = Vec::new();
    if let Some(mut stored) = stored {
        change.load(running, ValueLoader::new(&running.transaction), std::slice::from_mut(&mut stored)).await?;
        let row = change.decode(stored)?;
        if all_hold(plan.input.root.unfiltered().0, &EvalContext { row: &row.old, ..running.eval_context() })? {
            found = vec![row];
        }
    }

    if let Some(profile) = &running.profile {
        profile.count_scan(&plan.input, 1, rows_read, found.len(), stopwatch.elapsed());
    }
    Ok(found)
}

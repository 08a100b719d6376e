//! Batches the `nextval` calls of column defaults while rows are inserted one at a time, as they are with triggers.
//!
//! It starts only after some rows, and only if nothing but those defaults has drawn ordered values. So a trigger that
//! takes a lock and then draws an ID still gets a value from after the lock, and one that reads `last_value` sees its row's.

use shortcuts::Shortcut;
use sql_error::SqlError;
use sql_plan::physical::Projection;

use crate::Running;

/// A statement with fewer rows leaves exactly PostgreSQL's gap if it fails.
const SINGLE_ROWS: usize = 16;

/// The progress of one statement, or of one part of a COPY.
pub(crate) struct DrawAhead {
    /// The session's ordered draws before the first row.
    draws_before: u32,
    rows: usize,
    /// The number of rows whose values are reserved, counted from the first.
    reserved: usize,
}

impl DrawAhead {
    pub fn new(running: &Running) -> Self {
        DrawAhead { draws_before: running.sequences.uncached_draws(), rows: 0, reserved: SINGLE_ROWS }
    }

    /// Called before each row. `rows_left` includes that row, and counts only rows that are certain to follow.
    pub async fn before_row(
        &mut self,
        running: &Running,
        defaults: Option<&Projection>,
        rows_left: usize,
    ) -> Result<(), SqlError> {
        let done = self.rows;
        self.rows += 1;
        let Some(defaults) = defaults.filter(|_| done >= self.reserved && rows_left > 1) else { return Ok(()) };

        let ids = defaults.outputs.iter().filter_map(|output| output.drawn_sequence());
        let ordered = ids.filter(|id| running.catalog.sequence(*id).is_some_and(|found| found.cache == 1)).count();
        let draws = running.sequences.uncached_draws().wrapping_sub(self.draws_before) as usize;
        if ordered == 0 || draws != done * ordered || !Shortcut::SequenceBatches.is_taken() {
            return Ok(());
        }

        // A failure then wastes no more values than the statement has used.
        let count = rows_left.min(done);
        self.reserved = done + count;
        Box::pin(running.prepare_sequences(&defaults.outputs, count)).await
    }
}

//! The result of a statement that modifies rows.

use sql_context::Row;
use sql_error::SqlError;

use super::pending::Pending;
use crate::executor::Projection;
use crate::{KeptRows, Running};

/// The row count and the returned rows.
#[derive(Debug)]
pub struct Changed {
    /// Rows written.
    pub rows: u64,
    /// The output of RETURNING.
    pub returned: KeptRows,
}

impl Changed {
    pub(super) fn nothing(running: &Running) -> Self {
        Changed { rows: 0, returned: KeptRows::new(&running.memory) }
    }

    /// Evaluates RETURNING for written rows.
    pub(super) async fn give(
        &mut self,
        running: &Running,
        returning: Option<&Projection>,
        rows: Vec<Row>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let Some(returning) = returning else { return Ok(()) };
        for row in Box::pin(returning.apply(running, rows)).await? {
            match &mut pending.output {
                Some(output) => Box::pin(output.push(row)).await?,
                None => self.returned.push(row)?,
            }
        }
        Ok(())
    }
}

//! What the policies of a table demand of the rows that a statement writes, or comes upon in a conflict.

use std::sync::Arc;

use sql_bind::Binder;
use sql_catalog::{Command, Table};
use sql_error::SqlError;
use sql_types::Datum;

use crate::Running;
use crate::executor::Projection;

#[derive(Debug)]
pub(super) struct RowCheck {
    condition: Projection,
    refusal: String,
}

impl RowCheck {
    /// See [`Binder::row_check`].
    pub fn bind(
        table: &Arc<Table>,
        written_by: Option<Command>,
        seen_by: &[Command],
        binder: &mut Binder<'_>,
    ) -> Result<Option<Self>, SqlError> {
        let which = if written_by.is_some() { "" } else { " (USING expression)" };
        Ok(binder.row_check(table, written_by, seen_by)?.map(|(columns, condition)| RowCheck {
            condition: Projection::new(columns, vec![condition], &binder.columns),
            refusal: format!("new row violates row-level security policy{which} for table \"{}\"", table.name),
        }))
    }

    /// # Errors
    /// 42501.
    pub async fn verify(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        let holds = self.condition.apply(running, vec![row.to_vec()]).await?[0] == [Datum::Bool(true)];
        if holds { Ok(()) } else { Err(SqlError::denied(&self.refusal)) }
    }
}

/// SELECT, if a statement reads the columns of its table: what it changes must be there for that too.
pub(super) fn select_if(reads: bool) -> &'static [Command] {
    if reads { &[Command::Select] } else { &[] }
}

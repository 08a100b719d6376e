//! What the policies of a table demand of the rows that a statement writes, or comes upon in a conflict; and what views do.

use sql_bind::{Binder, Written};
use sql_catalog::Command;
use sql_error::{SqlError, code};
use sql_types::Datum;

use crate::Running;
use crate::executor::{Projection, has_effects};

#[derive(Debug)]
pub(super) struct RowCheck {
    condition: Projection,
    refusal: SqlError,
}

impl RowCheck {
    /// See [`Binder::row_check`].
    pub fn of_policies(
        written: &Written,
        written_by: Option<Command>,
        seen_by: &[Command],
        binder: &mut Binder<'_>,
    ) -> Result<Option<Self>, SqlError> {
        let (table, which) = (written.table(), if written_by.is_some() { "" } else { " (USING expression)" });
        let check = binder.as_writer(written, |binder| binder.row_check(table, written_by, seen_by))?;
        Ok(check.map(|(columns, condition)| RowCheck {
            condition: Projection::new(columns, vec![condition], &binder.columns),
            refusal: SqlError::denied(format!(
                "new row violates row-level security policy{which} for table \"{}\"",
                table.name
            )),
        }))
    }

    /// One for each view that must show a new row.
    pub fn of_views(written: &Written, binder: &mut Binder<'_>) -> Result<Vec<Self>, SqlError> {
        let Some(row) = binder.checked_row(written)? else { return Ok(Vec::new()) };
        let checks = row.check_options().into_iter().map(|(view, condition)| {
            let (computed, message) =
                (row.computed_for(condition.columns()), format!("new row violates check option for view \"{view}\""));
            RowCheck {
                condition: Projection::behind(row.columns.clone(), computed, vec![condition], &binder.columns),
                refusal: SqlError::new(code::WITH_CHECK_OPTION_VIOLATION, message),
            }
        });
        Ok(checks.collect())
    }

    /// # Errors
    /// 42501 of policies, 44000 of a view.
    pub async fn verify(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        self.violation(running, row).await?.map_or(Ok(()), Err)
    }

    pub fn is_order_sensitive(&self) -> bool {
        has_effects(self.condition.plan())
    }

    /// The error for a row that fails the check.
    pub async fn violation(&self, running: &Running, row: &[Datum]) -> Result<Option<SqlError>, SqlError> {
        let holds = self.condition.apply(running, vec![row.to_vec()]).await?[0] == [Datum::Bool(true)];
        Ok((!holds).then(|| self.refusal.clone()))
    }
}

/// SELECT, if a statement reads the columns of its table: what it changes must be there for that too.
pub(super) fn select_if(reads: bool) -> &'static [Command] {
    if reads { &[Command::Select] } else { &[] }
}

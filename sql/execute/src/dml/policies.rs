//! What the policies of a table demand of the rows that a statement writes, or comes upon in a conflict; and what views do.

use sql_bind::dml::BoundRowCheck;
use sql_error::SqlError;
use sql_types::Datum;

use crate::Running;
use crate::executor::Projection;

#[derive(Debug)]
pub(super) struct RowCheck {
    condition: Projection,
    refusal: SqlError,
}

impl RowCheck {
    pub fn new(BoundRowCheck { condition, refusal }: BoundRowCheck) -> Self {
        RowCheck { condition: condition.into(), refusal }
    }

    /// # Errors
    /// 42501 of policies, 44000 of a view.
    pub async fn verify(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        self.violation(running, row).await?.map_or(Ok(()), Err)
    }

    /// The error for a row that fails the check.
    pub async fn violation(&self, running: &Running, row: &[Datum]) -> Result<Option<SqlError>, SqlError> {
        let holds = self.condition.apply(running, vec![row.to_vec()]).await?[0] == [Datum::Bool(true)];
        Ok((!holds).then(|| self.refusal.clone()))
    }
}

//! What the policies of a table demand of the rows that a statement writes, or comes upon in a conflict; and what views do.

use std::sync::Arc;

use sql_bind::dml::BoundRowCheck;
use sql_error::SqlError;
use sql_types::Datum;

use super::member::MemberLayout;
use crate::Running;
use crate::executor::Projection;

#[derive(Debug)]
pub(super) struct RowCheck {
    condition: Projection,
    refusal: SqlError,
    /// Set if the rows are those of a descendant of the table that has the condition.
    layout: Option<Arc<MemberLayout>>,
}

impl RowCheck {
    pub fn new(BoundRowCheck { condition, refusal }: BoundRowCheck) -> Self {
        RowCheck { condition: condition.into(), refusal, layout: None }
    }

    /// The same check for the rows of a descendant.
    pub fn for_member(&self, layout: &Arc<MemberLayout>) -> Self {
        RowCheck { condition: self.condition.clone(), refusal: self.refusal.clone(), layout: Some(layout.clone()) }
    }

    /// # Errors
    /// 42501 of policies, 44000 of a view.
    pub async fn verify(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        self.violation(running, row).await?.map_or(Ok(()), Err)
    }

    /// The error for a row that fails the check.
    pub async fn violation(&self, running: &Running, row: &[Datum]) -> Result<Option<SqlError>, SqlError> {
        let row = self.layout.as_ref().map_or_else(|| row.to_vec(), |layout| layout.to_root(row));
        let holds = self.condition.apply(running, vec![row]).await?[0] == [Datum::Bool(true)];
        Ok((!holds).then(|| self.refusal.clone()))
    }
}

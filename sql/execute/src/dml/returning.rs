//! The projection above a mutation, and the result of a statement that writes.

use sql_types::Datum;
use std::sync::Arc;

use sql_context::Row;
use sql_error::SqlError;
use sql_plan::QueryPlan;

use crate::executor::InitPlans;
use crate::step_rows::StepProducer;
use crate::{KeptRows, Running};

/// The row count and the returned rows.
#[derive(Debug)]
pub struct Changed {
    /// Rows written.
    pub rows: u64,
    /// The output of RETURNING.
    pub returned: KeptRows,
}

/// Receives the rows of a mutation as they are written.
pub(super) struct Returning<'p> {
    /// The number of written rows.
    pub written: u64,
    /// `None` without a RETURNING clause.
    plan: Option<&'p Arc<QueryPlan>>,
    /// The number of values in a row of its input.
    pub width: usize,
    init_plans: InitPlans,
    /// Takes the rows instead of `returned`, if the mutation is a WITH item that runs on demand.
    reader: Option<&'p mut StepProducer>,
    returned: KeptRows,
}

impl<'p> Returning<'p> {
    pub fn new(plan: Option<&'p Arc<QueryPlan>>, reader: Option<&'p mut StepProducer>, running: &Running) -> Self {
        Returning {
            written: 0,
            plan,
            width: plan.and_then(|plan| plan.mutation()).map_or(0, |mutation| mutation.returned_width),
            init_plans: InitPlans::default(),
            reader,
            returned: KeptRows::new(&running.memory),
        }
    }

    /// Evaluates RETURNING for written rows. The inputs that a row lacks are NULL.
    pub async fn push(&mut self, running: &Running, mut rows: Vec<Row>) -> Result<(), SqlError> {
        let Some(plan) = self.plan else { return Ok(()) };
        rows.iter_mut().for_each(|row| row.resize(self.width, Datum::Null));
        for row in Box::pin(self.init_plans.project(plan, running, rows)).await? {
            match &mut self.reader {
                Some(reader) => Box::pin(reader.push(row)).await?,
                None => self.returned.push(row)?,
            }
        }
        Ok(())
    }

    pub fn finish(self) -> Changed {
        Changed { rows: self.written, returned: self.returned }
    }
}

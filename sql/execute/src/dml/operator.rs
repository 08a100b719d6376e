//! The operator for a mutation node and the projection above it.
//!
//! Unlike a query's operators, it outlives an execution, so that it keeps the rules of the partitions that it has written.

use std::sync::Arc;

use futures::FutureExt;
use sql_error::SqlError;
use sql_plan::physical::{Action, QueryPlan};

use super::change::Change;
use super::insert::{Insert, NewRows};
use super::merge::{self, Merge};
use super::pending::Pending;
use super::returning::{Changed, Returning};
use super::row_change::RowChange;
use super::upsert::OnConflict;
use crate::Running;
use crate::profile::Stopwatch;
use crate::step_rows::StepProducer;

pub(super) struct MutationOperator {
    plan: Arc<QueryPlan>,
    returns_rows: bool,
    command: Command,
}

enum Command {
    Insert(Box<Insert>),
    Change(Change),
    Merge(Merge),
}

impl MutationOperator {
    /// `None` for the plan of a query.
    pub fn of(plan: &Arc<QueryPlan>) -> Option<Self> {
        let mutation = plan.mutation()?;
        let command = match &mutation.action {
            Action::Insert { new_rows, conflict } => {
                let conflict =
                    conflict.as_ref().map(|conflict| OnConflict::new(mutation.table.clone(), conflict, plan));
                Command::Insert(Box::new(Insert { plan: mutation.clone(), new_rows: NewRows::new(new_rows), conflict }))
            }
            Action::Change { change, target } => {
                // A scan's conditions are tested on the rows that it hands over. Their column IDs are positions.
                let conditions = target.scan.map_or(&[][..], |_| mutation.input.root.unfiltered().0);
                let is_read = |position| {
                    plan.reads_input(position)
                        || target.values.as_ref().is_some_and(|values| values.reads_input(position))
                        || conditions.iter().any(|condition| condition.uses(|id| id == position))
                };
                let change = RowChange::new(change, is_read);
                Command::Change(Change { plan: mutation.clone(), target: target.clone(), change })
            }
            Action::Merge(clauses) => {
                let actions = clauses.iter().map(|(clause, values)| (merge::Action::new(clause, plan), values.clone()));
                Command::Merge(Merge { plan: mutation.clone(), actions: actions.collect() })
            }
        };
        Some(MutationOperator { plan: plan.clone(), returns_rows: mutation.returns_rows, command })
    }

    pub fn has_triggers(&self) -> bool {
        match &self.command {
            Command::Insert(insert) => insert.has_triggers(),
            Command::Change(change) => change.change.rules.has_triggers(),
            Command::Merge(merge) => merge.has_triggers(),
        }
    }

    /// Writes all rows. With a `reader`, it hands over each returned row and pauses until the next is requested.
    pub async fn execute(
        &self,
        running: &Running,
        reader: Option<&mut StepProducer>,
        pending: &mut Pending,
    ) -> Result<Changed, SqlError> {
        let stopwatch = Stopwatch::start(&running.profile);
        let mut output = Returning::new(self.returns_rows.then_some(&self.plan), reader, running);
        match &self.command {
            Command::Insert(insert) => {
                if insert.conflict.is_some() {
                    running.deferred.log.lock().upserted.insert(insert.plan.table.id);
                }
                insert.execute(running, &mut output, pending).boxed().await?;
            }
            Command::Change(change) => change.execute(running, &mut output, pending).await?,
            Command::Merge(merge) => merge.execute(running, &mut output, pending).boxed().await?,
        }

        if let Some(profile) = &running.profile {
            let returned = if self.returns_rows { output.written } else { 0 };
            profile.count_mutation(&self.plan, output.written, returned, stopwatch.elapsed());
        }
        Ok(output.finish())
    }
}

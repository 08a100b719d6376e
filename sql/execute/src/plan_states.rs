//! State that outlives one execution of a plan, until the end of its statement.

use std::any::Any;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_plan::QueryPlan;

/// Only the executor knows its type.
type State = Box<dyn Any + Send>;

/// The states of the plans that a statement executes once per batch of rows, such as that of RETURNING.
#[derive(Default)]
pub struct PlanStates(Mutex<Vec<(Arc<QueryPlan>, State)>>);

impl PlanStates {
    /// Removes the state that the previous execution of this plan left.
    pub(crate) fn take<T: Any>(&self, plan: &Arc<QueryPlan>) -> Option<T> {
        let mut states = self.0.lock();
        let position = states.iter().position(|(known, _)| Arc::ptr_eq(known, plan))?;
        Some(*states.swap_remove(position).1.downcast().expect("a plan has one type of state"))
    }

    /// Keeps a state for the next execution of this plan.
    pub(crate) fn keep(&self, plan: &Arc<QueryPlan>, state: impl Any + Send) {
        self.0.lock().push((plan.clone(), Box::new(state)));
    }
}

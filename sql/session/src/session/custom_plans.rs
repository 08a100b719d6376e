//! Chooses the plan for one execution of a statement, by its parameter values.
//!
//! ```text
//!   no value decides ──────────────────────────────▶ the prepared plan
//!   outline ─┬ values only select partitions ──────▶ a parameterized plan for those partitions
//!            ├ their class got the same plan as that ─┘
//!            └ otherwise ──────────────────────────▶ a custom plan that holds the deciding values
//! ```
//!
//! PostgreSQL compares average costs, so that a run of common values can leave a rare one with a bad generic plan. Here
//! each class of values is judged by itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_bind::tree::EvalContext;
use sql_context::memory::Hold;
use sql_error::SqlError;
use sql_execute::executor::is_row_error;
use sql_functions::FunctionContext;
use sql_types::Datum;

use super::Session;
use super::plan::{PlanCacheMode, PlanRequest, Planned, Purpose, Variants};

/// A statement that runs no more often is never planned without its deciding values.
const TRIALS: usize = 5;

/// A session caches plans only while its role has so many times the session's memory left.
const FREE_MEMORY_FACTOR: usize = 4;

/// The plan that executes a prepared one with some values. REQUIRES: `prepared` is valid for the session's catalog.
pub(super) async fn for_values(
    session: &mut Session,
    prepared: Arc<Planned>,
    params: &[Datum],
) -> Result<Arc<Planned>, SqlError> {
    let Some((request, variants)) = prepared.outline.as_deref() else { return Ok(prepared) };
    Shortcut::CustomPlans.reached_if(true);

    Box::pin(async {
        let (catalog, view) = (session.catalog(), session.view());
        let values = EvalContext { params, ..EvalContext::new(FunctionContext { catalog: &catalog, session: &view }) };
        Choice { outline: &prepared, request, variants, values }.choose(session).await
    })
    .await
}

struct Choice<'a> {
    outline: &'a Planned,
    request: &'a PlanRequest,
    variants: &'a Mutex<Variants>,
    values: EvalContext<'a>,
}

impl Choice<'_> {
    async fn choose(&self, session: &mut Session) -> Result<Arc<Planned>, SqlError> {
        if self.outline.dependence.deciding.is_empty() {
            return self.parameterized(session).await;
        }

        let class = self.outline.dependence.class(&self.values);
        let (verdict, executions) = {
            let mut variants = self.variants.lock();
            variants.executions += 1;
            (variants.verdict(&class), variants.executions)
        };
        if verdict == Some(true) {
            return self.parameterized(session).await;
        }

        let custom = match self.custom(session).await {
            // Folding a value has failed. That is an error only if a row reaches the expression.
            Err(error) if is_row_error(&error) => return self.parameterized(session).await,
            custom => custom?,
        };
        if verdict.is_some()
            || executions <= TRIALS
            || PlanCacheMode::of(self.values.functions.session) == PlanCacheMode::Custom
        {
            return Ok(custom);
        }

        let parameterized = Some(self.parameterized(session).await?).filter(|plan| plan.shape() == custom.shape());
        self.variants.lock().set_verdict(class, parameterized.is_some());
        Ok(parameterized.unwrap_or(custom))
    }

    async fn parameterized(&self, session: &mut Session) -> Result<Arc<Planned>, SqlError> {
        let partitions = self.outline.dependence.partitions(&self.values);
        if let Some(cached) = self.variants.lock().parameterized(&partitions, &self.values) {
            return Ok(cached);
        }

        let planned = self.plan(session, BTreeSet::new()).await?;
        if let Some(hold) = self.room_for(&planned, session) {
            self.variants.lock().add_parameterized(partitions, planned.clone(), hold);
        }
        Ok(planned)
    }

    async fn custom(&self, session: &mut Session) -> Result<Arc<Planned>, SqlError> {
        let deciding = &self.outline.dependence.deciding;
        let held = Vec::from_iter(deciding.iter().filter_map(|number| self.values.params.get(*number)).cloned());
        if let Some(cached) = self.variants.lock().custom(&held, &self.values) {
            return Ok(cached);
        }

        let planned = self.plan(session, deciding.clone()).await?;
        if let Some(hold) = self.room_for(&planned, session) {
            self.variants.lock().add_custom(held, planned.clone(), hold);
        }
        Ok(planned)
    }

    /// Reserves the memory for caching a plan. Nothing evicts it when queries need room, so they keep half of the pool.
    fn room_for(&self, planned: &Planned, session: &Session) -> Option<Hold> {
        let hold = session.memory.hold(Variants::bytes_of(planned, &self.request.statement.sql)).ok()?;
        let pool = session.memory.pool();
        let has_room = pool.reserved_bytes() <= pool.limit_bytes() / 2
            && session.memory.held_bytes() <= pool.free_bytes() / FREE_MEMORY_FACTOR;
        has_room.then_some(hold)
    }

    async fn plan(&self, session: &mut Session, substituted: BTreeSet<usize>) -> Result<Arc<Planned>, SqlError> {
        let purpose = Purpose::Values(self.values.params.into(), substituted);
        Box::pin(session.plan_once(&PlanRequest { purpose, ..self.request.clone() })).await
    }
}

//! Evaluates a new index's expressions and predicates that call user functions but use no column, if the table is empty.
//!
//! PostgreSQL folds such calls when it builds the index, and fails if they do. Here a failure is only a warning,
//! because release 0.3 created these indexes.

use std::sync::Arc;

use sql_catalog::Table;
use sql_context::RunAs;
use sql_error::{SqlError, code};
use sql_execute::Actor;
use sql_execute::dml::rules::Rules;

use crate::change::plan::ChangePlan;
use crate::change::scan::has_rows;
use crate::context::Ddl;

/// REQUIRES: the transaction has written the plan's target.
pub(super) async fn try_without_rows(ddl: &mut Ddl<'_>, plan: &ChangePlan) -> Result<(), SqlError> {
    let is_new = |id: u32| plan.new_indexes().any(|index| index.needs_column(id));
    if plan.is_rewrite() || !plan.target.function_index_columns().any(|column| is_new(column.id)) {
        return Ok(());
    }

    let table = Arc::new(Table::new(plan.additions()));
    let builder = ddl.catalog().user_of(ddl.index_builder.unwrap_or(table.owner))?;
    ddl.host.enter(RunAs::restricted(builder))?;
    let writes = ddl.host.routine_writes();
    let called = call(ddl, &table).await;
    ddl.host.leave();

    // Only a rollback could undo a statement that has failed halfway.
    let has_written = ddl.host.routine_writes() != writes;
    match called {
        Err(error) if error.is_recoverable() && error.code != code::LOCK_NOT_AVAILABLE && !has_written => {
            let message = format!("a constant expression in an index of table \"{}\" fails", table.name);
            ddl.warning(SqlError::new(code::WARNING, message).detail(error.message.clone()));
            Ok(())
        }
        called => called,
    }
}

async fn call(ddl: &mut Ddl<'_>, table: &Arc<Table>) -> Result<(), SqlError> {
    let running = ddl.running_as(Actor::CurrentUser)?;
    let rules = Rules::with_checks(table, running.functions(), |_| false)?;
    if rules.constant_index_calls().next().is_none() || has_rows(&running, table).await? {
        return Ok(());
    }
    ddl.host.serve_alteration(&running, table.id, Box::pin(rules.try_constant_index_calls(&running))).await
}

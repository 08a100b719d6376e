//! Checks the loaded rows against the constraints that may mean something else in their new database.
//!
//! A whole database keeps its meaning, so its restore validates only partition bounds that depend on OIDs.

use std::sync::Arc;

use futures::FutureExt;
use sql_catalog::{Catalog, Descriptor, Table, TableDescriptor};
use sql_error::{RetryScope, SqlError, code};
use sql_execute::Running;
use sql_execute::check_table::check_table;
use sql_execute::codec::decode_row;
use sql_execute::detached::DetachedSessions;
use sql_execute::dml::rules::Rules;
use sql_schema::copied_index::{open_as_owner, serve_row};
use sql_schema::copied_partition::{needs_exact_routing, verify_routing};

use super::attempt::Attempt;
use super::domains::DomainChecks;
use super::rebuild::recomputed_columns;
use super::scan::{IndexScan, begin_reader};
use super::state::RestoreState;
use crate::folding;
use crate::plan::RestoredTable;

/// No table is being altered, so the function of a check may read any.
const NO_TABLE: u32 = 0;

/// REQUIRES: all tables are loaded.
pub(super) async fn validate_tables(
    attempt: &Attempt<'_>,
    sessions: &dyn DetachedSessions,
    state: &RestoreState,
) -> Result<(), SqlError> {
    let plan = &attempt.plan;
    let mut affected = Vec::new();
    for table in plan.tables.iter().filter(|table| !recomputed_columns(table).is_empty()) {
        affected.push(table.new.id);
        affected.extend(plan.catalog.references_to(table.new.id).map(|(referencing, _)| referencing.id));
    }

    // The function of a check must not search an index that could not be built.
    let mut catalog = Catalog::clone(&plan.catalog);
    for table in plan.tables.iter().filter(|table| table.new.indexes.iter().any(|index| state.is_invalid(index.id))) {
        let mut table = table.new.descriptor().clone();
        table.indexes.iter_mut().for_each(|index| index.is_invalid = state.is_invalid(index.id));
        catalog.insert(Descriptor::Table(Box::new(table)));
    }

    for table in &plan.tables {
        if catalog.partition_ancestors(&table.new).iter().any(|parent| needs_exact_routing(&catalog, parent)) {
            let session = open_as_owner(sessions, &attempt.node.database, &catalog, &table.new).await?;
            let running = Running { transaction: begin_reader(attempt.node)?, ..session.running() };
            verify_routing(&running, &table.new).boxed().await?;
        }

        let may_differ = table.needs_validation
            || affected.contains(&table.new.id)
            || folding::needs_validation(&plan.catalog, &table.old, &table.new);
        if may_differ && !table.new.is_partitioned() {
            validate(attempt, sessions, &catalog, table).boxed().await.map_err(|error| refusal(&table.new, error))?;
        }
    }
    Ok(())
}

async fn validate(
    attempt: &Attempt<'_>,
    sessions: &dyn DetachedSessions,
    catalog: &Catalog,
    restored: &RestoredTable,
) -> Result<(), SqlError> {
    let table = Arc::new(Table::new(with_doubtful_constraints(restored)));
    let mut session = open_as_owner(sessions, &attempt.node.database, catalog, &table).await?;
    let running = Running { transaction: begin_reader(attempt.node)?, ..session.running() };

    let rules = Rules::of_valid(&table, running.functions())?;
    let domains = DomainChecks::bind(&running, &attempt.plan.ids, restored)?;
    let mut scan = IndexScan::new(attempt.node, &table, &table.primary)?;
    while let Some(page) = scan.next_rows(&|_| true).await? {
        for found in page {
            let row = decode_row(&table, &found.value)?;
            let verify = async {
                rules.verify(&running, &row).await?;
                domains.verify(&running, &table, &row).await
            };
            serve_row(&mut *session, NO_TABLE, Box::pin(verify)).await?;
            tokio::task::coop::consume_budget().await;
        }
    }

    // The partition bound, and the constraints between rows.
    let table = Arc::new(Table::new(TableDescriptor { checks: Vec::new(), ..table.descriptor().clone() }));
    let check = async {
        let problems = check_table(&running, &table).await?;
        let Some(problem) = problems.first().and_then(|row| row.last()?.as_str()) else { return Ok(()) };
        Err(SqlError::new(code::CHECK_VIOLATION, "a row is invalid in this database").detail(problem))
    };
    session.serve(NO_TABLE, Box::pin(check)).await
}

fn refusal(table: &Table, cause: SqlError) -> SqlError {
    if cause.retry != RetryScope::None {
        return cause;
    }
    let error = SqlError::new(cause.code, format!("cannot restore table \"{}\": {}", table.name, cause.message))
        .hint("Its locale, types or functions differ in this database. Restore its whole database.");
    cause.detail.iter().fold(error, |error, detail| error.detail(detail.clone()))
}

/// Omits the unchanged checks, which may depend on the time, and the indexes with expressions, which a rebuild verifies.
fn with_doubtful_constraints(restored: &RestoredTable) -> TableDescriptor {
    let recomputed = recomputed_columns(restored);
    let mut table = restored.new.descriptor().clone();
    table.checks.retain(|check| {
        restored.stale_checks.contains(&check.id) || recomputed.iter().any(|id| check.expression.may_read(*id))
    });

    table.indexes.retain(|index| (index.unique || index.exclusion.is_some()) && !restored.new.has_expressions(index));
    table.columns.retain(|column| !column.is_virtual());
    table.columns.iter_mut().filter(|column| !column.is_computed_on_read).for_each(|column| column.generated = None);
    table
}

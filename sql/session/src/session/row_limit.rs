//! Queries whose caller takes only some rows: SELECT INTO, SQL functions, FOR loops, cursors and portals.
//!
//! A query that calls volatile routines cannot stream by itself, because its session executes them. It computes the requested rows and
//! is then suspended. When resumed, it still sees the data as of its start, while its routines see the current data.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_bind::tree::{Expr, Node, Rel};
use sql_context::memory::Hold;
use sql_error::SqlError;
use sql_error::stack::contained_async;
use sql_execute::executor::{Demand, execute_for};
use sql_execute::routines::Routines;
use sql_execute::{KeptRows, RowStream, Running, SuspendedQuery};
use sql_plan::QueryPlan;

use super::{ExecuteOptions, Session};

/// How many rows the caller of a query asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowLimit {
    None,
    /// So many, and no more later.
    Final(usize),
    /// So many for now.
    Resumable(usize),
}

impl RowLimit {
    /// The limit of an Execute message. A portal cannot outlive its transaction.
    pub fn of_portal(options: &ExecuteOptions, is_in_block: bool) -> RowLimit {
        match options.row_limit {
            None => RowLimit::None,
            Some(rows) if options.end_of_implicit && !is_in_block => RowLimit::Final(rows),
            Some(rows) => RowLimit::Resumable(rows),
        }
    }
}

impl Session {
    /// Replaces the consumed rows of a suspended portal by its next ones, up to the row limit. REQUIRES: no other portal is streaming.
    ///
    /// # Errors
    /// Those of the query. The caller must then call [`Session::fail`].
    pub async fn resume(&mut self, rows: &mut RowStream, options: &ExecuteOptions) -> Result<(), SqlError> {
        let Some(query) = rows.suspended.take() else { return Ok(()) };
        let mut deadline = self.deadline(options);
        let resumed = Box::pin(self.resume_query(*query, options.row_limit.unwrap_or(usize::MAX)));
        *rows = deadline.hold(&options.cancel, contained_async(0, resumed)).await?;
        Ok(())
    }

    /// Computes the first `count` rows of a query, and suspends it.
    pub(super) async fn start_suspended(
        &mut self,
        query: &Arc<QueryPlan>,
        mut running: Running,
        tables: &[u32],
        locks_rows: bool,
        count: usize,
    ) -> Result<RowStream, SqlError> {
        let routines = running.routines.get_or_insert_default().clone();
        let rows = if locks_rows {
            let locking = Box::pin(lock_all_rows(query, &running));
            let (rest, hold) = sql_routine::serve(self, Some(routines.clone()), tables, locking).await?;
            execute_for(&rest, &running, Demand::Incremental).await?.holding(hold)
        } else {
            execute_for(query, &running, Demand::Incremental).await?
        };
        self.compute_and_suspend(rows, routines, tables.to_vec(), count).await
    }

    /// Computes up to `count` more rows of a suspended query. REQUIRES: no portal is streaming.
    pub(super) async fn resume_query(&mut self, query: SuspendedQuery, count: usize) -> Result<RowStream, SqlError> {
        let transaction = query.transaction.upgrade().filter(|transaction| !transaction.is_finished());
        let transaction = transaction.ok_or_else(|| SqlError::no_cursor(""))?;
        self.read_cursors_ahead(|_| true).await?;
        transaction.set_non_blocking(false);
        query.routines.changed_view.publish(self.view());

        let _resumed = transaction.resume(query.view);
        self.compute_and_suspend(query.rows, query.routines, query.tables, count).await
    }

    async fn compute_and_suspend(
        &mut self,
        mut rows: RowStream,
        routines: Arc<Routines>,
        tables: Vec<u32>,
        count: usize,
    ) -> Result<RowStream, SqlError> {
        let mut kept = KeptRows::new(&self.memory);
        let compute = Box::pin(async {
            while kept.rows().len() < count {
                let Some(batch) = rows.next().await? else { return Ok(false) };
                batch.into_iter().try_for_each(|row| kept.push(row))?;
            }
            Ok(true)
        });
        let may_have_more = sql_routine::serve(self, Some(routines.clone()), &tables, compute).await?;

        let mut computed = RowStream::kept(kept);
        if may_have_more {
            let transaction = &self.open_handle().transaction;
            let (view, transaction) = (transaction.suspend(), Arc::downgrade(transaction));
            computed.suspended = Some(Box::new(SuspendedQuery { rows, view, transaction, routines, tables }));
        }
        Ok(computed)
    }
}

/// Runs a locking query without its select list. Returns a query that computes the select list from the locked rows, and
/// the memory of those.
async fn lock_all_rows(query: &QueryPlan, running: &Running) -> Result<(Arc<QueryPlan>, Hold), SqlError> {
    let plan =
        |rel, outputs| Arc::new(QueryPlan { rel, outputs, columns: query.columns.clone(), traits: query.traits });
    let used = Vec::from_iter(BTreeSet::from_iter(query.outputs.iter().flat_map(Expr::columns)));
    let inputs = Vec::from_iter(used.iter().map(|id| Expr::column(*id, query.columns[*id].ty.clone())));

    let mut locked = execute_for(&plan(query.rel.clone(), inputs.clone()), running, Demand::All).await?;
    let mut hold = running.memory.nothing();
    let mut rows = Vec::new();
    while let Some(batch) = locked.next().await? {
        for row in batch {
            hold.grow(sql_types::row_bytes(&row) + size_of_val(&inputs[..]))?;
            rows.push(
                row.into_iter().zip(&inputs).map(|(value, input)| Expr::constant(value, input.ty.clone())).collect(),
            );
        }
    }

    let rel = Rel { columns: used.clone(), ..Rel::leaf(Node::Values(used, rows)) };
    Ok((plan(rel, query.outputs.clone()), hold))
}

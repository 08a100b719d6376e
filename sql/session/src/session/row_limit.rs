//! Queries whose caller takes only some rows: SELECT INTO, SQL functions, FOR loops, cursors and portals.
//!
//! A query that calls volatile routines cannot stream by itself, because its session executes them. It computes the requested rows and
//! is then suspended. When resumed, it still sees the data as of its start, while its routines see the current data.
//! A locking query is suspended too, so that it can lock rows late, and skip those that its transaction changes meanwhile.

use std::sync::Arc;

use sql_error::SqlError;
use sql_error::stack::contained_async;
use sql_execute::executor::{Demand, execute_for, execute_locking, execute_locking_on_demand, reads_after_locking};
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
        let routines = running.routines.get_or_insert_with(|| self.routines_for(tables, locks_rows)).clone();
        if locks_rows && self.has_room_to_suspend() {
            let on_demand = Box::pin(execute_locking_on_demand(query, &running, count)).await?;
            if let Some(rows) = on_demand {
                return self.compute_and_suspend(rows, routines, tables.to_vec(), true, count).await;
            }
        }

        let rows = if locks_rows {
            let locking = Box::pin(execute_locking(query, &running));
            sql_routine::serve(self, Some(routines.clone()), tables, locking).await?
        } else {
            execute_for(query, &running, Demand::Incremental).await?
        };

        let reads_on = !locks_rows || reads_after_locking(query);
        self.compute_and_suspend(rows, routines, tables.to_vec(), reads_on, count).await
    }

    /// The link to this session for a statement on these tables.
    pub(super) fn routines_for(&self, tables: &[u32], locks_rows: bool) -> Arc<Routines> {
        Routines::skipping(locks_rows.then(|| self.deferred.row_watches.watch(tables.to_vec(), &self.memory)))
    }

    /// Computes up to `count` more rows of a suspended query. REQUIRES: no portal is streaming.
    pub(super) async fn resume_query(&mut self, query: SuspendedQuery, count: usize) -> Result<RowStream, SqlError> {
        let transaction = query.transaction.upgrade().filter(|transaction| !transaction.is_finished());
        let transaction = transaction.ok_or_else(|| SqlError::no_cursor(""))?;
        let reads_on = query.view.is_some();
        if reads_on {
            self.read_cursors_ahead(|_| true).await?;
            transaction.set_non_blocking(false);
            query.routines.changed_view.publish(self.view());
            if transaction.is_historical() && query.settings_version != self.settings.version() {
                sql_routine::Host::recheck_access(self, &query.tables).await?;
            }
        }

        let _resumed = query.view.map(|view| transaction.resume(view));
        self.compute_and_suspend(query.rows, query.routines, query.tables, reads_on, count).await
    }

    async fn compute_and_suspend(
        &mut self,
        mut rows: RowStream,
        routines: Arc<Routines>,
        tables: Vec<u32>,
        reads_on: bool,
        count: usize,
    ) -> Result<RowStream, SqlError> {
        let mut kept = KeptRows::new(&self.memory);
        let compute = Box::pin(async {
            while kept.rows().len() < count {
                routines.request_rows(count - kept.rows().len());
                let Some(batch) = rows.next().await? else { return Ok(false) };
                batch.into_iter().try_for_each(|row| kept.push(row))?;
            }
            Ok(true)
        });
        let may_have_more = sql_routine::serve(self, Some(routines.clone()), &tables, compute).await?;

        let mut computed = RowStream::kept(kept);
        if may_have_more {
            let transaction = &self.open_handle().transaction;
            let (view, transaction) = (reads_on.then(|| transaction.suspend()), Arc::downgrade(transaction));
            let settings_version = self.settings.version();
            computed.suspended =
                Some(Box::new(SuspendedQuery { rows, view, transaction, settings_version, routines, tables }));
        }
        Ok(computed)
    }
}

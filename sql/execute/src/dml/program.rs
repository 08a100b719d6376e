//! Executes a plan that has mutations: its own, or those of its WITH items.
//!
//! All parts of a statement read the rows as they were before it. Constraints between rows are checked when the last part
//! has ended. Of two parts that change one row the first wins, and the order is PostgreSQL's: the WITH items whose rows
//! are read, the statement itself, and the other items from the last one back.
//!
//! If a trigger or a volatile routine could tell, the parts are interleaved: a WITH item writes each row when a reader
//! asks for it, and the rest after the statement itself.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, Either, select, select_all};
use sql_error::SqlError;
use sql_plan::physical::{QueryPlan, SharedCte};

use super::constraints::{Actions, end_statement};
use super::operator::MutationOperator;
use super::pending::Pending;
use super::returning::Changed;
use crate::executor::{Demand, drains_cte, execute, execute_for, has_effects, is_row_error};
use crate::step_rows::{StepProducer, StepRows};
use crate::{KeptRows, RowStream, Running};

/// A plan with the operators of its mutations. After an error, the caller takes back what was written.
pub struct WriteProgram {
    plan: Arc<QueryPlan>,
    /// `None` if the statement itself is a query.
    main: Option<MutationOperator>,
    /// The same for each WITH item.
    ctes: Vec<Option<MutationOperator>>,
    actions: Actions,
}

impl WriteProgram {
    /// Builds the operators.
    pub fn new(plan: Arc<QueryPlan>) -> Self {
        let ctes = plan.ctes.iter().map(|cte| MutationOperator::of(&cte.plan)).collect();
        WriteProgram { main: MutationOperator::of(&plan), ctes, plan, actions: Actions::default() }
    }

    /// Executes INSERT, UPDATE, DELETE or MERGE.
    pub fn modify(&self, running: Running) -> BoxFuture<'_, Result<Changed, SqlError>> {
        // With its type erased, the write path is checked and compiled once, instead of in each calling crate.
        self.modify_rows(running).boxed()
    }

    /// Executes a query.
    pub fn query(&self, running: Running, demand: Demand) -> BoxFuture<'_, Result<RowStream, SqlError>> {
        self.query_rows(running, demand).boxed()
    }

    async fn modify_rows(&self, mut running: Running) -> Result<Changed, SqlError> {
        let main = self.main.as_ref().ok_or_else(|| SqlError::internal("a query is executed as a write"))?;
        let mut pending = Pending::new(&running.memory);
        if !self.ctes.is_empty() {
            if self.must_interleave(&running) {
                let (outputs, shared) = (self.open_on_demand(&mut running), pending.share());
                let main = main.execute(&running, None, &mut pending).boxed();
                return Box::pin(self.interleave(&running, outputs, shared, main)).await;
            }
            Box::pin(self.start_read_ctes(&mut running, false, &mut pending)).await?;
        }

        let changed = main.execute(&running, None, &mut pending).await?;
        if !self.ctes.is_empty() {
            Box::pin(self.write_unread_ctes(&running, &mut pending)).await?;
        }
        end_statement(&running, &self.actions, pending).await.map(|()| changed)
    }

    async fn query_rows(&self, mut running: Running, demand: Demand) -> Result<RowStream, SqlError> {
        let mut pending = Pending::new(&running.memory);
        if self.must_interleave(&running) {
            let outputs = self.open_on_demand(&mut running);
            return self.interleave(&running, outputs, pending, self.all_rows(&running, demand).boxed()).await;
        }

        // Side effects of the query come before those of the unread items. Without any, it can run last and stream.
        self.start_read_ctes(&mut running, demand == Demand::All, &mut pending).await?;
        let runs_first = self.parts().any(QueryPlan::has_optional_effects);
        let rows = if runs_first { Some(self.all_rows(&running, demand).await?) } else { None };

        self.write_unread_ctes(&running, &mut pending).await?;
        end_statement(&running, &self.actions, pending).await?;
        match rows {
            Some(rows) => Ok(rows),
            None => execute_for(&self.plan, &running, demand).await,
        }
    }

    async fn all_rows(&self, running: &Running, demand: Demand) -> Result<RowStream, SqlError> {
        execute_for(&self.plan, running, demand).await?.keep(&running.memory).await.map(RowStream::kept)
    }

    fn parts(&self) -> impl Iterator<Item = &QueryPlan> {
        self.plan.ctes.iter().map(|cte| &*cte.plan).chain([&*self.plan])
    }

    fn must_interleave(&self, running: &Running) -> bool {
        // The AFTER triggers of a single part fire in the same order either way.
        let with_triggers = self.ctes.iter().flatten().chain(&self.main).filter(|part| part.has_triggers());
        running.routines.is_some() && (with_triggers.count() > 1 || self.parts().any(QueryPlan::is_order_sensitive))
    }

    fn open_on_demand(&self, running: &mut Running) -> Vec<StepProducer> {
        let open = |cte: &SharedCte| StepRows::on_demand(cte.plan.has_optional_effects(), &running.memory);
        let (rows, outputs) = self.plan.ctes.iter().map(open).unzip();
        running.steps = rows;
        outputs
    }

    /// Runs the main part while the WITH items serve its requests, completes their writes, and ends the statement.
    async fn interleave<T>(
        &self,
        running: &Running,
        outputs: Vec<StepProducer>,
        pending: Pending,
        main: BoxFuture<'_, Result<T, SqlError>>,
    ) -> Result<T, SqlError> {
        let mut producers = Vec::new();
        for (position, output) in outputs.into_iter().enumerate() {
            producers.push(self.produce(position, running, output, pending.share()).boxed());
        }
        let consumer = Box::pin(async move {
            let result = main.await?;
            for position in (0..self.ctes.len()).rev() {
                while self.ctes[position].is_some() && running.steps[position].advance().await? {}
            }
            Ok::<T, SqlError>(result)
        });

        // The producers are polled first: the failure of one also wakes its reader, with a less telling error.
        let result = match select(select_all(producers), consumer).await {
            Either::Left(((failed, ..), _)) => failed.and(Err(SqlError::internal("a WITH query stopped early")))?,
            Either::Right((result, _)) => result?,
        };
        end_statement(running, &self.actions, pending).await.map(|()| result)
    }

    /// Produces the rows of a WITH item as readers ask for them. Runs until it fails or is dropped.
    async fn produce(
        &self,
        position: usize,
        running: &Running,
        mut output: StepProducer,
        mut pending: Pending,
    ) -> Result<(), SqlError> {
        output.wait_for_request().await;
        if let Some(mutation) = &self.ctes[position] {
            mutation.execute(running, Some(&mut output), &mut pending).await?;
        } else {
            let mut stream = execute(&self.plan.ctes[position].plan, running).await?;
            while let Some(rows) = stream.next().await? {
                for row in rows {
                    output.push(row).await?;
                }
            }
        }
        output.finish().await;
        Ok(())
    }

    /// Starts the WITH items whose rows are read. `drains_query` says that the statement is a query which runs to its end.
    async fn start_read_ctes(
        &self,
        running: &mut Running,
        drains_query: bool,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        running.steps = self.ctes.iter().map(|_| StepRows::complete(KeptRows::new(&running.memory))).collect();
        for (position, SharedCte { plan, is_read, is_recursive, .. }) in self.plan.ctes.iter().enumerate() {
            let rows = match &self.ctes[position] {
                _ if !is_read => continue,
                Some(mutation) => StepRows::complete(mutation.execute(running, None, pending).await?.returned),
                None if has_effects(plan) && self.drained(drains_query).contains(&position) => {
                    StepRows::complete(execute(plan, running).await?.keep(&running.memory).await?)
                }
                None => {
                    let stream = execute_for(plan, running, Demand::Incremental).await?;
                    let rows = StepRows::spooled(stream.into_row_batches(), has_effects(plan), &running.memory);
                    if !is_recursive && !has_effects(plan) {
                        // An error in a row counts only if a reader reaches that row.
                        rows.read_ahead()
                            .await
                            .or_else(|error| if is_row_error(&error) { Ok(()) } else { Err(error) })?;
                    }
                    rows
                }
            };
            running.steps[position] = rows;
        }
        Ok(())
    }

    /// The positions of the WITH queries whose rows are all read by a part of the statement that runs to its end.
    fn drained(&self, drains_query: bool) -> Vec<usize> {
        let inputs = self.plan.mutations().map(|mutation| &mutation.input);
        let mut complete = Vec::from_iter(inputs.chain(drains_query.then_some(&self.plan)));

        let mut drained = Vec::new();
        for (position, cte) in self.plan.ctes.iter().enumerate().rev() {
            if !cte.is_recursive && complete.iter().any(|reader| drains_cte(reader, position)) {
                complete.push(&cte.plan);
                drained.push(position);
            }
        }
        drained
    }

    async fn write_unread_ctes(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        for (cte, mutation) in self.plan.ctes.iter().zip(&self.ctes).rev() {
            if let (false, Some(mutation)) = (cte.is_read, mutation) {
                mutation.execute(running, None, pending).await?;
            }
        }
        Ok(())
    }
}

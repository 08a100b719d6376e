//! A whole statement that changes rows, and the WITH queries that are executed apart from a statement.
//!
//! All parts of a statement read the rows as they were before it, whatever the others have written. Constraints between rows are checked
//! when the last part has ended. Of two parts that change one row the first wins, and the order is PostgreSQL's: the WITH queries whose
//! rows are read, the statement itself, and the others from the last one back.
//!
//! If a trigger or a volatile routine could tell, the parts are interleaved: a WITH query writes each row when a reader
//! asks for it, and the rest after the statement itself.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, Either, select, select_all};
use sql_bind::dml::BoundAction;
use sql_bind::tree::{StepSource, Traits};
use sql_catalog::Table;
use sql_error::SqlError;
use sql_plan::physical::PhysicalNode;
use sql_plan::{QueryPlan, StepPlan, WritePlan};

use super::change::ChangePlan;
use super::constraints::end_statement;
use super::insert::{InsertPlan, NewRows};
use super::merge::{Action, MergePlan};
use super::pending::Pending;
use super::returning::Changed;
use super::row_change::RowChange;
use super::upsert::OnConflict;
use crate::executor::{
    Demand, Projection, drains_step, execute, execute_for, explain, explain_rows, has_effects, is_row_error,
};
use crate::report::{Constants, PlanNode, modifying};
use crate::step_rows::{StepProducer, StepRows};
use crate::{KeptRows, RowStream, Running};

/// A planned statement that changes rows.
#[allow(missing_docs, reason = "each is what its plan says")]
#[expect(clippy::large_enum_variant, reason = "a plan has one, behind a box")]
pub enum Modification {
    Insert(InsertPlan),
    Change(ChangePlan),
    Merge(MergePlan),
}

impl Modification {
    /// Builds the operators that execute a plan.
    pub fn new(WritePlan { table, source, direct, is_row_by_row, action, returning }: WritePlan) -> Self {
        let returning = returning.map(|returning| Projection::from(returning.values));
        match action {
            BoundAction::Insert { new_rows, conflict } => {
                let new_rows = NewRows::new(*new_rows);
                let conflict = conflict.map(|conflict| OnConflict::new(table.clone(), conflict));
                Modification::Insert(InsertPlan { table, source, is_row_by_row, new_rows, conflict, returning })
            }
            BoundAction::Change { change, current_of, .. } => {
                let change = RowChange::new(*change);
                let direct = direct.map(Projection::from);
                Modification::Change(ChangePlan { table, source, is_row_by_row, direct, change, current_of, returning })
            }
            BoundAction::Merge(actions) => {
                let actions = actions.into_iter().map(|(action, values)| (Action::new(action), values)).collect();
                Modification::Merge(MergePlan { table, source, is_row_by_row, actions })
            }
        }
    }

    /// `INSERT`, `UPDATE`, `DELETE` or `MERGE`.
    pub fn verb(&self) -> &'static str {
        match self {
            Modification::Insert(_) => "INSERT",
            Modification::Change(plan) => plan.verb(),
            Modification::Merge(_) => "MERGE",
        }
    }

    /// What stands before the number of rows in its command tag. That of INSERT has the place of a row's OID, which no row has.
    pub fn tag(&self) -> &'static str {
        if matches!(self, Modification::Insert(_)) { "INSERT 0" } else { self.verb() }
    }

    /// Whether it is an INSERT without ON CONFLICT.
    pub fn is_plain_insert(&self) -> bool {
        matches!(self, Modification::Insert(plan) if plan.conflict.is_none())
    }

    /// The table that is changed, and what finds or makes the rows.
    pub fn parts(&self) -> (&Table, &Arc<QueryPlan>) {
        match self {
            Modification::Insert(InsertPlan { table, source, .. })
            | Modification::Change(ChangePlan { table, source, .. })
            | Modification::Merge(MergePlan { table, source, .. }) => (table, source),
        }
    }

    /// The operators that find its rows.
    pub fn explain_source(&self, running: &Running, constants: Constants) -> Vec<PlanNode> {
        match self {
            Modification::Change(ChangePlan { source, direct: Some(_), .. }) => {
                explain_rows(source, running, constants)
            }
            _ => explain(self.parts().1, running, constants),
        }
    }

    /// Whether it could tell in which order the parts of its statement write their rows.
    fn is_order_sensitive(&self) -> bool {
        has_effects(self.parts().1)
            || match self {
                Modification::Insert(plan) => plan.is_row_by_row,
                Modification::Change(plan) => plan.is_row_by_row,
                Modification::Merge(plan) => plan.is_row_by_row,
            }
    }

    fn has_triggers(&self) -> bool {
        match self {
            Modification::Insert(plan) => plan.has_triggers(),
            Modification::Change(plan) => plan.has_triggers(),
            Modification::Merge(plan) => plan.has_triggers(),
        }
    }

    async fn execute(&self, running: &Running, pending: &mut Pending) -> Result<Changed, SqlError> {
        match self {
            Modification::Insert(plan) => {
                if plan.conflict.is_some() {
                    running.deferred.log.lock().upserted.insert(plan.table.id);
                }
                plan.execute(running, pending).boxed().await
            }
            Modification::Change(plan) => plan.execute(running, pending).await,
            Modification::Merge(plan) => plan.execute(running, pending).boxed().await,
        }
    }
}

/// The WITH queries that are executed apart from their statement, by name. Most statements have none.
#[derive(Default)]
pub struct WithSteps {
    steps: Vec<(String, Step)>,
    /// The places of the steps whose rows nothing reads. Of these, only the changes are executed.
    unread: Vec<usize>,
}

enum Step {
    Query(Arc<QueryPlan>),
    /// It need not end, so only its readers advance it.
    Recursive(Arc<QueryPlan>),
    Change(Box<Modification>),
}

impl Step {
    /// Whether it is a query with side effects, which runs only as far as it is read.
    fn has_optional_effects(&self) -> bool {
        matches!(self, Step::Query(plan) | Step::Recursive(plan) if has_effects(plan))
    }

    fn is_order_sensitive(&self) -> bool {
        match self {
            Step::Query(plan) | Step::Recursive(plan) => has_effects(plan),
            Step::Change(change) => change.is_order_sensitive(),
        }
    }

    /// Produces rows as readers ask for them. Runs until it fails or is dropped.
    async fn produce(&self, running: &Running, mut output: StepProducer, mut pending: Pending) -> Result<(), SqlError> {
        output.wait_for_request().await;
        match self {
            Step::Query(plan) | Step::Recursive(plan) => {
                let mut stream = execute(plan, running).await?;
                while let Some(rows) = stream.next().await? {
                    for row in rows {
                        output.push(row).await?;
                    }
                }
            }
            Step::Change(change) => {
                pending.output = Some(output);
                change.execute(running, &mut pending).await?;
                output = pending.output.take().expect("a statement leaves its output in place");
            }
        }
        output.finish().await;
        Ok(())
    }
}

impl WithSteps {
    /// Builds the operators for named steps. `unread` indexes those whose rows nothing reads.
    pub fn new(steps: impl Iterator<Item = (String, StepPlan)>, unread: Vec<usize>) -> Self {
        let mut built = Vec::new();
        for (name, step) in steps {
            let step = match step {
                StepPlan::Query(plan) => Step::Query(with_effects_of_inputs(plan, &built)),
                StepPlan::Recursive(plan) => Step::Recursive(with_effects_of_inputs(plan, &built)),
                StepPlan::Write(plan) => Step::Change(Box::new(Modification::new(*plan))),
            };
            built.push((name, step));
        }
        WithSteps { steps: built, unread }
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Those that change rows.
    pub fn changes(&self) -> impl Iterator<Item = &Modification> {
        self.steps.iter().filter_map(|(_, step)| if let Step::Change(change) = step { Some(&**change) } else { None })
    }

    /// Executes them before a query, which finds their rows in `running` then. After an error the caller takes back what was written.
    pub async fn before_query(&self, running: &mut Running) -> Result<(), SqlError> {
        let mut pending = Pending::new(&running.memory);
        self.execute_read(running, None, &mut pending).await?;
        self.execute_unread(running, &mut pending).await?;
        end_statement(running, pending).await
    }

    /// Executes them with a query, and returns its rows. After an error the caller takes back what was written.
    pub async fn query(
        &self,
        running: &mut Running,
        plan: &Arc<QueryPlan>,
        demand: Demand,
    ) -> Result<RowStream, SqlError> {
        if !self.must_interleave(running, has_effects(plan), false) {
            if has_effects(plan) || self.steps.iter().any(|(_, step)| step.has_optional_effects()) {
                return Box::pin(self.query_with_effects(running, plan, demand)).await;
            }
            self.before_query(running).await?;
            return execute_for(plan, running, demand).await;
        }

        let outputs = self.open_on_demand(running);
        let running = &*running;
        let query = Box::pin(async move { execute_for(plan, running, demand).await?.keep(&running.memory).await });
        self.interleave(running, outputs, Pending::new(&running.memory), query).await.map(RowStream::kept)
    }

    /// Runs the query before the steps that nothing reads, because its side effects come before theirs.
    async fn query_with_effects(
        &self,
        running: &mut Running,
        plan: &Arc<QueryPlan>,
        demand: Demand,
    ) -> Result<RowStream, SqlError> {
        let mut pending = Pending::new(&running.memory);
        self.execute_read(running, (demand == Demand::All).then_some(plan), &mut pending).await?;
        let rows = execute_for(plan, running, demand).await?.keep(&running.memory).await?;

        self.execute_unread(running, &mut pending).await?;
        end_statement(running, pending).await.map(|()| RowStream::kept(rows))
    }

    /// Executes them with a statement that changes rows. After an error the caller takes back what was written.
    pub fn modify<'a>(
        &'a self,
        running: Running,
        modification: &'a Modification,
    ) -> BoxFuture<'a, Result<Changed, SqlError>> {
        // With its type erased, the write path is checked and compiled once, instead of in each calling crate.
        self.modify_rows(running, modification).boxed()
    }

    async fn modify_rows(&self, mut running: Running, modification: &Modification) -> Result<Changed, SqlError> {
        let mut pending = Pending::new(&running.memory);
        if !self.is_empty() {
            if self.must_interleave(&running, modification.is_order_sensitive(), modification.has_triggers()) {
                let (outputs, shared) = (self.open_on_demand(&mut running), pending.share());
                let main = modification.execute(&running, &mut pending).boxed();
                return Box::pin(self.interleave(&running, outputs, shared, main)).await;
            }
            Box::pin(self.execute_read(&mut running, Some(modification.parts().1), &mut pending)).await?;
        }
        let changed = modification.execute(&running, &mut pending).await?;
        if !self.unread.is_empty() {
            Box::pin(self.execute_unread(&running, &mut pending)).await?;
        }
        end_statement(&running, pending).await.map(|()| changed)
    }

    fn must_interleave(&self, running: &Running, is_main_sensitive: bool, main_has_triggers: bool) -> bool {
        // The AFTER triggers of a single part fire in the same order either way.
        let with_triggers =
            self.changes().filter(|change| change.has_triggers()).count() + usize::from(main_has_triggers);
        running.routines.is_some()
            && (is_main_sensitive || with_triggers > 1 || self.steps.iter().any(|(_, step)| step.is_order_sensitive()))
    }

    fn open_on_demand(&self, running: &mut Running) -> Vec<StepProducer> {
        let (steps, outputs) = self
            .steps
            .iter()
            .map(|(_, step)| StepRows::on_demand(step.has_optional_effects(), &running.memory))
            .unzip();
        running.steps = steps;
        outputs
    }

    /// Runs the main part of a statement while the steps serve its requests, completes the steps, and ends the statement.
    async fn interleave<T>(
        &self,
        running: &Running,
        outputs: Vec<StepProducer>,
        pending: Pending,
        main: BoxFuture<'_, Result<T, SqlError>>,
    ) -> Result<T, SqlError> {
        let mut producers = Vec::new();
        for ((_, step), output) in self.steps.iter().zip(outputs) {
            producers.push(step.produce(running, output, pending.share()).boxed());
        }
        let consumer = Box::pin(async move {
            let result = main.await?;
            for place in (0..self.steps.len()).rev() {
                while matches!(self.steps[place].1, Step::Change(_)) && running.steps[place].advance().await? {}
            }
            Ok::<T, SqlError>(result)
        });

        // The producers are polled first: the failure of one also wakes its reader, with a less telling error.
        let result = match select(select_all(producers), consumer).await {
            Either::Left(((failed, ..), _)) => failed.and(Err(SqlError::internal("a WITH query stopped early")))?,
            Either::Right((result, _)) => result?,
        };
        end_statement(running, pending).await.map(|()| result)
    }

    /// The positions of the queries whose rows are all read by a part of the statement that runs to its end.
    fn drained(&self, main: Option<&Arc<QueryPlan>>) -> Vec<usize> {
        let mut complete = Vec::from_iter(self.changes().map(|change| change.parts().1).chain(main));
        let mut drained = Vec::new();
        for (place, (_, step)) in self.steps.iter().enumerate().rev() {
            if let Step::Query(plan) = step
                && complete.iter().any(|reader| drains_step(reader, place))
            {
                complete.push(plan);
                drained.push(place);
            }
        }
        drained
    }

    /// Starts the steps whose rows are read. `main` is the statement's own query, if that runs to its end.
    async fn execute_read(
        &self,
        running: &mut Running,
        main: Option<&Arc<QueryPlan>>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        running.steps = self.steps.iter().map(|_| StepRows::complete(KeptRows::new(&running.memory))).collect();
        for (place, (_, step)) in self.steps.iter().enumerate().filter(|(place, _)| !self.unread.contains(place)) {
            let rows = match step {
                Step::Query(plan) if has_effects(plan) && self.drained(main).contains(&place) => {
                    StepRows::complete(execute(plan, running).await?.keep(&running.memory).await?)
                }
                Step::Query(plan) | Step::Recursive(plan) => {
                    let stream = execute_for(plan, running, Demand::Incremental).await?;
                    let rows = StepRows::spooled(stream.into_row_batches(), has_effects(plan), &running.memory);
                    if matches!(step, Step::Query(_)) && !has_effects(plan) {
                        // An error in a row counts only if a reader reaches that row.
                        rows.read_ahead()
                            .await
                            .or_else(|error| if is_row_error(&error) { Ok(()) } else { Err(error) })?;
                    }
                    rows
                }
                Step::Change(change) => StepRows::complete(change.execute(running, pending).await?.returned),
            };
            running.steps[place] = rows;
        }
        Ok(())
    }

    async fn execute_unread(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        for place in self.unread.iter().rev() {
            if let (_, Step::Change(change)) = &self.steps[*place] {
                change.execute(running, pending).await?;
            }
        }
        Ok(())
    }

    /// Their operators, as they stand below the first one of their statement.
    pub fn explain(&self, running: &Running, constants: Constants) -> Vec<PlanNode> {
        let nodes = |(name, step): &(String, Step)| {
            let mut nodes = match step {
                Step::Query(plan) | Step::Recursive(plan) => explain(plan, running, constants),
                Step::Change(change) => {
                    modifying(change.explain_source(running, constants), change.verb(), &change.parts().0.name, None)
                }
            };
            nodes.iter_mut().for_each(|node| node.depth += 1);
            (nodes[0].subplan_name, nodes[0].relationship) = (Some(format!("CTE {name}")), "InitPlan");
            nodes
        };
        self.steps.iter().flat_map(nodes).collect()
    }
}

/// A WITH query has side effects if it advances an earlier one that has.
fn with_effects_of_inputs(mut plan: Arc<QueryPlan>, earlier: &[(String, Step)]) -> Arc<QueryPlan> {
    let mut inherits = false;
    plan.root.clone().filter(plan.outputs.clone()).walk_with_subplans(&plan.subplans, &mut |rel| {
        if let PhysicalNode::Step { source: StepSource::Query(place), .. } = rel.node {
            inherits |= earlier.get(place).is_some_and(|(_, step)| step.has_optional_effects());
        }
    });

    if inherits {
        let own = Arc::get_mut(&mut plan).expect("a new plan is not shared");
        own.traits = own.traits | Traits::VOLATILE | Traits::EFFECTS;
    }
    plan
}

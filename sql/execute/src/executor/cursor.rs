//! An operator of a plan under way.

use arrow::array::RecordBatch;
use futures::future::BoxFuture;
use sql_bind::tree::Traits;
use sql_error::SqlError;
use sql_error::stack::level_async;
use sql_plan::physical::PhysicalPlan;
use tokio::time::Instant;

use super::{Execution, Result, is_row_error};
use crate::columns::BatchBuilder;

/// A running node of a plan.
///
/// Its futures are boxed by hand. Under the bounds that `async_trait` adds, rustc proves for each operator anew that all of an
/// [`Execution`] is `Send`, and takes four times as long to check this crate.
pub(super) trait Operator<'p>: Send {
    /// Writes the next row's columns into the execution's row; `false` when there is none, after which it is not called again.
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>>;

    /// The same, if it can be done without waiting, and so without a future. It calls no other operator.
    fn next_now(&mut self, _: &mut Execution<'p>) -> Result<Option<bool>> {
        Ok(None)
    }

    /// At most how many more rows it gives, if it already has them all in memory.
    fn rows_left_max(&self) -> Option<usize> {
        None
    }

    /// Itself, if it can give Arrow's columns without making rows of values first.
    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        None
    }
}

pub(super) trait Batches<'p>: Send {
    /// The next rows of the operator's columns, which are also the builder's; none at the end.
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>>;
}

pub(super) type Opened<'p> = Box<dyn Operator<'p> + 'p>;

/// Creates the operator for a node. An operator reads its inputs through cursors, without knowing their kinds.
pub(super) type Opener = for<'a, 'p> fn(&'p PhysicalPlan, &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>>;

/// The rows of an operator, which starts when the first is asked for.
pub(super) struct Cursor<'p> {
    pub rel: &'p PhysicalPlan,
    state: State<'p>,
}

enum State<'p> {
    New,
    /// Not yet asked.
    Prepared(Opened<'p>),
    Open(Opened<'p>),
    Done,
}

/// Takes the place of an operator whose next row has failed.
struct Failed(SqlError);

impl<'p> Operator<'p> for Failed {
    fn next<'a>(&'a mut self, _: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(std::future::ready(Err(self.0.clone())))
    }
}

impl<'p> Cursor<'p> {
    pub fn new(rel: &'p PhysicalPlan) -> Self {
        Cursor { rel, state: State::New }
    }

    /// With something in the operator's place.
    pub fn prepared(rel: &'p PhysicalPlan, operator: Opened<'p>) -> Self {
        Cursor { rel, state: State::Prepared(operator) }
    }

    /// The operator, if it has started and not ended.
    pub fn into_operator(self) -> Option<Opened<'p>> {
        if let State::Open(operator) = self.state { Some(operator) } else { None }
    }

    /// As [`Operator::rows_left_max`].
    pub fn rows_left_max(&self) -> Option<usize> {
        if let State::Open(operator) = &self.state { operator.rows_left_max() } else { None }
    }

    /// Whether it has started, and can give its next rows without converting them to values.
    pub fn has_batches(&mut self) -> bool {
        if let State::Open(operator) = &mut self.state { operator.batches().is_some() } else { false }
    }

    /// The rows of the first input of an operator.
    pub fn below(rel: &'p PhysicalPlan) -> Self {
        Cursor::new(&rel.inputs[0])
    }

    /// As [`Operator::next`], but it may be called again at the end.
    pub async fn next(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        run.spend(0)?;
        if run.is_over_budget() {
            run.scale_up().await;
        }
        if run.steps == run.looked_at {
            tokio::task::coop::consume_budget().await;
        }
        let (begun, is_new) = self.begin_call(run);
        if is_new {
            self.start(run).await?;
        }
        let State::Open(operator) = &mut self.state else { return Ok(false) };
        let has_row = match operator.next_now(run)? {
            Some(has_row) => has_row,
            None => level_async(operator.next(run)).await?,
        };
        self.end_call(begun, is_new, has_row.into(), run);
        Ok(has_row)
    }

    /// The next rows as a batch, by the shortest way; none at the end. It may be called again then.
    pub async fn next_batch(&mut self, builder: &mut BatchBuilder, run: &mut Execution<'p>) -> Result<RecordBatch> {
        let (begun, is_new) = self.begin_call(run);
        if is_new && (opens_with_batches(self.rel, run) || matches!(self.state, State::Prepared(_))) {
            self.start(run).await?;
        }
        let batches = if let State::Open(operator) = &mut self.state { operator.batches() } else { None };
        let Some(batches) = batches else { return self.gather(builder, run).await };
        let batch = level_async(batches.next_batch(builder, run)).await;
        let batch = batch.or_else(|error| self.rows_before(error, builder, run))?;
        self.end_call(begun, is_new, batch.num_rows(), run);
        Ok(batch)
    }

    /// The same, row by row.
    pub async fn gather(&mut self, builder: &mut BatchBuilder, run: &mut Execution<'p>) -> Result<RecordBatch> {
        while !builder.is_full() {
            match self.next(run).await {
                Ok(true) => builder.push(run.values(&self.rel.columns)),
                Ok(false) => break,
                Err(error) => return self.rows_before(error, builder, run),
            }
        }
        builder.finish()
    }

    /// Ends a batch at a row that fails. The next call returns the error, since the reader may stop before that row.
    fn rows_before(&mut self, error: SqlError, builder: &mut BatchBuilder, run: &Execution<'p>) -> Result<RecordBatch> {
        // A routine's error must undo its effects.
        if !is_row_error(&error) || run.plan.traits.has(Traits::EFFECTS) {
            return Err(error);
        }
        let Some(batch) = builder.finish().ok().filter(|batch| batch.num_rows() > 0) else { return Err(error) };

        self.state = State::Open(Box::new(Failed(error)));
        Ok(batch)
    }

    async fn start(&mut self, run: &mut Execution<'p>) -> Result<()> {
        self.state = State::Open(match std::mem::replace(&mut self.state, State::New) {
            State::Prepared(operator) => operator,
            _ if let Some(started) = run.started.remove(&self.rel.id) => started,
            _ => level_async((run.open)(self.rel, run)).await?,
        });
        Ok(())
    }

    /// The time, where it is taken, and whether this is the first call.
    fn begin_call(&self, run: &Execution<'p>) -> (Option<Instant>, bool) {
        (run.statistics.as_ref().map(|_| now()), matches!(self.state, State::New | State::Prepared(_)))
    }

    fn end_call(&mut self, begun: Option<Instant>, is_first: bool, rows: usize, run: &mut Execution<'p>) {
        if rows == 0 {
            self.state = State::Done;
        }
        if let (Some(statistics), Some(begun)) = (&mut run.statistics, begun) {
            statistics.entry(self.rel.id).or_default().count(is_first, rows, begun.elapsed());
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "shown to the user, decides nothing")]
fn now() -> Instant {
    Instant::now()
}

/// Whether an operator is opened as one that has [`Operator::batches`].
fn opens_with_batches(rel: &PhysicalPlan, run: &Execution<'_>) -> bool {
    let has_batches = || rel.as_scan().is_some() || run.modes.gives_batches(rel);
    run.vectorizes && has_batches() && !run.started.contains_key(&rel.id)
}

impl<'p> Operator<'p> for Cursor<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { Cursor::next(self, run).await })
    }
}

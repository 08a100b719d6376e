//! An operator of a plan under way.

mod overflow;

use arrow::array::RecordBatch;
use futures::future::BoxFuture;
use sql_bind::tree::{JoinKind, Node, Rel, Traits};
use sql_error::SqlError;
use sql_error::stack::level_async;
use tokio::time::Instant;

use super::lookup::LookupCache;
use super::mode::Mode;
use super::{
    Execution, Result, aggregate, buffer, identity, is_row_error, join, lock, pipeline, scan, set_operation, sort,
    source, vectorized, window,
};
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

/// The rows of an operator, which starts when the first is asked for.
pub(super) struct Cursor<'p> {
    pub rel: &'p Rel,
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
    pub fn new(rel: &'p Rel) -> Self {
        Cursor { rel, state: State::New }
    }

    /// With something in the operator's place.
    pub fn prepared(rel: &'p Rel, operator: Opened<'p>) -> Self {
        Cursor { rel, state: State::Prepared(operator) }
    }

    /// The operator, if it has started and not ended.
    fn into_operator(self) -> Option<Opened<'p>> {
        if let State::Open(operator) = self.state { Some(operator) } else { None }
    }

    /// Whether it has started, and can give its next rows without converting them to values.
    pub fn has_batches(&mut self) -> bool {
        if let State::Open(operator) = &mut self.state { operator.batches().is_some() } else { false }
    }

    /// The rows of the first input of an operator.
    pub fn below(rel: &'p Rel) -> Self {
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
            _ if let Some(started) = run.started.remove(&identity(self.rel)) => started,
            _ if let Some(prefetched) = LookupCache::open(self.rel, run) => Box::new(prefetched),
            _ => level_async(open(self.rel, run)).await?,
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
            statistics.entry(identity(self.rel)).or_default().count(is_first, rows, begun.elapsed());
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "shown to the user, decides nothing")]
fn now() -> Instant {
    Instant::now()
}

/// Whether an operator is opened as one that has [`Operator::batches`].
fn opens_with_batches(rel: &Rel, run: &Execution<'_>) -> bool {
    let has_batches = || scan::of(rel).is_some() || run.physical.mode(rel) != Mode::Rows;
    run.vectorizes && has_batches() && !run.started.contains_key(&identity(rel))
}

impl<'p> Operator<'p> for Cursor<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move { Cursor::next(self, run).await })
    }
}

fn open<'a, 'p>(rel: &'p Rel, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>> {
    match run.physical.mode(rel) {
        Mode::Rows if overflow::applies(rel, run) => Box::pin(overflow::open(rel, run)),
        Mode::Rows => open_rows(rel, run),
        Mode::Vectorized => open_vectorized(rel, run),
        Mode::Distributed => Box::pin(vectorized::over_nodes::open(rel, run)),
    }
}

/// Opens an operator for a large input, at the gateway.
pub(super) fn open_vectorized<'a, 'p>(rel: &'p Rel, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>> {
    Box::pin(async move {
        run.scale_up().await;
        if vectorized::takes(rel, run.plan) { vectorized::open(rel, run).await } else { open_rows(rel, run).await }
    })
}

fn open_rows<'a, 'p>(rel: &'p Rel, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<Opened<'p>>> {
    let opened = match &rel.node {
        Node::Scan(table) => return Box::pin(scan::open(rel, table, run)),
        Node::Filter(_) if let Some(table) = scan::of(rel) => return Box::pin(scan::open(rel, table, run)),
        Node::Functions(calls, number) => return Box::pin(source::functions(calls, *number, run)),
        Node::Join(JoinKind::Full, on) => return Box::pin(join::full(rel, on, run)),
        Node::Probe(probe) => return Box::pin(join::probe(rel, probe, run)),
        Node::Aggregate(groups) => return Box::pin(aggregate::open(rel, groups, run)),
        Node::Sort(keys, needed) => return Box::pin(sort::open(rel, keys, needed, run)),
        Node::Limit(counts, ties) => return Box::pin(pipeline::limit(rel, counts, ties, run)),
        Node::Window(calls) => return Box::pin(window::open(rel, calls, run)),
        Node::SetOperation(set) => return Box::pin(set_operation::open(rel, set, run)),
        Node::System(table, first) => {
            return Box::pin(async move { super::system_scan::open(rel, table, *first, &mut Vec::new(), run).await });
        }
        Node::Lock(tables, wanted) => return Box::pin(std::future::ready(lock::open(rel, tables, wanted, run))),
        Node::Unit => source::unit(),
        Node::Values(ids, rows) => source::values(ids, rows),
        Node::Cte(cte, ids) => source::cte(cte, ids, run),
        Node::Step(rows, _, ids) => source::step(run.running.step_rows(*rows), ids),
        Node::WorkTable(round, ids) => buffer::replay(run.work_tables[round].clone(), ids),
        Node::Filter(conditions) => pipeline::filter(rel, conditions),
        Node::Barrier => Box::new(Cursor::below(rel)),
        Node::Map(columns) => pipeline::map(rel, columns),
        Node::Unique(keys) => pipeline::unique(rel, keys),
        Node::Join(kind, _) => join::nested_loop(rel, *kind),
    };
    Box::pin(std::future::ready(Ok(opened)))
}

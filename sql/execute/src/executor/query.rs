//! Where a query runs: on its session's thread while it is small, else on one of its own.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::{FutureExt, SinkExt, StreamExt, stream};
use sql_bind::tree::{Expr, Node, Path, Rel, Traits};
use sql_context::apart::Items;
use sql_context::interrupt::Work;
use sql_context::memory::PIECE_BYTES;
use sql_context::settings::Vectorize;
use sql_context::{Row, interrupt};
use sql_error::stack::DeepStream;
use sql_plan::QueryPlan;
use sql_types::{PgType, row_bytes};
use tokio::sync::Semaphore;
use txn::LockStrength;

use super::cursor::{Cursor, opens_with_batches};
use super::demand::{Demand, has_effects};
use super::{Execution, PointRead, Result, aside, is_row_error};
use crate::columns::{BatchBuilder, ColumnRows};
use crate::{Batch, RowStream, Running};

/// The steps of work after which a query leaves its session's thread: a millisecond or two, and some two thousand rows.
const BUDGET_STEPS: usize = 10_000;

/// Half a piece, so that the row which passes it still leaves a batch too small to be counted.
const SENT_BYTES: usize = PIECE_BYTES / 2;

/// Starts a query.
pub fn execute(plan: &Arc<QueryPlan>, running: &Running) -> impl Future<Output = Result<RowStream>> {
    execute_for(plan, running, Demand::All)
}

/// Starts a query whose rows may not all be needed.
pub async fn execute_for(plan: &Arc<QueryPlan>, running: &Running, demand: Demand) -> Result<RowStream> {
    let Some(point) =
        PointRead::of(plan).filter(|_| is_before_writes(running) && vectorize(running) != Vectorize::Always)
    else {
        return Box::pin(start_operators(plan, running, demand)).await;
    };
    let Some(stored) = point.get(LockStrength::None, running).await? else { return Ok(RowStream::empty()) };
    let rows = point.output(&stored.value, running)?.map_or_else(Vec::new, |row| vec![row]);
    Ok(RowStream::ready(Batch::counted(rows, &running.memory)?))
}

async fn start_operators(plan: &Arc<QueryPlan>, running: &Running, demand: Demand) -> Result<RowStream> {
    let is_paced = is_paced(plan, demand);
    if !is_paced && let Some(mut run) = here(plan, running) {
        run.rows_left = demand.rows_max();
        let mut rows = Vec::new();
        match run.add_rows(&mut Cursor::new(&plan.rel), usize::MAX, &mut rows).await {
            Ok(()) => return Ok(RowStream::ready(Batch::counted(rows, &running.memory)?)),
            Err(_) if run.is_over_budget() => {}
            Err(error) if demand == Demand::Incremental && is_row_error(&error) => {
                return Ok(RowStream::stream(stream::iter([Batch::counted(rows, &running.memory), Err(error)])));
            }
            Err(error) => return Err(error),
        }
    }

    let asked = (is_paced || running.routines.is_some() || plan.traits.has(Traits::SEES_WRITES))
        .then(|| Arc::new(Semaphore::new(0)));
    let (plan, owned, permits) = (plan.clone(), running.clone(), asked.clone());
    let items = running.resources.apart.stream(|token| async move {
        let work = owned.resources.apart.work(token, &owned.resources.memory);
        Ok(batches(plan, owned, work, permits, demand))
    });
    let Some(asked) = asked else { return Ok(RowStream::stream(items)) };
    Ok(RowStream::stream(stream::unfold(items, move |mut items| {
        asked.add_permits(1);
        async move { items.next().await.map(|item| (item, items)) }
    })))
}

/// Whether each row is computed only when it is asked for.
fn is_paced(plan: &QueryPlan, demand: Demand) -> bool {
    demand == Demand::Incremental && has_effects(plan)
}

/// An execution on the session's thread, if one is worth a try. One that could not be begun again must be known to be small.
pub(super) fn here<'p>(plan: &'p QueryPlan, running: &'p Running) -> Option<Execution<'p>> {
    let is_small = !plan.traits.has(Traits::SUBQUERY)
        && match &plan.rel.unfiltered().1.node {
            Node::Scan(scan) => scan.access.is_point(&scan.table),
            node => matches!(node, Node::Unit),
        };
    let may_try = is_small
        || (!plan.traits.has(Traits::EFFECTS)
            && !running.interleaves_steps()
            && vectorize(running) != Vectorize::Always
            && !is_known_large(&plan.rel));
    let budget = if is_small { usize::MAX } else { BUDGET_STEPS };
    (may_try && !plan.traits.has(Traits::COSTLY)).then(|| Execution {
        budget,
        is_before_writes: is_before_writes(running),
        ..Execution::new(running, plan)
    })
}

/// Whether a query that ends on its session's thread does so before its statement writes anything.
fn is_before_writes(running: &Running) -> bool {
    running.steps.is_empty() && running.is_outermost && running.routines.is_none()
}

/// Whether a plan begins by reading all of a table that had more rows than the budget when it was analyzed. A try would cost two round trips.
fn is_known_large(mut rel: &Rel) -> bool {
    while let Some(input) = rel.inputs.first() {
        rel = input;
    }
    let Node::Scan(scan) = &rel.node else { return false };
    let is_whole = |path: &Path| path.index.is_none() && path.equal.is_empty() && path.bounds.is_empty();
    scan.access.is_unordered
        && scan.access.paths.iter().any(is_whole)
        && scan.statistics.as_ref().is_some_and(|table| table.rows as usize > BUDGET_STEPS)
}

/// An execution on a thread of its own.
pub(super) fn apart<'p>(plan: &'p QueryPlan, running: &'p Running, work: &Work) -> Execution<'p> {
    Execution {
        vectorizes: vectorize(running) != Vectorize::Off && running.routines.is_none(),
        account: work.account.clone(),
        ..Execution::new(running, plan)
    }
}

/// With `asked`, each batch is computed only for a permit.
fn batches(
    plan: Arc<QueryPlan>,
    running: Running,
    work: Work,
    asked: Option<Arc<Semaphore>>,
    demand: Demand,
) -> Items<Batch> {
    let ((mut sender, receiver), levels) = (futures::channel::mpsc::channel(0), running.levels);
    let producer = interrupt::scope(work.clone(), async move {
        let (mut run, mut cursor) = (apart(&plan, &running, &work), Cursor::new(&plan.rel));
        run.rows_left = demand.rows_max();
        let mut columns = ColumnOutput::of(&run).filter(|_| !matches!(demand, Demand::First(_)));
        let mut pending_error = None;
        // Whoever writes the rows does so before the next call, which may read them.
        let sees_writes = plan.traits.has(Traits::SEES_WRITES) || running.interleaves_steps();
        let bytes_max = if sees_writes || is_paced(&plan, demand) { 1 } else { SENT_BYTES };
        loop {
            if let Some(asked) = &asked {
                asked.acquire().await.into_iter().for_each(|permit| permit.forget());
            }
            let batch = match &mut columns {
                Some(columns) => columns.next(&mut cursor, &mut run).await,
                None if let Some(error) = pending_error.take() => Err(error),
                None => {
                    let mut rows = Vec::new();
                    pending_error = run.add_rows(&mut cursor, bytes_max, &mut rows).await.err();
                    let may_wait = demand == Demand::Incremental && !rows.is_empty();
                    match pending_error.take_if(|error| !(may_wait && is_row_error(error))) {
                        Some(error) => Err(error),
                        None => Batch::counted(rows, &running.memory),
                    }
                }
            };
            let is_last = !batch.as_ref().is_ok_and(|batch| !batch.rows.is_empty());
            if sender.send(batch).await.is_err() || is_last {
                return;
            }
        }
    });
    let producer = producer.boxed().into_stream().flat_map(|()| stream::empty());
    Box::pin(DeepStream::new(levels, stream::select(receiver, producer)))
}

fn vectorize(running: &Running) -> Vectorize {
    running.view.settings.frequent.vectorize
}

impl<'p> Execution<'p> {
    /// Adds the next rows of the plan, until they take so many bytes. Whoever gets them frees them.
    async fn add_rows(&mut self, cursor: &mut Cursor<'p>, bytes_max: usize, rows: &mut Vec<Row>) -> Result<()> {
        let (mut bytes, outputs) = (0, &self.plan.outputs);
        let columns: Option<Vec<_>> = outputs.iter().map(Expr::as_column).collect();
        while bytes < bytes_max && self.rows_left > 0 && cursor.next(self).await? {
            self.rows_left -= 1;
            let row = match &columns {
                Some(columns) => self.values(columns).cloned().collect(),
                None => self.eval_all(outputs).await?,
            };
            let size = row_bytes(&row);
            self.spend(size)?;
            bytes += size;
            match self.account.as_deref() {
                account @ Some(_) => aside(account, || rows.push(row.clone())),
                None => rows.push(row),
            }
        }
        Ok(())
    }
}

/// The result of a plan that selects nothing but columns of an operator which gives batches: these are handed on as they are.
struct ColumnOutput {
    /// The type of each selected column, and its place in the batches.
    columns: Vec<(PgType, usize)>,
    builder: BatchBuilder,
    /// The batch at hand, and how many of its rows are handed on.
    batch: RecordBatch,
    at: usize,
}

impl ColumnOutput {
    fn of(run: &Execution<'_>) -> Option<Self> {
        let QueryPlan { rel, outputs, columns, .. } =
            Some(run.plan).filter(|plan| opens_with_batches(&plan.rel, run))?;
        let place = |id: usize| Some((columns[id].ty.base, rel.columns.iter().position(|own| *own == id)?));
        let builder = BatchBuilder::new(rel.columns.iter().map(|id| (id.to_string(), columns[*id].ty.base)));
        Some(ColumnOutput {
            columns: outputs.iter().map(|output| place(output.as_column()?)).collect::<Option<_>>()?,
            batch: RecordBatch::new_empty(builder.schema()),
            builder,
            at: 0,
        })
    }

    /// The next rows, in a copy that whoever gets them frees; none at the end.
    async fn next<'p>(&mut self, cursor: &mut Cursor<'p>, run: &mut Execution<'p>) -> Result<Batch> {
        if self.at == self.batch.num_rows() {
            (self.batch, self.at) = (cursor.next_batch(&mut self.builder, run).await?, 0);
        }
        let bytes = |(_, place): &(PgType, usize)| self.batch.column(*place).to_data().get_slice_memory_size();
        let bytes: usize = self.columns.iter().flat_map(bytes).sum();
        let all = self.batch.num_rows();
        let rows = self.at..all.min(self.at + (all * SENT_BYTES / bytes.max(1)).max(1));
        self.at = rows.end;
        interrupt::check()?;
        let copy = aside(run.account.as_deref(), || ColumnRows::copied(&self.batch, &self.columns, rows))?;
        Batch::of_columns(copy, &run.running.memory)
    }
}

//! Starts a query, and delivers its rows: all at once from the session's thread, or as a stream from a thread of its own.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::{FutureExt, SinkExt, StreamExt, stream};
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_bind::tree::{Expr, Traits};
use sql_context::apart::Items;
use sql_context::interrupt::Work;
use sql_context::memory::PIECE_BYTES;
use sql_context::{Row, interrupt};
use sql_error::stack::DeepStream;
use sql_plan::QueryPlan;
use sql_types::{PgType, row_bytes};
use tokio::sync::Semaphore;

use super::cursor::Cursor;
use super::demand::Demand;
use super::handoff::{COSTLY_BUDGET_STEPS, Handoff};
use super::start::{Start, is_before_writes, is_paced};
use super::{Execution, Result, aside, is_row_error};
use crate::columns::{BatchBuilder, ColumnRows};
use crate::{Batch, RowStream, Running};

/// Half a piece, so that the row which passes it still leaves a batch too small to be counted.
const SENT_BYTES: usize = PIECE_BYTES / 2;

/// Starts a query whose rows its statement may write.
pub fn execute(plan: &Arc<QueryPlan>, running: &Running) -> impl Future<Output = Result<RowStream>> {
    start(plan, running, Demand::All, true)
}

/// Starts a query whose rows are returned, and may not all be needed.
pub fn execute_for(
    plan: &Arc<QueryPlan>,
    running: &Running,
    demand: Demand,
) -> impl Future<Output = Result<RowStream>> {
    start(plan, running, demand, false)
}

async fn start(plan: &Arc<QueryPlan>, running: &Running, demand: Demand, is_written: bool) -> Result<RowStream> {
    match Start::of(plan, running, demand, is_written) {
        Start::Point(point) if running.profile.is_none() => {
            let Some(row) = point.query(is_before_writes(running), running).await? else {
                return Ok(RowStream::empty());
            };
            let rows = vec![row];
            Ok(RowStream::ready(Batch::counted(rows, &running.memory)?))
        }
        Start::Point(_) | Start::OneRow => Box::pin(one_row(plan, running, demand)).await,
        start => {
            let starts_here = matches!(start, Start::SessionThread);
            let link = Arc::new(Link::default());
            let mut producer = produce(plan.clone(), running.clone(), demand, starts_here, is_written, link.clone());
            if starts_here && let Some(result) = link.handoff.poll_here(&mut producer).await {
                return result;
            }
            // A WITH query must not go on reading while its statement writes or ends.
            let is_step = demand == Demand::Incremental && !running.steps.is_empty();
            let is_on_demand =
                is_step || is_paced(plan, demand) || running.routines.is_some() || plan.traits.has(Traits::SEES_WRITES);
            Ok(continue_apart(producer, link, is_on_demand, running))
        }
    }
}

async fn one_row(plan: &QueryPlan, running: &Running, demand: Demand) -> Result<RowStream> {
    let mut run = Execution {
        is_before_writes: is_before_writes(running),
        rows_left: demand.rows_max(),
        ..Execution::new(running, plan)
    };
    let mut rows = Vec::new();
    let outcome = run.add_rows(&mut Cursor::new(&plan.root), usize::MAX, &mut rows).await;
    whole_result(rows, outcome, demand, running)
}

/// The result of a query that has ended on its session's thread.
fn whole_result(rows: Vec<Row>, outcome: Result<()>, demand: Demand, running: &Running) -> Result<RowStream> {
    match outcome {
        Ok(()) => Ok(RowStream::ready(Batch::counted(rows, &running.memory)?)),
        Err(error) if demand == Demand::Incremental && is_row_error(&error) => {
            Ok(RowStream::stream(stream::iter([Batch::counted(rows, &running.memory), Err(error)])))
        }
        Err(error) => Err(error),
    }
}

/// A running query. It returns its rows if it ends on the session's thread, and otherwise sends them to its [`Output`].
type Producer = BoxFuture<'static, Result<RowStream>>;

/// Shared by a producer and its consumer.
#[derive(Default)]
struct Link {
    handoff: Handoff,
    /// Set when the producer moves.
    output: Mutex<Option<Output>>,
}

struct Output {
    sender: mpsc::Sender<Result<Batch>>,
    /// If present, each batch is computed only for a permit.
    requests: Option<Arc<Semaphore>>,
}

impl Output {
    async fn wait_for_request(&self) {
        if let Some(requests) = &self.requests {
            requests.acquire().await.into_iter().for_each(|permit| permit.forget());
        }
    }

    /// Sends a batch. Returns whether to compute another.
    async fn send(&mut self, batch: Result<Batch>) -> bool {
        let is_last = !batch.as_ref().is_ok_and(|batch| !batch.rows.is_empty());
        if self.sender.send(batch).await.is_err() || is_last {
            return false;
        }
        self.wait_for_request().await;
        true
    }
}

fn produce(
    plan: Arc<QueryPlan>,
    running: Running,
    demand: Demand,
    starts_here: bool,
    is_written: bool,
    link: Arc<Link>,
) -> Producer {
    Box::pin(async move {
        let mut run = movable(&plan, &running, demand, &link.handoff);
        if !starts_here {
            run.leave_session_thread().await;
        }

        // Whoever writes the rows does so before the next call, which may read them.
        let sees_writes = (is_written && plan.traits.has(Traits::SEES_WRITES)) || running.interleaves_steps();
        let bytes_max = if sees_writes || is_paced(&plan, demand) { 1 } else { SENT_BYTES };
        let mut requested_bytes = 0_usize;
        let mut next_bytes = move || {
            let bytes = Shortcut::ResultBatches.page_bytes(bytes_max, requested_bytes);
            requested_bytes += bytes;
            bytes
        };

        let mut cursor = Cursor::new(&plan.root);
        let mut rows = Vec::new();
        let mut outcome = run.add_rows(&mut cursor, next_bytes(), &mut rows).await;
        run.publish_statistics();
        let Some(mut output) = link.output.lock().take() else { return whole_result(rows, outcome, demand, &running) };

        // The rows from the session's thread may be several batches. As one, they would need counted memory.
        while outcome.is_ok()
            && let Some(first) = split_off_batch(&mut rows)
        {
            if !output.send(Batch::counted(first, &running.memory)).await {
                return Ok(RowStream::empty());
            }
        }

        let mut columns = ColumnOutput::of(&run).filter(|_| bytes_max > 1 && !matches!(demand, Demand::First(_)));
        while outcome.is_ok() && output.send(Batch::counted(std::mem::take(&mut rows), &running.memory)).await {
            if let Some(columns) = columns.as_mut().filter(|_| cursor.has_batches()) {
                while output.send(Box::pin(columns.next(&mut cursor, &mut run)).await).await {}
                run.publish_statistics();
                break;
            }
            outcome = run.add_rows(&mut cursor, next_bytes(), &mut rows).await;
            run.publish_statistics();
            Shortcut::ResultBatches.reached_if(rows.len() > 1);
        }

        if let Err(error) = outcome {
            let follows_rows = demand == Demand::Incremental && is_row_error(&error) && !rows.is_empty();
            if !follows_rows || output.send(Batch::counted(rows, &running.memory)).await {
                output.send(Err(error)).await;
            }
        }
        Ok(RowStream::empty())
    })
}

/// Takes the first batch of some rows, unless they are only one.
fn split_off_batch(rows: &mut Vec<Row>) -> Option<Vec<Row>> {
    let mut bytes = 0;
    let count = rows.iter().position(|row| {
        let is_full = bytes >= SENT_BYTES;
        bytes += row_bytes(row);
        is_full
    })?;
    Some(rows.drain(..count).collect())
}

/// Runs the rest of a query on a thread of its own.
fn continue_apart(producer: Producer, link: Arc<Link>, is_on_demand: bool, running: &Running) -> RowStream {
    let requests = is_on_demand.then(|| Arc::new(Semaphore::new(0)));
    let (sender, receiver) = mpsc::channel(0);
    let output = Output { sender, requests: requests.clone() };

    let (threads, levels) = (running.apart(), running.levels);
    let items = running.apart().stream(|token| async move {
        let work = threads.work(token);
        link.handoff.arrive(&work);
        let producer = interrupt::scope(work, async move {
            output.wait_for_request().await;
            *link.output.lock() = Some(output);
            drop(producer.await);
        });
        let producer = producer.boxed().into_stream().flat_map(|()| stream::empty());
        let batches: Items<Batch> = Box::pin(DeepStream::new(levels, stream::select(receiver, producer)));
        Ok(batches)
    });

    let Some(requests) = requests else { return RowStream::stream(items) };
    RowStream::stream(stream::unfold(items, move |mut items| {
        requests.add_permits(1);
        async move { items.next().await.map(|item| (item, items)) }
    }))
}

/// An execution that begins on the session's thread and can leave it.
fn movable<'p>(plan: &'p QueryPlan, running: &'p Running, demand: Demand, handoff: &'p Handoff) -> Execution<'p> {
    let mut run = Execution::planned(running, plan, demand);
    run.is_before_writes = is_before_writes(running);
    run.handoff = Some(handoff);
    if !running.is_outermost && plan.traits.has(Traits::UNBOUNDED) {
        run.budget = run.budget.min(COSTLY_BUDGET_STEPS);
    }
    run
}

/// An execution on a thread of its own.
pub(super) fn apart<'p>(plan: &'p QueryPlan, running: &'p Running, work: &Work) -> Execution<'p> {
    Execution { account: work.account.clone(), ..Execution::planned(running, plan, Demand::All) }
}

impl<'p> Execution<'p> {
    /// Adds the next rows of the plan, until they take so many bytes. Whoever gets them frees them.
    /// On the session's thread, the budget limits them instead.
    async fn add_rows(&mut self, cursor: &mut Cursor<'p>, bytes_max: usize, rows: &mut Vec<Row>) -> Result<()> {
        if self.may_draw_in_batches() {
            return Box::pin(self.add_numbered_rows(cursor, bytes_max, rows)).await;
        }
        let runs_through = self.rows_left == usize::MAX && bytes_max > 1 && !self.plan.traits.has(Traits::SEES_WRITES);
        if self.plan.traits.has(Traits::EFFECTS) && runs_through {
            Box::pin(self.reserve_for_values()).await?;
        }

        let (mut bytes, outputs) = (0, &self.plan.outputs);
        let columns: Option<Vec<_>> = outputs.iter().map(Expr::as_column).collect();
        while (bytes < bytes_max || self.handoff.is_some()) && self.rows_left > 0 && cursor.next(self).await? {
            self.rows_left -= 1;
            let row = match &columns {
                Some(columns) => self.values(columns).cloned().collect(),
                None => self.eval_all(outputs).await?,
            };
            let size = row_bytes(&row);
            self.spend(size)?;
            bytes += size;
            self.result_bytes = bytes;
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
        let QueryPlan { root, outputs, columns, .. } = run.vectorizes.then_some(run.plan)?;
        let place = |id: usize| Some((columns[id].ty.base, root.columns.iter().position(|own| *own == id)?));
        let builder = BatchBuilder::new(root.columns.iter().map(|id| (id.to_string(), columns[*id].ty.base)));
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

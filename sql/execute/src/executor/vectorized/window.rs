//! Window functions over sorted batches.
//!
//! Arrow's kernels find where partitions and peer groups begin. The batches wait, on disk if need be, until the results for their
//! rows are known, and are passed on with those added. Only the functions' arguments are converted to values.
//!
//! DataFusion's window operators are not used: they cannot spill, and lack EXCLUDE and PostgreSQL's numerics.

use std::collections::VecDeque;

use arrow::array::{ArrayRef, BooleanBufferBuilder, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::kernels::cmp::distinct;
use arrow::datatypes::DataType;
use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Window};
use sql_context::interrupt;
use sql_error::SqlError;
use sql_plan::arrow_type::has_exact_equality;
use sql_plan::physical::PhysicalPlan;
use sql_types::Datum;

use super::leaves::builder_for;
use crate::columns::{BatchBuilder, ColumnBuilder, batch_bytes, datum_at, load_datum};
use crate::executor::cursor::{Batches, Cursor};
use crate::executor::function::column_name;
use crate::executor::window::Evaluator;
use crate::executor::{Execution, Result, is_row_error};
use crate::spill::{BatchFile, SpilledBatch};

pub(super) struct Windows<'p> {
    rel: &'p PhysicalPlan,
    evaluator: Evaluator<'p>,
    input: Input<'p>,
    /// The columns that the evaluator reads, with their places in the input.
    arguments: Vec<(ColumnId, usize)>,
    /// The rows of the oldest batch that have not been passed on.
    current: Option<RecordBatch>,
    results: BatchBuilder,
    /// Reported after the rows before it, which may be all that is needed.
    error: Option<SqlError>,
}

impl<'p> Windows<'p> {
    pub async fn new(rel: &'p PhysicalPlan, window: &'p Window, run: &mut Execution<'p>) -> Result<Self> {
        let evaluator = Evaluator::new(window, run).await?;
        let used = evaluator.input_columns();
        let arguments = rel.inputs[0].columns.iter().copied().zip(0..).filter(|(id, _)| used.contains(id)).collect();
        let results =
            BatchBuilder::new(window.calls.iter().map(|(id, _)| (column_name(*id), run.plan.columns[*id].ty.base)));

        let builder = builder_for(&rel.inputs[0], run.plan);
        let input = Input {
            window,
            cursor: Cursor::below(rel),
            batch: RecordBatch::new_empty(builder.schema()),
            builder,
            row: run.row.clone(),
            at: 0,
            begins_partition: BooleanBuffer::new_unset(0),
            begins_peers: BooleanBuffer::new_unset(0),
            waiting: Queue::default(),
        };
        Ok(Windows { rel, evaluator, input, arguments, current: None, results, error: None })
    }

    /// Gives the evaluator the next partition, if there is one.
    async fn read_partition(&mut self, run: &mut Execution<'p>) -> Result<()> {
        self.evaluator.begin_partition();
        let input = &mut self.input;
        while input.at < input.batch.num_rows() || input.read_batch(run).await? {
            if input.begins_partition.value(input.at) && self.evaluator.position().is_some() {
                break;
            }
            for &(id, place) in &self.arguments {
                load_datum(run.plan.columns[id].ty.base, input.batch.column(place), input.at, &mut run.row[id])?;
            }
            self.evaluator.add_row(!input.begins_peers.value(input.at), run).await?;
            input.at += 1;
        }
        Ok(())
    }

    /// Adds the results of at most `rows` more rows.
    async fn evaluate(&mut self, rows: usize, run: &mut Execution<'p>) -> Result<()> {
        for _ in 0..rows {
            if self.evaluator.position().is_none() {
                self.read_partition(run).await?;
            }
            self.evaluator.evaluate_row(run)?;
            self.results.push(self.input.window.calls.iter().map(|(id, _)| &run.row[*id]));
            if self.results.is_full() {
                break;
            }
        }
        interrupt::check()
    }
}

impl<'p> Batches<'p> for Windows<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            self.error.take().map_or(Ok(()), Err)?;
            let batch = loop {
                match self.current.take().map_or_else(|| self.input.waiting.pop(), |rest| Ok(Some(rest)))? {
                    Some(batch) => break batch,
                    None if self.input.read_batch(run).await? => {}
                    None => return builder.finish(),
                }
            };

            self.error = self.evaluate(batch.num_rows(), run).await.err();
            let results = self.results.finish()?;
            let rows = results.num_rows();
            self.error.take_if(|error| rows == 0 || !is_row_error(error)).map_or(Ok(()), Err)?;
            self.current = (rows < batch.num_rows()).then(|| batch.slice(rows, batch.num_rows() - rows));

            let find =
                |name: String| Some(results.column_by_name(&name).or(batch.column_by_name(&name))?.slice(0, rows));
            builder.assemble(self.rel.columns.iter().copied().map(column_name).filter_map(find), rows)
        })
    }
}

struct Input<'p> {
    window: &'p Window,
    cursor: Cursor<'p>,
    builder: BatchBuilder,
    /// The cursor's own row: the window overwrites its columns in the execution's.
    row: Vec<Datum>,
    /// The newest batch, and the first of its rows that the evaluator has not had.
    batch: RecordBatch,
    at: usize,
    begins_partition: BooleanBuffer,
    begins_peers: BooleanBuffer,
    waiting: Queue,
}

impl<'p> Input<'p> {
    /// Returns false at the end.
    async fn read_batch(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        std::mem::swap(&mut run.row, &mut self.row);
        let batch = self.cursor.next_batch(&mut self.builder, run).await;
        std::mem::swap(&mut run.row, &mut self.row);
        let batch = batch?;
        if batch.num_rows() == 0 {
            return Ok(false);
        }

        self.begins_partition = self.changes(&batch, self.window.partition.iter().copied(), run)?;
        self.begins_peers = self.changes(&batch, self.window.order.iter().map(|key| key.column), run)?;
        self.waiting.push(batch.clone(), run)?;
        (self.batch, self.at) = (batch, 0);
        interrupt::check().map(|()| true)
    }

    /// For each row of the next batch, whether it differs from the row before in one of these columns.
    fn changes(
        &self,
        next: &RecordBatch,
        ids: impl Iterator<Item = ColumnId>,
        run: &Execution<'_>,
    ) -> Result<BooleanBuffer> {
        let rows = next.num_rows();
        let before =
            self.batch.num_rows().checked_sub(1).map_or_else(|| next.slice(0, 1), |last| self.batch.slice(last, 1));
        let mut any = BooleanBuffer::new_unset(rows);
        for id in ids {
            let keys = keys_of(next, id, run)?;
            let mut changes = BooleanBufferBuilder::new(rows);
            for (previous, own) in
                [(keys_of(&before, id, run)?, keys.slice(0, 1)), (keys.slice(0, rows - 1), keys.slice(1, rows - 1))]
            {
                changes.append_buffer(distinct(&previous, &own).map_err(SqlError::internal)?.values());
            }
            any = &any | &changes.finish();
        }
        Ok(any)
    }
}

/// An array whose elements are identical where the values of a column are equal.
fn keys_of(batch: &RecordBatch, id: ColumnId, run: &Execution<'_>) -> Result<ArrayRef> {
    let ty = &run.plan.columns[id].ty;
    let values =
        batch.column_by_name(&column_name(id)).ok_or_else(|| SqlError::internal("a window's input lacks a key"))?;
    if has_exact_equality(ty) && *values.data_type() != DataType::Binary {
        return Ok(values.clone());
    }

    let mut keys = ColumnBuilder::for_keys();
    interrupt::guarded(|| {
        (0..values.len()).try_for_each(|at| datum_at(ty.base, values, at).map(|value| keys.push(&value)))
    })?;
    keys.finish()
}

/// Batches in order. Those in memory come before those on disk.
#[derive(Default)]
struct Queue {
    memory: VecDeque<RecordBatch>,
    memory_bytes: usize,
    disk: Option<(BatchFile, VecDeque<SpilledBatch>)>,
}

impl Queue {
    fn push(&mut self, batch: RecordBatch, run: &Execution<'_>) -> Result<()> {
        if let (None, Some(space)) = (&self.disk, run.overflow(self.memory_bytes)) {
            self.disk = Some((BatchFile::create(space)?, VecDeque::new()));
        }
        match &mut self.disk {
            Some((file, spilled)) => spilled.push_back(file.write(&batch)?),
            None => {
                self.memory_bytes += batch_bytes(&batch);
                self.memory.push_back(batch);
            }
        }
        Ok(())
    }

    fn pop(&mut self) -> Result<Option<RecordBatch>> {
        if let Some(batch) = self.memory.pop_front() {
            self.memory_bytes -= batch_bytes(&batch);
            return Ok(Some(batch));
        }
        let batch = self.disk.as_mut().and_then(|(file, spilled)| Some(file.read(spilled.pop_front()?)));
        self.disk.take_if(|(_, spilled)| spilled.is_empty());
        batch.transpose()
    }
}

//! UNION ALL, INTERSECT and EXCEPT over batches.
//!
//! INTERSECT and EXCEPT group the rows of both inputs, count each group's rows by side, and repeat it as often as those counts say.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::Int64Type;
use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, SetKind};
use sql_error::SqlError;
use sql_plan::modes::Reducer;
use sql_plan::physical::{PhysicalPlan, SetOperation};
use sql_types::PgType;

use super::builder::Builder;
use super::grouping::Grouping;
use super::leaves::builder_for;
use super::plan::RunningPlan;
use crate::columns::{BATCH_ROWS, BatchBuilder};
use crate::executor::cursor::{Batches, Cursor};
use crate::executor::function::column_name;
use crate::executor::{Execution, Result};

pub(super) fn open<'p>(
    rel: &'p PhysicalPlan,
    set: &'p SetOperation,
    run: &mut Execution<'p>,
) -> Result<Box<dyn Batches<'p> + 'p>> {
    if set.kind == SetKind::Union {
        return Ok(Box::new(Concatenation { rel, set, ids: &rel.columns, place: 0, input: None }));
    }

    let count_sides = |plan: &mut Builder<'_, 'p>| {
        let side = plan.expressions.new_column(PgType::Int8);
        let ids = set.columns.iter().copied().chain([side]);
        let builder = BatchBuilder::new(ids.map(|id| (column_name(id), plan.expressions.type_of(id).base)));
        let both =
            plan.leaf(Box::new(Concatenation { rel, set, ids: &set.columns, place: 0, input: None }), builder, 1)?;

        let side = plan.expressions.reference(side);
        let mut grouping = Grouping::new(&mut plan.expressions, both, &set.columns)?;
        let mut outputs = Vec::new();
        for reducer in [Reducer::Count, Reducer::IntegerSum] {
            outputs.extend(grouping.reduce(reducer, &side, false, PgType::Int8)?.as_column());
        }
        outputs.extend(&rel.columns);
        grouping.finish(&mut plan.site)?.project(&outputs)
    };
    let groups = RunningPlan::start(rel, run, count_sides)?;
    Ok(Box::new(Repetition { set, groups, columns: Vec::new(), copies: Vec::new(), at: 0 }))
}

/// The columns `ids` of each input in turn. If the builder has one more column, it gets the input's number.
struct Concatenation<'p> {
    rel: &'p PhysicalPlan,
    set: &'p SetOperation,
    ids: &'p [ColumnId],
    place: usize,
    input: Option<(Cursor<'p>, BatchBuilder)>,
}

impl<'p> Batches<'p> for Concatenation<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            while let Some(rel) = self.rel.inputs.get(self.place) {
                let (cursor, own) = self.input.get_or_insert_with(|| (Cursor::new(rel), builder_for(rel, run.plan)));
                let batch = cursor.next_batch(own, run).await?;
                if batch.num_rows() == 0 {
                    self.input = None;
                    self.place += 1;
                    continue;
                }

                let source = |id: &ColumnId| {
                    let source = self.set.sources[self.place][self.set.columns.iter().position(|own| own == id)?];
                    batch.column_by_name(&column_name(source)).cloned()
                };
                let columns: Option<Vec<_>> = self.ids.iter().map(source).collect();
                let mut columns =
                    columns.ok_or_else(|| SqlError::internal("a set operation's input lacks a column"))?;
                if builder.schema().fields().len() > columns.len() {
                    columns.push(Arc::new(Int64Array::from_value(self.place as i64, batch.num_rows())));
                }
                return builder.assemble(columns, batch.num_rows());
            }
            builder.finish()
        })
    }
}

struct Repetition<'p> {
    set: &'p SetOperation,
    /// Each group's number of rows, the number from the right input, and its columns.
    groups: RunningPlan<'p>,
    /// The current batch of groups, how many more copies each needs, and the first that may need any.
    columns: Vec<ArrayRef>,
    copies: Vec<i64>,
    at: usize,
}

impl Repetition<'_> {
    fn load(&mut self, groups: &RecordBatch) {
        let copies = |(total, &right): (&i64, &i64)| match (self.set.kind, self.set.all, total - right) {
            (SetKind::Intersect, true, left) => left.min(right),
            (SetKind::Intersect, false, left) => left.min(right).min(1),
            (_, true, left) => left - right,
            (_, false, _) => i64::from(right == 0),
        };
        let [totals, rights] = [0, 1].map(|place| groups.column(place).as_primitive::<Int64Type>().values());
        self.copies = totals.iter().zip(rights).map(copies).collect();
        self.columns = groups.columns()[2..].to_vec();
        self.at = 0;
    }

    fn next_rows(&mut self) -> UInt32Array {
        // Bounds the size of a batch that repeats one wide row.
        const REPEATS_MAX: usize = 256;
        let mut rows = Vec::new();
        let mut repeats = 0;
        while let Some(copies) =
            self.copies.get_mut(self.at).filter(|_| rows.len() < BATCH_ROWS && repeats < REPEATS_MAX)
        {
            if *copies > 0 {
                rows.push(self.at as u32);
                *copies -= 1;
            }
            if *copies > 0 { repeats += 1 } else { self.at += 1 }
        }
        rows.into()
    }
}

impl<'p> Batches<'p> for Repetition<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            loop {
                let rows = self.next_rows();
                if !rows.is_empty() {
                    let columns =
                        self.columns.iter().map(|values| take(values, &rows, None).map_err(SqlError::internal));
                    return builder.assemble(columns.collect::<Result<Vec<_>>>()?, rows.len());
                }
                let Some(groups) = self.groups.next(run).await? else { return builder.finish() };
                self.load(&groups);
            }
        })
    }
}

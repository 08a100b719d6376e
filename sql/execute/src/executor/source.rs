//! Rows that come from no stored table: VALUES, functions, WITH queries.

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Effect, Expr, Op, RoutineCall};
use sql_catalog::Language;
use sql_functions::Rows;
use sql_plan::physical::CtePlan;
use sql_types::{Datum, row_bytes};

use super::buffer::{RowBuffer, packed};
use super::cursor::{Cursor, Opened, Operator};
use super::demand::may_stop_early;
use super::{Execution, Result};
use crate::routines::{Continuation, Invocation};
use crate::step_rows::StepRows;

pub(super) fn unit<'p>() -> Opened<'p> {
    static ONE_ROW: [Vec<Expr>; 1] = [Vec::new()];
    values(&[], &ONE_ROW)
}

pub(super) fn values<'p>(ids: &'p [ColumnId], rows: &'p [Vec<Expr>]) -> Opened<'p> {
    Box::new(Values(ids, rows.iter()))
}

struct Values<'p>(&'p [ColumnId], std::slice::Iter<'p, Vec<Expr>>);

impl<'p> Operator<'p> for Values<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let Some(row) = self.1.next() else { return Ok(false) };
            for (id, expr) in self.0.iter().zip(row) {
                run.row[*id] = run.eval(expr).await?;
            }
            Ok(true)
        })
    }
}

pub(super) async fn functions<'p>(
    calls: &'p [(ColumnId, Expr)],
    number: Option<ColumnId>,
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let mut columns = Vec::with_capacity(calls.len());
    for (id, call) in calls {
        let (mut rest, first_call) = (None, run.first_calls.get(id).cloned());
        let rows: Rows = match &call.op {
            Op::Call(function) if let Some(function) = function.reads_view() => {
                let args = run.eval_all(&call.args).await?;
                Box::new(Box::pin(run.read_view(function, &args)).await?.into_iter().map(Ok))
            }
            Op::Call(function) if let Some(printed) = function.prints().filter(|_| function.returns_set()) => {
                let args = run.eval_all(&call.args).await?;
                let context = run.running.with_current_settings().functions().to_owned();
                let rows = sql_context::interrupt::guarded(|| sql_pg_catalog::print(printed, &context, &args))?;
                Box::new(rows.into_elements().into_iter().map(Ok))
            }
            Op::Call(function) if function.returns_set() => {
                // Its rows may be too many to cache, so they are computed again.
                let args = match first_call {
                    Some(args) => args,
                    None => Arc::new(run.eval_all(&call.args).await?),
                };
                if run.plan.columns[*id].is_called_once {
                    run.first_calls.insert(*id, args.clone());
                }
                function.rows(run.running.with_current_settings().functions(), &args)?
            }
            _ if let Some(values) = first_call.clone() => cached_rows(values),
            Op::Effect(Effect::Session(function)) if function.returns_set() => {
                let args = run.eval_all(&call.args).await?;
                let values = run.invoke(|| Invocation::Session(*function, args.to_vec())).await?;
                result_rows(*id, values, run)
            }
            Op::Routine(routine) if call.returns_set() => {
                let args = run.eval_all(&call.args).await?;
                if runs_on_demand(routine, &args, run) {
                    rest = Some(LazyCall { routine: routine.clone(), args, continuation: Continuation::default() });
                    Box::new(std::iter::empty())
                } else {
                    let values = run.call_routine(routine, &args).await?;
                    result_rows(*id, values, run)
                }
            }
            _ => match run.eval(call).await {
                Ok(value) => result_rows(*id, vec![value], run),
                error => Box::new(std::iter::once(error)),
            },
        };
        columns.push((*id, rows.fuse(), rest));
    }
    Ok(Box::new(Functions { columns, number, count: 0 }))
}

/// The rows of a call's results, which are cached if a rescan must not repeat the call.
fn result_rows(id: ColumnId, values: Vec<Datum>, run: &mut Execution<'_>) -> Rows {
    if !run.plan.columns[id].is_called_once {
        return Box::new(values.into_iter().map(Ok));
    }

    let values = Arc::new(values);
    run.first_calls.insert(id, values.clone());
    cached_rows(values)
}

fn cached_rows(values: Arc<Vec<Datum>>) -> Rows {
    Box::new((0..values.len()).map(move |index| Ok(values[index].clone())))
}

/// Whether a function computes only the requested rows. As in PostgreSQL, only a SQL function in a select list can.
fn runs_on_demand(call: &RoutineCall, args: &[Datum], run: &Execution<'_>) -> bool {
    let routine = &call.routine;
    call.is_in_select_list
        && routine.language == Language::Sql
        && !(routine.is_strict && args.iter().any(Datum::is_null))
        && (!run.running.steps.is_empty() || may_stop_early(run.plan, run.demand))
}

/// A call that may have more rows.
struct LazyCall {
    routine: Arc<RoutineCall>,
    args: Vec<Datum>,
    continuation: Continuation,
}

impl LazyCall {
    /// The next rows; none only at the end.
    async fn next_rows(&self, run: &mut Execution<'_>) -> Result<Rows> {
        let invocation = || Invocation::NextRows(self.routine.clone(), self.args.clone(), self.continuation.clone());
        Ok(Box::new(run.invoke(invocation).await?.into_iter().map(Ok)))
    }
}

struct Functions {
    columns: Vec<(ColumnId, std::iter::Fuse<Rows>, Option<LazyCall>)>,
    number: Option<ColumnId>,
    count: i64,
}

impl<'p> Operator<'p> for Functions {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let mut has_row = false;
            for (id, rows, rest) in &mut self.columns {
                let mut value = rows.next().transpose()?;
                if let Some(call) = rest.take_if(|_| value.is_none()) {
                    *rows = Box::pin(call.next_rows(run)).await?.fuse();
                    *rest = Some(call).filter(|call| call.continuation.lock().is_some());
                    value = rows.next().transpose()?;
                }
                has_row |= value.is_some();
                run.row[*id] = value.unwrap_or_default();
            }
            self.count += 1;
            if let Some(number) = self.number {
                run.row[number] = Datum::Int8(self.count);
            }
            Ok(has_row)
        })
    }
}

pub(super) fn step<'p>(rows: &'p StepRows, ids: &'p [ColumnId]) -> Opened<'p> {
    Box::new(Step { ids, rows, next: 0 })
}

struct Step<'p> {
    ids: &'p [ColumnId],
    rows: &'p StepRows,
    next: usize,
}

impl<'p> Operator<'p> for Step<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let Some(row) = self.rows.get(self.next).await? else { return Ok(false) };
            self.next += 1;
            run.spend(row_bytes(&row))?;
            self.ids.iter().zip(row).for_each(|(id, value)| run.row[*id] = value);
            Ok(true)
        })
    }
}

/// The rows of a WITH query as far as any of its readers has come.
pub(super) struct Spool<'p> {
    /// The values of its outer columns that they are for.
    outer: Vec<u8>,
    rows: RowBuffer,
    rest: Cursor<'p>,
    /// What computing the next row met. A reader that was reading ahead may not report it.
    error: Option<sql_error::SqlError>,
    /// It goes on whenever a reader needs more, whatever row that one has by then.
    row: Vec<Datum>,
}

pub(super) fn cte<'p>(cte: &'p CtePlan, ids: &'p [ColumnId], run: &mut Execution<'p>) -> Opened<'p> {
    let outer = packed(run.values(&cte.outer));
    if run.spools.get(&cte.id).is_none_or(|spool| spool.outer != outer) {
        run.spools.insert(
            cte.id,
            Spool {
                outer,
                rows: RowBuffer::default(),
                rest: Cursor::new(&cte.root),
                error: None,
                row: run.row.clone(),
            },
        );
    }
    Box::new(CteReader { cte, ids, at: 0 })
}

struct CteReader<'p> {
    cte: &'p CtePlan,
    ids: &'p [ColumnId],
    at: usize,
}

impl<'p> Operator<'p> for CteReader<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let mut spool = run.spools.remove(&self.cte.id).expect("no WITH query reads itself by its name");
            if self.at == spool.rows.len() && spool.error.is_none() {
                std::mem::swap(&mut run.row, &mut spool.row);
                match spool.rest.next(run).await {
                    Ok(true) => run.keep(&self.cte.columns, &mut spool.rows)?,
                    ended => spool.error = ended.err(),
                }
                std::mem::swap(&mut run.row, &mut spool.row);
            }
            let has_row = self.at < spool.rows.len();
            if has_row {
                spool.rows.load(self.at, self.ids, &mut run.row)?;
            }
            self.at += 1;
            let error = spool.error.clone().filter(|_| !has_row);
            run.spools.insert(self.cte.id, spool);
            error.map_or(Ok(has_row), Err)
        })
    }
}

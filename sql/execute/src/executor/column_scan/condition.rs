//! A condition on the rows of a page of columns. Rows are tested in their order and only when they are reached, as any scan does, so
//! that both fail for the same ones. Only where all rows are needed anyway is a whole page tested at once.

use std::cmp::Ordering::{Equal, Greater, Less};
use std::sync::Arc;

use arrow::array::{Array, AsArray, BooleanArray};
use sql_bind::tree::{ColumnId, Comparison, EvalContext, Expr, Op};
use sql_types::{Datum, PgType};

use crate::Running;
use crate::column_cache::Column;
use crate::columns::integer_of;
use crate::executor::buffer::KeyMap;
use crate::executor::kernels::{Operands, compare_as_integers};
use crate::executor::{Execution, Result};

/// Of so many values, of up to so many bytes, it is remembered whether they satisfy a condition.
const VERDICTS_MAX: usize = 4_096;
const VALUE_BYTES_MAX: usize = 64;

#[derive(Clone)]
pub(super) struct Condition {
    expr: Expr,
    /// The page's columns that it uses, each with its type and its place there.
    columns: Vec<(ColumnId, PgType, usize)>,
    shortcut: Option<Shortcut>,
}

#[derive(Clone)]
enum Shortcut {
    /// It compares values that are held as integers.
    Integers(Comparison, [Operand; 2]),
    /// It depends on one column alone, whose values may well repeat: dates, flags, prices.
    Verdicts(KeyMap<bool>),
}

#[derive(Clone, Copy)]
enum Operand {
    Column(usize),
    Value(i64),
}

impl Condition {
    /// For pages of these columns.
    pub fn new(expr: &Expr, ids: &[ColumnId], run: &Execution<'_>) -> Self {
        let used = expr.columns();
        let columns = ids.iter().zip(0..).filter(|(id, _)| used.contains(id));
        let columns = Vec::from_iter(columns.map(|(id, place)| (*id, run.plan.columns[*id].ty.base, place)));
        let is_of_one = used.len() == 1 && columns.len() == 1 && !expr.is_volatile();
        let shortcut = of_integers(expr, ids, run).or_else(|| is_of_one.then(|| Shortcut::Verdicts(KeyMap::default())));
        Condition { expr: expr.clone(), columns, shortcut }
    }

    /// Whether all hold for the row at a place. `row` has the outer columns, and room for the page's.
    pub fn all_hold(
        all: &mut [Self],
        page: &[Arc<Column>],
        at: usize,
        row: &mut [Datum],
        running: &Running,
    ) -> Result<bool> {
        for condition in all {
            if !condition.holds(page, at, row, running)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Keeps of these places those of the rows for which it holds.
    pub fn retain(
        &mut self,
        places: &mut Vec<u32>,
        page: &[Arc<Column>],
        row: &mut [Datum],
        running: &Running,
    ) -> Result<()> {
        if let Some(Shortcut::Integers(by, [Operand::Column(place), Operand::Value(value)])) = self.shortcut
            && let Column::Integers(column) = &*page[place]
        {
            let verdicts = [Less, Equal, Greater].map(|order| by.holds(order));
            return retain(places, |at| {
                Ok(column.get(at).is_some_and(|own| verdicts[(own.cmp(&value) as i8 + 1) as usize]))
            });
        }
        if let Some(Shortcut::Verdicts(_)) = self.shortcut
            && let Some(codes) =
                page[self.columns[0].2].codes().filter(|codes| codes.distance_max() < VERDICTS_MAX as u64)
        {
            let mut verdicts = vec![None; codes.distance_max() as usize + 1];
            return retain(places, |at| match &mut verdicts[codes.distance(at) as usize] {
                Some(verdict) => Ok(*verdict),
                unknown => Ok(*unknown.insert(self.holds(page, at, row, running)?)),
            });
        }
        if let Some(verdicts) = self.by_kernels(places, page, running) {
            let holding = verdicts.values().set_indices().filter(|at| verdicts.is_valid(*at));
            *places = holding.map(|at| places[at]).collect();
            return Ok(());
        }
        retain(places, |at| self.holds(page, at, row, running))
    }

    fn by_kernels(&self, places: &[u32], page: &[Arc<Column>], running: &Running) -> Option<BooleanArray> {
        let operand = |(id, ty, place): &(ColumnId, PgType, usize)| match &*page[*place] {
            column @ Column::Integers(_) => Some(((*id, *ty), column.take(places).ok()?)),
            _ => None,
        };
        let (columns, arrays): (Vec<_>, Vec<_>) = self.columns.iter().map(operand).collect::<Option<_>>()?;
        let operands =
            Operands { columns: &columns, arrays: &arrays, rows: places.len(), context: running.eval_context() };
        operands.compute(&self.expr)?.as_boolean_opt().cloned()
    }

    fn holds(&mut self, page: &[Arc<Column>], at: usize, row: &mut [Datum], running: &Running) -> Result<bool> {
        let mut evaluate = || {
            for (id, ty, place) in &self.columns {
                page[*place].load(*ty, at, &mut row[*id])?;
            }
            sql_context::interrupt::check()?;
            Ok(self.expr.eval_ref(&EvalContext { row, ..running.eval_context() })?.as_bool() == Some(true))
        };
        match &mut self.shortcut {
            Some(Shortcut::Integers(by, operands)) => {
                let [left, right] = operands.map(|operand| match operand {
                    Operand::Column(place) => page[place].integer(at),
                    Operand::Value(value) => Some(value),
                });
                Ok(left.zip(right).is_some_and(|(left, right)| by.holds(left.cmp(&right))))
            }
            Some(Shortcut::Verdicts(verdicts)) if verdicts.len() < VERDICTS_MAX => {
                let room = &mut [0; 8];
                let value = page[self.columns[0].2].identity(at, room).filter(|value| value.len() <= VALUE_BYTES_MAX);
                if let Some(verdict) = value.and_then(|value| verdicts.get(value)) {
                    return Ok(*verdict);
                }
                evaluate().inspect(|verdict| verdicts.extend(value.map(|value| (value.to_vec(), *verdict))))
            }
            _ => evaluate(),
        }
    }
}

/// Without a branch on the answers, which no processor could predict.
fn retain(places: &mut Vec<u32>, mut holds: impl FnMut(usize) -> Result<bool>) -> Result<()> {
    let mut kept = 0;
    for at in 0..places.len() {
        places[kept] = places[at];
        kept += usize::from(holds(places[at] as usize)?);
    }
    places.truncate(kept);
    Ok(())
}

fn of_integers(expr: &Expr, ids: &[ColumnId], run: &Execution<'_>) -> Option<Shortcut> {
    let (Op::Compare(by), [left, right]) = (&expr.op, &expr.args[..]) else { return None };
    if !compare_as_integers(left.ty.base, right.ty.base) {
        return None;
    }
    let operand = |side: &Expr| match &side.op {
        Op::Column(id) => ids.iter().position(|own| own == id).map(Operand::Column),
        Op::Const(_) | Op::Param(_) => integer_of(&side.eval(&run.context(&[])).ok()?).map(Operand::Value),
        _ => None,
    };
    Some(Shortcut::Integers(*by, [operand(left)?, operand(right)?]))
}

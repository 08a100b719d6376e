//! A condition on the rows of a page of columns. Rows are tested in their order and only when they are reached, as any scan does, so
//! that both fail for the same ones. Only where all rows are needed anyway is a whole page tested at once.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use sql_bind::tree::{ColumnId, Comparison, EvalContext, Expr, Op};
use sql_types::{Datum, PgType};

use crate::Running;
use crate::columns::{data_type, integer_of, load_datum};
use crate::executor::buffer::KeyMap;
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
        page: &[ArrayRef],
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
        page: &[ArrayRef],
        row: &mut [Datum],
        running: &Running,
    ) -> Result<()> {
        if let Some(Shortcut::Integers(by, [Operand::Column(place), Operand::Value(value)])) = self.shortcut {
            let column = page[place].as_primitive::<Int64Type>();
            return retain(places, |at| Ok(column.is_valid(at) && by.holds(column.value(at).cmp(&value))));
        }
        retain(places, |at| self.holds(page, at, row, running))
    }

    fn holds(&mut self, page: &[ArrayRef], at: usize, row: &mut [Datum], running: &Running) -> Result<bool> {
        let mut evaluate = || {
            for (id, ty, place) in &self.columns {
                load_datum(*ty, &page[*place], at, &mut row[*id])?;
            }
            sql_context::interrupt::check()?;
            Ok(self.expr.eval_ref(&EvalContext { row, ..running.eval_context() })?.as_bool() == Some(true))
        };
        match &mut self.shortcut {
            Some(Shortcut::Integers(by, operands)) => {
                let [left, right] = operands.map(|operand| match operand {
                    Operand::Column(place) => {
                        let column = page[place].as_primitive::<Int64Type>();
                        column.is_valid(at).then(|| column.value(at))
                    }
                    Operand::Value(value) => Some(value),
                });
                Ok(left.zip(right).is_some_and(|(left, right)| by.holds(left.cmp(&right))))
            }
            Some(Shortcut::Verdicts(verdicts)) if verdicts.len() < VERDICTS_MAX => {
                let value = bytes_at(&page[self.columns[0].2], at).filter(|value| value.len() <= VALUE_BYTES_MAX);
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
    let (one, other) = (left.ty.base, right.ty.base);
    if data_type(one) != DataType::Int64 || (one != other && !(one.is_integer() && other.is_integer())) {
        return None;
    }
    let operand = |side: &Expr| match &side.op {
        Op::Column(id) => ids.iter().position(|own| own == id).map(Operand::Column),
        Op::Const(_) | Op::Param(_) => integer_of(&side.eval(&run.context(&[])).ok()?).map(Operand::Value),
        _ => None,
    };
    Some(Shortcut::Integers(*by, [operand(left)?, operand(right)?]))
}

/// What tells a value from all others of its column; `None` for NULL and for booleans.
fn bytes_at(column: &ArrayRef, at: usize) -> Option<&[u8]> {
    match column.data_type() {
        _ if column.is_null(at) => None,
        DataType::Int64 => column.as_primitive::<Int64Type>().values().inner().chunks(size_of::<i64>()).nth(at),
        DataType::Utf8 => Some(column.as_string::<i32>().value(at).as_bytes()),
        DataType::Binary => Some(column.as_binary::<i32>().value(at)),
        _ => None,
    }
}

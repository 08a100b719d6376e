//! A condition on the rows of a page of columns. Rows are tested in their order and only when they are reached, as any scan does, so
//! that both fail for the same ones.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use sql_bind::tree::{ColumnId, Comparison, Expr, Op};

use crate::columns::{data_type, integer_of, load_datum};
use crate::executor::buffer::KeyMap;
use crate::executor::{Execution, Result};

/// Of so many values, of up to so many bytes, it is remembered whether they satisfy a condition.
const VERDICTS_MAX: usize = 4_096;
const VALUE_BYTES_MAX: usize = 64;

pub(super) struct Condition<'p> {
    expr: &'p Expr,
    /// The page's columns that it uses, each with its place there.
    columns: Vec<(ColumnId, usize)>,
    shortcut: Option<Shortcut>,
}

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

impl<'p> Condition<'p> {
    /// For pages of these columns.
    pub fn new(expr: &'p Expr, ids: &[ColumnId], run: &Execution<'p>) -> Self {
        let used = expr.columns();
        let columns: Vec<_> = ids.iter().copied().zip(0..).filter(|(id, _)| used.contains(id)).collect();
        let is_of_one = used.len() == 1 && columns.len() == 1 && !expr.is_volatile();
        let shortcut = of_integers(expr, ids, run).or_else(|| is_of_one.then(|| Shortcut::Verdicts(KeyMap::default())));
        Condition { expr, columns, shortcut }
    }

    pub fn holds(&mut self, page: &[ArrayRef], at: usize, run: &mut Execution<'p>) -> Result<bool> {
        let mut evaluate = || {
            for (id, place) in &self.columns {
                load_datum(run.plan.columns[*id].ty.base, &page[*place], at, &mut run.row[*id])?;
            }
            run.spend(0)?;
            run.all_hold_now(std::slice::from_ref(self.expr))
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
                let value = bytes_at(&page[self.columns[0].1], at).filter(|value| value.len() <= VALUE_BYTES_MAX);
                if let Some(verdict) = value.and_then(|value| verdicts.get(value)) {
                    return Ok(*verdict);
                }
                evaluate().inspect(|verdict| verdicts.extend(value.map(|value| (value.to_vec(), *verdict))))
            }
            _ => evaluate(),
        }
    }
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

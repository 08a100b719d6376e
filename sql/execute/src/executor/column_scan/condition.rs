//! Filters a page of compressed columns. Each condition sees only the rows that passed the earlier ones, as in any scan.

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::sync::Arc;

use arrow::array::{Array, AsArray, BooleanArray};
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Comparison, EvalContext, Expr, Op, Traits};
use sql_plan::arrow_type::data_type;
use sql_plan::physical::PhysicalPlan;
use sql_storage::integer_datum;
use sql_types::{Datum, Numeric, PgType, compare};

use crate::Running;
use crate::column_cache::{Column, Integers};
use crate::engine::KeyFilter;
use crate::executor::buffer::KeyMap;
use crate::executor::kernels::{Operands, constant};
use crate::executor::{Execution, Result};

/// Of so many values, of up to so many bytes, it is remembered whether they satisfy a condition.
const VERDICTS_MAX: usize = 4_096;
const VALUE_BYTES_MAX: usize = 64;

/// Kernels are not tried again for a condition after they have declined this many pages in a row.
const DECLINED_PAGES_MAX: usize = 4;

type Page = [Arc<Column>];

/// The tests of a scan. In its methods, `row` has the outer columns and room for the page's.
#[derive(Clone, Default)]
pub(super) struct PageFilter {
    /// The keys that joins above the scan accept, by the place of their column. Applying them is optional.
    pub join_keys: Vec<(usize, Arc<KeyFilter>)>,
    pub conditions: Vec<Condition>,
}

impl PageFilter {
    /// For pages of the columns `ids`.
    pub fn new(rel: &PhysicalPlan, ids: &[ColumnId], run: &Execution<'_>) -> Self {
        let filters = run.key_filters.get(&rel.id).into_iter().flatten();
        let join_keys = filters.filter_map(|(id, keys)| Some((ids.iter().position(|own| own == id)?, keys.clone())));
        let conditions = rel.unfiltered().0.iter().map(|condition| Condition::new(condition, ids, run));
        PageFilter { join_keys: join_keys.collect(), conditions: conditions.collect() }
    }

    /// Whether rows may be tested before they are needed.
    pub fn may_run_ahead(&self) -> bool {
        self.conditions.iter().all(|condition| !condition.expr.traits.has(Traits::COSTLY | Traits::VOLATILE))
    }

    pub fn holds(&mut self, page: &Page, at: usize, row: &mut [Datum], running: &Running) -> Result<bool> {
        for condition in &mut self.conditions {
            if !condition.holds(page, at, row, running)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Keeps the places of the rows that pass.
    pub fn retain(&mut self, places: &mut Vec<u32>, page: &Page, row: &mut [Datum], running: &Running) -> Result<()> {
        for (place, keys) in &self.join_keys {
            if let (Column::Integers(values), Some(keys)) = (&*page[*place], keys.get())
                && Shortcut::JoinKeyFilter.is_taken()
            {
                retain_values(places, values, |key| keys.may_contain(key));
            }
        }
        for condition in &mut self.conditions {
            if !places.is_empty() {
                condition.retain(places, page, row, running)?;
            }
        }
        Ok(())
    }
}

#[derive(Clone)]
pub(super) struct Condition {
    expr: Expr,
    /// The page's columns that it uses, each with its type and its place there.
    columns: Vec<(ColumnId, PgType, usize)>,
    /// If it compares its column with a constant.
    bound: Option<(Comparison, Datum)>,
    /// Results by value, if it depends on one column alone.
    verdicts: Option<KeyMap<bool>>,
    declined_pages: usize,
}

impl Condition {
    fn new(expr: &Expr, ids: &[ColumnId], run: &Execution<'_>) -> Self {
        let used = expr.columns();
        let columns = ids.iter().zip(0..).filter(|(id, _)| used.contains(id));
        let columns = Vec::from_iter(columns.map(|(id, place)| (*id, run.plan.columns[*id].ty.base, place)));
        let is_of_one =
            used.len() == 1 && columns.len() == 1 && !expr.is_volatile() && Shortcut::ColumnConditions.is_taken();

        let bound = |by, column: &Expr, value| {
            // A date compares with a timestamp as its cast does.
            match (&column.op, &column.args[..], column.ty.base) {
                (Op::Cast(_), [date], PgType::Timestamp) if date.ty.base == PgType::Date => date.as_column()?,
                _ => column.as_column()?,
            };
            Some((by, constant(value, &run.context(&[])).filter(|value| !value.is_null())?))
        };
        let bound = match (&expr.op, &expr.args[..]) {
            (Op::Compare(by), [left, right]) if is_of_one => {
                bound(*by, left, right).or_else(|| bound(by.swapped(), right, left))
            }
            _ => None,
        };
        Condition { expr: expr.clone(), columns, bound, verdicts: is_of_one.then(KeyMap::default), declined_pages: 0 }
    }

    fn retain(&mut self, places: &mut Vec<u32>, page: &Page, row: &mut [Datum], running: &Running) -> Result<()> {
        if let (Some((by, bound)), &[(_, ty, place)]) = (&self.bound, &self.columns[..]) {
            match &*page[place] {
                Column::Integers(values) => {
                    return retain_compared(places, values, *by, |value| {
                        Ok(compare(&integer_datum(value, ty)?, bound))
                    });
                }
                Column::Decimals(digits, scale) => {
                    let order = |digits| Ok(compare(&Datum::Numeric(Numeric::new(digits, *scale)), bound));
                    return retain_compared(places, digits, *by, order);
                }
                _ => {}
            }
        }

        let codes = self.verdicts.as_ref().and_then(|_| page[self.columns[0].2].codes());
        if let Some(codes) = codes.filter(|codes| codes.distance_max() < VERDICTS_MAX as u64) {
            let mut verdicts = vec![None; codes.distance_max() as usize + 1];
            let (code, least) = (codes.reader(), *codes.range().start());
            return try_retain(places, |at| match &mut verdicts[(code(at) - least) as usize] {
                Some(verdict) => Ok(*verdict),
                unknown => Ok(*unknown.insert(self.holds(page, at as usize, row, running)?)),
            });
        }

        if self.declined_pages < DECLINED_PAGES_MAX
            && let Some(verdicts) = self.by_kernels(places, page, running)
        {
            let holding = verdicts.values().set_indices().filter(|at| verdicts.is_valid(*at));
            *places = holding.map(|at| places[at]).collect();
            self.declined_pages = 0;
            return Ok(());
        }
        self.declined_pages += 1;
        try_retain(places, |at| self.holds(page, at as usize, row, running))
    }

    fn by_kernels(&self, places: &[u32], page: &Page, running: &Running) -> Option<BooleanArray> {
        let operand = |&(id, ty, place): &(ColumnId, PgType, usize)| match &*page[place] {
            Column::Plain(values) if values.len() == places.len() => Some(((id, ty), values.clone())),
            column => Some(((id, ty), column.take(places, &data_type(&ty.into())).ok()?)),
        };
        let (columns, arrays): (Vec<_>, Vec<_>) = self.columns.iter().map(operand).collect::<Option<_>>()?;
        let operands =
            Operands { columns: &columns, arrays: &arrays, rows: places.len(), context: running.eval_context() };
        operands.compute(&self.expr)?.as_boolean_opt().cloned()
    }

    fn holds(&mut self, page: &Page, at: usize, row: &mut [Datum], running: &Running) -> Result<bool> {
        let mut evaluate = || {
            for (id, ty, place) in &self.columns {
                page[*place].load(*ty, at, &mut row[*id])?;
            }
            sql_context::interrupt::check()?;
            Ok(self.expr.eval_ref(&EvalContext { row, ..running.eval_context() })?.as_bool() == Some(true))
        };
        let Some(verdicts) = self.verdicts.as_mut().filter(|known| known.len() < VERDICTS_MAX) else {
            return evaluate();
        };

        let room = &mut [0; 8];
        let value = page[self.columns[0].2].identity(at, room).filter(|value| value.len() <= VALUE_BYTES_MAX);
        if let Some(verdict) = value.and_then(|value| verdicts.get(value)) {
            return Ok(*verdict);
        }
        evaluate().inspect(|verdict| verdicts.extend(value.map(|value| (value.to_vec(), *verdict))))
    }
}

/// Filters by a comparison with a constant of any type. `order` compares one value with the constant.
fn retain_compared(
    places: &mut Vec<u32>,
    values: &Integers,
    by: Comparison,
    order: impl Fn(i64) -> Result<Ordering>,
) -> Result<()> {
    let range = values.0.range();
    let (least, end) = (i128::from(*range.start()), i128::from(*range.end()) + 1);
    let first_reaching = |wanted: Ordering| -> Result<i128> {
        let mut rest = least..end;
        while !rest.is_empty() {
            let middle = rest.start + (rest.end - rest.start) / 2;
            rest = if order(middle as i64)? < wanted { middle + 1..rest.end } else { rest.start..middle };
        }
        Ok(rest.start)
    };
    let equal = first_reaching(Equal)?..first_reaching(Greater)?;

    // The values that pass are those inside one range or, for `<>`, those outside it.
    let is_negated = by == Comparison::NotEqual;
    let range = match [Less, Equal, Greater].map(|order| by.holds(order) != is_negated) {
        [true, true, _] => least..equal.end,
        [true, false, _] => least..equal.start,
        [_, true, true] => equal.start..end,
        [_, false, true] => equal.end..end,
        _ => equal,
    };
    match range.is_empty() {
        true if is_negated => retain_values(places, values, |_| true),
        true => places.clear(),
        false => {
            let (first, width) = (range.start as i64, (range.end - 1 - range.start) as u64);
            retain_values(places, values, |value| (value.wrapping_sub(first).cast_unsigned() <= width) != is_negated);
        }
    }
    Ok(())
}

/// Keeps the rows whose value is not NULL and passes a test.
fn retain_values(places: &mut Vec<u32>, Integers(values, nulls): &Integers, passes: impl Fn(i64) -> bool) {
    let value = values.reader();
    let Ok(()) = try_retain::<std::convert::Infallible>(places, |at| Ok(passes(value(at))));
    if let Some(nulls) = nulls {
        places.retain(|at| nulls.is_valid(*at as usize));
    }
}

/// Without a branch on the answers, which no processor could predict.
#[inline]
fn try_retain<E>(places: &mut Vec<u32>, mut holds: impl FnMut(u32) -> Result<bool, E>) -> Result<(), E> {
    let all = &mut places[..];
    let mut kept = 0;
    for at in 0..all.len() {
        let place = all[at];
        all[kept] = place;
        kept += usize::from(holds(place)?);
    }
    places.truncate(kept);
    Ok(())
}

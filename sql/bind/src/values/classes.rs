//! Sorts parameter values into classes that are likely to get the same plan.

use std::sync::Arc;

use sql_catalog::{ColumnStatistics, Table, TableStatistics};
use sql_types::{Datum, compare};

use crate::tree::{Comparison, EvalContext, Expr};

/// Smaller row counts are all in one class.
const FEW_ROWS: f64 = 16.0;

/// A property of parameter values that the planner looks at.
#[derive(Debug)]
pub(super) enum ValueUse {
    /// Whether a value is NULL, true or false.
    Switch(Expr),
    /// The magnitude of a row count, of an array's length, or of a pattern's fixed prefix.
    Size(Expr),
    /// How a value compares with the constants in the predicate of a partial index.
    Rank(Expr, Vec<Datum>),
    /// The number of rows whose column at `position` passes all comparisons. An array stands for any of its elements.
    Rows { table: Arc<Table>, statistics: Arc<TableStatistics>, position: usize, tests: Vec<(Comparison, Expr)> },
}

impl ValueUse {
    pub fn values(&self) -> Vec<&Expr> {
        match self {
            ValueUse::Switch(value) | ValueUse::Size(value) | ValueUse::Rank(value, _) => vec![value],
            ValueUse::Rows { tests, .. } => tests.iter().map(|(_, value)| value).collect(),
        }
    }

    /// `None` if a value is NULL, or cannot be computed.
    pub fn class(&self, context: &EvalContext<'_>) -> Option<u8> {
        let eval = |value: &Expr| value.eval(context).ok().filter(|value| !value.is_null());
        Some(match self {
            ValueUse::Switch(value) => u8::from(eval(value)? == Datum::Bool(true)),
            ValueUse::Size(value) => match eval(value)? {
                Datum::Text(pattern) => {
                    let prefix = pattern.chars().take(4).take_while(|c| !matches!(c, '%' | '_'));
                    2 * prefix.count() as u8 + u8::from(pattern.starts_with('^'))
                }
                Datum::Array(array) => magnitude(array.values.len() as f64),
                count => magnitude(count.as_i64()? as f64),
            },
            ValueUse::Rank(value, constants) => {
                let value = eval(value)?;
                let orders = each(&value).iter().flat_map(|value| constants.iter().map(|other| compare(value, other)));
                orders.fold(0_u8, |class, order| class.wrapping_mul(3).wrapping_add((order as i8 + 1) as u8))
            }
            ValueUse::Rows { table, statistics, position, tests } => {
                let tests: Option<Vec<_>> = tests.iter().map(|(by, value)| Some((*by, eval(value)?))).collect();
                magnitude(fraction(statistics.column(&table.columns[*position])?, &tests?) * statistics.rows as f64)
            }
        })
    }
}

/// The first elements of an array, or a scalar itself.
fn each(value: &Datum) -> &[Datum] {
    const ELEMENTS_MAX: usize = 16;
    match value {
        Datum::Array(array) => &array.values[..array.values.len().min(ELEMENTS_MAX)],
        scalar => std::slice::from_ref(scalar),
    }
}

/// A rough fraction of the rows that pass all tests.
fn fraction(column: &ColumnStatistics, tests: &[(Comparison, Datum)]) -> f64 {
    let passes = |stored: &Datum| {
        tests.iter().all(|(by, value)| each(value).iter().any(|value| by.holds(compare(stored, value))))
    };
    let common = column.common_values.iter().zip(&column.common_fractions);
    let of_common: f64 = common.filter(|(value, _)| passes(value)).map(|(_, fraction)| fraction).sum();

    let rest = 1.0 - column.null_fraction - column.common_fractions.iter().sum::<f64>();
    let buckets = column.histogram.iter().filter(|bound| passes(bound)).count().saturating_sub(1);
    of_common + rest * buckets as f64 / column.histogram.len().max(1) as f64
}

fn magnitude(rows: f64) -> u8 {
    (rows / FEW_ROWS).max(1.0).log2().ceil() as u8
}

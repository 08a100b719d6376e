//! When a scan is known to be large. Unlike the planner's estimates, this uses the values of parameters and does not guess.

use shortcuts::Shortcut;
use sql_bind::tree::{EvalContext, Expr, Traits};
use sql_types::Datum;

use crate::physical::{Bound, Conditions, Equal, Path, Scan, Test, When, rows_read};

/// The number of input rows from which batches repay their setup.
pub const LARGE_ROWS: usize = 2_000;

/// A histogram cannot tell a smaller share of a table from a few rows.
const HISTOGRAM_RESOLUTION: f64 = 0.02;

/// The results of a plan's [`Conditions`] in one execution.
#[derive(Default)]
pub struct Resolved {
    is_result_drained: bool,
    results: Vec<bool>,
}

impl Resolved {
    /// Whether a condition of the plan is true.
    #[inline]
    pub fn holds(&self, when: When) -> bool {
        match when {
            When::Never => false,
            When::Always => true,
            When::ResultIsDrained => self.is_result_drained,
            When::Test(position) => self.results.get(position) == Some(&true),
        }
    }
}

impl Conditions {
    /// Runs the tests with an execution's parameters.
    pub fn resolve(&self, is_result_drained: bool, context: &EvalContext<'_>) -> Resolved {
        let value = |expr: &Expr| expr.eval(context).ok();
        let mut resolved = Resolved { is_result_drained, results: Vec::with_capacity(self.tests.len()) };
        for test in &self.tests {
            resolved.results.push(match test {
                Test::Either(one, other) => resolved.holds(*one) || resolved.holds(*other),
                Test::ManyKeys { scan, is_drained } => {
                    resolved.holds(*is_drained) && with_values(scan, value).is_some_and(|scan| selects_many(&scan))
                }
                Test::ManyWanted { terms, rows_min } => sum(terms, value).is_some_and(|rows| rows >= *rows_min),
            });
        }
        resolved
    }

    pub(super) fn either(&mut self, one: When, other: When) -> When {
        match (one, other) {
            (When::Always, _) | (_, When::Always) => When::Always,
            (When::Never, only) | (only, When::Never) => only,
            _ if one == other => one,
            _ => self.add(Test::Either(one, other)),
        }
    }

    /// When a scan is large. Its filter is expected to keep `filtered_rows`.
    pub(super) fn of_scan(&mut self, scan: &Scan, filtered_rows: f64, is_drained: When) -> When {
        let is_large = if table_rows(scan) < LARGE_ROWS as f64 || scan.access.is_point(&scan.table) {
            When::Never
        } else if scan.access.paths.iter().any(|path| path.index.is_none() && path.is_whole()) {
            let wants_many = self.of_limit(&scan.access.wanted, LARGE_ROWS as f64 * filtered_rows / table_rows(scan));
            self.either(is_drained, wants_many)
        } else {
            self.of_keys(scan, is_drained)
        };

        let is_large = Shortcut::VectorizedPlan.select(When::Never, is_large, When::Always);
        self.has_large_scan = self.either(self.has_large_scan, is_large);
        is_large
    }

    fn of_limit(&mut self, terms: &[Expr], rows_min: f64) -> When {
        match sum(terms, |term| term.as_const().cloned()) {
            _ if terms.is_empty() || !terms.iter().all(is_fixed) => When::Never,
            Some(rows) => (rows >= rows_min).into(),
            None => self.add(Test::ManyWanted { terms: terms.to_vec(), rows_min }),
        }
    }

    fn of_keys(&mut self, scan: &Scan, is_drained: When) -> When {
        let paths = &scan.access.paths;
        let mut is_known = paths.iter().all(|path| {
            path.index_in(&scan.table).predicate.is_none()
                && path.bounds.iter().all(|bound| matches!(bound, Bound::Compare(..) | Bound::NotNull))
        });
        let mut is_constant = true;
        scan.access.for_each_expr(&mut |key| {
            is_known &= is_fixed(key);
            is_constant &= key.as_const().is_some();
        });

        let rows_max = || table_rows(scan) * paths.iter().map(|path| share_max(scan, path)).sum::<f64>();
        match is_constant {
            _ if !is_known || is_drained == When::Never => When::Never,
            true if selects_many(scan) => is_drained,
            false if rows_max() >= LARGE_ROWS as f64 => {
                self.add(Test::ManyKeys { scan: Box::new(scan.clone()), is_drained })
            }
            _ => When::Never,
        }
    }

    fn add(&mut self, test: Test) -> When {
        self.tests.push(test);
        When::Test(self.tests.len() - 1)
    }
}

pub(super) fn has_bounds(scan: &Scan) -> bool {
    scan.access.paths.iter().any(|path| !path.bounds.is_empty())
}

fn table_rows(scan: &Scan) -> f64 {
    scan.statistics.as_ref().map_or(0.0, |table| table.rows as f64)
}

/// Whether an expression can be evaluated before the query starts.
fn is_fixed(expr: &Expr) -> bool {
    expr.traits == Traits::default() && !expr.uses(|_| true)
}

fn sum(terms: &[Expr], value: impl Fn(&Expr) -> Option<Datum>) -> Option<f64> {
    terms.iter().map(|term| Some(value(term)?.as_i64()? as f64)).sum()
}

/// The share of its table that a path selects if each of its keys is the most common value of its column.
fn share_max(scan: &Scan, path: &Path) -> f64 {
    let keys = path.index_in(&scan.table).columns.iter().zip(&path.equal);
    let shares = keys.filter(|(_, equal)| matches!(equal, Equal::Value(_))).filter_map(|(key, _)| {
        let column = scan.statistics.as_ref()?.column(scan.table.column_by_id(key.column_id)?)?;
        column.common_fractions.first().copied().or(column.distinct.map(f64::recip))
    });
    shares.fold(1.0, f64::min)
}

/// REQUIRES: the scan's keys are constants.
fn selects_many(scan: &Scan) -> bool {
    let rows = rows_read(scan);
    rows >= LARGE_ROWS as f64 && (!has_bounds(scan) || rows >= HISTOGRAM_RESOLUTION * table_rows(scan))
}

/// A copy of a scan with constants for its keys, unless one of them fails.
fn with_values(scan: &Scan, value: impl Fn(&Expr) -> Option<Datum>) -> Option<Scan> {
    let fold = |key: &mut Expr| value(key).map(|value| *key = Expr::constant(value, key.ty.clone()));

    let mut scan = scan.clone();
    for path in &mut scan.access.paths {
        for equal in &mut path.equal {
            if let Equal::Value(key) | Equal::Any(key) = equal {
                fold(key)?;
            }
        }
        for bound in &mut path.bounds {
            if let Bound::Compare(_, keys) = bound {
                keys.iter_mut().try_for_each(fold)?;
            }
        }
    }
    Some(scan)
}

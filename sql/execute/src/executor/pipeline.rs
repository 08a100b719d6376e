//! The operators that look at one row at a time and keep none.

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Expr, Traits};
use sql_error::{SqlError, code};
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::buffer::key_of;
use super::cursor::{Cursor, Opened, Operator};
use super::lookup::ReadAhead;
use super::scan::TableScan;
use super::{Execution, Result, system_scan};

pub(super) fn filter<'p>(rel: &'p PhysicalPlan, conditions: &'p [Expr]) -> Opened<'p> {
    Box::new(Filter { input: ReadAhead::below(rel), conditions, per_row: None, reached: 0 })
}

struct Filter<'p> {
    input: ReadAhead<'p>,
    conditions: &'p [Expr],
    /// Those left after the one-time conditions have been tested.
    per_row: Option<Vec<&'p Expr>>,
    /// How many of those have been tested for some row.
    reached: usize,
}

/// Whether a condition is tested once, before the input starts: PostgreSQL's one-time filter. A condition on outer columns may be
/// part of a join, and fail for rows that have no partner. So it is tested early only to prevent effects.
fn is_one_time(condition: &Expr, input: &PhysicalPlan) -> bool {
    is_invariant(condition, input) && (!condition.uses(|_| true) || input.traits().has(Traits::EFFECTS))
}

/// Whether a condition has the same value for all rows of the input.
fn is_invariant(condition: &Expr, input: &PhysicalPlan) -> bool {
    !condition.is_volatile_per_row() && !condition.uses(|id| input.columns.contains(&id))
}

impl<'p> Operator<'p> for Filter<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if self.per_row.is_none() {
                let per_row = self.per_row.insert(Vec::new());
                for condition in self.conditions {
                    if !is_one_time(condition, self.input.cursor.rel) {
                        per_row.push(condition);
                    } else if run.eval(condition).await?.as_bool() != Some(true) {
                        return Ok(false);
                    }
                }

                let input = self.input.cursor.rel;
                if let PhysicalNode::System { table, first } = &input.node {
                    self.input.cursor =
                        Cursor::prepared(input, Box::pin(system_scan::open(input, table, *first, per_row, run)).await?);
                }
            }

            let per_row = self.per_row.get_or_insert_default();
            'rows: while self.input.next(run).await? {
                let mut position = 0;
                while let Some(&condition) = per_row.get(position) {
                    let holds = run.eval(condition).await?.as_bool() == Some(true);
                    // The first row that reaches a condition on outer columns decides it for all rows.
                    if position == self.reached && is_invariant(condition, self.input.cursor.rel) {
                        if !holds {
                            return Ok(false);
                        }
                        per_row.remove(position);
                        continue;
                    }

                    position += 1;
                    self.reached = self.reached.max(position);
                    if !holds {
                        continue 'rows;
                    }
                }
                return Ok(true);
            }
            Ok(false)
        })
    }
}

pub(super) fn map<'p>(rel: &'p PhysicalPlan, columns: &'p [(ColumnId, Expr)]) -> Opened<'p> {
    Box::new(Map(ReadAhead::below(rel), columns))
}

struct Map<'p>(ReadAhead<'p>, &'p [(ColumnId, Expr)]);

impl<'p> Operator<'p> for Map<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if !self.0.next(run).await? {
                return Ok(false);
            }
            for (id, expr) in self.1 {
                run.row[*id] = run.eval(expr).await?;
            }
            Ok(true)
        })
    }
}

pub(super) fn unique<'p>(rel: &'p PhysicalPlan, keys: &'p [ColumnId]) -> Opened<'p> {
    Box::new(Unique { input: Cursor::below(rel), keys, last: None })
}

struct Unique<'p> {
    input: Cursor<'p>,
    keys: &'p [ColumnId],
    last: Option<Vec<u8>>,
}

impl<'p> Operator<'p> for Unique<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while self.input.next(run).await? {
                if self.last.replace(key_of(run.values(self.keys))?) != self.last {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}

pub(super) async fn limit<'p>(
    rel: &'p PhysicalPlan,
    counts: &'p [Expr],
    ties: &'p [ColumnId],
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let (left, skipped) =
        (run.eval(&counts[0]).await?.as_i64().unwrap_or(i64::MAX), run.eval(&counts[1]).await?.as_i64().unwrap_or(0));
    if skipped < 0 {
        return Err(SqlError::new(code::INVALID_ROW_COUNT_IN_OFFSET, "OFFSET must not be negative"));
    }
    if left < 0 {
        return Err(SqlError::new(code::INVALID_ROW_COUNT_IN_LIMIT, "LIMIT must not be negative"));
    }

    let (mut input, mut skipped) = (Cursor::below(rel), skipped as usize);
    if let PhysicalNode::Scan(scan) = &input.rel.node
        && left > 0
        && skipped > 0
        && run.modes.placement(input.rel).is_none()
        && !scan.access.is_lookup()
        && scan.access.paths.iter().all(|path| path.index.is_some() || !scan.access.wanted.is_empty())
    {
        let mut rows = Box::new(Box::pin(TableScan::new(input.rel, scan, run)).await?);
        skipped = rows.skip(skipped, run).await?;
        input = Cursor::prepared(input.rel, rows);
    }
    for _ in 0..skipped {
        if left == 0 || !input.next(run).await? {
            break;
        }
    }
    Ok(Box::new(Limit { input, left, ties, last: None }))
}

struct Limit<'p> {
    input: Cursor<'p>,
    left: i64,
    ties: &'p [ColumnId],
    /// What rows beyond the count must agree with.
    last: Option<Vec<u8>>,
}

impl<'p> Operator<'p> for Limit<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if (self.left == 0 && self.last.is_none()) || !self.input.next(run).await? {
                return Ok(false);
            }
            if let Some(last) = &self.last {
                return Ok(*last == key_of(run.values(self.ties))?);
            }
            self.left -= 1;
            self.last = (self.left == 0 && !self.ties.is_empty()).then(|| key_of(run.values(self.ties))).transpose()?;
            Ok(true)
        })
    }
}

//! UNION ALL, INTERSECT, EXCEPT, and the UNION of WITH RECURSIVE.

mod merge;

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::tree::SetKind;
use sql_plan::physical::{PhysicalPlan, SetOperation};
use sql_types::Datum;

use super::buffer::{KeyTable, RowBuffer, key_of};
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result};

pub(super) async fn open<'p>(
    rel: &'p PhysicalPlan,
    set: &'p SetOperation,
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    if !set.merge_order.is_empty() && !set.is_consecutive {
        return Ok(merge::open(rel, set));
    }

    let mut counts = KeyTable::default();
    if matches!(set.kind, SetKind::Intersect | SetKind::Except) {
        let mut right = Cursor::new(&rel.inputs[1]);
        while right.next(run).await? {
            let key = key_of(run.values(&set.sources[1]))?;
            counts.update(&key, run, |old| [old.map_or(1, |[count, _]| count + 1), 0])?;
        }
    }
    Ok(Box::new(Combine { rel, set, input: Cursor::below(rel), place: 0, counts, round: RowBuffer::default() }))
}

struct Combine<'p> {
    rel: &'p PhysicalPlan,
    set: &'p SetOperation,
    /// The input that is being read, and its place.
    input: Cursor<'p>,
    place: usize,
    /// The rows of the right side that are not used up, and those that must not be given again.
    counts: KeyTable,
    /// The rows of a recursion's round so far.
    round: RowBuffer,
}

impl Combine<'_> {
    /// Whether the row at hand is one of the result.
    fn passes(&mut self, run: &Execution<'_>) -> Result<bool> {
        let key = || key_of(run.values(&self.set.columns));
        Ok(match (self.set.kind, self.set.all) {
            (SetKind::Union | SetKind::Recursive(_), true) => true,
            (SetKind::Union | SetKind::Recursive(_) | SetKind::Except, false) => self.counts.insert(&key()?, run)?,
            (kind, all) => {
                let key = key()?;
                let [count, _] = self.counts.get(&key)?.unwrap_or_default();
                if count > 0 {
                    self.counts.update(&key, run, |_| [if all { count - 1 } else { 0 }, 0])?;
                }
                (count > 0) == (kind == SetKind::Intersect)
            }
        })
    }
}

impl<'p> Operator<'p> for Combine<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            loop {
                while self.input.next(run).await? {
                    for (id, source) in self.set.columns.iter().zip(&self.set.sources[self.place]) {
                        run.row[*id] = run.row[*source].clone();
                    }
                    if self.passes(run)? {
                        if matches!(self.set.kind, SetKind::Recursive(_)) {
                            run.keep(&self.set.columns, &mut self.round)?;
                        }
                        return Ok(true);
                    }
                }
                self.place = match self.set.kind {
                    SetKind::Union if self.place + 1 < self.rel.inputs.len() => self.place + 1,
                    SetKind::Recursive(round) if self.round.len() > 0 => {
                        run.work_tables.insert(round, Arc::new(std::mem::take(&mut self.round)));
                        // Any value that it never had: what was kept for the former round is stale.
                        run.row[round] = Datum::Int8(run.steps as i64);
                        1
                    }
                    _ => return Ok(false),
                };
                self.input = Cursor::new(&self.rel.inputs[self.place]);
            }
        })
    }
}

//! Merge Append: the UNION ALL of sorted inputs, in their order. Each input keeps its current row in its own columns.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use sql_bind::tree::SortKey;
use sql_plan::physical::{PhysicalPlan, SetOperation};

use crate::executor::buffer::put_sort_key;
use crate::executor::cursor::{Cursor, Opened, Operator};
use crate::executor::{Execution, Result};

pub(super) fn open<'p>(rel: &'p PhysicalPlan, set: &'p SetOperation) -> Opened<'p> {
    let inputs = Vec::from_iter(rel.inputs.iter().map(Cursor::new));
    Box::new(Merge { set, consumed: (0..inputs.len()).collect(), inputs, waiting: BTreeSet::new() })
}

struct Merge<'p> {
    set: &'p SetOperation,
    inputs: Vec<Cursor<'p>>,
    /// The inputs whose next row has to be read.
    consumed: Vec<usize>,
    /// The sort key of each other input's current row, with the input's index.
    waiting: BTreeSet<(Vec<u8>, usize)>,
}

impl<'p> Operator<'p> for Merge<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let SetOperation { columns, sources, merge_order, .. } = self.set;
            while let Some(input) = self.consumed.pop() {
                if self.inputs[input].next(run).await? {
                    let order = merge_order.iter().map(|key| SortKey { column: sources[input][key.column], ..*key });
                    let mut key = Vec::new();
                    put_sort_key(&mut key, &Vec::from_iter(order), &run.row)?;
                    self.waiting.insert((key, input));
                }
            }

            let Some((_, input)) = self.waiting.pop_first() else { return Ok(false) };
            for (id, source) in columns.iter().zip(&sources[input]) {
                run.row[*id] = run.row[*source].clone();
            }
            self.consumed.push(input);
            Ok(true)
        })
    }
}

//! Merge Append: the UNION ALL of sorted inputs, in their order.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use sql_plan::physical::{PhysicalPlan, SetOperation};
use sql_types::Datum;

use crate::executor::buffer::put_sort_key;
use crate::executor::cursor::{Cursor, Opened, Operator};
use crate::executor::{Execution, Result};

pub(super) fn open<'p>(rel: &'p PhysicalPlan, set: &'p SetOperation) -> Opened<'p> {
    let inputs = Vec::from_iter(rel.inputs.iter().map(Cursor::new));
    Box::new(Merge {
        set,
        consumed: (0..inputs.len()).collect(),
        rows: vec![Vec::new(); inputs.len()],
        inputs,
        waiting: BTreeSet::new(),
    })
}

struct Merge<'p> {
    set: &'p SetOperation,
    inputs: Vec<Cursor<'p>>,
    /// The current row of each input. Several inputs may write to the same columns.
    rows: Vec<Vec<Datum>>,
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
                let row = &mut self.rows[input];
                sources[input].iter().zip(row.drain(..)).for_each(|(id, value)| run.row[*id] = value);
                if self.inputs[input].next(run).await? {
                    row.extend(run.values(&sources[input]).cloned());
                    let mut key = Vec::new();
                    put_sort_key(&mut key, merge_order, row)?;
                    self.waiting.insert((key, input));
                }
            }

            let Some((_, input)) = self.waiting.pop_first() else { return Ok(false) };
            for (id, value) in columns.iter().zip(&self.rows[input]) {
                run.row[*id] = value.clone();
            }
            self.consumed.push(input);
            Ok(true)
        })
    }
}

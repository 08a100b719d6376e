//! Runs the query of a constraint. Unlike other queries, it sees its own statement's writes.
//!
//! It stays in its caller's task and reads nothing in the background, so the caller may write once it has dropped it.

use futures::future::BoxFuture;
use sql_bind::tree::Expr;
use sql_context::Row;
use sql_context::memory::PIECE_BYTES;
use sql_plan::QueryPlan;
use sql_types::row_bytes;
use txn::ReadKind;

use super::cursor::Cursor;
use super::{Execution, Result};
use crate::Running;

/// The rows of such a query.
pub(crate) struct CheckRows<'p> {
    run: Execution<'p>,
    cursor: Cursor<'p>,
}

impl<'p> CheckRows<'p> {
    /// All its reads are of this kind.
    pub fn new(plan: &'p QueryPlan, running: &'p Running, kind: ReadKind) -> Box<Self> {
        let mut run = Execution::new(running, plan);
        run.check = Some(kind);
        Box::new(CheckRows { run, cursor: Cursor::new(&plan.root) })
    }

    /// Up to so many rows; `None` at the end.
    pub fn next(&mut self, rows_max: usize) -> BoxFuture<'_, Result<Option<Vec<Row>>>> {
        Box::pin(async move {
            let plan = self.run.plan;
            let columns: Option<Vec<_>> = plan.outputs.iter().map(Expr::as_column).collect();

            let (mut rows, mut bytes) = (Vec::new(), 0);
            while rows.len() < rows_max && bytes < PIECE_BYTES && self.cursor.next(&mut self.run).await? {
                let row = match &columns {
                    Some(columns) => self.run.values(columns).cloned().collect(),
                    None => self.run.eval_all(&plan.outputs).await?,
                };
                bytes += row_bytes(&row);
                rows.push(row);
            }
            Ok((!rows.is_empty()).then_some(rows))
        })
    }
}

//! Divides ordered input into runs of rows that agree in some columns.

use sql_bind::tree::ColumnId;
use sql_plan::physical::PhysicalPlan;
use sql_types::Datum;

use super::buffer::put_key;
use super::cursor::Cursor;
use super::{Execution, Result};

/// Reads an operator's input one run at a time. The operator may overwrite the input's columns between two runs.
pub(super) struct Runs<'p> {
    input: Cursor<'p>,
    columns: Vec<ColumnId>,
    /// The keys of the current run and of the last row.
    run_key: Vec<u8>,
    row_key: Vec<u8>,
    /// The first row of the next run.
    ahead: Option<Vec<Datum>>,
}

impl<'p> Runs<'p> {
    pub fn below(plan: &'p PhysicalPlan, columns: Vec<ColumnId>) -> Self {
        Runs { input: Cursor::below(plan), columns, run_key: Vec::new(), row_key: Vec::new(), ahead: None }
    }

    /// Loads the first row of the next run. REQUIRES: the previous run has ended.
    pub async fn next_run(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        if let Some(values) = self.ahead.take() {
            self.input.rel.columns.iter().zip(values).for_each(|(id, value)| run.row[*id] = value);
        } else if !self.read(run).await? {
            return Ok(false);
        }
        std::mem::swap(&mut self.run_key, &mut self.row_key);
        Ok(true)
    }

    /// Loads the next row of the current run.
    pub async fn next_row(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        if !self.read(run).await? {
            return Ok(false);
        }
        self.ahead = (self.row_key != self.run_key).then(|| run.values(&self.input.rel.columns).cloned().collect());
        Ok(self.ahead.is_none())
    }

    async fn read(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        if !self.input.next(run).await? {
            return Ok(false);
        }
        self.row_key.clear();
        put_key(&mut self.row_key, run.values(&self.columns)).map(|()| true)
    }
}

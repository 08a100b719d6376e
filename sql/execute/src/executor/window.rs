//! The row executor's window operator. It buffers one partition at a time, and reads no further ahead than its calls need.

mod evaluator;

pub(super) use evaluator::Evaluator;

use futures::future::BoxFuture;
use sql_bind::tree::{Lookahead, Window};
use sql_plan::physical::PhysicalPlan;

use super::buffer::{RowBuffer, load, packed, put_key, put_sort_key};
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result};

pub(super) async fn open<'p>(rel: &'p PhysicalPlan, window: &'p Window, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let evaluator = Evaluator::new(window, run).await?;
    let mut input = Cursor::below(rel);
    let ahead = input.next(run).await?.then(|| packed(run.values(&input.rel.columns)));
    let lookahead = window.lookahead().unwrap_or(Lookahead { rows: usize::MAX, needs_peers: true });
    let (rows, partition, key, previous_key) = Default::default();
    Ok(Box::new(Windows {
        window,
        input,
        ahead,
        rows,
        evaluator,
        lookahead,
        last_peers: 0,
        partition,
        key,
        previous_key,
    }))
}

struct Windows<'p> {
    window: &'p Window,
    input: Cursor<'p>,
    /// The first row of the next partition, packed.
    ahead: Option<Vec<u8>>,
    rows: RowBuffer,
    evaluator: Evaluator<'p>,
    lookahead: Lookahead,
    /// The position of the first row that sorts equal to the last one read.
    last_peers: usize,
    /// The key of the current partition, until all its rows are read.
    partition: Option<Vec<u8>>,
    /// The partition and sort keys of the last two rows.
    key: Vec<u8>,
    previous_key: Vec<u8>,
}

impl<'p> Windows<'p> {
    /// The position of the next row, if its results can be computed.
    fn ready(&self) -> Option<usize> {
        let Lookahead { rows, needs_peers } = self.lookahead;
        let has_read_enough = |at: usize| self.rows.len() - at > rows && (!needs_peers || at < self.last_peers);
        self.evaluator.position().filter(|at| self.partition.is_none() || has_read_enough(*at))
    }

    fn load_ready_row(&self, run: &mut Execution<'p>) -> Result<bool> {
        let Some(at) = self.ready() else { return Ok(false) };
        self.rows.load(at, &self.input.rel.columns, &mut run.row).map(|()| true)
    }

    /// Adds the input's current row to the partition, or ends the partition before it.
    async fn add_row(&mut self, run: &mut Execution<'p>) -> Result<()> {
        let ids = &self.input.rel.columns;
        std::mem::swap(&mut self.key, &mut self.previous_key);
        self.key.clear();
        put_key(&mut self.key, run.values(&self.window.partition))?;
        if *self.partition.get_or_insert_with(|| self.key.clone()) != self.key {
            self.partition = None;
            self.ahead = Some(packed(run.values(ids)));
            return Ok(());
        }

        put_sort_key(&mut self.key, &self.window.order, &run.row)?;
        let is_peer = self.key == self.previous_key;
        if !is_peer || self.rows.len() == 0 {
            self.last_peers = self.rows.len();
        }
        run.keep(ids, &mut self.rows)?;
        self.evaluator.add_row(is_peer, run).await
    }
}

impl<'p> Operator<'p> for Windows<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if self.partition.is_some() && self.lookahead.rows > 0 {
                // The input must find its columns as it left them.
                self.rows.load(self.rows.len() - 1, &self.input.rel.columns, &mut run.row)?;
            }
            while !self.load_ready_row(run)? {
                if self.partition.is_none() {
                    let Some(first) = self.ahead.take() else { return Ok(false) };
                    load(&first, &self.input.rel.columns, &mut run.row)?;
                    self.rows.clear();
                    self.evaluator.begin_partition();
                } else if !self.input.next(run).await? {
                    self.partition = None;
                    continue;
                }
                self.add_row(run).await?;
            }
            if self.evaluator.has_user_calls() {
                Box::pin(self.evaluator.evaluate_user_calls(run)).await?;
            }
            self.evaluator.evaluate_row(run).map(|()| true)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        if self.evaluator.has_user_calls() || !self.load_ready_row(run)? {
            return Ok(None);
        }
        self.evaluator.evaluate_row(run).map(|()| Some(true))
    }
}

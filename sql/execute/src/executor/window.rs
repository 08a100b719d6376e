//! The row executor's window operator. It buffers one partition at a time.

mod evaluator;

pub(super) use evaluator::Evaluator;

use futures::future::BoxFuture;
use sql_bind::tree::{Rel, Window};

use super::buffer::{RowBuffer, key_of, load, packed, put_key, put_sort_key};
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result};

pub(super) async fn open<'p>(rel: &'p Rel, window: &'p Window, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let evaluator = Evaluator::new(window, run).await?;
    let mut input = Cursor::below(rel);
    let ahead = input.next(run).await?.then(|| packed(run.values(&input.rel.columns)));
    Ok(Box::new(Windows { window, input, ahead, rows: RowBuffer::default(), evaluator }))
}

struct Windows<'p> {
    window: &'p Window,
    input: Cursor<'p>,
    /// The first row of the next partition, packed.
    ahead: Option<Vec<u8>>,
    rows: RowBuffer,
    evaluator: Evaluator<'p>,
}

impl<'p> Windows<'p> {
    async fn read_partition(&mut self, first: &[u8], run: &mut Execution<'p>) -> Result<()> {
        let ids = &self.input.rel.columns;
        load(first, ids, &mut run.row)?;
        self.rows.clear();
        self.evaluator.begin_partition();

        let partition = key_of(run.values(&self.window.partition))?;
        let mut key = partition.clone();
        let mut previous_key = Vec::new();
        while key == partition {
            put_sort_key(&mut key, &self.window.order, &run.row)?;
            run.keep(ids, &mut self.rows)?;
            self.evaluator.add_row(key == previous_key, run).await?;
            if !self.input.next(run).await? {
                return Ok(());
            }

            std::mem::swap(&mut key, &mut previous_key);
            key.clear();
            put_key(&mut key, run.values(&self.window.partition))?;
        }
        self.ahead = Some(packed(run.values(ids)));
        Ok(())
    }
}

impl<'p> Operator<'p> for Windows<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while self.next_now(run)?.is_none() {
                let Some(first) = self.ahead.take() else { return Ok(false) };
                self.read_partition(&first, run).await?;
            }
            Ok(true)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(at) = self.evaluator.position() else { return Ok(None) };
        self.rows.load(at, &self.input.rel.columns, &mut run.row)?;
        self.evaluator.evaluate_row(run).map(|()| Some(true))
    }
}

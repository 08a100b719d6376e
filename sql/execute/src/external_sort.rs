//! Sorts the entries of a new index before they are loaded, so that each batch goes to few ranges and overlaps no earlier one.
//!
//! ```text
//!   entries ─▶ a run, sorted in memory ─┬─ they came in order, or are all there is ─────▶ out
//!                                       └─ a temporary file ─▶ all its runs, merged ────▶ out
//! ```
//!
//! The order is for speed alone, which is why this is not DataFusion's sort: it does not fail for want of room. When the file has
//! [`RUNS_MAX`] runs they are merged and the order begins anew; a run that cannot be written comes out by itself. The file lies where
//! those of queries do, and has no name, so that no crash leaves it behind.

mod run_file;

use std::io;
use std::sync::Arc;

use clock::Tasks;
use shortcuts::Shortcut;
use sql_context::share::{Charge, Limit, Share};
use sql_error::{SqlError, code};
use txn::BulkBatch;

pub(crate) use run_file::{Merge, RunFile};

/// Runs that are merged at once. It bounds the file, and the buffers of the merge.
const RUNS_MAX: usize = 128;

/// See the module. What is pushed comes out of [`ExternalSort::next`], which is to be called until it has nothing whenever the sort
/// [is full](ExternalSort::is_full), and after [`ExternalSort::end`].
pub struct ExternalSort {
    tasks: Tasks,
    state: State,
}

struct State {
    run_bytes: usize,
    pushed_bytes: usize,
    run: BulkBatch,
    file: RunFile,
    /// For the file, until it is merged.
    charge: Option<Charge>,
    merge: Option<Merge>,
    /// The last key of the runs that came in order.
    passed: Vec<u8>,
    is_ended: bool,
}

impl ExternalSort {
    /// One that gathers `run_bytes` in memory.
    pub fn new(tasks: Tasks, run_bytes: usize, is_encrypted: bool) -> Self {
        ExternalSort { tasks, state: State::new(run_bytes, is_encrypted) }
    }

    /// Counts its file against a role's limit.
    #[must_use]
    pub fn charged_to(mut self, share: Option<&Arc<Share>>) -> Self {
        self.state.charge = Some(Charge::new(share, Limit::TempFiles));
        self
    }

    /// Adds an entry. Equal keys are all kept.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        self.state.pushed_bytes += key.len() + value.len();
        self.state.run.push(key, value);
    }

    /// Whether a run is complete.
    pub fn is_full(&self) -> bool {
        let run_bytes = Shortcut::ExternalSort.page_bytes(self.state.run_bytes, self.state.pushed_bytes);
        Shortcut::ExternalSort.reached_if(self.state.run.bytes() >= run_bytes)
    }

    /// Says that no more entries come until all have come out; those that come then begin a new order.
    pub fn end(&mut self) {
        self.state.is_ended = true;
    }

    /// The next entries that are ready, sorted. If the call fails or is dropped, the sort must be dropped too.
    ///
    /// # Errors
    /// 58030 when the file cannot be read back.
    pub async fn next(&mut self) -> Result<Option<BulkBatch>, SqlError> {
        let empty = State::new(self.state.run_bytes, self.state.file.is_encrypted);
        let mut state = std::mem::replace(&mut self.state, empty);
        let (batch, state) = self.tasks.blocking(move || (state.next(), state)).await;
        self.state = state;
        batch.map_err(|error| SqlError::new(code::IO_ERROR, format!("could not read from a temporary file: {error}")))
    }
}

impl State {
    fn new(run_bytes: usize, is_encrypted: bool) -> Self {
        State {
            run_bytes: run_bytes.max(1),
            pushed_bytes: 0,
            run: BulkBatch::default(),
            file: RunFile::new(is_encrypted),
            charge: None,
            merge: None,
            passed: Vec::new(),
            is_ended: false,
        }
    }

    fn next(&mut self) -> io::Result<Option<BulkBatch>> {
        if let Some(run) = self.put_run_away() {
            return Ok(Some(run));
        }
        if self.merge.is_none() && (self.is_ended || self.file.runs() >= RUNS_MAX) {
            self.merge = Some(self.file.merge()?);
        }
        let Some(merge) = &mut self.merge else { return Ok(None) };
        let batch = merge.take(self.run_bytes)?;
        if batch.is_empty() {
            (self.merge, self.is_ended) = (None, false);
            self.charge.iter_mut().for_each(|charge| charge.resize(0));
            return Ok(None);
        }
        Ok(Some(batch))
    }

    /// Sorts the run in hand, and answers it unless it has gone to the file.
    fn put_run_away(&mut self) -> Option<BulkBatch> {
        let mut run = std::mem::take(&mut self.run);
        let (last, _) = run.iter().next_back()?;
        let is_alone = self.file.runs() == 0;
        if is_alone && std::iter::once(&self.passed[..]).chain(run.iter().map(|(key, _)| key)).is_sorted() {
            last.clone_into(&mut self.passed);
            return Some(run);
        }
        run.sort();
        let is_refused = |charge: &mut Charge| charge.try_resize(charge.amount() + run.bytes()).is_err();
        ((is_alone && self.is_ended)
            || self.charge.as_mut().is_some_and(is_refused)
            || self.file.append(run.iter()).is_err())
        .then_some(run)
    }
}

#[cfg(test)]
mod tests;

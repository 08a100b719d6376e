//! Where to split a range that a bulk load is filling: just behind the load, which goes on in a nearly empty range.
//!
//! ```text
//!   runs   ▇▇▇▇ ▇▇▇▇ ▇▇▇▇ ▇▇▇▇ ▇▇▇▇ ▇▇▇▇ ▇▇▇▇ │ ▇▇▇▇ ▇▇▇▇ ─▶
//!                                            └ the range was nearly full when this run came
//! ```
//!
//! A split in the middle reads all of the range, one half to find the key and the other to count it, while the load waits; and it leaves
//! every range half empty. This one reads only the last runs.
//!
//! Source: PostgreSQL's split of a B-tree's rightmost page; CockroachDB's splits ahead of an import.

use std::collections::VecDeque;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::api::{BatchRequest, RequestKind};

/// So many runs are remembered.
const RUNS_MAX: usize = 128;

/// So many writes in one batch are taken for a run: a large transaction sends them in the order of their keys.
const WRITES_OF_A_RUN_MIN: usize = 1_000;

/// The latest runs of one replica that each lay above all before them.
#[derive(Debug, Default)]
pub(super) struct BulkFrontier(Mutex<VecDeque<Run>>);

#[derive(Debug)]
struct Run {
    first: Bytes,
    last: Bytes,
    /// How large the range was when it came.
    range_bytes: u64,
}

impl BulkFrontier {
    /// A batch has come to a range of so many bytes.
    pub fn note(&self, batch: &BatchRequest, range_bytes: impl FnOnce() -> u64) {
        let Some((first, last)) = bounds_of_run(batch) else { return };
        // Copied: a key holds on to the whole message that it came in.
        let [first, last] = [first, last].map(Bytes::copy_from_slice);
        let (run, mut runs) = (Run { first, last, range_bytes: range_bytes() }, self.0.lock());
        if runs.back().is_none_or(|before| before.last <= run.first) {
            if runs.len() == RUNS_MAX {
                runs.pop_front();
            }
            runs.push_back(run);
        }
    }

    /// Where the load was when the range was nearly as large as it may be, with an eighth left for later changes.
    pub fn split_key(&self, max_bytes: u64) -> Option<Bytes> {
        let (runs, wanted) = (self.0.lock(), max_bytes / 2..=max_bytes - max_bytes / 8);
        // The first may lie anywhere: only those after it are known to rise.
        runs.iter().skip(1).rfind(|run| wanted.contains(&run.range_bytes)).map(|run| run.first.clone())
    }

    /// The range has other bounds, or was emptied.
    pub fn forget(&self) {
        self.0.lock().clear();
    }
}

fn bounds_of_run(batch: &BatchRequest) -> Option<(&[u8], &[u8])> {
    match (batch.requests.first()?.kind.as_ref()?, batch.requests.last()?.kind.as_ref()?) {
        (RequestKind::Ingest(run), _) => Some((&run.span.start, &run.span.end)),
        (RequestKind::Put(first), RequestKind::Put(last)) if batch.requests.len() >= WRITES_OF_A_RUN_MIN => {
            Some((&first.key, &last.key))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Ingest;

    /// Where a range of 80 bytes at most is split after runs of 10 bytes, each from a first key to a last.
    fn split_key(runs: impl Iterator<Item = [u8; 2]>) -> Option<u8> {
        let frontier = BulkFrontier::default();
        for (keys, before) in runs.zip(0..) {
            let run = Ingest::of(keys.chunks(1).map(|key| (key, key))).expect("it has entries");
            let batch = BatchRequest { requests: vec![RequestKind::Ingest(run).into()], ..BatchRequest::default() };
            frontier.note(&batch, || 10 * before);
        }
        frontier.split_key(80).map(|key| key[0])
    }

    #[test]
    fn only_a_load_that_rises_has_a_frontier() {
        assert_eq!(split_key((0..10).map(|run| [10 * run, 10 * run + 9])), Some(70));
        assert_eq!(split_key((0..10).map(|run| [run, 100 + run])), None, "each run reaches over all");
        assert_eq!(split_key((0..10).rev().map(|run| [10 * run, 10 * run + 9])), None);
        assert_eq!(split_key((0..3).map(|run| [10 * run, 10 * run + 9])), None, "something else has filled it");
    }
}

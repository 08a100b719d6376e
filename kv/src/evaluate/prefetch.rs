//! A batch of many keys that lie close together, as those of a load or of a large UPDATE do, is served by one pass over their span instead of a seek for each.

use super::{Evaluation, Refusal};
use crate::api::*;
use crate::{keys, mvcc};

/// From how many requests on it is tried: of writes, which often go to where nothing is yet, and their resolution; and of others, whose keys are more often
/// scattered, or in the row cache.
const WRITES_MIN: usize = 16;
const OTHERS_MIN: usize = 512;

/// The same of keys that are known to lie side by side: for the rows that a scan locks, and for replicated locks.
const NEIGHBOURS_MIN: usize = 128;

/// The pass is given up once it has read more entries than these for each of the batch's keys that it has come to.
const ENTRIES_A_KEY: usize = 4;

/// Keys of one pass. A larger batch may have parts that lie far apart, such as rows and their index entries.
const KEYS_A_PASS: usize = 1_024;

impl Evaluation<'_> {
    pub(super) fn prefetch(&mut self) -> Result<(), Refusal> {
        let requests = &self.input.batch.requests;
        let first = requests.first().and_then(|request| request.kind.as_ref());
        let is_write =
            matches!(first, Some(RequestKind::Put(_) | RequestKind::Delete(_) | RequestKind::ResolveIntents(_)));
        if requests.len() < if is_write { WRITES_MIN } else { OTHERS_MIN } {
            return Ok(());
        }
        self.prefetch_keys(requests.iter().filter_map(key_of).collect())
    }

    /// Before the rows of a scan are locked, each of which is asked for its intent, its newest version and its replicated locks.
    pub(super) fn prefetch_rows(&mut self, rows: &[KeyValue]) -> Result<(), Refusal> {
        if rows.len() < NEIGHBOURS_MIN {
            return Ok(());
        }
        self.prefetch_keys(rows.iter().map(|row| &row.key[..]).collect())
    }

    fn prefetch_keys(&mut self, mut wanted: Vec<&[u8]>) -> Result<(), Refusal> {
        wanted.sort_unstable();
        wanted.chunks(KEYS_A_PASS).try_for_each(|wanted| self.prefetch_pass(wanted))
    }

    fn prefetch_pass(&mut self, wanted: &[&[u8]]) -> Result<(), Refusal> {
        let (Some(first), Some(end)) = (wanted.first(), wanted.last().map(|last| keys::next(last))) else {
            return Ok(());
        };
        let is_dense = |engine_key: &[u8], read: usize| {
            wanted.get(read / ENTRIES_A_KEY).is_some_and(|due| mvcc::key::prefix(due)[..] <= *engine_key)
        };
        let (from, to) = mvcc::key::span(first, &end);
        let are_neighbours = self.overlay.prefetch(from.into(), to.into(), is_dense)?;
        // Their locks, of which there are mostly none.
        if wanted.len() >= if are_neighbours { NEIGHBOURS_MIN } else { OTHERS_MIN } {
            let (from, to) = keys::key_local_span(first, &end);
            self.overlay.prefetch(from, to, |_, read| read < wanted.len())?;
        }
        Ok(())
    }
}

fn key_of(request: &Request) -> Option<&[u8]> {
    match request.kind.as_ref()? {
        RequestKind::ResolveIntents(ResolveIntents { span, .. }) => span.end.is_empty().then_some(&span.start),
        _ => super::staging::key_in_question(request).map(|key| &key[..]),
    }
}

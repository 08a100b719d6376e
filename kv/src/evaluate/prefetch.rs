//! A batch of many keys that lie close together, as those of a load do, is served by one pass over their span instead of a seek for each.

use super::{Evaluation, Refusal};
use crate::api::*;
use crate::{keys, mvcc};

/// From how many requests on it is tried: of writes, which often go to where nothing is yet, and their resolution; and of others, whose keys are more often
/// scattered, or in the row cache.
const WRITES_MIN: usize = 16;
const OTHERS_MIN: usize = 512;

/// The pass is given up once it has read more entries than these for each of the batch's keys that it has come to.
const ENTRIES_A_KEY: usize = 4;

impl Evaluation<'_> {
    pub(super) fn prefetch(&mut self) -> Result<(), Refusal> {
        let requests = &self.input.batch.requests;
        let first = requests.first().and_then(|request| request.kind.as_ref());
        let is_write =
            matches!(first, Some(RequestKind::Put(_) | RequestKind::Delete(_) | RequestKind::ResolveIntents(_)));
        if requests.len() < if is_write { WRITES_MIN } else { OTHERS_MIN } {
            return Ok(());
        }
        let mut wanted: Vec<&[u8]> = requests.iter().filter_map(key_of).collect();
        wanted.sort_unstable();
        let (Some(first), Some(end)) = (wanted.first(), wanted.last().map(|last| keys::next(last))) else {
            return Ok(());
        };
        let is_dense = |engine_key: &[u8], read: usize| {
            wanted.get(read / ENTRIES_A_KEY).is_some_and(|due| mvcc::key::prefix(due)[..] <= *engine_key)
        };
        let (from, to) = mvcc::key::span(first, &end);
        self.overlay.prefetch(from.into(), to.into(), is_dense)?;
        // Their locks, of which there are mostly none.
        if wanted.len() >= OTHERS_MIN {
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

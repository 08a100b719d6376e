//! A batch of many keys that lie close together, as those of a load or of a large UPDATE do, is served by one pass over their span instead of a seek for each.

use bytes::Bytes;

use super::{Evaluation, Refusal};
use crate::api::*;
use crate::{keys, mvcc};

/// From how many requests on it is tried: of writes, which often go to where nothing is yet, and their resolution; and of others, whose keys are more often
/// scattered, or in the row cache.
const WRITES_MIN: usize = 16;
const OTHERS_MIN: usize = 512;

/// The same of keys that are known to lie side by side: for the rows that a scan locks, and for replicated locks.
const NEIGHBOURS_MIN: usize = 128;

/// A cursor that serves fewer keys was not worth opening.
const USEFUL_KEYS_MIN: usize = 8;

/// Keys of one pass. A larger batch may have parts that lie far apart, such as rows and their index entries.
pub(super) const KEYS_A_PASS: usize = 1_024;

impl Evaluation<'_> {
    /// A sorted batch is prefetched piece by piece. That needs little memory, and wastes little if the batch stops early.
    pub(super) fn requests_per_prefetch(&self) -> usize {
        let requests = &self.input.batch.requests;
        // The end of a transaction in two phases returns to the keys of its batch.
        let revisits_keys = !self.stand.direct && super::end_txn::of(self.input.batch).is_some_and(|end| !end.stage);
        if requests.len() <= KEYS_A_PASS || revisits_keys {
            return usize::MAX;
        }

        let keys = || requests.iter().filter_map(key_of);
        let descents = keys().zip(keys().skip(1)).filter(|(key, next)| key > next).count();
        let pieces = requests.len().div_ceil(KEYS_A_PASS);
        if descents < pieces { requests.len().div_ceil(pieces) } else { usize::MAX }
    }

    pub(super) fn prefetch(&mut self, requests: &[Request]) -> Result<(), Refusal> {
        let first = requests.first().and_then(|request| request.kind.as_ref());
        let is_write =
            matches!(first, Some(RequestKind::Put(_) | RequestKind::Delete(_) | RequestKind::ResolveIntents(_)));
        if requests.len() < if is_write { WRITES_MIN } else { OTHERS_MIN } || self.limit_reached() {
            return Ok(());
        }
        self.overlay.forget_prefetched();
        let ignores_locks = |request: &Request| match &request.kind {
            Some(RequestKind::Get(get)) => get.lock() == LockStrength::None,
            kind => matches!(kind, Some(RequestKind::Refresh(_))),
        };
        self.prefetch_keys(requests.iter().filter_map(key_of).collect(), !requests.iter().all(ignores_locks))
    }

    /// Replaces what was prefetched by the keys of some writes of a run.
    pub(super) fn prefetch_writes(&mut self, writes: &[RunWrite<'_>]) -> Result<(), Refusal> {
        self.overlay.forget_prefetched();
        self.prefetch_pass(&Vec::from_iter(writes.iter().map(|write| write.key)), true)
    }

    /// Before the rows of a scan are locked: reads their replicated locks, and their intents and newest versions if it `needs_heads`.
    pub(super) fn prefetch_rows(&mut self, rows: &[KeyValue], needs_heads: bool) -> Result<(), Refusal> {
        if rows.len() < NEIGHBOURS_MIN {
            return Ok(());
        }
        if needs_heads {
            return self.prefetch_keys(rows.iter().map(|row| &row.key[..]).collect(), true);
        }
        let (one, other) = (&rows[0].key[..], &rows[rows.len() - 1].key[..]);
        self.prefetch_locks(one.min(other), keys::next(one.max(other)), rows.len())
    }

    fn prefetch_locks(&mut self, start: &[u8], end: Bytes, max_entries: usize) -> Result<(), Refusal> {
        let (from, to) = keys::key_local_span(start, &end);
        let entries = self.overlay.prefetch(from, to, max_entries)?;
        if entries.is_some_and(|entries| !entries.iter().any(|(key, _)| keys::may_be_replicated_locks(key))) {
            self.unlocked = Some(Bytes::copy_from_slice(start)..end);
        }
        Ok(())
    }

    fn prefetch_keys(&mut self, mut wanted: Vec<&[u8]>, heeds_locks: bool) -> Result<(), Refusal> {
        wanted.sort_unstable();
        wanted.dedup();
        wanted.chunks(KEYS_A_PASS).try_for_each(|wanted| self.prefetch_pass(wanted, heeds_locks))
    }

    fn prefetch_pass(&mut self, wanted: &[&[u8]], heeds_locks: bool) -> Result<(), Refusal> {
        let (Some(first), Some(end)) = (wanted.first(), wanted.last().map(|last| keys::next(last))) else {
            return Ok(());
        };
        let prefixes = prefixes_of(wanted);
        let (low, high) = (&prefixes[0], &prefixes[prefixes.len() - 1]);
        // One step of a cursor through history can cost more than all lookups of a small batch.
        if wanted.len() < NEIGHBOURS_MIN
            && mvcc::live_index(&self.overlay).is_some_and(|index| index.overlaps(low, high))
        {
            return Ok(());
        }

        // Among scattered keys, ever more are left to lookups before the next attempt.
        let (mut at, mut skip, mut prefetched) = (0, 0, 0);
        while at + USEFUL_KEYS_MIN <= prefixes.len() {
            let count = self.overlay.prefetch_heads(&prefixes[at..])?;
            skip = if count < USEFUL_KEYS_MIN { 4 * skip.max(USEFUL_KEYS_MIN) } else { 0 };
            at += count + skip;
            prefetched += count;
        }

        let are_neighbours = prefetched > wanted.len() / 2;
        // Their locks, of which there are mostly none.
        if heeds_locks && wanted.len() >= if are_neighbours { NEIGHBOURS_MIN } else { OTHERS_MIN } {
            self.prefetch_locks(first, end, wanted.len())?;
        }
        Ok(())
    }
}

/// The engine prefixes of keys, in one buffer.
fn prefixes_of(keys: &[&[u8]]) -> Vec<Bytes> {
    let mut buffer = Vec::new();
    let mut places = Vec::with_capacity(keys.len());
    for key in keys {
        let start = buffer.len();
        mvcc::key::put_prefix(&mut buffer, key);
        places.push(start..buffer.len());
    }

    let buffer = Bytes::from(buffer);
    places.into_iter().map(|place| buffer.slice(place)).collect()
}

fn key_of(request: &Request) -> Option<&[u8]> {
    match request.kind.as_ref()? {
        RequestKind::ResolveIntents(ResolveIntents { span, .. }) => span.end.is_empty().then_some(&span.start),
        _ => super::staging::key_in_question(request).map(|key| &key[..]),
    }
}

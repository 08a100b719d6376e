//! Requests on spans that are cut into pieces when much is to be done: resolution, clearing.
//!
//! A piece is a command by itself; [`super::Evaluated::rest`] says what comes after it.

use shortcuts::Shortcut;

use super::{Evaluation, Input, LockUpdate, Refusal};
use crate::api::*;
use crate::concurrency::lock_table::Holding;
use crate::keys;
use crate::mvcc::{self, CommittedRun, Resolution, Search};

/// Bytes of intents and values after which a command that resolves them ends. Each intent names its transaction, so this bounds their number too.
const PIECE_BYTES: usize = 4 << 20;
/// The same for a span: more than one step of a [`Search`] finds.
const SPAN_PIECE_BYTES: usize = 12 << 20;
/// Keys cleared in one command.
const KEYS_A_PIECE: u64 = 10_000;

/// From so many single keys on, their versions are replicated as a run.
const RUN_KEYS_MIN: usize = 512;

/// An empty run, if the batch only commits many intents of one transaction, in ascending order and each key once.
pub(super) fn committed_run(input: &Input<'_>) -> Option<CommittedRun> {
    let requests = &input.batch.requests;
    let Some(RequestKind::ResolveIntents(first)) = &requests.first()?.kind else { return None };
    if first.status() != TxnStatus::Committed {
        return None;
    }

    let (mut previous, mut has_span) = (None::<&Span>, false);
    for request in requests {
        let Some(RequestKind::ResolveIntents(resolve)) = &request.kind else { return None };
        let start = &resolve.span.start;
        let follows = previous.is_none_or(|previous| previous.start < *start && previous.end <= *start);
        if !follows || (resolve.txn, resolve.status, resolve.timestamp) != (first.txn, first.status, first.timestamp) {
            return None;
        }
        has_span |= !resolve.span.end.is_empty();
        previous = Some(&resolve.span);
    }

    let pays = has_span || requests.len() >= RUN_KEYS_MIN;
    Shortcut::ResolvedRuns.is_taken_if(pays).then(|| CommittedRun::new(first.timestamp, input.may_mix_runs))
}

impl Evaluation<'_> {
    pub(super) fn resolve_intents(&mut self, resolve: &ResolveIntents) -> Result<(), Refusal> {
        let status = TxnStatus::try_from(resolve.status)
            .map_err(|_| KvError::invalid("a resolution names an unknown status: the sender is newer"))?;
        let resolution = Resolution::from(resolve);
        let ended = matches!(status, TxnStatus::Committed | TxnStatus::Aborted);
        let (txn, timestamp) = (resolve.txn, resolve.timestamp);
        if resolve.span.end.is_empty() {
            let key = resolve.span.start.clone();
            let run = self.committed_run.as_mut();
            if !mvcc::resolve_key_into(&mut self.overlay, &mut self.stats, &key, &resolution, run)? && ended {
                self.remove_receipt(&key, txn)?;
            }
            let replicated = self.resolve_locks(&key, &resolution)?;
            let bytes = self.overlay.put_bytes() + self.committed_run.as_ref().map_or(0, CommittedRun::size_bytes);
            if bytes > PIECE_BYTES && self.input.batch.requests.len() > 1 {
                // One of them may be larger than that; several are sent in smaller batches.
                return Err(Refusal::Error(KvError::too_large(bytes, PIECE_BYTES)));
            }
            if !ended && !resolve.ignored.is_empty() {
                let intent = mvcc::find_intent(&self.overlay, &key)?.is_some_and(|intent| intent.txn.id == txn);
                let left = Holding { intent, replicated, ..Holding::default() };
                self.out.lock_updates.push(LockUpdate::Left { key: key.clone(), txn, left });
            }
            self.out.lock_updates.push(LockUpdate::Key { key, txn, ended, timestamp });
            return Ok(());
        }
        let (start, end) = keys::bounds(&resolve.span);
        let (overlay, stats, run) = (&mut self.overlay, &mut self.stats, self.committed_run.as_mut());
        let outcome = mvcc::resolve_span(overlay, stats, (&start, &end), &resolution, SPAN_PIECE_BYTES, run)?;
        let done_to = outcome.resume.as_ref().map_or(end, |rest| rest.start.clone());
        let (mut search, mut locked) = (Search::UNBOUNDED, Vec::new());
        mvcc::find_locked_keys(&self.overlay, (&start, &done_to), txn, &mut search, &mut locked)?;
        for key in locked {
            self.resolve_locks(&key.start, &resolution)?;
        }
        self.out.lock_updates.push(LockUpdate::Span { start, end: done_to, txn, ended, timestamp });
        self.rest(outcome.resume.map(|span| RequestKind::ResolveIntents(ResolveIntents { span, ..resolve.clone() })))
    }

    /// Waits for the intents in a piece instead of removing them: recovery would miss one, and abort a parallel commit whose client has
    /// been told that it happened (`implicit_commit_stable`).
    pub(super) fn clear_span(&mut self, clear: &ClearSpan) -> Result<(), Refusal> {
        let (start, end) = keys::bounds(&clear.span);
        debug_assert!(clear.unused_since <= self.input.gc_threshold, "readers of the past would find it empty");
        let intents_before = self.stats.intent_count;
        let rest = mvcc::clear_span(&mut self.overlay, &mut self.stats, &start, &end, KEYS_A_PIECE)?;
        if self.stats.intent_count < intents_before {
            let end = rest.map_or(end, |rest| keys::next(&rest.start));
            return Err(Refusal::Intents(mvcc::first_intents(self.input.reader, &start, &end)?));
        }
        self.rest(rest.map(|span| RequestKind::ClearSpan(ClearSpan { span, ..clear.clone() })))
    }

    fn rest(&mut self, kind: Option<RequestKind>) -> Result<(), Refusal> {
        let Some(kind) = kind else { return Ok(()) };
        let header = self.input.batch.header.clone();
        if self.input.batch.requests.len() > 1 {
            return Err(Refusal::Error(KvError::invalid("too much for one batch: send the request by itself")));
        }
        self.out.rest = Some(Box::new(BatchRequest { header, requests: vec![kind.into()] }));
        Ok(())
    }
}

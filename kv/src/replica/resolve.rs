//! Resolution of the intents and replicated locks in spans, of a transaction that no longer knows each of its keys.
//!
//! ```text
//!   spans ─▶ walk a snapshot, step by step, on a thread that may block, under no latch ─▶ where its intents are
//!              └▶ each step is one command, while the next is looked for
//! ```
//!
//! Only what was found is latched: single keys, or a span where nothing else lies between them. Reads go on beside the commit of such
//! a span: they are told of it, and find the same before and after.
//!
//! The snapshot has every intent there is to find: a transaction's end comes after its writes were answered, and those that were
//! answered are waited for until they have applied. One that arrives later, having been sent twice, would not be found under
//! latches either; whoever meets it asks the record.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Replica;
use super::send::Phase;
use crate::api::*;
use crate::engine::{EngineError, Reader};
use crate::evaluate;
use crate::mvcc::{self, Search};

/// One step. Larger ones keep the range's other commands waiting behind theirs, and save little unless they are one span.
const STEP: Search = Search { bytes: 1 << 20, entries: 200_000, neighbours_min: 128, deadline: None };

/// Well below the request timeout. A walk that outlasts its request resolves nothing, and competes with the retry for CPU time.
const STEP_TIME: Duration = Duration::from_secs(1);

/// [`mvcc::find_intents`], or its like.
type Find = fn(&dyn Reader, (&[u8], &[u8]), TxnId, &mut Search, &mut Vec<Span>) -> Result<Option<Bytes>, EngineError>;

/// The spans that are yet to be walked.
type Rest = VecDeque<Span>;

/// The resolution that a batch asks for, if that is all it does, and in nothing but spans.
pub(super) fn of_spans(batch: &BatchRequest) -> Option<&ResolveIntents> {
    let mut resolutions = batch.requests.iter().map(Request::span_resolution);
    let first = resolutions.next()??;
    let is_alike = |other: &ResolveIntents| ResolveIntents { span: first.span.clone(), ..other.clone() } == *first;
    resolutions.all(|other| other.is_some_and(is_alike)).then_some(first)
}

impl Replica {
    /// Resolves what a transaction has left in spans, and answers what that took. REQUIRES: the batch is [`of_spans`].
    pub(super) async fn resolve_spans(
        &self,
        batch: &BatchRequest,
        resolve: &ResolveIntents,
        phase: &Mutex<Phase>,
    ) -> Result<Cost, KvError> {
        let spans = batch.requests.iter().filter_map(Request::span_resolution).map(|resolve| resolve.span.clone());
        let mut cost = Cost::default();
        self.concurrency.wait_for_writers().await;
        for find in [mvcc::find_intents as Find, mvcc::find_locked_keys] {
            let (mut found, mut rest) = (Vec::new(), Rest::from_iter(spans.clone()));
            while !found.is_empty() || !rest.is_empty() {
                let resolved = self.resolve_found(&batch.header, resolve, found, phase, &mut cost);
                ((), (found, rest)) = futures::try_join!(resolved, self.find_step(find, resolve, rest))?;
            }
        }
        Ok(cost)
    }

    async fn find_step(
        &self,
        find: Find,
        resolve: &ResolveIntents,
        mut rest: Rest,
    ) -> Result<(Vec<Span>, Rest), KvError> {
        if rest.is_empty() {
            return Ok((Vec::new(), rest));
        }
        self.lease_for(self.clock_now()?).await?;
        // Of a transaction that goes on, the lock table is told key by key what is left.
        let has_ended = matches!(resolve.status(), TxnStatus::Committed | TxnStatus::Aborted);
        let mut search = if has_ended { STEP } else { Search { neighbours_min: usize::MAX, ..STEP } };
        let (replica, txn) = (self.handle(), resolve.txn);
        let walk = move || {
            search.deadline = Some(Instant::now() + STEP_TIME);
            let ((view, reader), mut found) = (replica.read_view()?, Vec::new());
            while let Some(span) = rest.pop_front() {
                if !evaluate::is_span_within(&span, &view.descriptor) {
                    return Err(replica.mismatch());
                }
                let resume = find(&*reader, (&span.start, &span.end), txn, &mut search, &mut found);
                if let Some(resume) = resume.map_err(|error| replica.engine_failed(&error))? {
                    rest.push_front(Span { start: resume, ..span });
                    break;
                }
            }
            Ok((found, rest))
        };
        self.tasks.blocking(walk).await
    }

    async fn resolve_found(
        &self,
        header: &BatchHeader,
        resolve: &ResolveIntents,
        found: Vec<Span>,
        phase: &Mutex<Phase>,
        cost: &mut Cost,
    ) -> Result<(), KvError> {
        if resolve.status() == TxnStatus::Committed {
            self.concurrency.txn_statuses().note(resolve.into());
        }
        let request = |span| Request::from(RequestKind::ResolveIntents(ResolveIntents { span, ..resolve.clone() }));
        let mut pieces = vec![Vec::from_iter(found.into_iter().map(request))];
        while let Some(requests) = pieces.pop().filter(|requests| !requests.is_empty()) {
            let mut batch = BatchRequest { header: header.clone(), requests };
            // What was split off meanwhile is refused there, and routed anew.
            match self.run_rounds(&batch, phase).await {
                Ok(response) => cost.add(*cost, response.cost),
                Err(KvError::TooLarge(_)) if batch.requests.len() > 1 => {
                    let rest = batch.requests.split_off(batch.requests.len() / 2);
                    pieces.extend([rest, batch.requests]);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

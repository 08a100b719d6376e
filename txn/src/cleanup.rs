//! What is left to do once a transaction has ended: resolve its intents, release its locks. Its client waits only until the locks
//! are in nobody's way: see [`Release`].
//!
//! ```text
//!   a parallel commit ─▶ its intents are marked as committed, which takes no command ─▶ the next transaction on those rows goes on
//!   all of a moment   ─▶ their records are committed, a command a range ─▶ their intents are resolved, a command a range
//! ```
//!
//! What is not done here (the gateway dies, a range is unavailable for long) is done by whoever meets the intent: the record says
//! what the transaction came to.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use futures::future::join_all;
use kv_types::api::{
    BatchResponse, EndTxn, KvError, MarkCommitted, RecoverTxn, RegionTrace, ReleaseLocks, Request, RequestKind,
    ResolveIntents, Span, TxnMeta, TxnStatus,
};
use shortcuts::Shortcut;
use tokio::sync::oneshot;

use crate::gateway::{Gateway, StagedCommit};
use crate::spans::point;

/// What an ended transaction left behind.
pub(crate) struct Leftovers {
    pub meta: TxnMeta,
    /// Where intents may be.
    pub intents: Vec<Span>,
    /// Where replicated locks may be.
    pub replicated_locks: Vec<Span>,
    /// Where unreplicated locks may be.
    pub locks: Vec<Span>,
    /// Whether it may have a record that must be ended first.
    pub has_record: bool,
}

/// How it ended, as far as the coordinator knows.
#[derive(Clone, Copy)]
pub(crate) enum Ending {
    /// Its record says committed, at this timestamp.
    Committed(Timestamp),
    /// It has committed at this timestamp, and its record is STAGING still. Until that is committed no intent may be resolved:
    /// recovery would miss it.
    Staged(Timestamp),
    /// It is to be rolled back.
    RollBack,
}

/// The release of an ended transaction's locks. Its client is answered after it: NOWAIT, SKIP LOCKED or a tried advisory
/// lock that comes next would otherwise find them held.
pub(crate) struct Release {
    released: oneshot::Receiver<()>,
    /// How long a range that does not answer keeps the client waiting.
    patience: Duration,
    /// Separate from the statement's, because the cleanup goes on after the release.
    trace: RegionTrace,
}

impl Release {
    /// Returns when the locks are gone or the record says that they do not count, or else when its patience is at an end.
    pub(crate) async fn wait(self) {
        let _ = tokio::time::timeout(self.patience, self.released).await;
        if let Some(statement) = RegionTrace::current() {
            statement.record(statement.rounds(), self.trace.trips());
        }
    }
}

/// The patience for replicated locks, which outlive their leaseholder.
const REPLICATED_PATIENCE: Duration = Duration::from_secs(5);
/// The patience for the others: a leaseholder that does not answer loses them with its lease.
const UNREPLICATED_PATIENCE: Duration = Duration::from_millis(500);
/// Attempts before the leftovers are left to whoever meets them.
const ATTEMPTS: u32 = 5;
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// Requests in one batch of resolutions.
const BATCH_REQUESTS: usize = 1_000;
/// The same of spans: all that a large transaction leaves, so that they are resolved in the order of their keys.
const BATCH_SPANS: usize = 4_000;
/// How many are under way together.
const BATCHES_AT_ONCE: usize = 8;

/// Cleans up beside the caller. Nothing is started when nothing was left, and nothing is answered unless there are locks to wait for.
pub(crate) fn start(gateway: &Arc<Gateway>, leftovers: Leftovers, ending: Ending) -> Option<Release> {
    let nothing_left =
        leftovers.intents.is_empty() && leftovers.replicated_locks.is_empty() && leftovers.locks.is_empty();
    if nothing_left && (matches!(ending, Ending::Committed(_)) || !leftovers.has_record) {
        return None;
    }
    let patience = match ending {
        _ if !leftovers.replicated_locks.is_empty() => Some(REPLICATED_PATIENCE),
        // That would be the round which a parallel commit saves. Whoever meets such a lock finds the record STAGING, and waits instead.
        Ending::Staged(_) => None,
        _ => (!leftovers.locks.is_empty()).then_some(UNREPLICATED_PATIENCE),
    };
    let (holding, released) = patience.map(|_| oneshot::channel()).unzip();
    let tasks = gateway.tasks.clone();
    let gateway = gateway.clone();
    let trace = RegionTrace::default();
    match ending {
        // Followers never see marks, and need the intents gone before they come due.
        Ending::Staged(at) if gateway.hlc.is_future(at) => {
            tasks.spawn("transaction cleanup", async move { clean_up(&gateway, leftovers, ending, holding).await })
        }
        // A mark takes away neither a replicated lock, nor more than one intent.
        Ending::Staged(at) if holding.is_none() && leftovers.intents.iter().all(|span| span.end.is_empty()) => {
            tasks.spawn("transaction cleanup", async move { clean_up_together(&gateway, leftovers, at).await })
        }
        _ => tasks.spawn(
            "transaction cleanup",
            trace.clone().scope(async move { clean_up(&gateway, leftovers, ending, holding).await }),
        ),
    };
    released.zip(patience).map(|(released, patience)| Release { released, patience, trace })
}

/// Drops `holding` as soon as nobody can take the transaction for one that is running.
async fn clean_up(gateway: &Gateway, leftovers: Leftovers, ending: Ending, holding: Option<oneshot::Sender<()>>) {
    let recorded = match ending {
        Ending::Committed(timestamp) => Ok((TxnStatus::Committed, timestamp)),
        Ending::Staged(timestamp) => commit_record(gateway, &leftovers, timestamp).await,
        Ending::RollBack if leftovers.has_record => abort_record(gateway, &leftovers).await,
        Ending::RollBack => Ok((TxnStatus::Aborted, leftovers.meta.write_timestamp)),
    };
    // Without a record to ask, only their absence says that the locks are released.
    let _holding = holding.filter(|_| !leftovers.has_record);
    let Leftovers { meta, mut intents, replicated_locks, locks, .. } = leftovers;
    let (status, timestamp) = match recorded {
        Ok(ended) => ended,
        // Whoever meets its intents asks its record.
        Err(error) => return tracing::debug!(txn = %meta.id, %error, "the end of a transaction was not recorded"),
    };
    intents.extend(replicated_locks);
    let resolutions = intents.into_iter().map(|span| resolution(&meta, span, status, timestamp));
    let (points, spans): (Vec<_>, Vec<_>) = resolutions.partition(|resolve| resolve.span.end.is_empty());
    let request = |resolve| Request::from(RequestKind::ResolveIntents(resolve));
    let points: Vec<Request> = points.into_iter().map(request).chain(releases(&meta, locks)).collect();
    let spans: Vec<Request> = spans.into_iter().map(request).collect();
    // What spans hold may be too much for one command. The range cuts it into steps then, if they stand apart from all else.
    let point_batches = points.chunks(Shortcut::ResolutionBatches.part_size(BATCH_REQUESTS, points.len()));
    let span_batches = spans.chunks(Shortcut::ResolutionBatches.part_size(BATCH_SPANS, spans.len()));
    let batches = Vec::from_iter(point_batches.chain(span_batches));
    let lane = |first| send_batches(gateway, batches.iter().copied().skip(first).step_by(BATCHES_AT_ONCE).collect());
    let lanes = Vec::from_iter((0..BATCHES_AT_ONCE.min(batches.len())).map(lane));
    if let Some(error) = join_all(lanes).await.into_iter().find_map(Result::err) {
        tracing::debug!(txn = %meta.id, %error, "what a transaction left behind is left to whoever meets it");
    }
}

/// Has a parallel commit out of the way at once, and ends it with the others of its gateway. The first of them waits for the rest.
async fn clean_up_together(gateway: &Gateway, leftovers: Leftovers, timestamp: Timestamp) {
    let Leftovers { meta, intents, mut locks, .. } = leftovers;
    locks.retain(|lock| intents.binary_search(lock).is_err());
    let writes: Vec<Bytes> = intents.into_iter().map(|span| span.start).collect();
    let mark = |key: &Bytes| RequestKind::MarkCommitted(MarkCommitted { key: key.clone(), txn: meta.id, timestamp });
    let marks = writes.iter().map(mark).map(Request::from).chain(releases(&meta, locks)).collect::<Vec<_>>();
    let is_first = {
        let mut staged = gateway.staged.lock();
        staged.push(StagedCommit { txn: TxnMeta { write_timestamp: timestamp, ..meta }, writes });
        staged.len() == 1
    };
    let gathered = async {
        if !is_first {
            return;
        }
        tokio::time::sleep(gateway.settings.resolve_delay).await;
        let staged = std::mem::take(&mut *gateway.staged.lock());
        if end_staged(gateway, &staged).await.is_err() && staged.len() > 1 {
            // A range that does not answer holds up only those that need it.
            join_all(staged.chunks(1).map(|alone| end_staged(gateway, alone))).await;
        }
    };
    // The other transactions are not part of this statement's trace.
    let gathered = traces::Instrument::instrument(gathered, traces::suspended());
    // Whoever meets an intent that is not marked waits for its resolution.
    let _ = futures::join!(send_batches(gateway, marks.chunks(BATCH_REQUESTS).collect()), gathered);
}

/// Makes implicit commits explicit, and then resolves their intents.
async fn end_staged(gateway: &Gateway, staged: &[StagedCommit]) -> Result<(), KvError> {
    let (mut verdicts, mut resolutions) = (Vec::new(), Vec::new());
    for StagedCommit { txn, writes } in staged {
        verdicts.push(RequestKind::RecoverTxn(Box::new(RecoverTxn { txn: txn.clone(), committed: true })).into());
        let resolve = |key: &Bytes| resolution(txn, point(key.clone()), TxnStatus::Committed, txn.write_timestamp);
        resolutions.extend(writes.iter().map(resolve).map(RequestKind::ResolveIntents).map(Request::from));
    }
    let batches = verdicts.chunks(BATCH_REQUESTS).chain(resolutions.chunks(BATCH_REQUESTS)).collect();
    let sent = send_batches(gateway, batches).await;
    sent.inspect_err(|error| tracing::debug!(%error, count = staged.len(), "parallel commits were not ended"))
}

fn resolution(txn: &TxnMeta, span: Span, status: TxnStatus, timestamp: Timestamp) -> ResolveIntents {
    ResolveIntents {
        span,
        txn: txn.id,
        epoch: txn.epoch,
        status: status as i32,
        timestamp,
        ignored: txn.ignored.clone(),
    }
}

fn releases(txn: &TxnMeta, locks: Vec<Span>) -> impl Iterator<Item = Request> {
    locks.into_iter().map(|span| RequestKind::ReleaseLocks(ReleaseLocks::new(txn.id, span)).into())
}

/// Sends batches one after the other, until one fails; one that is too large, or has spans that take too long, in halves.
async fn send_batches(gateway: &Gateway, mut batches: Vec<&[Request]>) -> Result<(), KvError> {
    batches.reverse();
    while let Some(batch) = batches.pop() {
        match send_with_patience(gateway, None, batch).await {
            Ok(_) => {}
            Err(error) if is_too_much(batch, &error) => {
                let (first, second) = batch.split_at(batch.len() / 2);
                batches.extend([second, first]);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Whether half of a batch may succeed where all of it has failed so.
fn is_too_much(batch: &[Request], error: &KvError) -> bool {
    let has_spans = || batch.iter().all(|request| request.span_resolution().is_some());
    match error {
        _ if batch.len() == 1 => false,
        KvError::TooLarge(_) => true,
        KvError::Unavailable(_) | KvError::Ambiguous(_) => has_spans(),
        _ => false,
    }
}

impl Leftovers {
    fn end(&self, commit: bool) -> Request {
        let (intents, locks) = (self.intents.clone(), self.replicated_locks.clone());
        RequestKind::EndTxn(EndTxn { commit, intents, locks, ..EndTxn::default() }).into()
    }
}

/// Makes an implicit commit explicit.
async fn commit_record(gateway: &Gateway, left: &Leftovers, at: Timestamp) -> Result<(TxnStatus, Timestamp), KvError> {
    let meta = TxnMeta { read_timestamp: at, write_timestamp: at, ..left.meta.clone() };
    match send_with_patience(gateway, Some(&meta), &[left.end(true)]).await {
        Ok(_) | Err(KvError::AlreadyCommitted(_)) => Ok((TxnStatus::Committed, at)),
        Err(error) => Err(error),
    }
}

/// Rolls the record back, and answers what the transaction came to, which may be committed.
async fn abort_record(gateway: &Gateway, left: &Leftovers) -> Result<(TxnStatus, Timestamp), KvError> {
    let meta = &left.meta;
    match send_with_patience(gateway, Some(meta), &[left.end(false)]).await {
        Err(KvError::AlreadyCommitted(detail)) => Ok((TxnStatus::Committed, detail.actual)),
        // One that is forgotten has nothing left, if it committed, and cannot commit any more, if it did not.
        Ok(_) | Err(KvError::TxnAborted(_) | KvError::Forgotten(_)) => Ok((TxnStatus::Aborted, meta.write_timestamp)),
        Err(error) => Err(error),
    }
}

/// Tries again, with growing pauses, what failed for want of a quorum or an answer.
pub(crate) async fn send_with_patience(
    gateway: &Gateway,
    txn: Option<&TxnMeta>,
    requests: &[Request],
) -> Result<BatchResponse, KvError> {
    let mut pause = FIRST_PAUSE;
    let mut attempt = 1;
    loop {
        match gateway.send(gateway.header(txn.cloned()), requests.to_vec()).await {
            Err(error) if is_too_much(requests, &error) => return Err(error),
            Err(
                KvError::Unavailable(_) | KvError::Ambiguous(_) | KvError::NotLeaseholder(_) | KvError::DiskFull(_),
            ) if attempt < ATTEMPTS => {
                tokio::time::sleep(pause).await;
                pause *= 4;
                attempt += 1;
            }
            answer => return answer,
        }
    }
}

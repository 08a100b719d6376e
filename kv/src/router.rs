//! The way from a key to the replica that answers for it.
//!
//! ```text
//!   batch ─▶ which ranges? ─┬─ one ──────────────────────────────▶ leaseholder (local: a call; remote: a message)
//!            (cache, else   └─ several: pieces, in parallel,          │ not here, moved, silent
//!             directory)       or in order when limits apply          ▼
//!                                  ▲                             learn, try the next replica, back off
//!                                  └── bounds changed: plan again ────┘
//! ```
//!
//! Invariants: a batch that may have taken effect is sent again only if doing so twice is doing so once
//! (`repeat_only_idempotent`): a transaction's writes carry its sequence, and its end finds its outcome record. If the
//! fate of a commit stays unknown, even after a look at that record, the answer is `Ambiguous`, never a failure
//! (`ambiguous_not_failed`). Pieces of a limited batch are taken in order, so that no row is skipped.
//!
//! It knows nothing of leases but who seems to hold them, and nothing of what the requests mean beyond their keys.

mod batch_splitter;
mod cache;
mod circuit_breaker;
mod lost_regions;
mod outcome;
mod replica_selection;
mod request_state;
mod spans;
mod trace;

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::Hlc;
use parking_lot::{Mutex, RwLock};
use raft_groups::Transport;
use traces::Instrument;

use self::cache::{CachedRange, RangeCache};
use self::circuit_breaker::CircuitBreaker;
use self::request_state::RequestState;
pub(crate) use self::spans::span_of;
use crate::Settings;
use crate::api::{BatchRequest, BatchResponse, GlobalRange, KvError, Sender};
use crate::descriptor::RangeDescriptor;
use crate::directory;
use crate::keys;
use crate::liveness::Registry;
use crate::version::Feature;

/// The replicas on the router's own node.
#[async_methods]
pub trait LocalRanges: Send + Sync + 'static {
    /// Evaluates a batch on this node's replica of the range its header names.
    ///
    /// # Errors
    /// Any [`KvError`]; `NotLeaseholder` without a hint when there is no such replica.
    async fn send_local(&self, batch: &BatchRequest) -> Result<BatchResponse, KvError>;

    /// Another node has answered a batch, and reported its scheduler delay.
    fn note_peer_delay(&self, _batch: &BatchRequest, _delay: Duration) {}
}

/// Sends batches to the leaseholders of their ranges. Share it in an `Arc`.
pub struct Router {
    transport: Arc<dyn Transport>,
    registry: Arc<Registry>,
    hlc: Arc<Hlc>,
    settings: Settings,
    local: OnceLock<Weak<dyn LocalRanges>>,
    cache: Mutex<RangeCache>,
    /// It has heard of a GLOBAL range.
    knows_global: AtomicBool,
    breaker: CircuitBreaker,
    first_range: RwLock<Option<RangeDescriptor>>,
    /// One directory lookup at a time, as long as each is short: the others find what it brought.
    pub(crate) lookup: tokio::sync::Mutex<()>,
}

/// How a piece of a batch ended.
enum Routed {
    /// The ranges are others than was thought: plan again.
    Replan,
    /// For good.
    Failed(KvError),
}

/// What one replica said.
enum Verdict {
    Answer(BatchResponse),
    /// Another replica may know better: try that one, if named, else the next.
    Elsewhere(Option<u64>),
    Replan,
    Failed(KvError),
}

/// How long a lookup waits for another one that may bring what it looks for.
const LOOKUP_PATIENCE: Duration = Duration::from_millis(50);

/// How long a router waits, beyond the batch's own time, for a replica's words on why it took too long.
const GRACE: Duration = Duration::from_millis(200);

impl Router {
    /// A router that knows no range yet.
    pub fn new(transport: Arc<dyn Transport>, registry: Arc<Registry>, hlc: Arc<Hlc>, settings: Settings) -> Self {
        Router {
            transport,
            registry,
            hlc,
            settings,
            local: OnceLock::new(),
            cache: Mutex::default(),
            knows_global: AtomicBool::new(false),
            breaker: CircuitBreaker::default(),
            first_range: RwLock::default(),
            lookup: tokio::sync::Mutex::default(),
        }
    }

    /// Says who answers for this node's own replicas. Once.
    pub fn set_local(&self, local: Weak<dyn LocalRanges>) {
        let first_time = self.local.set(local).is_ok();
        assert!(first_time, "a router has one node");
    }

    /// Takes note of a descriptor, from whatever source. Older ones are harmless.
    pub fn learn(&self, descriptor: &RangeDescriptor) {
        if descriptor.range_id == directory::FIRST_RANGE_ID {
            let mut first = self.first_range.write();
            if first.as_ref().is_none_or(|known| known.generation < descriptor.generation) {
                *first = Some(descriptor.clone());
            }
        }
        self.knows_global.fetch_or(descriptor.lead_ms > 0, Ordering::Relaxed);
        self.cache.lock().insert(descriptor.clone());
    }

    /// Forgets a range, as if it were never met.
    #[cfg(test)]
    pub(crate) fn forget(&self, descriptor: &RangeDescriptor) {
        self.cache.lock().forget(descriptor);
    }

    /// The newest descriptor of the first range that this node knows.
    pub fn first_range(&self) -> Option<RangeDescriptor> {
        self.first_range.read().clone()
    }

    /// The same, once everyone known has been asked.
    pub async fn first_range_anew(&self, timeout: Duration) -> Option<RangeDescriptor> {
        self.discover_first_range(&RequestState::new(timeout)).await;
        self.first_range()
    }

    /// The node that is believed to hold the lease of the range that contains the key, and the key at which that is believed to end.
    pub fn believed_leaseholder(&self, key: &[u8]) -> Option<(u64, Bytes)> {
        let CachedRange { descriptor, leaseholder } = self.cache.lock().get(key)?;
        Some((leaseholder?, if descriptor.end.is_empty() { keys::MAX.into() } else { descriptor.end.clone() }))
    }

    /// Routes until every request has been answered. The header is addressed anew for each attempt.
    async fn route(&self, batch: &mut BatchRequest, state: &RequestState) -> Result<BatchResponse, KvError> {
        let mut spans = Vec::with_capacity(batch.requests.len());
        for request in &batch.requests {
            spans.push(spans::span_of(&batch.header, request)?);
        }
        let Some(first) = spans.first() else { return Err(KvError::invalid("a batch without requests")) };
        let mut backoff = request_state::Backoff::new();
        let mut replans = 0_u32;
        loop {
            let range = self.range_of(&first.start, state).await?;
            if !spans.iter().all(|span| spans::covers(&range.descriptor, span)) {
                return Box::pin(batch_splitter::send(self, batch, &spans, state)).await;
            }
            match self.send_to_range(range, batch, state).await {
                Ok(response) => return Ok(response),
                // The first time, what the replica said is enough to go on.
                Err(Routed::Replan) if replans == 0 => replans += 1,
                Err(Routed::Replan) => backoff.pause().await,
                Err(Routed::Failed(error)) => return Err(error),
            }
        }
    }

    /// The range that contains the key.
    async fn range_of(&self, key: &[u8], state: &RequestState) -> Result<CachedRange, KvError> {
        if let Some(range) = self.cache.lock().get(key).filter(|_| key >= keys::MIN) {
            return Ok(range);
        }
        let found = Box::pin(self.find(|cache| cache.get(key), keys::meta_scan_start(key), key, state));
        found.instrument(traces::span!("range lookup")).await
    }

    /// The range that contains the keys just below `end`, which is not empty.
    async fn range_before(&self, end: &[u8], state: &RequestState) -> Result<CachedRange, KvError> {
        self.find(|cache| cache.get_before(end), keys::meta(end), end, state).await
    }

    /// Reads directory entries. In a cluster with regions the nearest replica answers, if they `may_lag` or the
    /// directory has no quorum.
    pub(crate) async fn look_up(
        &self,
        start: Bytes,
        may_lag: bool,
        timeout_ms: u64,
    ) -> Result<Vec<RangeDescriptor>, KvError> {
        if self.registry.regions.are_several() && (may_lag || self.lost_voters_at(&start).is_some()) {
            return directory::lookup_nearby(self, start, timeout_ms).await;
        }
        directory::lookup(self, start, timeout_ms).await
    }

    async fn find(
        &self,
        cached: impl Fn(&RangeCache) -> Option<CachedRange>,
        directory_key: Bytes,
        key: &[u8],
        state: &RequestState,
    ) -> Result<CachedRange, KvError> {
        if key < keys::MIN {
            return Err(KvError::invalid("the key belongs to no range: keys start at \\x02"));
        }
        let mut backoff = request_state::Backoff::new();
        // After a refusal, a lagging replica might only repeat the entry that has just proved wrong.
        let mut may_lag = !state.was_refused();
        loop {
            if let Some(range) = cached(&self.cache.lock()) {
                return Ok(range);
            }
            if key < directory::ROOT_END {
                self.discover_first_range(state).await;
            } else {
                // Not for long: one that hangs must not hold up everything that this node looks for.
                // And not for the root, which is read on the way by whoever holds the lock.
                let _one_at_a_time = match directory_key < directory::ROOT_END {
                    true => None,
                    false => tokio::time::timeout(LOOKUP_PATIENCE, self.lookup.lock()).await.ok(),
                };
                if let Some(range) = cached(&self.cache.lock()) {
                    return Ok(range);
                }
                let entries =
                    self.look_up(directory_key.clone(), std::mem::take(&mut may_lag), state.remaining_ms()).await?;
                // The first is the one that was asked for; it is inserted last, to win over what it overlaps.
                for descriptor in entries.iter().rev() {
                    self.learn(descriptor);
                }
            }
            if let Some(range) = cached(&self.cache.lock()) {
                return Ok(range);
            }
            backoff.pause().await;
        }
    }
}

#[async_methods]
impl Sender for Router {
    fn global_range(&self, key: &[u8]) -> Option<GlobalRange> {
        if !self.knows_global.load(Ordering::Relaxed) {
            return None;
        }
        let CachedRange { descriptor, leaseholder } = self.cache.lock().get(key)?;
        descriptor.lead()?;

        let round_trips = descriptor.replicas.iter().filter_map(|replica| self.registry.round_trip(replica.node_id));
        let longest_round_trip = round_trips.max().unwrap_or_default();
        let round_trip = leaseholder.and_then(|node| self.registry.round_trip(node)).unwrap_or(longest_round_trip);
        Some(GlobalRange { descriptor, round_trip, longest_round_trip })
    }

    fn supports(&self, feature: Feature) -> bool {
        self.registry.gates().active() >= feature.since
    }

    fn silence_of(&self, node: u64) -> Duration {
        self.breaker.silence_of(node)
    }

    async fn send(&self, mut batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let timeout = match batch.header.timeout_ms {
            0 => self.settings.request_timeout(),
            timeout_ms => Duration::from_millis(timeout_ms),
        };
        let state = RequestState::new(timeout);
        let regions = &self.registry.regions;
        let is_commit = outcome::commit_of(&batch).is_some();
        if is_commit && regions.is_any_lost() {
            let check = tokio::time::timeout(timeout, self.check_commit(&batch, &state));
            Box::pin(check).await.map_err(|_| state.give_up(&self.registry))??;
        }

        let answer = {
            let routed = pin!(async {
                match self.route(&mut batch, &state).await {
                    Err(error) if state.perhaps_applied() => Box::pin(outcome::find(self, &batch, error, &state)).await,
                    result => result,
                }
            });
            tokio::select! {
                biased;
                result = routed => Ok(result),
                () = state.overdue(GRACE) => Ok(Err(state.give_up(&self.registry))),
                range = self.until_quorum_lost(&state), if regions.are_several() => Err(range),
            }
        };

        let mut result = answer.unwrap_or_else(|range| Err(self.interrupted(&batch, &range, &state)));
        if is_commit && let Err(KvError::Unavailable(detail)) = &mut result {
            // A key would tell the coordinator that no part of the commit was sent.
            detail.key.clear();
        }
        if let Err(KvError::NotOnePhase(detail)) = &mut result {
            detail.other = state.range().and(batch.header.txn.as_ref()).map(|txn| txn.id);
        }
        result
    }
}

impl std::fmt::Debug for Router {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Router").finish_non_exhaustive()
    }
}

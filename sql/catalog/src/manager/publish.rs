//! Commits catalog versions, and waits until the other nodes use them.
//!
//! ```text
//!   lock the version key ─▶ write, commit ─▶ send the update to each node that has a lease
//!                                              ├─ it answers, once its older transactions have ended
//!                                              └─ it does not: read the same from its lease, or wait until that expires
//! ```
//!
//! An answer stays true, because a node's version only rises. It costs no consensus round, unlike a lease renewal.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Either, Shared, join_all, select};
use shortcuts::Shortcut;
use sql_error::{RetryScope, SqlError, code};
use tokio::time::{Instant, sleep, timeout};
use traces::Instrument;
use txn::{COMMIT_WINDOW, ReadKind, Timestamp, Transaction, TxnId, TxnOptions};

use super::{CatalogManager, PinId};
use crate::lease::Lease;
use crate::locks::LockReport;
use crate::locks::QueuePlace;
use crate::mutation::{self, Mutant};
use crate::peer_message::{CatalogUpdate, SessionReport, SyncRequest, Synced};
use crate::{Catalog, Descriptor, keys, prepared, store};

/// Nodes read a larger update from the store.
const SENT_OBJECTS_MAX: usize = 32;

/// How long a node has to answer, beyond the time that it is asked to wait.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a node is asked to wait for its transactions in one request.
const LONG_POLL: Duration = Duration::from_millis(250);

/// Bounds of the pause between two reads of the lease of a node that does not answer.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// The least that `lock_timeout` allows for the version key. Unrelated DDL holds it for a moment, and must not fail others.
const VERSION_WAIT_MIN: Duration = Duration::from_secs(2);

/// How long the holder of the version key waits for another lock. Releases of table locks wait for that key outside the
/// wait graph, so this limit ends the cycles through them.
const HOLDER_WAIT_MAX: Duration = Duration::from_secs(8);

/// A node's answer to a request that has been sent.
type PendingAnswer<'a> = Shared<BoxFuture<'a, Option<Synced>>>;

/// The other nodes, as the catalog needs them.
pub trait CatalogPeers: Send + Sync {
    /// Whether `Feature::OBJECT_LOCKS` is open, so that no node runs the previous release.
    fn has_object_locks(&self) -> bool;

    /// Whether all nodes merge concurrent changes to different entries of a database or a role.
    fn has_entry_locks(&self) -> bool;

    /// Whether all nodes grant table locks in the order of the stored list.
    fn has_lock_queue(&self) -> bool;

    /// Whether all nodes share their counts of changed rows, and note the last analysis in one key.
    fn has_shared_statistics(&self) -> bool;

    /// The unreachable regions without which the key's range has no quorum, and how long stale reads may go on then.
    fn cut_off_from(&self, key: &[u8]) -> Option<(Vec<String>, Duration)>;

    /// The other nodes that were heard from lately.
    fn live_nodes(&self) -> Vec<u64>;

    /// Tells them in the background to reload the catalog, and to renew their leases if those are awaited.
    fn announce(self: Arc<Self>, is_awaited: bool);

    /// Calls [`CatalogManager::sync`] on another node.
    fn sync_node(&self, node: u64, request: SyncRequest, timeout: Duration) -> BoxFuture<'_, Option<Synced>>;

    /// The table locks of all nodes, and the key locks that have waiters.
    fn contended_locks(&self) -> BoxFuture<'_, Vec<LockReport>>;

    /// Lets a waiter for a key pass the earlier ones. Returns whether it was behind any.
    fn let_pass(&self, waiter: &LockReport) -> BoxFuture<'_, bool>;

    /// The session that runs a transaction.
    fn session_of(&self, transaction: TxnId) -> BoxFuture<'_, Option<SessionReport>>;
}

impl CatalogManager {
    /// Connects it to the other nodes. Only the first call counts.
    pub fn set_peers(&self, peers: Weak<dyn CatalogPeers>) {
        let _ = self.peers.set(peers);
    }

    pub(crate) fn peers(&self) -> Option<Arc<dyn CatalogPeers>> {
        self.peers.get()?.upgrade()
    }

    /// See [`CatalogPeers::has_object_locks`].
    pub fn has_object_locks(&self) -> bool {
        self.peers().is_some_and(|peers| peers.has_object_locks())
    }

    pub(crate) fn has_entry_locks(&self) -> bool {
        self.peers().is_some_and(|peers| peers.has_entry_locks())
    }

    /// Returns the newest catalog, which stays so until the transaction ends. Its commit creates the next version.
    pub(crate) async fn lock_version(&self, transaction: &Transaction) -> Result<Arc<Catalog>, SqlError> {
        // An abandoned commit must not land late. Its lock is gone by then, but the previous release does not check that.
        let kind = if self.has_object_locks() { ReadKind::Unverified } else { ReadKind::Snapshot };

        // A limit of zero is that of a canceled commit.
        let lengthen = |limit: Duration| if limit.is_zero() { limit } else { limit.max(VERSION_WAIT_MIN) };
        transaction.set_lock_timeout(transaction.lock_timeout().map(lengthen));
        let version = store::lock_version(transaction, kind).await?;
        transaction.set_lock_timeout(Some(transaction.lock_timeout().unwrap_or(Duration::MAX).min(HOLDER_WAIT_MAX)));
        let read_at = transaction.read_timestamp();

        let mut newest = self.current();
        if version != Some(newest.version) {
            let loaded = store::load(transaction, &newest).await?;
            newest = loaded.map(Arc::new).ok_or_else(|| SqlError::internal("the catalog has disappeared"))?;
        }

        store::claim_next_version(transaction, newest.version, read_at).await?;
        Ok(newest)
    }

    /// Commits an update of `newest`, the result of [`CatalogManager::lock_version`]. Returns the news for other nodes.
    /// `own` is the catalog as the transaction sees it.
    pub(crate) async fn commit_version(
        &self,
        transaction: &Transaction,
        newest: &Catalog,
        own: &Catalog,
        mut update: CatalogUpdate,
    ) -> Result<SyncRequest, SqlError> {
        store::write_update(transaction, newest, &update).await?;
        let committed_at = match transaction.commit().await {
            Err(txn::Error::LockTimeout(_)) if transaction.lock_timeout() == Some(HOLDER_WAIT_MAX) => {
                let message = "restart transaction: another transaction has blocked the commit of its schema change";
                return Err(SqlError::new(code::SERIALIZATION_FAILURE, message).retrying(RetryScope::Transaction));
            }
            committed => committed?.commit_timestamp,
        };
        update.committed_at = (committed_at.wall_ns, committed_at.logical);
        self.apply(newest, &update, own);

        let update =
            Some(update).filter(|update| update.objects.len() <= SENT_OBJECTS_MAX && Shortcut::CatalogPush.is_taken());
        Ok(SyncRequest { version: newest.version + 1, update, ..SyncRequest::default() })
    }

    /// Installs the version after `previous`. It shares the tables that `own` has already in their new form.
    fn apply(&self, previous: &Catalog, update: &CatalogUpdate, own: &Catalog) {
        // A transaction that begins with this catalog must get a snapshot above it.
        let committed_at = Timestamp::new(update.committed_at.0, update.committed_at.1);
        if !self.database.now().is_ok_and(|now| committed_at <= now) {
            return;
        }

        let mut catalog = previous.clone();
        catalog.version += 1;
        catalog.explicit_locks.clone_from(&update.locks);

        // All are removed first, because one may have taken the name of another.
        update.objects.iter().for_each(|(id, _)| catalog.remove(*id));
        for new in update.objects.iter().filter_map(|(_, new)| new.as_ref()) {
            match (new, own.table(new.id())) {
                (Descriptor::Table(new), Some(table)) if **new == *table.descriptor() => {
                    catalog.insert_table(table.clone());
                }
                _ => catalog.insert(new.clone()),
            }
        }
        self.install(Arc::new(catalog), committed_at);
    }

    /// Answers a request of any node. The pin `except` does not block.
    pub async fn sync(&self, request: &SyncRequest, except: Option<PinId>) -> Option<Synced> {
        let known = self.current();
        if let Some(update) = request.update.as_ref().filter(|_| known.version + 1 == request.version) {
            self.apply(&known, update, &known);
        }
        if self.version() < request.version && self.reload().await.ok()? < request.version {
            return None;
        }
        if request.has_statistics {
            Box::pin(self.poll_statistics()).await.ok()?;
        }

        // A wait for the writers of any table passes queued statements, which check the captures when they get their turn.
        let passes_queues = request.wanted.iter().any(|(table, _)| *table == crate::ANY_TABLE);
        let is_ahead = |waiting: &QueuePlace| {
            !passes_queues && request.request.as_ref().is_none_or(|request| !waiting.behind.contains(request))
        };
        let is_blocked = || {
            let older = self.pins.lock().older_than(request.version, except, is_ahead);
            older.iter().any(|used| used.blocks(request.version, &request.wanted))
        };
        let unblocked = async {
            loop {
                let ended = pin!(self.use_ended.notified());
                if !is_blocked() {
                    return;
                }
                ended.await;
            }
        };
        let is_blocked = match request.wait_ms {
            0 => is_blocked(),
            wait_ms => timeout(Duration::from_millis(wait_ms), unblocked).await.is_err(),
        };
        Some(Synced {
            incarnation: self.incarnation,
            is_blocked,
            has_prepared: self.has_prepared.load(Ordering::SeqCst),
        })
    }

    /// Stores the entry of a transaction that this node is about to prepare, and returns the timestamp of that.
    ///
    /// # Errors
    /// 42710 if its name is in use.
    pub async fn register_prepared(&self, entry: &prepared::Entry) -> Result<Timestamp, SqlError> {
        self.has_prepared.store(true, Ordering::SeqCst);
        entry.register(&self.database).await
    }

    /// Sends news to the live nodes. A node that misses it finds it at its next poll.
    pub(crate) async fn broadcast(&self, news: SyncRequest) {
        self.sync(&news, None).await;
        match self.peers() {
            Some(peers) if peers.has_object_locks() => {
                let nodes = peers.live_nodes().into_iter();
                join_all(nodes.map(|node| peers.sync_node(node, news.clone(), ANSWER_TIMEOUT))).await;
            }
            Some(peers) => peers.announce(false),
            None => {}
        }
    }

    /// Returns once every node has this node's catalog or has lost its lease.
    ///
    /// # Errors
    /// 58000 if the catalog is unavailable.
    pub async fn wait_until_known(&self) -> Result<(), SqlError> {
        self.deliver(SyncRequest { version: self.version(), ..SyncRequest::default() }).await
    }

    /// Returns once every node has the news or has lost its lease.
    pub(crate) async fn deliver(&self, news: SyncRequest) -> Result<(), SqlError> {
        let bound = Duration::from_millis(2 * self.settings.catalog_lease_ms + self.settings.ddl_wait_ms);
        let silence = |_| SqlError::new(code::SYSTEM_ERROR, "the range that holds the catalog does not answer");
        timeout(bound, self.wait_for_nodes(news, None, None)).await.map_err(silence)?.map(drop)
    }

    /// Also waits for the older transactions that block the wanted locks, except that of `own_pin`.
    ///
    /// `lock_timeout` starts when such a transaction is found. It does not limit the time to reach the nodes, because no
    /// value would suit both.
    pub(crate) async fn wait_for_users(
        self: &Arc<Self>,
        request: SyncRequest,
        own_pin: Option<PinId>,
        lock_timeout: Option<Duration>,
    ) -> Result<(), SqlError> {
        let wanted = request.wanted.clone();
        let read_entries = || Box::pin(prepared::all_entries(&self.database));
        let _span = traces::span!("table lock wait", table_id = wanted.first().map(|(table, _)| *table));
        // Its repeated questions to the nodes would hide what it waits for.
        let waited = Box::pin(self.wait_for_nodes(request, own_pin, lock_timeout)).instrument(traces::suspended());

        // Reading them early saves a round trip in clusters that prepare no transactions.
        let (are_outdated, mut entries) = futures::future::try_join(waited, read_entries()).await?;
        if are_outdated && !mutation::is(Mutant::PreparedReadEarly) {
            entries = read_entries().await?;
        }
        if mutation::is(Mutant::PreparedLosesTables) {
            return Ok(());
        }

        entries.retain(|entry| entry.blocks(&wanted));
        let _reports = Vec::from_iter(entries.iter().flat_map(|entry| self.report_prepared(entry)));
        Box::pin(prepared::wait_for_holders(&self.database, entries, lock_timeout)).await
    }

    /// [`CatalogManager::wait_for_users`] without the prepared transactions, which belong to no node. Returns whether
    /// one may have been prepared since the call.
    async fn wait_for_nodes(
        &self,
        mut request: SyncRequest,
        own_pin: Option<PinId>,
        lock_timeout: Option<Duration>,
    ) -> Result<bool, SqlError> {
        if mutation::is(Mutant::AlterWaitsForNobody) && !request.wanted.is_empty() {
            return self.refresh().await.map(|()| true);
        }
        if let Some(peers) = self.peers().filter(|peers| !peers.has_object_locks()) {
            peers.announce(true);
        }

        let begun = Instant::now();
        let mut blocked_since = None;
        let mut done = BTreeSet::new();
        let mut has_waited = false;

        // The leases say who must answer. The live nodes are asked while those are read, which saves a round trip.
        let peers = self.peers().filter(|peers| peers.has_object_locks());
        let mut sent = BTreeMap::new();
        if let Some(peers) = &peers {
            for node in peers.live_nodes() {
                sent.insert(node, peers.sync_node(node, request.clone(), ANSWER_TIMEOUT).shared());
            }
        }

        loop {
            let early_answers = join_all(Vec::from_iter(sent.values().cloned()));
            let (leases, now) = match select(Box::pin(self.leases()), early_answers).await {
                Either::Left((leases, _)) => leases?,
                Either::Right((_, leases)) => leases.await?,
            };
            let awaited = Vec::from_iter(leases.iter().filter(|(node, lease)| {
                !done.contains(&(**node, lease.incarnation)) && (**node == self.node || !self.has_run_out(lease, now))
            }));
            let asked = Vec::from_iter(
                awaited.iter().map(|(node, lease)| self.ask(**node, lease, &request, own_pin, sent.remove(*node))),
            );
            sent.clear();
            let answers = join_all(asked).await;
            let has_prepared = answers.iter().flatten().any(|answer| answer.has_prepared);
            let answers = Vec::from_iter(answers.into_iter().map(|answer| Some(answer?.is_blocked)));
            let finished = awaited.iter().zip(&answers).filter(|(_, is_blocked)| **is_blocked == Some(false));
            done.extend(finished.map(|((node, lease), _)| (**node, lease.incarnation)));

            // A commit from before a node's restart may still be on its way.
            let has_restarted = |lease: &Lease| now <= Timestamp::new(lease.incarnation, 0).plus(COMMIT_WINDOW);
            let is_settled = request.wanted.is_empty() || !leases.values().any(has_restarted);
            if is_settled && answers.iter().all(|is_blocked| *is_blocked == Some(false)) {
                // A node may have prepared one and then died during a wait.
                return Ok(has_prepared || has_waited);
            }
            has_waited = true;

            if answers.contains(&Some(true)) {
                let is_first = blocked_since.is_none();
                let waited = blocked_since.get_or_insert_with(Instant::now).elapsed();
                let left = lock_timeout.unwrap_or(Duration::MAX).saturating_sub(waited);
                if left.is_zero() {
                    return Err(SqlError::lock_timeout());
                }
                request.wait_ms = left.min(LONG_POLL).as_millis() as u64;
                if is_first {
                    continue;
                }
            }
            request.update = None;
            sleep((begun.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    /// Whether a node's transactions block the request; `None` unless it is known to have reached the version.
    async fn ask(
        &self,
        node: u64,
        lease: &Lease,
        request: &SyncRequest,
        own_pin: Option<PinId>,
        sent: Option<PendingAnswer<'_>>,
    ) -> Option<Synced> {
        if node == self.node {
            return self.sync(request, own_pin).await;
        }

        let is_blocked = lease.pins.iter().any(|used| used.blocks(request.version, &request.wanted));
        let by_lease = (lease.version >= request.version).then_some(Synced {
            incarnation: lease.incarnation,
            is_blocked,
            has_prepared: true,
        });
        let must_ask = by_lease.is_none() || is_blocked;
        let Some(peers) = self.peers().filter(|peers| peers.has_object_locks()) else { return by_lease };
        let is_current = |answer: &Synced| answer.incarnation == lease.incarnation;
        if !must_ask {
            let arrived = sent.and_then(FutureExt::now_or_never).flatten();
            return arrived.filter(|answer| is_current(answer) && !answer.is_blocked).or(by_lease);
        }

        let patience = ANSWER_TIMEOUT + Duration::from_millis(request.wait_ms);
        let answer = match sent {
            Some(sent) => sent.await,
            None => peers.sync_node(node, request.clone(), patience).await,
        };
        answer.filter(is_current).or(by_lease)
    }

    /// The nodes whose leases have not certainly run out.
    ///
    /// # Errors
    /// As any read.
    pub async fn leased_nodes(&self) -> Result<Vec<u64>, SqlError> {
        Ok(self.leaseholders().await?.into_iter().map(|(node, _)| node).collect())
    }

    /// The same, each with its incarnation.
    pub(super) async fn leaseholders(&self) -> Result<Vec<(u64, u64)>, SqlError> {
        let (leases, now) = self.leases().await?;
        let valid = leases.iter().filter(|(_, lease)| !self.has_run_out(lease, now));
        Ok(valid.map(|(node, lease)| (*node, lease.incarnation)).collect())
    }

    /// The leases by node, and when they were read.
    async fn leases(&self) -> Result<(BTreeMap<u64, Lease>, Timestamp), SqlError> {
        let transaction = self.database.begin(TxnOptions::default())?;
        let mut leases = BTreeMap::new();
        for (key, value) in store::read_span(&transaction, keys::lease_span()).await? {
            let node = key.last_chunk().ok_or_else(|| SqlError::internal("the key of a catalog lease is corrupt"))?;
            leases.insert(u64::from_be_bytes(*node), store::decode(&value)?);
        }
        Ok((leases, transaction.read_timestamp()))
    }

    fn has_run_out(&self, lease: &Lease, now: Timestamp) -> bool {
        now.wall_ns > lease.expiration_ns + self.lease_margin_ns()
    }
}

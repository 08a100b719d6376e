//! Keeps a node's catalog current, and its lease good.

mod cut_off;
mod last_owner;
mod lock_list;
mod lock_reports;
mod pins;
mod poll;
mod publish;
mod sequences;
mod statistics;

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures::future::{Either, select};
use parking_lot::Mutex;
use sql_context::activity::Activity;
use sql_error::{RetryScope, SqlError, code};
use tokio::sync::{Notify, watch};
use txn::{Expiration, LeasedReads, LockStrength, Timestamp, Transaction, TxnId, TxnOptions};

use super::lease::Lease;
use super::sequence_cache::SequenceCache;
use super::{Catalog, keys, store};
pub use cut_off::CutOff;
pub(crate) use lock_reports::{LockRequest, Requester};
use pins::Pins;
pub(crate) use pins::{ALWAYS_OLDER, PinRecord, Place};
pub use pins::{PinId, SnapshotReader};
pub use publish::CatalogPeers;
pub use statistics::AnalysisTurn;

/// The pause before an aborted renewal of the lease is repeated.
const RENEWAL_PAUSE: Duration = Duration::from_millis(20);

/// How many OIDs a node takes ahead, so that a definition seldom waits for a round of consensus to get one.
const SPARE_IDS: u32 = 64;

/// How a node keeps its catalog current.
#[derive(Clone, Copy, Debug)]
pub struct CatalogSettings {
    /// How long a node's lease on the catalog lasts.
    pub catalog_lease_ms: u64,
    /// How often a node of a small cluster looks for a newer catalog.
    pub catalog_poll_ms: u64,
    /// How long a statement waits for the range that holds the catalog.
    pub ddl_wait_ms: u64,
}

/// A node's catalog.
pub struct CatalogManager {
    /// The sequence values that the node has reserved under its lease.
    pub sequence_cache: SequenceCache,
    pub(crate) database: txn::Database,
    node: u64,
    incarnation: u64,
    settings: CatalogSettings,
    current: ArcSwap<Catalog>,
    /// Signals each change of `current`.
    changed: watch::Sender<()>,
    /// What running transactions use.
    pub(crate) pins: Mutex<Pins>,
    /// Notified when a use of an older version ends.
    use_ended: Notify,
    /// The number of the next table lock.
    next_lock: AtomicU64,
    /// See [`crate::peer_message::Synced::has_prepared`].
    has_prepared: AtomicBool,
    /// Held while a newer catalog is read, so that it is read once.
    loading: tokio::sync::Mutex<()>,
    /// Locked before `pins`.
    requests: Mutex<lock_reports::Requests>,
    /// The lease as last written; also makes renewals take turns.
    written: tokio::sync::Mutex<Lease>,
    /// Notified when the lease has been extended.
    renewed: Notify,
    /// What the last attempt to read the catalog or to renew the lease met, unless it went well.
    obstacle: Mutex<Option<String>>,
    /// Has it look for a newer catalog before its time.
    wake: Arc<Notify>,
    /// Somebody waits for the lease to tell of what that look finds.
    is_awaited: AtomicBool,
    /// The OIDs that this node has taken ahead.
    spare_ids: Mutex<Range<u32>>,
    last_poll: Mutex<statistics::LastPoll>,
    peers: OnceLock<Weak<dyn CatalogPeers>>,
}

impl CatalogManager {
    /// Reads the catalog, creating it in a new cluster, takes the lease, and keeps both current in the background.
    pub async fn start(
        database: txn::Database,
        node: u64,
        tasks: &clock::Tasks,
        settings: CatalogSettings,
    ) -> Result<Arc<CatalogManager>, SqlError> {
        let incarnation = database.now()?.wall_ns;
        let manager = Arc::new(CatalogManager {
            sequence_cache: SequenceCache::default(),
            database,
            node,
            incarnation,
            settings,
            current: ArcSwap::from_pointee(Catalog::default()),
            changed: watch::Sender::new(()),
            pins: Mutex::default(),
            requests: Mutex::default(),
            written: tokio::sync::Mutex::default(),
            renewed: Notify::new(),
            obstacle: Mutex::default(),
            wake: Arc::default(),
            is_awaited: AtomicBool::new(false),
            spare_ids: Mutex::default(),
            last_poll: Mutex::default(),
            peers: OnceLock::new(),
            use_ended: Notify::new(),
            next_lock: AtomicU64::new(1),
            has_prepared: AtomicBool::new(false),
            loading: tokio::sync::Mutex::default(),
        });
        manager.bootstrap().await?;
        manager.look(false).await?;
        let (weak, wake) = (Arc::downgrade(&manager), manager.wake.clone());
        let mut pause = manager.poll_interval();
        tasks.spawn("catalog lease", async move {
            loop {
                let is_due = tokio::time::timeout(pause, wake.notified()).await.is_err();
                let Some(manager) = weak.upgrade() else { return };
                // An announcement may have been lost.
                let is_awaited = manager.is_awaited.swap(false, Ordering::AcqRel) || is_due;
                if let Err(error) = manager.look(is_awaited).await {
                    tracing::debug!(%error, "the catalog could not be refreshed");
                }
                pause = manager.poll_interval();
            }
        });
        Ok(manager)
    }

    /// Looks for a newer catalog at once, in the background; and says so in the lease if that is awaited.
    pub fn wake(&self, is_awaited: bool) {
        self.is_awaited.fetch_or(is_awaited, Ordering::AcqRel);
        self.wake.notify_one();
    }

    /// The catalog in force.
    pub fn current(&self) -> Arc<Catalog> {
        self.current.load_full()
    }

    /// The version of the catalog in force.
    pub fn version(&self) -> u64 {
        self.current.load().version
    }

    /// This node and its incarnation.
    pub fn holder(&self) -> (u64, u64) {
        (self.node, self.incarnation)
    }

    /// Wakes the schema changes that may be waiting for uses that began at these versions.
    pub(crate) fn uses_ended(&self, pins: &Pins, versions: impl IntoIterator<Item = u64>) {
        if versions.into_iter().min().is_some_and(|oldest| oldest < self.version()) {
            self.use_ended.notify_waiters();
            if pins.are_in_lease {
                self.wake(false);
            }
        }
    }

    /// The lowest timestamp at which a running transaction may read.
    pub fn oldest_snapshot(&self) -> Option<Timestamp> {
        self.pins.lock().open.values().filter_map(|used| used.snapshot).min()
    }

    /// What each running transaction may still read.
    pub fn snapshot_readers(&self) -> Vec<SnapshotReader> {
        let reader = |record: &PinRecord| {
            let tables = record.has_all_tables.then(|| record.tables.iter().map(|((id, _), _)| *id).collect());
            Some(SnapshotReader { snapshot: record.snapshot?, tables })
        };
        self.pins.lock().open.values().filter_map(reader).collect()
    }

    /// The session of this node that runs a transaction.
    pub fn who_runs(&self, transaction: TxnId) -> Option<Arc<Activity>> {
        let pins = self.pins.lock();
        pins.open.values().map(|used| &used.by).find(|by| by.state.lock().transaction == Some(transaction)).cloned()
    }

    /// The catalog as a transaction of the past sees it, but for indexes that were dropped since, in which nothing may be left.
    ///
    /// # Errors
    /// What reading it meets; 55000 when there was none yet.
    pub async fn catalog_of(&self, past: &Transaction, known: Arc<Catalog>) -> Result<Arc<Catalog>, SqlError> {
        let version = store::read_counter(past, keys::version_key(), LockStrength::None).await?;
        if version == Some(known.version) {
            return Ok(known);
        }
        if version > Some(known.version) {
            // Privileges come from the node's catalog, which must not be the older of the two.
            self.refresh().await?;
        }
        let mut loaded = store::load(past, &known).await?.ok_or_else(|| {
            SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "the cluster did not exist at that time")
        })?;
        loaded.forget_dropped_indexes(&known);
        // It is no version that there ever was.
        loaded.version = 0;
        Ok(Arc::new(loaded))
    }

    /// Returns once the lease is good for a statement.
    ///
    /// # Errors
    /// 58000 when it could not be renewed in time.
    pub async fn ensure_lease(&self) -> Result<(), SqlError> {
        if self.is_lease_good()? {
            return Ok(());
        }
        let bound = Duration::from_millis(self.settings.ddl_wait_ms);
        match tokio::time::timeout(bound, select(Box::pin(self.until_cut_off()), Box::pin(self.renewal()))).await {
            Ok(Either::Left((cut_off, _))) => Err(cut_off.error()),
            Ok(Either::Right((renewed, _))) => renewed,
            Err(_) => {
                let obstacle = self.obstacle.lock().clone();
                let obstacle =
                    obstacle.unwrap_or_else(|| "The range that holds the catalog does not answer.".to_owned());
                Err(SqlError::new(code::SYSTEM_ERROR, "the node's lease on the catalog could not be renewed")
                    .detail(obstacle))
            }
        }
    }

    fn is_lease_good(&self) -> Result<bool, SqlError> {
        let margin_ns = self.settings.catalog_lease_ms * 1_000_000 / 5;
        Ok(self.database.now()?.wall_ns + margin_ns < self.pins.lock().expiration.get().wall_ns)
    }

    /// Renews the lease, or returns as soon as another task has. Attempts take turns, and each takes a round trip, so
    /// hundreds of statements must not wait for their own.
    async fn renewal(&self) -> Result<(), SqlError> {
        let by_another = clock::wait_for(&self.renewed, || self.is_lease_good().ok()?.then_some(Ok(())));
        select(Box::pin(by_another), Box::pin(self.own_renewal())).await.factor_first().0
    }

    /// Repeats a renewal that is aborted. Its 40001 says nothing about the transaction of the statement that waits.
    async fn own_renewal(&self) -> Result<(), SqlError> {
        loop {
            match self.look(false).await {
                Err(error) if error.code == code::SERIALIZATION_FAILURE => tokio::time::sleep(RENEWAL_PAUSE).await,
                result => return result,
            }
        }
    }

    /// A new OID.
    pub async fn allocate_id(&self) -> Result<u32, SqlError> {
        self.allocate_ids(1).await
    }

    /// The first of so many new OIDs in a row; at least one. Those of different nodes are in no order.
    pub async fn allocate_ids(&self, count: u32) -> Result<u32, SqlError> {
        loop {
            if let Some(first) = self.take_spare_ids(count) {
                return Ok(first);
            }
            let first = store::allocate_ids(&self.database, count + SPARE_IDS).await?;
            let mut spare = self.spare_ids.lock();
            *spare = (if spare.end == first { spare.start } else { first })..first.saturating_add(count + SPARE_IDS);
        }
    }

    fn take_spare_ids(&self, count: u32) -> Option<u32> {
        let mut spare = self.spare_ids.lock();
        let next = spare.start.checked_add(count).filter(|next| *next <= spare.end)?;
        Some(std::mem::replace(&mut spare.start, next))
    }

    /// Looks for a newer catalog now.
    pub async fn refresh(&self) -> Result<(), SqlError> {
        self.reload().await.map(drop)
    }

    /// Runs a small transaction until it goes through.
    pub async fn retrying<T, W>(&self, mut work: impl FnMut(Arc<Transaction>) -> W) -> Result<T, SqlError>
    where
        W: Future<Output = Result<T, SqlError>>,
    {
        loop {
            let transaction = self.database.begin(TxnOptions::default())?;
            let attempt = match work(Arc::clone(&transaction)).await {
                Ok(value) => transaction.commit().await.map(|_| value).map_err(SqlError::from),
                Err(error) => Err(error),
            };
            let Err(error) = attempt else { return attempt };
            prepare_retry(&transaction, error).await?;
        }
    }

    async fn look(&self, is_awaited: bool) -> Result<(), SqlError> {
        let result = self.read_and_renew(is_awaited).await;
        *self.obstacle.lock() = result.as_ref().err().map(ToString::to_string);
        result
    }

    async fn read_and_renew(&self, is_awaited: bool) -> Result<(), SqlError> {
        let mut written = self.written.lock().await;
        let version = self.reload().await?;
        let (now, lease_ns) = (self.database.now()?, self.settings.catalog_lease_ms * 1_000_000);
        let pins = {
            let mut pins = self.pins.lock();
            let older = pins.older_than(version, None, |_| true);
            pins.are_in_lease = !older.is_empty();
            older
        };
        let wanted = Lease { incarnation: self.incarnation, version, expiration_ns: now.wall_ns + lease_ns, pins };
        let fresh = written.expiration_ns > now.plus(self.poll_delay()).wall_ns + lease_ns / 2;
        // A lease that lags only makes others wait, as one does that tells of a use which has ended.
        let may_lag = !is_awaited && written.pins.iter().all(|pin| wanted.pins.contains(pin));
        if fresh && (may_lag || (written.version == wanted.version && written.pins == wanted.pins)) {
            return Ok(());
        }
        let (transaction, key) = (self.database.begin(TxnOptions::default())?, keys::lease_key(self.node));
        transaction.put(key.clone(), store::encode(&wanted)?).await?;
        // A write that was given up for lost may land over a newer one. It then shortens the lease by no more than the others' margin.
        let expiration = Expiration::at(now.wall_ns + self.lease_margin_ns());
        transaction.rely_on(LeasedReads { keys: vec![key], read_at: now, expiration });
        let renewed_at = transaction.commit().await?.commit_timestamp;
        let former = self.pins.lock().expiration.clone();
        if renewed_at <= former.get() {
            former.extend(wanted.expiration_ns);
        } else {
            // Until just now nobody had to wait for this node: a table may have been locked since the catalog was read.
            self.reload().await?;
            self.pins.lock().expiration = Expiration::at(wanted.expiration_ns);
        }
        *written = wanted;
        self.renewed.notify_waiters();
        Ok(())
    }

    /// Puts the newest catalog in force. Returns its version.
    async fn reload(&self) -> Result<u64, SqlError> {
        let has_object_locks = self.has_object_locks();
        let mut transaction = self.database.begin(TxnOptions::default())?;
        let newest = store::read_counter(&transaction, keys::version_key(), LockStrength::None).await?.unwrap_or(0);
        let loading = if newest > self.version() { Some(self.loading.lock().await) } else { None };

        let known = self.current();
        if newest > known.version {
            // A large transaction of the previous release leaves intents among the descriptors long before it commits, and
            // may itself be waiting for this node. The priority pushes it. Reads of the version are too frequent for that.
            transaction = self.database.begin(TxnOptions { priority: u32::MAX, ..TxnOptions::default() })?;
            let loaded = store::load(&transaction, &known).await?;
            let loaded = loaded.ok_or_else(|| SqlError::internal("the catalog has disappeared"))?;
            self.install(Arc::new(loaded), transaction.read_timestamp());
        } else if newest == known.version {
            self.install(known, transaction.read_timestamp());
        }
        drop(loading);
        self.pins.lock().has_object_locks |= has_object_locks;

        transaction.commit().await?;
        Ok(self.version())
    }

    /// Makes a catalog current that was the newest at `read_at`, unless the node has a newer one.
    fn install(&self, catalog: Arc<Catalog>, read_at: Timestamp) {
        let version = catalog.version;
        let mut pins = self.pins.lock();
        if version == self.version() {
            pins.read_at = pins.read_at.max(read_at);
        } else if version > self.version() {
            pins.read_at = read_at;
            pins.first_read_at = read_at;
            let _previous = self.current.swap(catalog);
            drop(pins);
            self.changed.send_replace(());
        }
    }

    /// How long others wait beyond the end of a lease.
    fn lease_margin_ns(&self) -> u64 {
        self.settings.catalog_lease_ms * 1_000_000 / 2
    }

    async fn bootstrap(&self) -> Result<(), SqlError> {
        loop {
            let transaction = self.database.begin(TxnOptions::default())?;
            let attempt = async {
                if store::read_counter(&transaction, keys::version_key(), LockStrength::None).await?.is_none() {
                    store::bootstrap(&transaction).await?;
                }
                transaction.commit().await?;
                Ok::<(), SqlError>(())
            };
            match attempt.await {
                Ok(()) => return Ok(()),
                Err(error) if error.retry != RetryScope::None => transaction.rollback().await,
                Err(error) => return Err(error),
            }
        }
    }
}

/// Rolls back a failed transaction. Returns the error unless another attempt may succeed.
async fn prepare_retry(transaction: &Transaction, error: SqlError) -> Result<(), SqlError> {
    transaction.rollback().await;
    if error.retry == RetryScope::None {
        return Err(error);
    }
    tokio::time::sleep(Duration::from_millis(2)).await;
    Ok(())
}

impl std::fmt::Debug for CatalogManager {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CatalogManager").field("version", &self.version()).finish_non_exhaustive()
    }
}

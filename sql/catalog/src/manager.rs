//! Keeps a node's catalog current, and its lease good.

mod explicit_locks;
mod last_owner;
mod lock_reports;
mod locks;
mod sequences;
mod statistics;

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use sql_context::activity::Activity;
use sql_error::{RetryScope, SqlError, code};
use tokio::sync::{Notify, watch};
use txn::{Expiration, LeasedReads, LockStrength, Timestamp, Transaction, TxnId, TxnOptions};

use super::lease::{Lease, OlderPin};
use super::sequence_cache::SequenceCache;
use super::{Catalog, LockMode, TableUse, keys, store};
pub use lock_reports::LockRequest;

/// How many OIDs a node takes ahead, so that a definition seldom waits for a round of consensus to get one.
const SPARE_IDS: u32 = 64;

/// How a node keeps its catalog current.
#[derive(Clone, Copy, Debug)]
pub struct CatalogSettings {
    /// How long a node's lease on the catalog lasts.
    pub catalog_lease_ms: u64,
    /// How often a node looks for a newer catalog.
    pub catalog_poll_ms: u64,
    /// How long a statement waits for a table that is being altered, and ALTER for the statements that use it.
    pub ddl_wait_ms: u64,
}

/// A node's catalog.
pub struct CatalogManager {
    /// The sequence values that the node has reserved under its lease.
    pub sequence_cache: SequenceCache,
    database: txn::Database,
    node: u64,
    incarnation: u64,
    settings: CatalogSettings,
    current: ArcSwap<Catalog>,
    /// Tells the version of `current`.
    changed: watch::Sender<u64>,
    /// What running transactions use.
    pins: Mutex<Pins>,
    /// Locked before `pins`.
    requests: Mutex<lock_reports::Requests>,
    /// The lease as last written; also makes reloads and renewals take turns.
    written: tokio::sync::Mutex<Lease>,
    /// What the last attempt to read the catalog or to renew the lease met, unless it went well.
    obstacle: Mutex<Option<String>>,
    /// Has it look for a newer catalog before its time.
    wake: Arc<Notify>,
    /// Somebody waits for the lease to tell of what that look finds.
    is_awaited: AtomicBool,
    /// The OIDs that this node has taken ahead.
    spare_ids: Mutex<Range<u32>>,
    /// Wakes the other nodes.
    announcer: OnceLock<Announcer>,
}

/// Tells the other nodes that there is a newer catalog, and whether their leases are awaited; without waiting for them. Nothing relies on
/// that they hear it.
pub type Announcer = Box<dyn Fn(bool) + Send + Sync>;

#[derive(Default)]
struct Pins {
    next: u64,
    open: BTreeMap<u64, Use>,
    /// When the catalog in force was last seen to be the newest.
    read_at: Timestamp,
    /// When it was first seen to be. Versions only rise, so it was the newest at all times in between.
    first_read_at: Timestamp,
    /// The end of the lease in force. One that was renewed too late is another lease: those who began under the former keep that.
    expiration: Expiration,
}

/// What a running transaction uses.
struct Use {
    version: u64,
    /// From when on it reads, once it has begun.
    snapshot: Option<Timestamp>,
    tables: Vec<TableUse>,
    by: Arc<Activity>,
}

/// Says which tables a running transaction uses, as of which version; until dropped.
pub struct Pin {
    manager: Arc<CatalogManager>,
    id: u64,
    /// The tables noted already, so that the shared list is not locked again for them.
    noted: Vec<TableUse>,
    read_at: Timestamp,
    first_read_at: Timestamp,
    expiration: Expiration,
}

impl Pin {
    /// The times at which its catalog is known to have been the newest.
    pub fn known_current(&self) -> RangeInclusive<Timestamp> {
        self.first_read_at..=self.read_at
    }

    /// Whether the lease that it was taken under reaches a snapshot.
    pub fn covers(&self, snapshot: Timestamp) -> bool {
        snapshot <= self.expiration.get()
    }

    /// Whether the transaction has used a table.
    pub fn has_used(&self, table: u32) -> bool {
        self.noted.contains(&(table, LockMode::AccessShare))
    }

    /// All that is noted, in that order.
    pub fn noted(&self) -> &[TableUse] {
        &self.noted
    }

    /// Whether it has used none.
    pub fn is_unused(&self) -> bool {
        self.noted.is_empty()
    }

    /// The descriptors of the tables in use, but for those that the transaction has read itself; the explicit locks; and how long they hold.
    pub fn leased_reads(&self, is_read: impl Fn(u32) -> bool) -> LeasedReads {
        let unread = self.noted.iter().filter(|(id, mode)| *mode == LockMode::AccessShare && !is_read(*id));
        let mut keys = Vec::with_capacity(self.noted.len() + 1);
        keys.extend(unread.map(|(id, _)| keys::descriptor_key(*id)));
        keys.extend((!keys.is_empty()).then(keys::explicit_locks_key));
        LeasedReads { keys, read_at: self.read_at, expiration: self.expiration.clone() }
    }

    /// Notes that the transaction reads at this timestamp, or later.
    pub fn reads_from(&self, snapshot: Timestamp) {
        if let Some(used) = self.manager.pins.lock().open.get_mut(&self.id) {
            used.snapshot = Some(snapshot);
        }
    }

    /// Notes that the transaction uses a table in a weak mode, unless it does already.
    pub fn note(&mut self, table: TableUse) {
        if self.noted.contains(&table) {
            return;
        }
        self.noted.push(table);
        if let Some(used) = self.manager.pins.lock().open.get_mut(&self.id) {
            used.tables.push(table);
        }
    }

    /// Takes back all notes but the first so many: the transaction has not come to use those tables.
    pub fn truncate(&mut self, count: usize) {
        self.noted.truncate(count);
        if let Some(used) = self.manager.pins.lock().open.get_mut(&self.id) {
            used.tables.truncate(count);
        }
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let used = self.manager.pins.lock().open.remove(&self.id);
        if used.is_some_and(|used| !used.tables.is_empty() && used.version < self.manager.version()) {
            // Its node's lease may say that it uses these tables, and somebody may wait for that to change.
            self.manager.wake(false);
        }
    }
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
            changed: watch::Sender::new(0),
            pins: Mutex::default(),
            requests: Mutex::default(),
            written: tokio::sync::Mutex::default(),
            obstacle: Mutex::default(),
            wake: Arc::default(),
            is_awaited: AtomicBool::new(false),
            spare_ids: Mutex::default(),
            announcer: OnceLock::new(),
        });
        manager.bootstrap().await?;
        manager.refresh().await?;
        let (weak, wake) = (Arc::downgrade(&manager), manager.wake.clone());
        let pause = Duration::from_millis(manager.settings.catalog_poll_ms);
        tasks.spawn("catalog lease", async move {
            loop {
                let is_due = tokio::time::timeout(pause, wake.notified()).await.is_err();
                let Some(manager) = weak.upgrade() else { return };
                // An announcement may have been lost.
                let is_awaited = manager.is_awaited.swap(false, Ordering::AcqRel) || is_due;
                if let Err(error) = manager.look(is_awaited).await {
                    tracing::debug!(%error, "the catalog could not be refreshed");
                }
            }
        });
        Ok(manager)
    }

    /// Says how the other nodes are told of changes. Only the first call counts.
    pub fn set_announcer(&self, announcer: Announcer) {
        let _ = self.announcer.set(announcer);
    }

    /// Tells the other nodes that the catalog has changed, and whether somebody waits for their leases to say that they know.
    pub fn announce(&self, is_awaited: bool) {
        self.announcer.get().iter().for_each(|announce| announce(is_awaited));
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

    /// The catalog in force, noted as used by a transaction that begins now.
    pub fn pin(self: &Arc<Self>, by: &Arc<Activity>) -> (Arc<Catalog>, Pin) {
        let mut pins = self.pins.lock();
        // Loaded under the lock: whoever installs a newer catalog and then looks at the pins sees this one.
        let catalog = self.current.load_full();
        let id = pins.next;
        pins.next += 1;
        pins.open.insert(id, Use { version: catalog.version, snapshot: None, tables: Vec::new(), by: by.clone() });
        let (read_at, first_read_at, expiration) = (pins.read_at, pins.first_read_at, pins.expiration.clone());
        (catalog, Pin { manager: self.clone(), id, noted: Vec::new(), read_at, first_read_at, expiration })
    }

    /// The lowest timestamp at which a running transaction may read.
    pub fn oldest_snapshot(&self) -> Option<Timestamp> {
        self.pins.lock().open.values().filter_map(|used| used.snapshot).min()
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
        let margin_ns = self.settings.catalog_lease_ms * 1_000_000 / 5;
        if self.database.now()?.wall_ns + margin_ns < self.pins.lock().expiration.get().wall_ns {
            return Ok(());
        }
        let bound = Duration::from_millis(self.settings.ddl_wait_ms);
        match tokio::time::timeout(bound, Box::pin(self.refresh())).await {
            Ok(renewed) => renewed,
            Err(_) => {
                let obstacle = self.obstacle.lock().clone();
                let obstacle =
                    obstacle.unwrap_or_else(|| "The range that holds the catalog does not answer.".to_owned());
                Err(SqlError::new(code::SYSTEM_ERROR, "the node's lease on the catalog could not be renewed")
                    .detail(obstacle))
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

    /// Looks for a newer catalog now, and renews the lease if it is time.
    pub async fn refresh(&self) -> Result<(), SqlError> {
        self.look(false).await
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
        let wanted = Lease {
            incarnation: self.incarnation,
            version,
            expiration_ns: now.wall_ns + lease_ns,
            pins: self.older_pins(version),
        };
        let fresh = written.expiration_ns > now.wall_ns + lease_ns / 2;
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
        Ok(())
    }

    /// Puts the newest catalog in force. Returns its version.
    async fn reload(&self) -> Result<u64, SqlError> {
        let mut transaction = self.database.begin(TxnOptions::default())?;
        let newest = store::read_counter(&transaction, keys::version_key(), LockStrength::None).await?.unwrap_or(0);
        let mut catalog = self.current();
        if newest != catalog.version {
            // A large transaction leaves intents among the descriptors long before it commits, and may itself be waiting for this node
            // to hear of a lock. It is moved out of the way. Not so by the look at the version, which comes too often for that.
            transaction = self.database.begin(TxnOptions { priority: u32::MAX, ..TxnOptions::default() })?;
            let loaded = store::load(&transaction, &catalog).await?;
            catalog = Arc::new(loaded.ok_or_else(|| SqlError::internal("the catalog has disappeared"))?);
        }
        let version = catalog.version;
        {
            let mut pins = self.pins.lock();
            pins.read_at = transaction.read_timestamp();
            if self.current.swap(catalog).version != version {
                pins.first_read_at = pins.read_at;
            }
        }
        self.changed.send_if_modified(|told| std::mem::replace(told, version) != version);
        transaction.commit().await?;
        Ok(version)
    }

    /// How long others wait beyond the end of a lease.
    fn lease_margin_ns(&self) -> u64 {
        self.settings.catalog_lease_ms * 1_000_000 / 2
    }

    /// Tables that running transactions use as of versions older than `version`.
    fn older_pins(&self, version: u64) -> Vec<OlderPin> {
        let mut oldest: BTreeMap<TableUse, u64> = BTreeMap::new();
        for used in self.pins.lock().open.values() {
            if used.version < version {
                for table in &used.tables {
                    let pinned = used.version;
                    oldest.entry(*table).and_modify(|at| *at = (*at).min(pinned)).or_insert(pinned);
                }
            }
        }
        oldest.into_iter().map(|((table, mode), pinned)| OlderPin(table, pinned, mode)).collect()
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

impl std::fmt::Debug for CatalogManager {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CatalogManager").field("version", &self.version()).finish_non_exhaustive()
    }
}

//! Locking a table against everybody else, for as long as it takes to change it.
//!
//! ```text
//!   lock: small transaction writes `lock` into the descriptor ─▶ version n
//!         tell: the other nodes, which would else find it at their next look
//!         wait: each other node's lease says ≥ n and pins nothing older of the table, or has run out; own sessions likewise
//!   work: the client's transaction
//!   done: its commit writes the descriptor without the lock; or, after a rollback, a small transaction removes it
//! ```
//!
//! `lock_timeout` counts the time in which somebody stands in the way: another lock, a transaction that uses the table. How long it
//! takes the other nodes to hear of the lock does not count: nobody could set it low enough for the one and high enough for the other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use sql_error::{RetryScope, SqlError, code};
use txn::{COMMIT_WINDOW, LockStrength, ScanRequest, Transaction, TxnOptions};

use super::super::lease::Lease;
use super::super::{Descriptor, LockMode, Table, TableLock, TableUse, keys, store};
use super::{CatalogManager, Pin};
use crate::mutation::{self, Mutant};

/// How long it rests between two looks at the leases of the others: a quarter of what it has waited so far, within these bounds.
const LOOK_AGAIN: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(20)];

fn pause_after(waited: Duration) -> Duration {
    (waited / 4).clamp(LOOK_AGAIN[0], LOOK_AGAIN[1])
}

/// What became of one attempt to write a lock.
pub(super) enum Attempt {
    /// It stands, as of this version.
    Locked(u64),
    /// Somebody alive holds one.
    Busy,
    /// There is no such table any more.
    Gone,
}

/// Who keeps a table from being changed.
enum Behind {
    /// A transaction that uses the table as it was.
    User,
    /// A node that has not heard of the lock yet, or has just restarted: a commit of its former life may be on its way.
    Node,
}

/// How long somebody waits for those in the way.
struct Patience {
    limit: Duration,
    waited: Duration,
    /// The error when it is over.
    over: SqlError,
}

impl Patience {
    /// Waits a moment, during which somebody is in the way.
    async fn wait(&mut self) -> Result<(), SqlError> {
        if self.waited >= self.limit {
            return Err(self.over.clone());
        }
        let step = pause_after(self.waited).min(self.limit - self.waited);
        tokio::time::sleep(step).await;
        self.waited += step;
        Ok(())
    }
}

impl CatalogManager {
    /// Takes a lock on a table. Returns once nobody else uses it; those in the way are waited for at most `lock_timeout`. After an
    /// error, or when it is stopped, the lock may stand: the caller unlocks.
    ///
    /// # Errors
    /// 55P03 when others keep it for too long; 42P01 when it was dropped meanwhile.
    pub async fn lock_table(
        &self,
        table: &Table,
        lock: &TableLock,
        own: &Pin,
        lock_timeout: Option<Duration>,
    ) -> Result<(), SqlError> {
        self.acquire(table, LockMode::AccessExclusive, own, lock_timeout, || self.try_lock(table.id, lock)).await
    }

    /// Makes attempts until a lock stands, and waits for those who use the table in a mode that conflicts with it.
    pub(super) async fn acquire<F: Future<Output = Result<Attempt, SqlError>>>(
        &self,
        table: &Table,
        mode: LockMode,
        own: &Pin,
        lock_timeout: Option<Duration>,
        mut attempt: impl FnMut() -> F,
    ) -> Result<(), SqlError> {
        let in_use = format!("relation \"{}\" is in use by other transactions", table.name);
        let mut patience = self.patience(lock_timeout, in_use, "Try again once they have ended.");
        let over = patience.over.clone();
        let bound = patience.limit + Duration::from_millis(self.settings.ddl_wait_ms);
        let waited = tokio::time::timeout(bound, async {
            let version = loop {
                match attempt().await? {
                    Attempt::Locked(version) => break version,
                    Attempt::Busy => patience.wait().await?,
                    Attempt::Gone => {
                        return Err(SqlError::new(
                            code::UNDEFINED_TABLE,
                            format!("relation \"{}\" does not exist", table.name),
                        ));
                    }
                }
            };
            self.announce(true);
            self.refresh().await?;
            let mut waited = Duration::ZERO;
            while let Some(behind) = self.who_is_behind(version, (table.id, mode), own).await? {
                match behind {
                    Behind::User => patience.wait().await?,
                    Behind::Node => rest(&mut waited).await,
                }
            }
            Ok(())
        });
        waited.await.unwrap_or(Err(over))
    }

    /// Returns once no transaction begins anywhere with a catalog older than the one in force here: each node has heard of that, or its
    /// lease has run out.
    ///
    /// # Errors
    /// What reading the leases meets; 58000 when that takes longer than a lease lasts.
    pub async fn wait_until_known(&self) -> Result<(), SqlError> {
        let (version, mut waited) = (self.version(), Duration::ZERO);
        let own_key = keys::lease_key(self.node);
        let known = async {
            loop {
                let (leases, now) = self.leases().await?;
                if leases
                    .iter()
                    .all(|(key, lease)| *key == own_key || lease.version >= version || self.has_run_out(lease, now))
                {
                    return Ok(());
                }
                rest(&mut waited).await;
            }
        };
        let bound = Duration::from_millis(2 * self.settings.catalog_lease_ms + self.settings.ddl_wait_ms);
        let silence = |_| Err(SqlError::new(code::SYSTEM_ERROR, "the range that holds the catalog does not answer"));
        tokio::time::timeout(bound, known).await.unwrap_or_else(silence)
    }

    /// Whether a lock on a table would wait for a node, which it does until that node's lease has certainly run out.
    ///
    /// # Errors
    /// What reading the leases meets.
    pub async fn has_lease(&self, node: u64) -> Result<bool, SqlError> {
        Ok(self.leased_nodes().await?.contains(&node))
    }

    /// The nodes whose leases have not certainly run out.
    ///
    /// # Errors
    /// What reading the leases meets.
    pub async fn leased_nodes(&self) -> Result<Vec<u64>, SqlError> {
        let (leases, now) = self.leases().await?;
        let valid = leases.iter().filter(|(_, lease)| !self.has_run_out(lease, now));
        Ok(valid.filter_map(|(key, _)| key.last_chunk().copied().map(u64::from_be_bytes)).collect())
    }

    /// The leases of all nodes with their keys, and when they were read.
    async fn leases(&self) -> Result<(Vec<(Bytes, Lease)>, Timestamp), SqlError> {
        let (transaction, (start, end)) = (self.database.begin(TxnOptions::default())?, keys::lease_span());
        let page = transaction.scan(&ScanRequest::over(start, end)).await?;
        let now = transaction.read_timestamp();
        transaction.rollback().await;
        let leases = page.rows.into_iter().map(|row| Ok((row.key, store::decode(&row.value)?)));
        Ok((leases.collect::<Result<_, SqlError>>()?, now))
    }

    fn patience(&self, lock_timeout: Option<Duration>, who: String, hint: &str) -> Patience {
        let over = match lock_timeout {
            Some(_) => SqlError::lock_timeout().detail(capitalized(&who)),
            None => SqlError::new(code::LOCK_NOT_AVAILABLE, who),
        };
        let limit = lock_timeout.unwrap_or(Duration::from_millis(self.settings.ddl_wait_ms));
        Patience { limit, waited: Duration::ZERO, over: over.hint(hint) }
    }

    /// Removes locks where they still stand.
    pub async fn unlock_tables<'a>(&'a self, locks: &'a [(u32, TableLock)]) -> Result<(), SqlError> {
        self.retrying(|transaction| async move {
            let mut changed = BTreeSet::new();
            for (id, lock) in locks {
                if let Some(Descriptor::Table(mut table)) = store::get(&transaction, *id).await?
                    && table.lock.as_ref() == Some(lock)
                {
                    table.lock = None;
                    table.version += 1;
                    store::put(&transaction, &Descriptor::Table(table)).await?;
                    changed.insert(*id);
                }
            }
            if !changed.is_empty() {
                store::bump_version(&transaction, &changed).await?;
            }
            Ok(())
        })
        .await?;
        self.announce(false);
        self.refresh().await
    }

    /// Returns once the table is no longer locked; gives up after `lock_timeout`.
    ///
    /// # Errors
    /// 55P03.
    pub async fn wait_unlocked(&self, table: &Table, lock_timeout: Option<Duration>) -> Result<(), SqlError> {
        let altered = format!("relation \"{}\" is being altered by another transaction", table.name);
        let stands = || self.current().table(table.id).is_some_and(|table| table.lock.is_some());
        self.wait_while(stands, altered, lock_timeout, || self.break_dead_lock(table.id)).await
    }

    /// Waits while a lock stands by the catalog in force, and has it broken now and then if its holder is dead.
    pub(super) async fn wait_while<F: Future<Output = Result<(), SqlError>>>(
        &self,
        stands: impl Fn() -> bool,
        obstacle: String,
        lock_timeout: Option<Duration>,
        break_if_dead: impl Fn() -> F,
    ) -> Result<(), SqlError> {
        let patience = self.patience(lock_timeout, obstacle, "Try again once it has ended.");
        let waited = tokio::time::timeout(patience.limit, async {
            let (mut changes, step) =
                (self.changed.subscribe(), Duration::from_millis(self.settings.catalog_poll_ms * 2));
            while tokio::time::timeout(step, changes.wait_for(|_| !stands())).await.is_err() {
                break_if_dead().await?;
            }
            Ok(())
        });
        waited.await.unwrap_or(Err(patience.over))
    }

    /// Whether somebody who is alive has the table locked, by the newest catalog.
    pub async fn is_locked(&self, table_id: u32) -> Result<bool, SqlError> {
        self.break_dead_lock(table_id).await?;
        Ok(self.current().table(table_id).is_some_and(|table| table.lock.is_some()))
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
            match attempt {
                Err(error) if error.retry != RetryScope::None => {
                    transaction.rollback().await;
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
                Err(error) => {
                    transaction.rollback().await;
                    return Err(error);
                }
                done => return done,
            }
        }
    }

    async fn try_lock<'a>(&'a self, table_id: u32, own: &'a TableLock) -> Result<Attempt, SqlError> {
        self.retrying(|transaction| async move {
            let Some(Descriptor::Table(mut table)) = store::get(&transaction, table_id).await? else {
                return Ok(Attempt::Gone);
            };
            if let Some(lock) = &table.lock
                && lock != own
                && self.is_alive(&transaction, lock).await?
            {
                return Ok(Attempt::Busy);
            }
            table.lock = Some(own.clone());
            table.version += 1;
            store::put(&transaction, &Descriptor::Table(table)).await?;
            Ok(Attempt::Locked(store::bump_version(&transaction, &[table_id].into()).await?))
        })
        .await
    }

    async fn break_dead_lock(&self, table_id: u32) -> Result<(), SqlError> {
        self.retrying(|transaction| async move {
            if let Some(Descriptor::Table(mut table)) = store::get(&transaction, table_id).await?
                && let Some(lock) = table.lock.take()
                && !self.is_alive(&transaction, &lock).await?
            {
                table.version += 1;
                store::put(&transaction, &Descriptor::Table(table)).await?;
                store::bump_version(&transaction, &[table_id].into()).await?;
            }
            Ok(())
        })
        .await?;
        self.refresh().await
    }

    /// Whether the holder of a lock may still be at work.
    pub(super) async fn is_alive(&self, transaction: &Transaction, lock: &TableLock) -> Result<bool, SqlError> {
        let Some(value) = transaction.get(keys::lease_key(lock.node), LockStrength::None).await? else {
            return Ok(false);
        };
        let lease: Lease = store::decode(&value)?;
        Ok(lease.incarnation == lock.incarnation && !self.has_run_out(&lease, transaction.read_timestamp()))
    }

    /// Whether a lease has certainly run out.
    fn has_run_out(&self, lease: &Lease, now: Timestamp) -> bool {
        now.wall_ns > lease.expiration_ns + self.lease_margin_ns()
    }

    /// Who may be in the way of a lock that stands since `version`.
    async fn who_is_behind(
        &self,
        version: u64,
        (table_id, mode): TableUse,
        own: &Pin,
    ) -> Result<Option<Behind>, SqlError> {
        if mutation::is(Mutant::AlterWaitsForNobody) {
            return Ok(None);
        }
        let is_in_the_way = |(table, held): &TableUse| *table == table_id && held.conflicts_with(mode);
        let in_use_here = self
            .pins
            .lock()
            .open
            .iter()
            .any(|(id, used)| *id != own.id && used.version < version && used.tables.iter().any(is_in_the_way));
        if in_use_here {
            tracing::debug!(node = self.node, version, table_id, "a transaction of this node uses an older catalog");
            return Ok(Some(Behind::User));
        }
        let ((leases, now), own_key) = (self.leases().await?, keys::lease_key(self.node));
        for (key, lease) in leases {
            if now <= Timestamp::new(lease.incarnation, 0).plus(COMMIT_WINDOW) {
                return Ok(Some(Behind::Node));
            }
            if key != own_key && !self.has_run_out(&lease, now) && !lease.has_reached(version, (table_id, mode)) {
                tracing::debug!(node = self.node, version, table_id, ?lease, "another node uses an older catalog");
                return Ok(Some(if lease.version >= version { Behind::User } else { Behind::Node }));
            }
        }
        Ok(None)
    }
}

/// Rests between two looks, and adds that to how long was waited.
async fn rest(waited: &mut Duration) {
    let pause = pause_after(*waited);
    tokio::time::sleep(pause).await;
    *waited += pause;
}

/// A message as a sentence of its own.
fn capitalized(message: &str) -> String {
    let mut letters = message.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).chain(['.']).collect()
}

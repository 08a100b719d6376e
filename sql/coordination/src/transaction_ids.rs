//! PostgreSQL's transaction IDs, with their statuses and snapshots.
//!
//! A transaction draws an ID from an ordered counter when it is first asked for one, so other transactions pay nothing.
//! It then writes its [outcome](txn::Outcome) under that ID, together with its rows. A snapshot is a read of those keys:
//!
//! ```text
//!   ID        4          5        6         7          8
//!   outcome   committed  (none)   aborted   committed  (none)     ─▶ xmin 5, xmax 8, running 5
//! ```
//!
//! Invariant (`finished_is_visible`): if a snapshot counts an ID as finished, its statement sees that transaction's
//! writes, or there will never be any. The outcome has the timestamp of those writes, and the snapshot is read at or
//! below the statement's.
//!
//! An ID that no node [claims] is declared abandoned, so that `xmin` advances. Safety does not depend on the claims: a
//! transaction that is wrongly abandoned fails to commit.

mod claims;
mod progress;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kv_types::version::Feature;
use parking_lot::Mutex;
use sql_catalog::{prepared, transaction_checkpoint_key, transaction_number_key, transaction_outcome_key};
use sql_error::{RetryScope, SqlError, code};
use sql_peers::Peers;
use sql_types::special::snapshot::Snapshot;
use txn::{Database, LockStrength, Outcome, Timestamp, Transaction, TxnOptions};

use self::claims::{Claims, OwnClaims};
use self::progress::{Checkpoint, Progress, RECENT, RecentProgress, id_of, number_of};

/// Older nodes write no outcomes.
const OUTCOMES: Feature = Feature::v6("a snapshot or status of transaction IDs");

/// A lease change can skip this many IDs, which must then be abandoned.
const RESERVE_MAX: u32 = 256;

/// The node that draws a multiple of this writes a checkpoint.
const CHECKPOINT_INTERVAL: u64 = 4_096;

/// How often a node's snapshots look for abandoned IDs, and how long that may take.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);

/// The result of `pg_xact_status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionStatus {
    /// It may still commit.
    InProgress,
    /// It has committed.
    Committed,
    /// It never will.
    Aborted,
}

/// The transaction IDs, as all sessions of a node use them.
pub struct TransactionIds {
    database: Database,
    peers: Arc<Peers>,
    claims: Arc<OwnClaims>,
    recent: RecentProgress,
    /// See [`Checkpoint::first`].
    first: tokio::sync::OnceCell<u64>,
    /// When a snapshot may next start a search for abandoned IDs.
    next_search: Mutex<Timestamp>,
}

impl TransactionIds {
    /// Answers other nodes' questions about its IDs from now on.
    pub fn start(database: Database, peers: Arc<Peers>) -> Arc<Self> {
        let claims = OwnClaims::serve(&peers);
        let (recent, first, next_search) = Default::default();
        Arc::new(TransactionIds { database, peers, claims, recent, first, next_search })
    }

    /// Draws an ID for a transaction. `keep` says whether the transaction takes it, or has got another meanwhile.
    ///
    /// # Errors
    /// As a write to the system ranges.
    pub async fn assign(
        self: &Arc<Self>,
        transaction: &Arc<Transaction>,
        keep: impl FnOnce(u64) -> bool,
    ) -> Result<(), SqlError> {
        let is_gate_open = self.peers.network.require(OUTCOMES).is_ok();
        if is_gate_open {
            self.first_number().await?;
        }

        let _drawing = self.claims.begin_draw();
        let number = self.database.draw(transaction_number_key(), 1, RESERVE_MAX).await?.cast_unsigned();
        if keep(id_of(number)) {
            // Asked after the draw: a node whose gate has opened first expects an outcome for every later number.
            let owner = match is_gate_open || self.peers.network.is_fenced(OUTCOMES) {
                true => transaction.set_outcome_key(transaction_outcome_key(number)),
                false => Arc::downgrade(transaction),
            };
            self.claims.add(number, owner);
        }

        if is_gate_open && number.is_multiple_of(CHECKPOINT_INTERVAL) {
            let ids = self.clone();
            self.database.tasks().spawn("checkpoint transaction IDs", async move {
                if let Ok(Err(error)) = tokio::time::timeout(SEARCH_TIMEOUT, ids.write_checkpoint()).await {
                    tracing::debug!(%error, "failed to write a checkpoint of transaction IDs");
                }
            });
        }
        Ok(())
    }

    /// The ID that the next transaction will get.
    ///
    /// # Errors
    /// As a read of the system ranges.
    pub async fn next_id(&self) -> Result<u64, SqlError> {
        Ok(id_of(self.last_number().await? + 1))
    }

    /// The IDs that had finished at a timestamp. As in PostgreSQL, the caller's own ID bounds `xmin` but is not listed.
    ///
    /// # Errors
    /// 0A000 before cluster version 6; as a read of the system ranges.
    pub async fn snapshot(self: &Arc<Self>, at: Timestamp, own: Option<u64>) -> Result<Snapshot, SqlError> {
        self.peers.network.require(OUTCOMES)?;
        let progress = self.progress_at(at).await?;
        self.start_search(&progress.running)?;

        let running = progress.running.iter().copied().map(id_of).filter(|id| Some(*id) != own).collect();
        Ok(Snapshot { xmin: id_of(progress.oldest()), xmax: id_of(progress.end), running })
    }

    /// The current status of an ID; `None` if it is too old to be known.
    ///
    /// # Errors
    /// 22023 for an ID that has not been assigned; as [`TransactionIds::snapshot`].
    pub async fn status(&self, id: u64) -> Result<Option<TransactionStatus>, SqlError> {
        self.peers.network.require(OUTCOMES)?;
        self.first_number().await?;
        if id >= self.next_id().await? {
            let message = format!("transaction ID {id} is in the future");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
        let Some(number) = number_of(id) else {
            // PostgreSQL's invalid, bootstrap and frozen IDs.
            return Ok((id as u32 != 0).then_some(TransactionStatus::Committed));
        };

        let status = self.stored_status(number).await?;
        if status != Some(TransactionStatus::InProgress) {
            return Ok(status);
        }
        self.abandon_unclaimed(vec![number]).await?;
        self.stored_status(number).await
    }

    async fn stored_status(&self, number: u64) -> Result<Option<TransactionStatus>, SqlError> {
        let keys = vec![transaction_checkpoint_key(), transaction_outcome_key(number)];
        let values = self.peers.manager.retrying(|reader| {
            let keys = keys.clone();
            reader.set_non_blocking(true);
            async move { Ok(reader.get_many(keys, LockStrength::None).await?) }
        });
        let values = values.await?;

        if Checkpoint::decode(values[0].as_ref())?.is_none_or(|checkpoint| number < checkpoint.horizon) {
            return Ok(None);
        }
        Ok(Some(match values[1].as_deref().map(Outcome::decode) {
            None => TransactionStatus::InProgress,
            Some(Some(Outcome::Committed)) => TransactionStatus::Committed,
            Some(Some(Outcome::Aborted | Outcome::Abandoned)) => TransactionStatus::Aborted,
            Some(None) => return Err(SqlError::internal("the outcome of a transaction is corrupt")),
        }))
    }

    async fn last_number(&self) -> Result<u64, SqlError> {
        Ok(self.database.draw(transaction_number_key(), 0, RESERVE_MAX).await?.cast_unsigned())
    }

    async fn progress_at(&self, at: Timestamp) -> Result<Arc<Progress>, SqlError> {
        let first = self.first_number().await?;
        let reader = self.database.begin(TxnOptions { as_of: Some(at), ..TxnOptions::default() })?;
        let earlier = match self.recent.before(at) {
            Some(progress) => progress,
            None => match Checkpoint::read(&reader, LockStrength::None).await? {
                Some(checkpoint) => Arc::new(checkpoint.progress),
                None if first == 1 => Arc::new(Progress { end: 1, running: Vec::new() }),
                None => {
                    let message = "restart transaction: its snapshot is older than the record of transaction IDs";
                    return Err(SqlError::new(code::SERIALIZATION_FAILURE, message).retrying(RetryScope::Transaction));
                }
            },
        };
        let progress = Arc::new(earlier.advance(&reader).await?);

        // Commit wait. A later statement on another node must also see the transactions that count as finished.
        reader.commit().await?;
        self.recent.insert(at, progress.clone());
        Ok(progress)
    }

    /// Writes the first checkpoint, unless there is one.
    async fn first_number(&self) -> Result<u64, SqlError> {
        self.first.get_or_try_init(|| Box::pin(self.initialize())).await.copied()
    }

    async fn initialize(&self) -> Result<u64, SqlError> {
        let manager = &self.peers.manager;
        loop {
            let read = manager.retrying(|reader| async move { Checkpoint::read(&reader, LockStrength::None).await });
            if let Some(checkpoint) = read.await? {
                return Ok(checkpoint.first);
            }

            let Some(progress) = self.progress_without_outcomes().await? else {
                tokio::time::sleep(SEARCH_INTERVAL).await;
                continue;
            };
            let checkpoint = &Checkpoint { first: progress.end, horizon: progress.end, progress };
            let write = manager.retrying(|writer| async move {
                match Checkpoint::read(&writer, LockStrength::None).await? {
                    Some(other) => Ok(other.first),
                    None => checkpoint.write(&writer).await.map(|()| checkpoint.first),
                }
            });
            return write.await;
        }
    }

    /// The state of the IDs that were drawn before cluster version 6; `None` while some node cannot tell.
    async fn progress_without_outcomes(&self) -> Result<Option<Progress>, SqlError> {
        let end = self.last_number().await? + 1;
        if end == 1 {
            return Ok(Some(Progress { end, running: Vec::new() }));
        }

        let claims = Claims::of_cluster(&self.peers).await?;
        let Some(Claims { mut running, drawing_above: None }) = claims else { return Ok(None) };
        running.extend(self.prepared_numbers(end).await?);
        Ok(Some(Progress { end, running: running.into_iter().filter(|number| *number < end).collect() }))
    }

    /// The numbers of the prepared transactions. Their entries have only 32 bits, so `near` supplies the epoch.
    async fn prepared_numbers(&self, near: u64) -> Result<Vec<u64>, SqlError> {
        let near = id_of(near);
        let widen = |xid: u32| near.wrapping_add_signed(xid.wrapping_sub(near as u32).cast_signed().into());
        let entries = prepared::all_entries(&self.database).await?;
        Ok(entries.iter().filter_map(|entry| number_of(widen(entry.xid))).collect())
    }

    /// Starts to look for abandoned IDs among those that keep `xmin` from advancing, unless this node has just done so.
    fn start_search(self: &Arc<Self>, running: &[u64]) -> Result<(), SqlError> {
        let now = self.database.now()?;
        let mut next_search = self.next_search.lock();
        if running.is_empty() || now < *next_search {
            return Ok(());
        }
        *next_search = now.plus(SEARCH_TIMEOUT);

        let (ids, running) = (self.clone(), running.to_vec());
        self.database.tasks().spawn("abandon transaction IDs", async move {
            if let Ok(Err(error)) = tokio::time::timeout(SEARCH_TIMEOUT, ids.abandon_unclaimed(running)).await {
                tracing::debug!(%error, "failed to look for abandoned transaction IDs");
            }
            *ids.next_search.lock() = now.plus(SEARCH_INTERVAL);
        });
        Ok(())
    }

    /// Gives an outcome to each of these numbers that has none, and whose transaction is neither running nor prepared.
    async fn abandon_unclaimed(&self, mut numbers: Vec<u64>) -> Result<(), SqlError> {
        let Some(claims) = Claims::of_cluster(&self.peers).await? else { return Ok(()) };
        numbers.retain(|number| !claims.may_include(*number));
        let Some(&near) = numbers.first() else { return Ok(()) };

        // In this order, because a transaction writes its entry before its node stops claiming it.
        let prepared = self.prepared_numbers(near).await?;
        numbers.retain(|number| !prepared.contains(number));

        let keys: &Vec<Bytes> = &numbers.into_iter().map(transaction_outcome_key).collect();
        let write = self.peers.manager.retrying(|writer| async move {
            let outcomes = writer.get_many(keys.clone(), LockStrength::None).await?;
            for (key, outcome) in keys.iter().zip(outcomes) {
                if outcome.is_none() {
                    writer.put(key.clone(), Outcome::Abandoned.encode()).await?;
                }
            }
            Ok(())
        });
        write.await
    }

    /// Stores a recent snapshot for nodes that have none, and deletes old outcomes.
    async fn write_checkpoint(&self) -> Result<(), SqlError> {
        // A read in the past pushes no commit, and every cached snapshot that is still usable lies above it.
        let progress = &*self.progress_at(self.database.now()?.minus(RECENT)).await?;
        let write = self.peers.manager.retrying(|writer| async move { Checkpoint::advance(&writer, progress).await });
        write.await?;

        if progress.running.is_empty() { Ok(()) } else { self.abandon_unclaimed(progress.running.clone()).await }
    }
}

#[cfg(test)]
mod formats;

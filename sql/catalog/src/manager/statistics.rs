//! Statistics in the keyspace. Beside those of each table lies a small key that says when they were taken: nodes scan only these,
//! and only after the catalog or the key of the last analysis has changed.

use std::time::Duration;

use bytes::Bytes;
use sql_error::SqlError;
use txn::{LockStrength, TxnOptions};

use super::CatalogManager;
use crate::peer_message::SyncRequest;
use crate::{TableStatistics, keys, store};

/// The most polls between two scans. A node that has yet to learn of cluster version 6 publishes statistics without changing
/// [`keys::last_analysis_key`], and only a scan finds those.
const POLLS_PER_SCAN: u32 = 60;

/// How long a claim keeps other nodes from analyzing a table, if no statistics come of it.
const CLAIM_DURATION: Duration = Duration::from_secs(60);

/// The result of [`CatalogManager::report_changes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnalysisTurn {
    /// Too few rows have changed.
    NotDue,
    /// The caller is to analyze the table.
    Claimed,
    /// Another node is analyzing it, and may miss these changes. The caller is to report again later, even without new ones.
    Deferred,
}

/// The state that the last complete scan has seen.
#[derive(Debug, Default)]
pub(super) struct LastPoll {
    /// The catalog version, and the value of [`keys::last_analysis_key`].
    seen: Option<(u64, Bytes)>,
    skipped: u32,
}

impl LastPoll {
    fn may_skip(&mut self, now: Option<&(u64, Bytes)>) -> bool {
        self.skipped += 1;
        now.is_some() && self.seen.as_ref() == now && self.skipped < POLLS_PER_SCAN
    }
}

impl CatalogManager {
    /// Stores the statistics of a table. This node plans by them at once, the others once they have polled.
    ///
    /// # Errors
    /// As any write.
    pub async fn publish_statistics(&self, table: u32, mut statistics: TableStatistics) -> Result<(), SqlError> {
        // They are stored in the system ranges, and cached by every node.
        let catalog = self.current();
        if catalog.table(table).is_none_or(|table| catalog.is_confined(table)) {
            statistics.remove_values();
        }

        let (encoded, taken_ns) = (&store::encode(&statistics)?, statistics.taken_ns);
        let is_shared = self.peers().is_some_and(|peers| peers.has_shared_statistics());
        let written = self.retrying(|transaction| async move {
            if is_shared {
                let analysis = [&table.to_be_bytes()[..], &taken_ns.to_be_bytes()].concat();
                transaction.put(keys::last_analysis_key(), Bytes::from(analysis)).await?;
            }
            transaction.put(keys::statistics_key(table), encoded.clone()).await?;
            store::write_counter(&transaction, keys::analyzed_key(table), taken_ns).await
        });
        written.await.map(|()| self.current().statistics.install(table, statistics))
    }

    /// The number of nodes whose changes [`CatalogManager::report_changes`] adds up; 1 before cluster version 6.
    pub fn reporting_nodes(&self) -> u64 {
        self.peers()
            .filter(|peers| peers.has_shared_statistics())
            .map_or(1, |peers| peers.live_nodes().len() as u64 + 1)
    }

    /// Adds this node's changed rows to those that all nodes have reported. Once they reach `due_at`, the caller claims the
    /// table's analysis and the count starts anew, unless another node has claimed it and may still be at work.
    ///
    /// # Errors
    /// As any write.
    pub async fn report_changes(&self, table: u32, rows: u64, due_at: u64) -> Result<AnalysisTurn, SqlError> {
        // A claim is over once this node has the statistics that came of it.
        let now = self.database.now()?;
        let over_until_ns = self.current().statistics.taken_ns(table).max(now.minus(CLAIM_DURATION).wall_ns);

        let reported = self.retrying(|transaction| async move {
            let (key, claim_key) = (keys::changed_rows_key(table), keys::analysis_claim_key(table));
            let before = store::read_counter(&transaction, key.clone(), LockStrength::Exclusive).await?;
            let total = before.unwrap_or(0).saturating_add(rows);

            let turn = if total < due_at {
                AnalysisTurn::NotDue
            } else if store::read_counter(&transaction, claim_key.clone(), LockStrength::None).await?
                > Some(over_until_ns)
            {
                AnalysisTurn::Deferred
            } else {
                store::write_counter(&transaction, claim_key, now.wall_ns).await?;
                AnalysisTurn::Claimed
            };
            store::write_counter(&transaction, key, if turn == AnalysisTurn::Claimed { 0 } else { total }).await?;

            // The keys of a dropped table are found by this one.
            if before.is_none() && transaction.get(keys::analyzed_key(table), LockStrength::None).await?.is_none() {
                store::write_counter(&transaction, keys::analyzed_key(table), 0).await?;
            }
            Ok(turn)
        });
        reported.await
    }

    /// Asks the live nodes to poll now, and waits briefly for them.
    pub async fn announce_statistics(&self) {
        self.broadcast(SyncRequest { version: self.version(), has_statistics: true, ..SyncRequest::default() }).await;
    }

    /// Reads the statistics that are new to this node, and removes those of tables that were dropped.
    ///
    /// # Errors
    /// As any read or write.
    pub async fn poll_statistics(&self) -> Result<(), SqlError> {
        let version = self.version();
        let past = self.database.begin(TxnOptions { as_of: Some(self.database.now()?), ..TxnOptions::default() })?;
        let known = self.current().statistics.clone();
        known.retain(|table| self.current().table(table).is_some());

        let seen = past.get(keys::last_analysis_key(), LockStrength::None).await?.map(|analysis| (version, analysis));
        if self.last_poll.lock().may_skip(seen.as_ref()) {
            return Ok(());
        }

        for (key, taken_ns) in store::read_span(&past, keys::analyzed_span()).await? {
            let Some(table) = key.last_chunk().copied().map(u32::from_be_bytes) else { continue };
            if self.current().table(table).is_none() {
                // It may as well be so new that this node has not heard of it.
                if past.get(keys::descriptor_key(table), LockStrength::None).await?.is_none() {
                    self.remove_statistics(table).await?;
                }
            } else if known.taken_ns(table) < store::decode_counter(&taken_ns)?
                && let Some(encoded) = past.get(keys::statistics_key(table), LockStrength::None).await?
            {
                known.install(table, store::decode(&encoded)?);
            }
        }
        *self.last_poll.lock() = LastPoll { seen, skipped: 0 };
        Ok(())
    }

    async fn remove_statistics(&self, table: u32) -> Result<(), SqlError> {
        let removed = self.retrying(|transaction| async move {
            transaction.delete(keys::statistics_key(table)).await?;
            transaction.delete(keys::changed_rows_key(table)).await?;
            transaction.delete(keys::analysis_claim_key(table)).await?;
            Ok(transaction.delete(keys::analyzed_key(table)).await?)
        });
        removed.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_poll_scans_after_a_change_and_now_and_then() {
        let seen = (7, Bytes::from("a"));
        let mut poll = LastPoll { seen: Some(seen.clone()), skipped: 0 };
        assert!(!poll.may_skip(Some(&(8, "a".into()))));
        assert!(!poll.may_skip(Some(&(7, "b".into()))));
        assert!(!LastPoll::default().may_skip(None));

        let skipped = (0..1_000).take_while(|_| poll.may_skip(Some(&seen))).count();
        assert!((1..POLLS_PER_SCAN as usize).contains(&skipped), "{skipped}");
    }
}

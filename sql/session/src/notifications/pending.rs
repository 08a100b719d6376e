//! Entries that have committed and have no position in the queue yet.
//!
//! A notifier writes its entry under a key of its own, which starts with the time at which its commit began. Any node can
//! later move the entries to the queue in key order, many in one transaction.
//!
//! Invariant (`notifications_keep_order`):
//! if T1 is acknowledged, or seen by T2, before T2 begins to commit, then T1's key is lower, and every scan that finds T2's
//! entry finds T1's too unless it has been moved. Overlapping commits get some order, the same for all listeners.

use std::time::Duration;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_error::{RetryScope, SqlError};
use txn::{Database, ScanRequest, Timestamp, Transaction, TxnOptions};

use super::queue::{append_from, pending_key};
use crate::mutation::{self, Mutant};

/// Limits on the entries that one transaction moves.
const BATCH_ENTRIES: usize = 1_000;
const BATCH_BYTES: u64 = 256 << 10;

/// How long a scan waits for an unfinished commit. That commit may be waiting for a lock of the scan's caller.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Attempts to move one batch.
const ATTEMPTS: u32 = 10;

/// Writes a transaction's entry just before its commit.
pub(super) async fn put(transaction: &Transaction, now: Timestamp, entry: Bytes) -> Result<(), SqlError> {
    // The client's last statement must not be executed again for what this meets.
    transaction.statement();
    Ok(transaction.put(pending_key(now, &transaction.id().to_bytes()), entry).await?)
}

/// Moves a batch of the entries sent up to a time. Returns the new head, or `None` if there were none, and whether
/// more may be left. Later entries are not read, because that would push the commits that are about to write them.
pub(super) async fn move_batch(database: &Database, through: Timestamp) -> Result<(Option<u64>, bool), SqlError> {
    let mut attempts = 1;
    loop {
        match try_move_batch(database, through).await {
            Err(error) if error.retry != RetryScope::None && attempts < ATTEMPTS => attempts += 1,
            moved => return moved,
        }
    }
}

async fn try_move_batch(database: &Database, through: Timestamp) -> Result<(Option<u64>, bool), SqlError> {
    let options = TxnOptions { relaxed: true, lock_timeout: Some(LOCK_TIMEOUT), ..TxnOptions::default() };
    let transaction = database.begin(options)?;
    transaction.set_non_blocking(true);

    let span = ScanRequest::over(pending_key(Timestamp::MIN, &[]), pending_key(through.next(), &[]));
    let max_rows = Shortcut::NotificationBatches.batch_rows(BATCH_ENTRIES) as u64;
    let mut request = ScanRequest { max_rows, max_bytes: BATCH_BYTES, ..span };
    let mut page = transaction.scan(&request).await?;
    while let Some(rest) = page.resume.take_if(|_| page.rows.is_empty()) {
        request = request.resumed(rest);
        page = transaction.scan(&request).await?;
    }
    if page.rows.is_empty() {
        return Ok((None, false));
    }

    Shortcut::NotificationBatches.reached_if(page.rows.len() > 1);

    // For its commit wait: a client that hears of a transaction finds its rows on any node.
    transaction.commit().await?;
    let mut keys = Vec::from_iter(page.rows.into_iter().map(|row| row.key));
    if mutation::is(Mutant::NotificationsReordered) {
        keys.reverse();
    }
    Ok((Some(append_from(database, &keys).await?), page.resume.is_some()))
}

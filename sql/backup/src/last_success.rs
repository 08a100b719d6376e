//! The timestamp of the cluster's newest successful backup, for monitoring.

use bytes::Bytes;
use sql_error::SqlError;
use txn::{Database, LockStrength, Timestamp, Transaction, TxnOptions};

/// Holds nanoseconds since the Unix epoch, in decimal digits.
pub(crate) const KEY: &[u8] = b"\x03q\x7fl";

/// The timestamp of the newest successful backup, in nanoseconds since the Unix epoch.
///
/// # Errors
/// As any read.
pub async fn last_success_ns(transaction: &Transaction) -> Result<Option<u64>, SqlError> {
    let value = transaction.get(Bytes::from_static(KEY), LockStrength::None).await?;
    value.map(|value| serde_json::from_slice(&value).map_err(SqlError::internal)).transpose()
}

/// Records a backup whose manifest has been written.
pub(crate) async fn record(database: &Database, end: Timestamp) -> Result<(), SqlError> {
    let transaction = database.begin(TxnOptions::default())?;
    if last_success_ns(&transaction).await? < Some(end.wall_ns) {
        transaction.put(Bytes::from_static(KEY), end.wall_ns.to_string().into()).await?;
    }
    Ok(transaction.commit().await.map(drop)?)
}

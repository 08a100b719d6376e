//! The newest backup of each database that has passed a trial restore.
//!
//! ```text
//!   \x03 q \x7f v <database>    a proof, in JSON
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_error::SqlError;
use txn::{Database, LockStrength, Transaction, TxnOptions};

use crate::store;

const PREFIX: &[u8] = b"\x03q\x7fv";

/// A backup from which a whole database was restored, with the same rows as the original.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupProof {
    /// The database's OID.
    #[serde(rename = "database_id")]
    pub database_id: u32,
    /// The backup's timestamp, in nanoseconds since the Unix epoch.
    #[serde(rename = "backup_ns")]
    pub backup_ns: u64,
    /// The directory of its full backup, as SHOW BACKUPS lists it.
    #[serde(rename = "subdirectory")]
    pub subdirectory: String,
    /// The ID of the job that restored it.
    #[serde(rename = "job")]
    pub job: u64,
}

impl BackupProof {
    /// Stores the proof, unless a newer backup of its database has one.
    pub async fn record(&self, transaction: &Transaction) -> Result<(), SqlError> {
        let stored = transaction.get(key(self.database_id), LockStrength::Exclusive).await?;
        let stored = stored.map(|value| store::decode::<BackupProof>(&value)).transpose()?;
        if stored.is_none_or(|other| other.backup_ns <= self.backup_ns) {
            transaction.put(key(self.database_id), store::encode(self)?).await?;
        }
        Ok(())
    }
}

/// The current proofs by database, including those of dropped databases.
pub async fn list(database: &Database) -> Result<BTreeMap<u32, BackupProof>, SqlError> {
    let transaction = database.begin(TxnOptions::default())?;
    transaction.set_non_blocking(true);
    Ok(read(&transaction).await?.into_iter().map(|proof| (proof.database_id, proof)).collect())
}

/// Removes the proofs of a chain of backups that is damaged or deleted.
pub async fn withdraw(database: &Database, subdirectory: &str) -> Result<(), SqlError> {
    let transaction = database.begin(TxnOptions::default())?;
    for proof in read(&transaction).await? {
        if proof.subdirectory == subdirectory {
            transaction.delete(key(proof.database_id)).await?;
        }
    }
    Ok(transaction.commit().await.map(drop)?)
}

async fn read(transaction: &Transaction) -> Result<Vec<BackupProof>, SqlError> {
    let rows = store::read_span(transaction, (Bytes::from_static(PREFIX), kv_types::keys::prefix_end(PREFIX))).await?;
    rows.values().map(|value| store::decode(value)).collect()
}

pub(crate) fn key(database_id: u32) -> Bytes {
    [PREFIX, &database_id.to_be_bytes()].concat().into()
}

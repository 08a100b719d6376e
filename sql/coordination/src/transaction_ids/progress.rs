//! Which transactions had finished at some timestamp, and the checkpoint from which that is computed.
//!
//! A *number* is a position of the counter. Unlike IDs, numbers are consecutive.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use shortcuts::Shortcut;
use sql_catalog::peer_message::{decode, encode};
use sql_catalog::{transaction_checkpoint_key, transaction_outcome_key};
use sql_error::SqlError;
use txn::{LockStrength, Outcome, ScanRequest, Timestamp, Transaction};

/// PostgreSQL reserves the IDs whose low 32 bits are below this.
const FIRST_NORMAL: u64 = 3;
const IDS_PER_EPOCH: u64 = (1 << 32) - FIRST_NORMAL;

/// How many outcomes are kept below the oldest running transaction, and how many one checkpoint deletes.
const OUTCOMES_KEPT: u64 = 1_000_000;
const DELETIONS_MAX: u64 = 16_384;

/// How long a cached [`Progress`] is a starting point for later ones. No outcome that it needs is deleted meanwhile.
pub(super) const RECENT: Duration = Duration::from_secs(10);
const CACHED_MAX: usize = 32;

pub(super) fn id_of(number: u64) -> u64 {
    ((number / IDS_PER_EPOCH) << 32) + number % IDS_PER_EPOCH + FIRST_NORMAL
}

/// `None` for a reserved ID.
pub(super) fn number_of(id: u64) -> Option<u64> {
    Some((id >> 32) * IDS_PER_EPOCH + u64::from(id as u32).checked_sub(FIRST_NORMAL)?)
}

/// The numbers that have an outcome: all below `end`, except `running`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Progress {
    #[serde(rename = "end")]
    pub end: u64,
    /// In ascending order.
    #[serde(rename = "running")]
    pub running: Vec<u64>,
}

impl Progress {
    /// The lowest number without an outcome.
    pub fn oldest(&self) -> u64 {
        self.running.first().copied().unwrap_or(self.end)
    }

    /// The progress at the snapshot of `reader`, which must not be older than this one.
    pub async fn advance(&self, reader: &Transaction) -> Result<Progress, SqlError> {
        let keys = self.running.iter().copied().map(transaction_outcome_key).collect();
        let (earlier, later) =
            futures::join!(reader.get_many(keys, LockStrength::None), read_outcomes(reader, self.end..u64::MAX));

        let unfinished = self.running.iter().zip(earlier?).filter(|(_, outcome)| outcome.is_none());
        let mut progress = Progress { end: self.end, running: unfinished.map(|(number, _)| *number).collect() };
        for (number, _) in later? {
            assert!(number >= progress.end, "finished_is_visible: outcome {number} was read out of order");
            progress.running.extend(progress.end..number);
            progress.end = number + 1;
        }
        Ok(progress)
    }
}

async fn read_outcomes(reader: &Transaction, numbers: Range<u64>) -> Result<Vec<(u64, Option<Outcome>)>, SqlError> {
    let span = ScanRequest::over(transaction_outcome_key(numbers.start), transaction_outcome_key(numbers.end));
    let mut next = Some(ScanRequest { max_bytes: 1 << 20, ..span });

    let mut outcomes = Vec::new();
    while let Some(request) = next {
        let page = reader.scan(&request).await?;
        for row in page.rows {
            let number = row.key.last_chunk().ok_or_else(|| SqlError::internal("the key of an outcome is corrupt"))?;
            outcomes.push((u64::from_be_bytes(*number), Outcome::decode(&row.value)));
        }
        next = page.resume.map(|rest| request.resumed(rest));
    }
    Ok(outcomes)
}

/// The stored starting point of snapshots.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// The first number whose transaction wrote an outcome. It is above 1 if IDs were drawn before cluster version 6.
    #[serde(rename = "first")]
    pub first: u64,
    /// Outcomes below this are deleted.
    #[serde(rename = "horizon")]
    pub horizon: u64,
    /// At some timestamp below that of the checkpoint.
    #[serde(rename = "progress")]
    pub progress: Progress,
}

impl Checkpoint {
    pub fn decode(value: Option<&Bytes>) -> Result<Option<Self>, SqlError> {
        value.map(|value| decode(value).map_err(SqlError::internal)).transpose()
    }

    pub async fn read(reader: &Transaction, lock: LockStrength) -> Result<Option<Self>, SqlError> {
        Self::decode(reader.get(transaction_checkpoint_key(), lock).await?.as_ref())
    }

    pub async fn write(&self, writer: &Transaction) -> Result<(), SqlError> {
        Ok(writer.put(transaction_checkpoint_key(), encode(self)).await?)
    }

    /// Replaces the stored checkpoint if `progress` is further, and deletes the outcomes that are too old.
    pub async fn advance(writer: &Transaction, progress: &Progress) -> Result<(), SqlError> {
        let stored = Self::read(writer, LockStrength::NoKeyUpdate).await?;
        let Some(old) = stored.filter(|old| old.progress.end < progress.end) else { return Ok(()) };

        let horizon = progress.oldest().saturating_sub(OUTCOMES_KEPT).clamp(old.horizon, old.horizon + DELETIONS_MAX);
        if horizon > old.horizon {
            for (number, outcome) in read_outcomes(writer, old.horizon..horizon).await? {
                if outcome != Some(Outcome::Abandoned) {
                    writer.delete(transaction_outcome_key(number)).await?;
                }
            }
        }
        Checkpoint { first: old.first, horizon, progress: progress.clone() }.write(writer).await
    }
}

/// A node's last results, by timestamp, so that a snapshot reads only the outcomes since.
#[derive(Default)]
pub(super) struct RecentProgress(Mutex<BTreeMap<Timestamp, Arc<Progress>>>);

impl RecentProgress {
    /// The newest usable one at or below a timestamp.
    pub fn before(&self, at: Timestamp) -> Option<Arc<Progress>> {
        let cached = self.0.lock();
        let (_, progress) = cached.range(at.minus(RECENT)..=at).next_back()?;
        Shortcut::RecentSnapshots.is_taken().then(|| progress.clone())
    }

    pub fn insert(&self, at: Timestamp, progress: Arc<Progress>) {
        let mut cached = self.0.lock();
        cached.insert(at, progress);
        if cached.len() > CACHED_MAX {
            cached.pop_first();
        }
    }
}

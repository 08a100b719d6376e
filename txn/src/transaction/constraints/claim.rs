//! Claims: reads of unique keys that wait for writers, and lock only absent keys.
//!
//! An existing index entry is never locked. Its row's writer deletes it at the commit, and would wait for that lock:
//!
//! ```text
//!   T1 locks row 1, and changes its name ─▶ T2 locks the old name's entry, and waits for row 1 ─▶ T1 cannot commit
//! ```

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::LockStrength;

use crate::transaction::State;
use crate::{Error, GetOptions, ReadKind, Transaction};

impl GetOptions {
    /// Waits for the writers of keys, and locks nothing.
    pub fn after_writers() -> Self {
        Self::claim(LockStrength::KeyShare)
    }

    /// Waits for the writers of keys, and locks those that are absent. A plain read if `lock` is `None`.
    pub fn claim(lock: LockStrength) -> Self {
        GetOptions { lock, is_claim: lock != LockStrength::None, ..GetOptions::default() }
    }

    /// The lock that the read is sure to leave on a key.
    pub(in crate::transaction) fn lock_on(self, is_found: bool) -> LockStrength {
        let only_waits = self.is_claim && (is_found || self.lock == LockStrength::KeyShare);
        if only_waits || (self.skips_absent && !is_found) { LockStrength::None } else { self.lock }
    }
}

impl From<LockStrength> for GetOptions {
    fn from(lock: LockStrength) -> Self {
        GetOptions { lock, ..GetOptions::default() }
    }
}

impl Transaction {
    /// Waits until no other transaction is writing these keys. The read is outdated if one was inserted or deleted.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn wait_for_writers(&self, keys: &[Bytes], kind: ReadKind) -> Result<(), Error> {
        let shared = Vec::from_iter(keys.iter().filter(|key| self.local_table_of(key).is_none()));
        self.get_batch(&shared, GetOptions { kind, ..GetOptions::after_writers() }, false).await.map(drop)
    }

    /// Waits for the writer of the row that has a unique key, which a read has found at `read_at`. Returns whether the
    /// key is free afterwards.
    pub(in crate::transaction) async fn is_given_up(
        &self,
        (key, value): (&Bytes, &Bytes),
        read: GetOptions,
        read_at: Timestamp,
    ) -> Result<bool, Error> {
        let row =
            self.state.lock().row_keys.as_ref().filter(|rows| rows.has_claims()).map(|rows| rows.row_key(key, value));
        let has_waited = |row: &Bytes| read.is_claim && row == key;
        let Some(row) = row.filter(|row| !has_waited(row) && self.local_table_of(key).is_none()) else {
            return Ok(false);
        };

        self.wait_for_writers(&[row], ReadKind::Newest).await?;
        if !self.has_observed_after(read_at) {
            return Ok(false);
        }
        let (values, _) =
            self.get_batch(&[key], GetOptions { kind: read.kind, ..GetOptions::after_writers() }, false).await?;
        Ok(values == [None])
    }
}

impl State {
    /// Until all leaseholders know claims, a claim is an ordinary lock, and a mere wait is left out.
    pub(in crate::transaction) fn supported(&self, mut options: GetOptions) -> GetOptions {
        // An insert would outdate a serializable read, so that keeps inserters out.
        options.skips_absent &= options.lock != LockStrength::None && !self.is_serializable();
        if !options.is_claim || self.has_claims() {
            return options;
        }
        GetOptions { lock: options.lock_on(false), is_claim: false, ..options }
    }
}

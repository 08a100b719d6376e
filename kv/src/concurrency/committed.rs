//! Intents that are known to have committed, though their records may not say so yet.
//!
//! A coordinator tells of them as it answers its client, and has them resolved later, many at once. Evaluation takes them for the
//! versions that they will be: see `evaluate::staging`. One that is forgotten is waited for like any other.
//!
//! Source: CockroachDB's transaction status cache.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::Mutex;

use crate::api::TxnId;

/// So many are remembered in a range. Those of a coordinator that has died stay until somebody resolves them.
const REMEMBERED: usize = 1 << 14;

/// Whose an intent is, and where that transaction has committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The transaction.
    pub txn: TxnId,
    /// Its commit timestamp.
    pub timestamp: Timestamp,
}

/// The committed intents of one range, by key.
#[derive(Debug, Default)]
pub struct CommittedIntents(Mutex<BTreeMap<Bytes, Commit>>);

impl CommittedIntents {
    /// The intent on a key has committed.
    pub fn note(&self, key: &[u8], commit: Commit) {
        let mut known = self.0.lock();
        if known.len() < REMEMBERED {
            known.insert(Bytes::copy_from_slice(key), commit);
        }
    }

    /// What is known of these keys. The intents may have been resolved since.
    pub fn among<'k>(&self, keys: impl IntoIterator<Item = &'k [u8]>) -> BTreeMap<Bytes, Commit> {
        let known = self.0.lock();
        if known.is_empty() {
            return BTreeMap::new();
        }
        keys.into_iter()
            .filter_map(|key| known.get_key_value(key))
            .map(|(key, commit)| (key.clone(), *commit))
            .collect()
    }

    /// The transaction has no intent on the key any more.
    pub fn forget(&self, key: &[u8], txn: TxnId) {
        let mut known = self.0.lock();
        if known.get(key).is_some_and(|commit| commit.txn == txn) {
            known.remove(key);
        }
    }

    /// Forgets all from a key on.
    pub fn clear_from(&self, start: &[u8]) {
        self.0.lock().split_off(start);
    }
}

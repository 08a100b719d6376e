//! Values that the ranges returned during the current statement. Memory is bounded by keeping two generations.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::LockStrength;

use crate::buffer::write_cost;

/// The size of a generation.
const GENERATION_BYTES: usize = 3 << 20;

/// One answered read.
#[derive(Clone, Debug)]
pub(crate) struct CachedRead {
    pub value: Option<Bytes>,
    pub lock: LockStrength,
    pub read_at: Timestamp,
    /// The read has waited for the writers of the key.
    pub is_claimed: bool,
    /// [`crate::Transaction::find_rivals`] has since found the key absent.
    pub is_probed: bool,
}

/// Reads by key.
#[derive(Debug, Default)]
pub(crate) struct ReadCache {
    current: BTreeMap<Bytes, CachedRead>,
    current_bytes: usize,
    previous: BTreeMap<Bytes, CachedRead>,
}

impl ReadCache {
    pub fn get(&self, key: &[u8]) -> Option<&CachedRead> {
        self.current.get(key).or_else(|| self.previous.get(key))
    }

    pub fn insert(&mut self, key: Bytes, read: CachedRead) {
        let bytes = write_cost(&key, read.value.as_ref().map_or(0, Bytes::len));
        if bytes > GENERATION_BYTES {
            return;
        }
        if self.current_bytes + bytes > GENERATION_BYTES {
            self.previous = std::mem::take(&mut self.current);
            self.current_bytes = 0;
        }

        self.current_bytes += bytes;
        self.current.insert(key, read);
    }

    /// Records a stronger lock on a key, if that is cached.
    pub fn note_lock(&mut self, key: &[u8], lock: LockStrength) {
        if let Some(read) = self.current.get_mut(key) {
            read.lock = lock;
        }
    }

    pub fn forget(&mut self, key: &[u8]) {
        self.current.remove(key);
        self.previous.remove(key);
    }

    pub fn clear(&mut self) {
        *self = ReadCache::default();
    }
}

//! The entries of one leaf, read through the cache.

use std::sync::Arc;

use bytes::Bytes;
use sql_context::memory::Hold;
use txn::{GetOptions, KeyValue, Page, Revalidated, ScanRequest, Transaction};

use super::Result;
use super::cache::{Cache, Item};
use super::keys::{NodeId, TreeKeys};

/// A leaf with more entries is split, into leaves of about the target size. One with fewer than the minimum is merged away.
const ENTRIES_MAX: usize = 192;
const ENTRIES_TARGET: usize = 128;
const ENTRIES_MIN: usize = 24;

/// A leaf that needs several pages is not cached.
const PAGE_BYTES: u64 = 1 << 20;

/// The sizes between which upkeep holds leaves.
#[derive(Clone, Copy)]
pub(super) struct LeafSizes {
    pub min: usize,
    pub target: usize,
    pub max: usize,
}

impl LeafSizes {
    pub fn current() -> LeafSizes {
        let default = LeafSizes { min: ENTRIES_MIN, target: ENTRIES_TARGET, max: ENTRIES_MAX };
        let never = LeafSizes { min: 0, max: usize::MAX, ..default };
        shortcuts::Shortcut::VectorSplits.select(never, default, LeafSizes { min: 2, target: 4, max: 6 })
    }
}

/// Entries in the order of their keys.
#[derive(Default)]
pub(super) struct Leaf {
    /// Their primary keys, and where each ends.
    keys: Vec<u8>,
    ends: Vec<usize>,
    /// Their codes, which all have one length.
    pub codes: Vec<u8>,
}

impl Leaf {
    /// `memory` is charged while a leaf of several pages is read.
    pub async fn read(
        transaction: &Transaction,
        cache: &Cache,
        keys: &TreeKeys,
        id: NodeId,
        GetOptions { own_writes, kind, .. }: GetOptions,
        mut memory: Hold,
    ) -> Result<Arc<Leaf>> {
        let request = ScanRequest { own_writes, kind, max_bytes: PAGE_BYTES, ..keys.entries(id) };
        let (cached, validator) = match cache.get(&request.start) {
            Some(Item::Leaf(leaf, validator)) => (leaf, Some(validator)),
            _ => (Arc::default(), None),
        };
        let Revalidated::Read(Page { rows, mut resume }, validator) =
            transaction.revalidate(&request, validator).await?
        else {
            return Ok(cached);
        };

        let validator = validator.filter(|_| resume.is_none());
        let mut leaf = Leaf::default();
        leaf.extend(keys, &rows);
        while let Some(rest) = resume {
            let page = transaction.scan(&request.clone().resumed(rest)).await?;
            leaf.extend(keys, &page.rows);
            resume = page.resume;
            memory.grow(page.rows.iter().map(|entry| entry.key.len() + entry.value.len()).sum())?;
            sql_context::interrupt::check()?;
        }

        let leaf = Arc::new(leaf);
        if let Some(validator) = validator {
            cache.insert(request.start, Item::Leaf(leaf.clone(), validator));
        }
        Ok(leaf)
    }

    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn primary_key(&self, at: usize) -> Bytes {
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before]);
        Bytes::copy_from_slice(&self.keys[start..self.ends[at]])
    }

    /// Its size in memory.
    pub fn bytes(&self) -> usize {
        self.keys.capacity() + self.codes.capacity() + self.ends.capacity() * size_of::<usize>()
    }

    fn extend(&mut self, keys: &TreeKeys, entries: &[KeyValue]) {
        self.codes.reserve(entries.iter().map(|entry| entry.value.len()).sum());
        for entry in entries {
            self.keys.extend_from_slice(&keys.primary_key(&entry.key));
            self.ends.push(self.keys.len());
            self.codes.extend_from_slice(&entry.value);
        }
    }
}

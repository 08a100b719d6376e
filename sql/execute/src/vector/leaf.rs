//! The entries of one leaf, read through the cache.

use std::sync::Arc;

use sql_context::memory::Hold;
use txn::{GetOptions, Page, Revalidated, ScanRequest, Transaction};

use super::Result;
use crate::vector_state::cache::{Cache, Item};
use crate::vector_state::keys::{NodeId, TreeKeys};
use crate::vector_state::nodes::Leaf;

/// A leaf that needs several pages is not cached.
const PAGE_BYTES: u64 = 1 << 20;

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
}

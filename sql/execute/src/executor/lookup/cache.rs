//! The first pages of prefetched index lookups.
//!
//! An entry is keyed by the values that its spans were computed from. A wrong prediction therefore wastes a read, and
//! cannot change a result.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use sql_context::memory::{Account, PIECE_BYTES};
use sql_plan::physical::{PhysicalPlan, Scan};
use sql_storage::pack;
use sql_types::PgType;
use txn::KeyValue;

use crate::executor::buffer::KeyMap;
use crate::executor::scan::{Decoders, TableScan};
use crate::executor::{Execution, Reader, Result, aside, aside_async};

/// A cache that has reached this size is emptied before the next batch is added.
const CACHE_BYTES_MAX: usize = 2 * PIECE_BYTES;

/// The remaining lookups of a batch read another page together if one in this many has needed it, up to this cache size.
const OPENED_PER_OVERRUN: usize = 8;
const EXTENDED_BYTES_MAX: usize = 4 * CACHE_BYTES_MAX;

/// The lookups of one scan operator.
pub(in crate::executor) struct LookupCache<'p> {
    decoders: Arc<Decoders>,
    /// Indexes into `readers` and `pages`.
    positions: KeyMap<usize>,
    /// Each continues after its page. Those without a page have not started.
    readers: Vec<Reader<'p>>,
    /// Allocated by the storage engine, so not charged to `account`.
    pages: Vec<Vec<KeyValue>>,
    bytes: usize,
    /// The lookup that was opened last, until it reads beyond its page.
    current: Option<usize>,
    /// Since the last fetch: the lookups opened, and those that read beyond their page.
    opened: usize,
    overruns: usize,
    /// The lookups that have read beyond their page. If one does so again, its page grows.
    outgrown: BTreeSet<usize>,
    /// Whether one scan has been serving most lookups with adjacent spans.
    shares_scans: bool,
    /// Its spans depend on settings too: a setting may prune its partition, and the time zone rounds a value to a date.
    pub follows_settings: bool,
    account: Option<Arc<Account>>,
}

impl<'p> LookupCache<'p> {
    pub(super) fn new(rel: &PhysicalPlan, scan: &Scan, run: &Execution<'p>) -> Self {
        let mut follows_settings = scan.membership.is_some();
        scan.access.for_each_expr(&mut |key| {
            follows_settings |= key.ty.base.element().unwrap_or(key.ty.base) == PgType::TimestampTz;
        });

        LookupCache {
            follows_settings,
            decoders: Arc::new(Decoders::new(rel, scan)),
            positions: KeyMap::default(),
            readers: Vec::new(),
            pages: Vec::new(),
            bytes: 0,
            current: None,
            opened: 0,
            overruns: 0,
            outgrown: BTreeSet::new(),
            shares_scans: true,
            account: run.account.clone(),
        }
    }

    /// The key of the lookup for the current row; `None` if computing it fails.
    pub(super) fn key(scan: &Scan, run: &Execution<'_>) -> Option<Vec<u8>> {
        let context = run.context(&[]);
        let mut key = Some(Vec::new());
        scan.access.for_each_expr(&mut |expr| match (&mut key, expr.eval_ref(&context)) {
            (Some(key), Ok(value)) => pack(key, &value),
            _ => key = None,
        });
        key
    }

    /// The scan for the current row, if its first page was prefetched.
    pub fn open(rel: &'p PhysicalPlan, run: &mut Execution<'p>) -> Option<TableScan<'p>> {
        run.follow_settings();
        let cache = run.lookups.get(&rel.id)?;
        let scan = rel.as_scan()?;
        let position = *cache.positions.get(&Self::key(scan, run)?)?;

        // A long scan of the table starts again, so that it can use the column cache.
        let is_cacheable = scan.access.wanted.is_empty() && scan.access.paths.iter().all(|path| path.index.is_none());
        if run.uses_column_cache && is_cacheable && !cache.readers[position].is_done() {
            return None;
        }

        let page = aside(run.account.as_deref(), || cache.pages.get(position).cloned())?;
        let rows = TableScan::resume(rel, scan, cache.decoders.clone(), cache.readers[position].clone(), page, run);

        let cache = run.lookups.get_mut(&rel.id)?;
        cache.current = Some(position);
        cache.opened += 1;
        Some(rows)
    }

    /// Called when a lookup needs more than its page, for example because a condition rejected its first rows.
    pub async fn note_overrun(&mut self, account: Option<Arc<Account>>) -> Result<()> {
        let Some(position) = self.current.take() else { return Ok(()) };
        self.account = account;
        if !self.outgrown.insert(position) && self.bytes < EXTENDED_BYTES_MAX {
            return self.extend_pages(position..position + 1).await.map(drop);
        }

        self.overruns += 1;
        if self.overruns * OPENED_PER_OVERRUN >= self.opened && self.bytes < EXTENDED_BYTES_MAX {
            self.extend_pages(position + 1..self.readers.len()).await?;
        }
        Ok(())
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.positions.contains_key(key)
    }

    pub(super) fn page(&self, key: &[u8]) -> &[KeyValue] {
        self.positions.get(key).and_then(|position| self.pages.get(*position)).map_or(&[], Vec::as_slice)
    }

    /// Makes room for more lookups.
    pub(super) fn begin_batch(&mut self, run: &Execution<'_>) {
        self.account.clone_from(&run.account);
        if self.bytes >= CACHE_BYTES_MAX {
            self.positions.clear();
            self.outgrown.clear();
            self.readers.clear();
            aside(self.account.as_deref(), || self.pages.clear());
            self.bytes = 0;
        }
    }

    /// Adds a lookup to the next [`LookupCache::fetch`].
    pub(super) fn add(&mut self, key: Vec<u8>, reader: Reader<'p>) {
        self.bytes += key.len() + size_of::<Reader<'_>>();
        self.positions.insert(key, self.readers.len());
        self.readers.push(reader);
    }

    /// Reads the first pages of the added lookups. Returns their size.
    pub(super) async fn fetch(&mut self) -> Result<usize> {
        self.extend_pages(self.pages.len()..self.readers.len()).await
    }

    async fn extend_pages(&mut self, lookups: Range<usize>) -> Result<usize> {
        (self.current, self.opened, self.overruns) = (None, 0, 0);
        let account = self.account.as_deref();
        let pages =
            aside_async(account, Reader::next_pages(&mut self.readers[lookups.clone()], &mut self.shares_scans))
                .await?;

        let bytes = pages.iter().flatten().map(|row| size_of::<KeyValue>() + row.value.len()).sum();
        aside(account, || {
            self.pages.resize_with(self.readers.len(), Vec::new);
            for (kept, page) in self.pages[lookups].iter_mut().zip(pages) {
                if kept.is_empty() { *kept = page } else { kept.extend(page) }
            }
        });
        self.bytes += bytes;
        Ok(bytes)
    }
}

impl Drop for LookupCache<'_> {
    fn drop(&mut self) {
        aside(self.account.as_deref(), || self.pages = Vec::new());
    }
}

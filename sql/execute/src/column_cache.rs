//! The column cache: pages of tables that large queries have read, kept at their gateway as [compressed columns](Column).
//!
//! ```text
//!   table    ├─ page ─┼─ page ─┼─ page ─┼─ page ─┤
//!   a scan   unchanged unchanged written unchanged      one small request a page; only the third is read, and decoded
//! ```
//!
//! A page is never trusted by itself. Each use [asks its range](txn::Transaction::revalidate), within the reader's transaction, and that
//! counts as a read of all its rows. So nothing here has to be told of writes, and isolation is that of any scan.
//!
//! At first the columns that were asked for are kept, and those that are [cheap](is_cheap).
//! A page that is read again for want of one, though unchanged, leaves all that
//! compress well, while there is much room: to read a row costs more than to decode all of it. A page displaces only such as have not been used for long: a table that is larger
//! than the cache would otherwise push each of its pages out just before it is wanted again.
//!
//! The columns of a page that finds no room go to [a file](mod@file), each by itself, so that a scan reads only those that it needs.

mod column;
mod decode;
mod file;
mod packed;
mod stored;
#[cfg(test)]
mod tests;

pub(crate) use column::{Column, Integers};
pub(crate) use decode::{decode, is_cheap};
pub use file::ColumnFileRoom;
pub(crate) use stored::Kept;

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use bytes::Bytes;
use clock::Tasks;
use parking_lot::Mutex;
use sql_storage::{StoredColumn, pack};
use txn::{Span, Validator};

use file::ColumnFile;

/// A page may be displaced once there have been so many uses since its own for each page that is kept.
const IDLE_ROUNDS: u64 = 8;

/// A page of fewer rows is read over by a scan that comes to it from outside, so that a table does not end up in crumbs.
const SMALL_PAGE_ROWS: usize = 1_024;

/// What a page takes beside its keys and columns.
const PAGE_BYTES: usize = 512;

/// How much the column cache of a node may hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnCacheSize {
    /// Bytes of memory.
    pub memory_bytes: usize,
    /// For what that has no room for.
    pub file: Option<ColumnFileRoom>,
}

/// All that decides what is decoded for a column. Its ID is not enough: that of one whose addition was rolled back is given again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(crate) struct ColumnKey(u32, u64, Vec<u8>);

impl ColumnKey {
    /// `None` for a column of a user's type, whose values depend on the catalog.
    pub fn of(column: &StoredColumn) -> Option<ColumnKey> {
        let mut missing = Vec::new();
        pack(&mut missing, &column.missing);
        if column.ty.is_blank_padded() {
            // Decoding depends on the length.
            missing.extend(column.typmod.to_be_bytes());
        }
        column.ty.user_oid().is_none().then(|| ColumnKey(column.id, column.ty.code(), missing))
    }
}

/// Some columns of all rows in a span; at least one row.
#[derive(Clone, Debug)]
pub(crate) struct CachedPage {
    pub span: Span,
    /// The keys of its first and its last row.
    pub keys: [Bytes; 2],
    pub validator: Validator,
    pub rows: usize,
    pub columns: BTreeMap<ColumnKey, Kept>,
}

impl CachedPage {
    fn bytes(&self) -> usize {
        let keys = self.keys.iter().chain([&self.span.start, &self.span.end]).map(Bytes::len);
        PAGE_BYTES + keys.chain(self.columns.values().map(Kept::memory_bytes)).sum::<usize>()
    }
}

/// What the cache has at a key.
pub(crate) enum Found {
    Page(Arc<CachedPage>),
    /// Nothing; with the key at which the next page begins that is worth stopping for.
    Gap(Option<Bytes>),
}

/// See the module.
pub(crate) struct ColumnCache {
    capacity_bytes: usize,
    pages: Mutex<Pages>,
    file: Option<Arc<ColumnFile>>,
    /// Where the file is read and written.
    tasks: Tasks,
}

/// They do not overlap.
#[derive(Default)]
struct Pages {
    /// By the end of its span, each with the number of its last use.
    by_end: BTreeMap<Bytes, (Arc<CachedPage>, u64)>,
    /// Those ends by those numbers.
    by_use: BTreeMap<u64, Bytes>,
    uses: u64,
    bytes: usize,
}

impl Pages {
    fn overlapping<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a Arc<CachedPage>> {
        let later = self.by_end.range::<Bytes, _>((Excluded(&span.start), Unbounded));
        later.map(|(_, (page, _))| page).take_while(|page| page.span.start < span.end)
    }

    fn add(&mut self, page: Arc<CachedPage>) {
        self.bytes += page.bytes();
        self.by_use.insert(self.uses, page.span.end.clone());
        self.by_end.insert(page.span.end.clone(), (page, self.uses));
    }

    fn remove(&mut self, end: &Bytes) {
        if let Some((page, used)) = self.by_end.remove(end) {
            self.by_use.remove(&used);
            self.bytes -= page.bytes();
        }
    }
}

impl ColumnCache {
    /// It does without a file that cannot be made.
    pub fn new(size: &ColumnCacheSize, is_encrypted: bool, tasks: Tasks) -> Self {
        let file = size.file.as_ref().filter(|room| room.capacity_bytes > 0 && size.memory_bytes > 0);
        let file = file.and_then(|room| {
            let made = ColumnFile::create(room, is_encrypted);
            made.inspect_err(
                |error| tracing::warn!(%error, "failed to create the column cache file; caching in memory only"),
            )
            .ok()
        });
        ColumnCache { capacity_bytes: size.memory_bytes, pages: Mutex::default(), file, tasks }
    }

    /// Whether it can spare room for columns that nobody has asked for yet.
    pub fn has_room(&self) -> bool {
        self.pages.lock().bytes < self.capacity_bytes / 2 || self.file.as_ref().is_some_and(|file| file.has_much_room())
    }

    /// Some columns of a page; `None` if it lacks one, or the file does not give it back. Then the page is forgotten.
    pub async fn columns(&self, page: &CachedPage, keys: &[ColumnKey]) -> Option<Vec<Arc<Column>>> {
        let kept: Vec<Kept> = keys.iter().map(|key| page.columns.get(key).cloned()).collect::<Option<_>>()?;
        if let Some(columns) = kept.iter().map(Kept::in_memory).collect() {
            return Some(columns);
        }
        let loaded = self.tasks.blocking(move || kept.iter().map(Kept::load).collect::<std::io::Result<_>>()).await;
        let forget = |error: &_| {
            tracing::warn!(%error, "a page of the column cache cannot be read back");
            self.pages.lock().remove(&page.span.end);
        };
        loaded.inspect_err(forget).ok()
    }

    /// What there is at the start of a span.
    pub fn find(&self, span: &Span) -> Found {
        let mut pages = self.pages.lock();
        let is_at_start = |page: &CachedPage| page.span.start <= span.start;
        let next = pages.overlapping(span).find(|page| is_at_start(page) || page.rows >= SMALL_PAGE_ROWS).cloned();
        match next {
            Some(page) if is_at_start(&page) => {
                pages.uses += 1;
                pages.remove(&page.span.end);
                pages.add(page.clone());
                Found::Page(page)
            }
            later => Found::Gap(later.map(|page| page.span.start.clone())),
        }
    }

    /// Keeps a page in place of those that it overlaps, if there is room. One that has the same rows passes its other columns on.
    pub async fn offer(&self, page: CachedPage) {
        // An eighth of the memory is left to say what the file has.
        let reserve = if self.file.is_some() { self.capacity_bytes / 8 } else { 0 };
        let Some(mut page) = self.keep(page, self.capacity_bytes - reserve) else { return };
        let Some(file) = self.file.clone().filter(|file| file.has_room_for(page.bytes())) else { return };
        let store = move || page.columns.values_mut().try_for_each(|column| column.store(&file)).map(|()| page);
        match self.tasks.blocking(store).await {
            Ok(page) => drop(self.keep(page, self.capacity_bytes)),
            Err(error) => tracing::debug!(%error, "a page is not kept in the column cache"),
        }
    }

    /// The same for a page that must not be written to this node's disk.
    pub fn offer_to_memory(&self, page: CachedPage) {
        self.keep(page, self.capacity_bytes - self.capacity_bytes / 8);
    }

    /// Gives the page back unless all fit into so many bytes of memory with it. Then no idle page is left, in the file either.
    fn keep(&self, mut page: CachedPage, capacity_bytes: usize) -> Option<CachedPage> {
        let mut pages = self.pages.lock();
        pages.uses += 1;
        for former in pages.overlapping(&page.span).cloned().collect::<Vec<_>>() {
            if (former.validator, &former.keys) == (page.validator, &page.keys) {
                page.columns.extend(former.columns.clone());
            }
            pages.remove(&former.span.end);
        }
        while pages.bytes + page.bytes() > capacity_bytes {
            let idle_until = pages.uses.saturating_sub(IDLE_ROUNDS * pages.by_end.len() as u64);
            let Some(end) = pages.by_use.range(..idle_until).map(|(_, end)| end.clone()).next() else {
                return Some(page);
            };
            pages.remove(&end);
        }
        pages.add(Arc::new(page));
        None
    }
}

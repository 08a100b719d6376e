//! Finds the heads that have committed in a window of time.
//!
//! An export returns the versions in its window, and makes later writes commit above it. The exports cover every key
//! that is not known to be a chunk, so they also hold back the first head of a new area.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use sql_changes::{Area, AreaPart, Head, unreadable};
use sql_error::SqlError;
use txn::{Database, Export, ExportPosition, ExportedVersion, Span, Timestamp};

use crate::keys;
use crate::mutation::{self, Mutant};

const PAGE_BYTES: u64 = 256 << 10;
const EXPORTS_AT_ONCE: usize = 32;

/// A window with more heads is too wide to hold in memory.
const HEADS_MAX: usize = 50_000;

/// Why the heads of a window are not returned.
pub enum Unread {
    /// There are too many.
    TooMany,
    /// Garbage collection has passed the window's start.
    Collected,
    Failed(SqlError),
}

/// The areas seen so far. They only serve to read in parallel, and to skip chunks.
#[derive(Default)]
pub struct Areas(Mutex<BTreeSet<Area>>);

impl Areas {
    /// The heads in `(since, until]`, with their commit timestamps.
    pub async fn heads(
        &self,
        database: &Database,
        since: Timestamp,
        until: Timestamp,
    ) -> Result<Vec<(Timestamp, Head)>, Unread> {
        let total = &AtomicUsize::new(0);
        let reads = Vec::from_iter(self.spans().into_iter().map(|span| async move {
            let read = self.heads_in(database, span, since, until, total);
            if mutation::is(Mutant::ResolvedPassesIntent) {
                return tokio::time::timeout(Duration::from_millis(100), read).await.unwrap_or(Ok(Vec::new()));
            }
            read.await
        }));
        futures::stream::iter(reads).buffered(EXPORTS_AT_ONCE).try_concat().await
    }

    /// Forgets the areas of other databases. Each known area costs a request in every step.
    pub fn retain(&self, is_recorded: impl Fn(u32) -> bool) {
        self.0.lock().retain(|area| area.database().is_some_and(&is_recorded));
    }

    fn spans(&self) -> Vec<Span> {
        let Span { mut start, end } = keys::records_span();
        let mut spans = Vec::new();
        for area in &*self.0.lock() {
            spans.push(Span { start: std::mem::replace(&mut start, area.end()), end: area.heads_end() });
        }
        spans.push(Span { start, end });
        spans
    }

    async fn heads_in(
        &self,
        database: &Database,
        Span { start, end }: Span,
        since: Timestamp,
        until: Timestamp,
        total: &AtomicUsize,
    ) -> Result<Vec<(Timestamp, Head)>, Unread> {
        let mut heads = Vec::new();
        let mut next = ExportPosition::before(start);
        while next.key < end {
            if total.load(Ordering::Relaxed) > HEADS_MAX && until.wall_ns > since.wall_ns + 1 {
                return Err(Unread::TooMany);
            }

            let export = Export { since, includes_base: false, all_versions: true, resume_at: next.newest };
            let page =
                match database.export(Span { start: next.key, end: end.clone() }, export, until, PAGE_BYTES).await {
                    Ok(page) => page,
                    Err(txn::Error::BelowGcThreshold { .. }) => return Err(Unread::Collected),
                    Err(error) => return Err(Unread::Failed(error.into())),
                };

            let before = heads.len();
            self.decode(&page.versions, &mut heads).map_err(Unread::Failed)?;
            total.fetch_add(heads.len() - before, Ordering::Relaxed);

            next = match self.note(&page.next.key) {
                Some((area, AreaPart::Chunks)) => ExportPosition::before(area.end()),
                _ => page.next,
            };
        }
        Ok(heads)
    }

    fn decode(&self, mut versions: &[u8], heads: &mut Vec<(Timestamp, Head)>) -> Result<(), SqlError> {
        while !versions.is_empty() {
            let version = ExportedVersion::take(&mut versions).ok_or_else(|| unreadable("a malformed export"))?;
            let is_head = self.note(version.key).is_some_and(|(_, part)| part == AreaPart::Heads);
            if let Some((timestamp, value)) = version.timestamp.zip(version.value).filter(|_| is_head) {
                heads.push((timestamp, keys::decode(Bytes::copy_from_slice(value))?));
            }
        }
        Ok(())
    }

    fn note(&self, key: &[u8]) -> Option<(Area, AreaPart)> {
        let (area, part) = Area::of(key).filter(|_| key.starts_with(&keys::records_span().start))?;
        self.0.lock().insert(area.clone());
        Some((area, part))
    }
}

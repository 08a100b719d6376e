//! Reads a slot's transactions in order, in bounded memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_changes::{Entry, Head, Lsn, Origin};
use sql_error::SqlError;
use sql_jobs::transact;
use txn::{LockStrength, ScanRequest, Timestamp};

use crate::lease::Lease;
use crate::page::{Commit, Logged, Page, State};
use crate::record_reader::{Chunks, RecordReader, Step};
use crate::{keys, slot};

const LOG_PAGE_BYTES: u64 = 128 << 10;

/// Small records that follow are fetched in the same request, up to this size.
const PREFETCH_BYTES: u64 = 2 << 20;

const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// A part of a slot's stream. A transaction may have no entries.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A transaction begins.
    Begin(Commit),
    /// One of its entries.
    Entry {
        /// Where the entry starts.
        lsn: Lsn,
        /// The entry.
        entry: Entry,
        /// Where it was replicated from.
        origin: Option<Arc<Origin>>,
    },
    /// It ends.
    Commit(Commit),
}

/// A position in a slot's stream.
pub struct Reader {
    lease: Arc<Lease>,
    database: u32,
    start: Lsn,
    /// The log up to here is in `queue`, or has been returned.
    loaded: Lsn,
    resolved: Timestamp,
    queue: VecDeque<Logged>,
    open: Option<Open>,
    chunks: Chunks,
    /// The position of the last entry or commit.
    returned: Lsn,
    pause: Duration,
}

/// The transaction that is being returned.
struct Open {
    commit: Commit,
    current: RecordReader,
    later: VecDeque<Head>,
}

impl Reader {
    pub(crate) fn new(lease: Arc<Lease>, database: u32, start: Lsn) -> Reader {
        Reader {
            lease,
            database,
            start,
            loaded: start,
            resolved: Timestamp::MIN,
            queue: VecDeque::new(),
            open: None,
            chunks: Chunks::new(),
            returned: Lsn::default(),
            pause: PAUSE_MIN,
        }
    }

    /// The next event; `None` at the end of the log. Dropping the future loses nothing.
    ///
    /// # Errors
    /// 55000 if the slot is lost, and 55006 if the claim is; otherwise as any read, which may be repeated.
    pub async fn next(&mut self) -> Result<Option<Event>, SqlError> {
        loop {
            self.lease.check()?;
            let Some(open) = &mut self.open else {
                if self.queue.is_empty() && !self.load().await? {
                    return Ok(None);
                }
                match self.queue.pop_front().and_then(Open::new) {
                    Some(open) => return Ok(Some(Event::Begin(self.open.insert(open).commit))),
                    None => continue,
                }
            };

            match open.current.step(&mut self.chunks)? {
                Step::Entry(lsn, entry) => {
                    let origin = open.current.origin.clone();
                    self.pass(lsn);
                    return Ok(Some(Event::Entry { lsn, entry, origin }));
                }
                Step::Fetch(keys) => self.fetch(keys).await?,
                Step::End => {
                    if let Some(head) = open.later.pop_front() {
                        open.current = RecordReader::new(head, open.current.end());
                        continue;
                    }
                    let commit = open.commit;
                    self.open = None;
                    self.pass(commit.commit_lsn);
                    self.lease.count_read(commit.end_lsn.0 - commit.begin_lsn.0);
                    return Ok(Some(Event::Commit(commit)));
                }
            }
        }
    }

    /// Pauses before the next look at the log, for longer while that is idle.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.pause).await;
        self.pause = PAUSE_MAX.min(self.pause + self.pause / 8);
    }

    /// Every transaction that commits below this position has been returned, or is of another database.
    pub fn position(&self) -> Lsn {
        let unsent = self.open.as_ref().map(|open| open.commit.begin_lsn);
        unsent.or(self.queue.front().map(|logged| Lsn(logged.begin))).unwrap_or(self.loaded)
    }

    /// After [`Reader::next`] has returned `None`: no later transaction commits at or below this timestamp.
    pub fn resolved(&self) -> Timestamp {
        self.resolved
    }

    fn pass(&mut self, lsn: Lsn) {
        assert!(lsn > self.returned, "lsn_is_stable: {lsn} follows {}", self.returned);
        self.returned = lsn;
    }

    /// Queues the next pages of the log. Returns whether there may be more to return.
    async fn load(&mut self) -> Result<bool, SqlError> {
        // The page that ends exactly at `loaded` has no commit at or above it.
        let (start, end) = (keys::page(Lsn(self.loaded.0.saturating_add(1))), kv_types::keys::next(&keys::state()));
        let request = &ScanRequest { max_bytes: LOG_PAGE_BYTES, ..ScanRequest::over(start, end) };
        let rows = transact(&self.lease.database, |reader| async move {
            let mut page = reader.scan(request).await?;
            while let Some(rest) = page.resume.take_if(|_| page.rows.is_empty()) {
                page = reader.scan(&request.clone().resumed(rest)).await?;
            }
            Ok(page.rows)
        })
        .await?;

        for row in rows {
            if row.key == keys::state() {
                let state: State = keys::decode(row.value)?;
                self.require_loaded(state.end)?;
                if self.queue.is_empty() {
                    self.resolved = state.resolved;
                }
                return Ok(!self.queue.is_empty());
            }

            let page: Page = keys::decode(row.value)?;
            self.require_loaded(page.start)?;
            (self.loaded, self.pause) = (page.end(), PAUSE_MIN);
            let is_wanted = |logged: &Logged| {
                logged.commit().commit_lsn >= self.start
                    && logged.records.iter().all(|head| head.database == self.database)
            };
            self.queue.extend(page.transactions.into_iter().filter(is_wanted));
        }
        Ok(true)
    }

    /// Fails if pages are missing before a position.
    fn require_loaded(&self, position: u64) -> Result<(), SqlError> {
        if position <= self.loaded.0 { Ok(()) } else { Err(slot::lost(&self.lease.name)) }
    }

    /// Fetches chunks of the open transaction, and those of the small records that follow.
    async fn fetch(&mut self, mut wanted: Vec<Bytes>) -> Result<(), SqlError> {
        let open = self.open.as_ref().expect("a record is being read");
        let mut bytes = 0;
        let following = open.later.iter().chain(self.queue.iter().flat_map(|logged| &logged.records));
        for head in following.take_while(|_| self.chunks.is_empty()) {
            bytes += head.bytes;
            if bytes > PREFETCH_BYTES || !Shortcut::RecordPrefetch.is_taken() {
                break;
            }
            wanted.extend(head.chunk_keys());
        }
        wanted.push(keys::trimmed());

        let wanted = &wanted;
        let read = |reader: Arc<txn::Transaction>| async move {
            Ok(reader.get_many(wanted.clone(), LockStrength::None).await?)
        };
        let mut values = transact(&self.lease.database, read).await?;
        let trimmed: Option<u64> = values.pop().flatten().map(keys::decode).transpose()?;
        if trimmed.is_some_and(|trimmed| trimmed > open.commit.begin_lsn.0) {
            return Err(slot::lost(&self.lease.name));
        }

        self.chunks.extend(wanted.iter().cloned().zip(values));
        Ok(())
    }
}

impl Open {
    fn new(logged: Logged) -> Option<Open> {
        let commit = logged.commit();
        let mut later = VecDeque::from(logged.records);
        Some(Open { commit, current: RecordReader::new(later.pop_front()?, commit.begin_lsn), later })
    }
}

//! Reads: what the ranges hold at the snapshot, with the transaction's own buffered writes over it.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{
    BatchHeader, BatchResponse, Get, Isolation, KeyValue, KvError, LockStrength, Request, RequestKind, Response,
    ResponseKind, Rows, Scan, Span, Validator,
};
use shortcuts::Shortcut;

use super::{GetOptions, OwnWrites, ReadKind, State, Transaction};
use crate::Error;
use crate::checks::CheckKind;
use crate::footprints::Access;
use crate::read_cache::CachedRead;
use crate::spans::{point, successor};

/// As many keys are read at first, of which it is not known how much they hold.
const FIRST_KEYS: usize = 128;

/// The most rows that buffered writes add to a page with a limit on its bytes.
const BUFFERED_ROWS_A_PAGE: usize = 16_384;

/// One page of a scan to come.
#[derive(Clone, Debug, Default)]
pub struct ScanRequest {
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive.
    pub end: Bytes,
    /// From the end to the start.
    pub reverse: bool,
    /// Rows of a page at most; 0: no limit.
    pub max_rows: u64,
    /// Bytes after which a page ends, having at least one row; 0: no limit. A page may exceed it by own buffered writes.
    pub max_bytes: u64,
    /// What to lock of each row returned.
    pub lock: LockStrength,
    /// Which own writes show.
    pub own_writes: OwnWrites,
    /// What for.
    pub kind: ReadKind,
}

/// A page of rows, in the direction of the scan.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    /// The rows. May be fewer than asked for, even none, although there is more to come: `resume` alone tells.
    pub rows: Vec<KeyValue>,
    /// What is left of the span; `None` when the scan is complete.
    pub resume: Option<Span>,
}

/// What a scan came to whose page its caller keeps.
#[derive(Debug)]
pub enum Revalidated {
    /// The rows that the caller has are all of the span's.
    Unchanged,
    /// The page as it is, with a validator if it may be kept for other transactions.
    Read(Page, Option<Validator>),
}

impl ScanRequest {
    /// A forward scan of `[start, end)` without limits and locks.
    pub fn over(start: Bytes, end: Bytes) -> Self {
        ScanRequest { start, end, ..ScanRequest::default() }
    }

    /// The same scan of what a page left.
    #[must_use]
    pub fn resumed(self, rest: Span) -> Self {
        ScanRequest { start: rest.start, end: rest.end, ..self }
    }
}

impl Transaction {
    /// Reads one key; one request, none when the transaction has written it.
    ///
    /// # Errors
    /// Any [`Error`]; [`Error::StatementRetry`] asks for the statement to be executed again.
    pub fn get(&self, key: Bytes, lock: LockStrength) -> impl Future<Output = Result<Option<Bytes>, Error>> {
        self.get_one(key, lock, false)
    }

    /// Like [`Transaction::get`], with [`GetOptions::skips_absent`].
    pub fn get_row(&self, key: Bytes, lock: LockStrength) -> impl Future<Output = Result<Option<Bytes>, Error>> {
        self.get_one(key, lock, true)
    }

    async fn get_one(&self, key: Bytes, lock: LockStrength, skips_absent: bool) -> Result<Option<Bytes>, Error> {
        self.track(&key, Access::Get)?;
        self.flush_bulk_before_reading(&key, None).await?;
        let own = {
            let state = self.state.lock();
            match state.buffer.get(&key) {
                Some(own) if !state.granted.is_weaker_than(&key, lock) => return Ok(own),
                own => own,
            }
        };
        if let Some(local) = self.get_local(&key) {
            return Ok(own.unwrap_or(local));
        }

        let options = GetOptions { lock, skips_absent, ..GetOptions::default() };
        let cached = self.state.lock().read_cached(&key, options, self.gateway.settings.read_span_bytes);
        let stored = match cached {
            Some(cached) => cached,
            None => self.get_stored(&[&key], options, false).await?.0.pop().flatten(),
        };
        Ok(own.unwrap_or(stored))
    }

    /// Reads keys in one batch, or in several when they hold much, in any order; the answers come in the same order.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn get_many(&self, keys: Vec<Bytes>, lock: LockStrength) -> Result<Vec<Option<Bytes>>, Error> {
        self.get_within(&keys, GetOptions { lock, ..GetOptions::default() }, usize::MAX).await
    }

    /// Reads the first keys of a list: all of them, or as many as give so many bytes and what else comes in one message with them,
    /// at least one. The answers come in the same order.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub fn get_within(
        &self,
        keys: &[Bytes],
        options: GetOptions,
        max_bytes: usize,
    ) -> impl Future<Output = Result<Vec<Option<Bytes>>, Error>> {
        self.get_keys(keys, options, max_bytes, false)
    }

    pub(super) async fn get_keys(
        &self,
        keys: &[Bytes],
        mut options: GetOptions,
        max_bytes: usize,
        is_prefetch: bool,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        for key in keys {
            self.track(key, Access::Get)?;
            self.flush_bulk_before_reading(key, None).await?;
        }
        let before_statement = options.own_writes == OwnWrites::BeforeStatement;
        let cap_bytes = self.gateway.settings.read_span_bytes;
        let mut values: Vec<Option<Bytes>> = vec![None; keys.len()];
        let mut wanted: Vec<usize> = Vec::with_capacity(keys.len());
        let mut upgraded = BTreeMap::new();
        {
            let mut state = self.state.lock();
            options = state.with_implied_lock(state.supported(options));
            for (index, key) in keys.iter().enumerate() {
                match state.visible_buffer(before_statement).get_as_seen(key, before_statement) {
                    // A row that was updated and is now deleted needs a stronger lock.
                    Some(own) if !options.is_claim && state.granted.is_weaker_than(key, options.lock) => {
                        upgraded.insert(index, own);
                        wanted.push(index);
                    }
                    Some(own) => values[index] = own,
                    None if let Some(local) = self.get_local(key) => values[index] = local,
                    None if let Some(cached) = state.read_cached(key, options, cap_bytes) => values[index] = cached,
                    None => wanted.push(index),
                }
            }
        }
        if wanted.is_empty() {
            return Ok(values);
        }
        let (mut batches, mut rest): (Vec<&[usize]>, &[usize]) = (Vec::new(), &wanted);
        let (mut bytes, mut read) = (0, 0);
        while let Some(batch) = batches.pop().or_else(|| cut_batch(&mut rest, max_bytes, bytes, read)) {
            if bytes >= max_bytes {
                values.truncate(batch[0]);
                return Ok(values);
            }
            let batch_keys = Vec::from_iter(batch.iter().map(|index| &keys[*index]));
            let (stored, _) = match self.get_stored(&batch_keys, options, is_prefetch).await {
                // Their values are too much for one message.
                Err(Error::TooLarge { .. }) if batch.len() > 1 => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    batches.extend([second, first]);
                    continue;
                }
                answer => answer?,
            };
            for (index, value) in batch.iter().zip(stored) {
                values[*index] = upgraded.remove(index).unwrap_or(value);
                bytes += values[*index].as_ref().map_or(0, Bytes::len);
            }
            read += batch.len();
        }
        Ok(values)
    }

    /// Takes unreplicated locks of several strengths in one request. The keys do not count as read.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn lock_unreplicated(&self, locks: &[(Bytes, LockStrength)]) -> Result<(), Error> {
        let Some(strongest) = locks.iter().map(|(_, lock)| *lock).max() else { return Ok(()) };
        let spans = || locks.iter().map(|(key, _)| point(key.clone())).collect();
        let build = || {
            let gets = locks.iter().map(|(key, lock)| Get { key: key.clone(), lock: *lock as i32 });
            gets.map(|get| RequestKind::Get(get).into()).collect()
        };

        self.read((strongest, ReadKind::Unverified), spans, build, |_| (), |_| None).await?;
        locks.iter().for_each(|(key, lock)| self.state.lock().note_granted(*lock, [key]));
        Ok(())
    }

    /// Reads a page of a span.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn scan(&self, request: &ScanRequest) -> Result<Page, Error> {
        match self.scan_page(request, false, None).await? {
            Revalidated::Read(page, _) => Ok(page),
            Revalidated::Unchanged => Err(missing()),
        }
    }

    /// The same, unless the page that the caller has `cached`, of this span or a wider one, is what this transaction would read. Either
    /// way it has read the span, and conflicts with its writers.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn revalidate(&self, request: &ScanRequest, cached: Option<Validator>) -> Result<Revalidated, Error> {
        self.scan_page(request, true, cached).await
    }

    async fn scan_page(
        &self,
        request: &ScanRequest,
        wants_validator: bool,
        mut cached: Option<Validator>,
    ) -> Result<Revalidated, Error> {
        if request.start >= request.end {
            return Ok(Revalidated::Read(Page::default(), None));
        }
        self.track(&request.start, Access::Scan(&request.end))?;
        self.flush_bulk_before_reading(&request.start, Some(&request.end)).await?;
        let before_statement = request.own_writes == OwnWrites::BeforeStatement;
        let statement_sequence = before_statement.then(|| self.state.lock().statement_sequence);
        let whole = Span { start: request.start.clone(), end: request.end.clone() };
        if let Some(stored) = self.scan_local(request) {
            let state = self.state.lock();
            state.check_active()?;
            return Ok(Revalidated::Read(state.with_own_writes(stored, request), None));
        }
        let limit = |header: &mut BatchHeader| {
            header.max_rows = request.max_rows;
            header.max_bytes = request.max_bytes;
            see_through(header, statement_sequence);
        };
        let covered = |response: &BatchResponse| match first_rows(response) {
            Some(Rows { resume: Some(rest), .. }) => without(&whole, rest, request.reverse),
            _ => whole.clone(),
        };
        let (how, remembered) = ((request.lock, request.kind), |response: &BatchResponse| [covered(response)]);
        loop {
            let build = || {
                let (Span { start, end }, cached) = (whole.clone(), cached.map(Box::new));
                let (reverse, lock) = (request.reverse, request.lock as i32);
                vec![
                    RequestKind::Scan(Scan { start, end, reverse, lock, wants_validator, cached, ..Scan::default() })
                        .into(),
                ]
            };
            let spills = self.state.lock().spills;
            let response = self.read(how, || vec![whole.clone()], build, limit, remembered).await?;
            let read = covered(&response);
            let Some(ResponseKind::Rows(rows)) = response.responses.into_iter().next().and_then(|answer| answer.kind)
            else {
                return Err(missing());
            };
            self.state.lock().note_granted(request.lock, rows.rows.iter().map(|row| &row.key));
            let state = self.state.lock();
            if state.spills != spills {
                // What was buffered when it was asked for is not any more, and may not have been an intent yet when it was answered.
                continue;
            }
            let own_span = (&read.start[..], &read.end[..]);
            let has_own = wants_validator && state.visible_buffer(before_statement).has_any(own_span);
            match (rows.is_unchanged, has_own) {
                (false, _) => {}
                (true, false) => return Ok(Revalidated::Unchanged),
                (true, true) => {
                    cached.take().ok_or_else(missing)?;
                    continue;
                }
            }
            let validator = rows.validator.filter(|_| !has_own).map(|validator| *validator);
            let page = state.with_own_writes(Page { rows: rows.rows, resume: rows.resume }, request);
            return Ok(Revalidated::Read(page, validator));
        }
    }

    /// Reads keys at their ranges in one batch, ignoring the buffer. Also returns the timestamp of the read.
    pub(super) async fn get_stored(
        &self,
        keys: &[&Bytes],
        options: GetOptions,
        is_prefetch: bool,
    ) -> Result<(Vec<Option<Bytes>>, Timestamp), Error> {
        if options.kind == ReadKind::Existence && options.lock == LockStrength::KeyShare {
            return Box::pin(self.get_parents(keys, options)).await;
        }
        self.get_batch(keys, options, is_prefetch).await
    }

    pub(super) async fn get_batch(
        &self,
        keys: &[&Bytes],
        options: GetOptions,
        is_prefetch: bool,
    ) -> Result<(Vec<Option<Bytes>>, Timestamp), Error> {
        if keys.is_empty() {
            return Ok((Vec::new(), Timestamp::MAX));
        }
        let options = self.state.lock().supported(options);
        let GetOptions { lock, is_claim, skips_absent, own_writes, kind } = options;
        let (sequence, spills, caches) = {
            let state = self.state.lock();
            let caches = (is_prefetch || state.caches_reads_of(keys.len())) && state.may_cache(options);
            ((own_writes == OwnWrites::BeforeStatement).then_some(state.statement_sequence), state.spills, caches)
        };

        let spans = || Vec::from_iter(keys.iter().map(|key| point(Bytes::clone(key))));
        let build = || {
            keys.iter().map(|key| RequestKind::Get(Get { key: Bytes::clone(key), lock: lock as i32 }).into()).collect()
        };
        // That a key is missing, of those that are to exist, leads to a check of another kind.
        let is_kept = kind != ReadKind::Existence || lock == LockStrength::None || self.state.lock().is_serializable();
        let covered = |response: &BatchResponse| {
            let answers = keys.iter().zip(&response.responses).filter(|(_, answer)| is_kept || is_found(answer));
            Vec::from_iter(answers.map(|(key, _)| point(Bytes::clone(key))))
        };
        let as_seen = |header: &mut BatchHeader| {
            header.claims = is_claim;
            header.skips_absent = skips_absent;
            see_through(header, sequence);
        };
        let response = self.read((lock, kind), spans, build, as_seen, covered).await?;
        if response.responses.len() != keys.len() {
            return Err(missing());
        }

        let read_at = response.read_timestamp;
        let values: Vec<_> = response.responses.into_iter().map(into_value).collect::<Result<_, _>>()?;
        let mut state = self.state.lock();
        for (key, value) in keys.iter().zip(&values) {
            let lock = options.lock_on(value.is_some());
            if lock != LockStrength::None {
                state.note_granted(lock, [*key]);
            } else if is_claim && !state.granted.has(key, LockStrength::KeyShare) {
                state.note_vacant_lock(key);
            }
            if caches && state.spills == spills {
                let read = CachedRead { value: value.clone(), lock, read_at, is_claimed: is_claim, is_probed: false };
                state.cache.insert(Bytes::clone(key), read);
            }
        }
        Ok((values, read_at))
    }

    /// Sends a read until it is answered at the snapshot that is current when the answer arrives, and remembers what it covered.
    pub(super) async fn read<S: IntoIterator<Item = Span>>(
        &self,
        (lock, kind): (LockStrength, ReadKind),
        lock_spans: impl Fn() -> Vec<Span>,
        build: impl Fn() -> Vec<Request>,
        adjust: impl Fn(&mut BatchHeader),
        covered: impl Fn(&BatchResponse) -> S,
    ) -> Result<BatchResponse, Error> {
        let mut attempts = super::refresh::Attempts::default();
        let locks = lock != LockStrength::None;
        let mut check = self.begin_read(locks, kind)?;
        loop {
            let (mut header, moves) = self.open(lock, &lock_spans)?;
            adjust(&mut header);
            if let (Some(txn), Some(check)) = (&mut header.txn, &mut check) {
                let is_ahead = self.gateway.hlc.is_future(txn.write_timestamp);
                check.at = check.at.max(if is_ahead { self.gateway.hlc.now()? } else { txn.write_timestamp });
                (txn.read_timestamp, txn.write_timestamp) = (check.at, check.at);
                txn.uncertainty_limit = check.uncertainty_limit;
            }
            let error = match self.send(header, build()).await {
                Ok(response) => {
                    if locks {
                        // The last holder may have committed in the future.
                        self.wait_to_read_at(response.observed_timestamp).await?;
                    }
                    let mut state = self.state.lock();
                    state.check_active()?;
                    state.absorb(&response);
                    self.report_to_root(&state)?;
                    if locks {
                        super::merge_ranges(&mut state.lock_ranges, &response.ranges);
                    }
                    if check.is_none() && state.moves != moves {
                        continue;
                    }
                    state.lock_requests_open -= u32::from(locks);
                    if !self.historical && kind.is_verified() {
                        let cap_bytes = self.gateway.settings.read_span_bytes;
                        let why = match kind {
                            ReadKind::Existence => CheckKind::Existence,
                            ReadKind::Fence => CheckKind::Snapshot,
                            _ => CheckKind::Search,
                        };
                        for span in covered(&response) {
                            match &check {
                                Some(check) => {
                                    let checked = state.checked_at(check.at);
                                    state.checks.insert(span, checked, why, cap_bytes);
                                }
                                None => state.statement_reads.insert(span, cap_bytes),
                            }
                        }
                    }
                    return Ok(response);
                }
                Err(error) => error,
            };
            // Nobody waits for what is read beside a commit: it must not move the snapshot.
            self.state.lock().check_active()?;
            match (&mut check, error) {
                (Some(check), KvError::WriteTooOld(newer) | KvError::Uncertain(newer)) if attempts.count() => {
                    Box::pin(self.wait_to_read_at(newer.actual)).await?;
                    check.at = newer.actual;
                }
                (_, error) => Box::pin(self.recover(error, moves, &mut attempts)).await?,
            }
        }
    }

    /// Where a read is not of the snapshot, answers when it is.
    fn begin_read(&self, locks: bool, kind: ReadKind) -> Result<Option<CheckTime>, Error> {
        let mut state = self.state.lock();
        state.lock_requests_open += u32::from(locks);
        Ok(match kind {
            ReadKind::Snapshot | ReadKind::Unverified => None,
            _ if state.is_serializable() || self.historical => None,
            // The lock tells of a deletion since. Those of one statement are then all of one timestamp, and mostly the commit's.
            // A READ COMMITTED snapshot is recent even without a lock, and a later time would outdate the other checks.
            ReadKind::Existence if locks || state.meta.isolation() == Isolation::ReadCommitted => {
                Some(CheckTime { at: Timestamp::MIN, uncertainty_limit: state.meta.uncertainty_limit })
            }
            ReadKind::Existence | ReadKind::Constraint | ReadKind::Fence | ReadKind::Newest => {
                Some(CheckTime { at: self.gateway.hlc.now()?, uncertainty_limit: self.gateway.hlc.uncertainty_limit() })
            }
        })
    }
}

impl State {
    /// Lays the buffered writes over a page of stored rows.
    pub(super) fn with_own_writes(&self, Page { rows, resume }: Page, request: &ScanRequest) -> Page {
        let read: (&[u8], &[u8]) = match &resume {
            None => (&request.start, &request.end),
            Some(rest) if request.reverse => (&rest.end, &request.end),
            Some(rest) => (&request.start, &rest.start),
        };
        let mut limit = usize::try_from(request.max_rows).ok().filter(|rows| *rows > 0).unwrap_or(usize::MAX);
        if request.max_bytes > 0 {
            // A forced limit grows with the scan's own pages.
            let buffered_rows =
                Shortcut::ScanPages.page_rows(BUFFERED_ROWS_A_PAGE, request.max_bytes as usize / size_of::<KeyValue>());
            limit = limit.min(rows.len() + buffered_rows);
        }

        let before_statement = request.own_writes == OwnWrites::BeforeStatement;
        let merged =
            self.visible_buffer(before_statement).overlay(rows, read, request.reverse, before_statement, limit);
        cut(merged, resume, request, limit)
    }
}

/// When the check of a constraint reads: there, or at the transaction's write timestamp if that is later.
struct CheckTime {
    at: Timestamp,
    uncertainty_limit: Timestamp,
}

pub(super) fn is_found(answer: &Response) -> bool {
    matches!(&answer.kind, Some(ResponseKind::Value(value)) if value.value.is_some())
}

/// Has the ranges show the transaction's own intents as of one of its writes, where there is one given.
pub(super) fn see_through(header: &mut BatchHeader, sequence: Option<u32>) {
    if let (Some(txn), Some(sequence)) = (&mut header.txn, sequence) {
        txn.sequence = sequence;
    }
}

/// Cuts off what is to be read next of a list of keys: as many as may be expected to fill up the bytes that are wanted, by those read so
/// far. All of them when any number of bytes will do.
fn cut_batch<'a>(rest: &mut &'a [usize], max_bytes: usize, bytes: usize, read: usize) -> Option<&'a [usize]> {
    let expected = match bytes.checked_div(read) {
        _ if max_bytes == usize::MAX => rest.len(),
        None => Shortcut::KeyPages.page_rows(FIRST_KEYS, 0),
        Some(average) => max_bytes.saturating_sub(bytes) / average.max(1),
    };
    let (batch, after) = rest.split_at(expected.clamp(1, rest.len().max(1)).min(rest.len()));
    Shortcut::KeyPages.reached_if(!after.is_empty());
    *rest = after;
    (!batch.is_empty()).then_some(batch)
}

pub(super) fn missing() -> Error {
    Error::Internal("a read was answered by something else".into())
}

fn into_value(answer: Response) -> Result<Option<Bytes>, Error> {
    match answer.kind {
        Some(ResponseKind::Value(value)) => Ok(value.value),
        _ => Err(missing()),
    }
}

fn first_rows(response: &BatchResponse) -> Option<&Rows> {
    match response.responses.first()?.kind.as_ref()? {
        ResponseKind::Rows(rows) => Some(rows),
        _ => None,
    }
}

/// What a page covered: the whole span without its rest.
pub(super) fn without(whole: &Span, rest: &Span, reverse: bool) -> Span {
    if reverse {
        Span { start: rest.end.clone(), end: whole.end.clone() }
    } else {
        Span { start: whole.start.clone(), end: rest.start.clone() }
    }
}

/// Cuts a page to the rows asked for: own writes may have added to it.
fn cut(mut rows: Vec<KeyValue>, resume: Option<Span>, request: &ScanRequest, limit: usize) -> Page {
    if rows.len() <= limit {
        return Page { rows, resume };
    }
    rows.truncate(limit);
    let last = &rows[limit - 1].key;
    let rest = if request.reverse {
        Span { start: request.start.clone(), end: last.clone() }
    } else {
        Span { start: successor(last), end: request.end.clone() }
    };
    Page { rows, resume: Some(rest) }
}

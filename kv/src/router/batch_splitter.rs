//! A batch over several ranges: cut into pieces, sent, and put together again.
//!
//! ```text
//!   without limits   every range gets its pieces as one batch, many ranges at once; resolutions of spans only while ranges have little to do
//!   with limits      one piece after the other, in the order of the requests and of each scan's direction,
//!                    until the rows or bytes are used up; what is left is named in `resume`
//!   many scans       with a limit on bytes only: every range gets its scans and a part of the limit, many ranges at once
//! ```
//!
//! A scan that passes range after range with little in each reads ahead: ever more ranges at once, each with its part of the limits, so that
//! round trips and the waking of hibernating ranges overlap. Answers are taken in order. What was read ahead and fails, or meets a lock,
//! is asked for again in its turn: nothing that the scan would not have reached can fail it or hold it up.

use std::borrow::Cow;
use std::sync::Arc;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;

use super::request_state::RequestState;
use super::{Router, spans};
use crate::api::{
    BatchRequest, BatchResponse, Cost, Ingest, KvError, LockStrength, NotBegun, Request, RequestKind, Response,
    ResponseKind, Rows, Scan, Sender, Span,
};
use crate::clock_error::clock_error;
use crate::descriptor::RangeDescriptor;

/// How many ranges are asked at a time.
const RANGES_AT_ONCE: usize = 64;

/// How many a scan with limits reads at a time.
const READ_AHEAD_MAX: u64 = 16;

/// With so many rows, a page that its client would keep ends with its first range: a validator is of one.
const KEPT_ROWS_MIN: usize = 16;

/// Sends a batch whose requests lie in several ranges.
pub(super) async fn send(
    router: &Router,
    batch: &BatchRequest,
    spans: &[Span],
    state: &RequestState,
) -> Result<BatchResponse, KvError> {
    if let [request] = &batch.requests[..]
        && let Some(scan) = spans::scan_of(request).filter(|scan| scan.ends_with_range())
    {
        let range = router.range_of(&scan.start, state).await?.descriptor;
        let first = BatchRequest { header: batch.header.clone(), requests: vec![spans::within(request, &range)] };
        return route_again(router, first, state).await;
    }

    let mut batch = Cow::Borrowed(batch);
    let reads = !batch.requests.iter().all(spans::is_write);
    if reads && batch.header.txn.is_none() && batch.header.read_timestamp.is_min() {
        batch.to_mut().header.read_timestamp = router.hlc.now().map_err(|error| clock_error(0, &error))?;
    }
    if batch.header.max_rows == 0 && batch.header.max_bytes == 0 {
        send_unlimited(router, &batch, spans, state).await
    } else if are_independent_scans(&batch) {
        Box::pin(send_scans(router, &batch, spans, state)).await
    } else {
        Box::pin(send_limited(router, &batch, state)).await
    }
}

/// The pieces of one range.
struct Share {
    range: Arc<RangeDescriptor>,
    /// The requests of the whole that they are parts of.
    origins: Vec<usize>,
}

async fn send_unlimited(
    router: &Router,
    batch: &BatchRequest,
    spans: &[Span],
    state: &RequestState,
) -> Result<BatchResponse, KvError> {
    let shares = divide(router, batch, spans, state).await?;
    may_be_split(batch, &shares)?;
    let mut whole = Merge::new(batch);
    // Where each range has much of a large transaction's, all at once would crowd out the nodes' other work, and run out of time together.
    let is_heavy = batch.requests.iter().all(|request| request.span_resolution().is_some());
    let (mut rest, mut at_once) = (&shares[..], if is_heavy { 1 } else { RANGES_AT_ONCE });
    while let Some(some) = rest.split_off(..at_once.min(rest.len())).filter(|some| !some.is_empty()) {
        let calls = some.iter().map(|Share { range, origins }| {
            let requests = origins.iter().map(|origin| spans::within(&batch.requests[*origin], range)).collect();
            route_again(router, BatchRequest { header: batch.header.clone(), requests }, state)
        });
        let begun = whole.whole.cost;
        for (share, answer) in some.iter().zip(futures::future::join_all(calls).await) {
            whole.add(&share.origins, begun, answer?)?;
        }
        let had_much = is_heavy && whole.whole.cost.consensus_rounds > begun.consensus_rounds + 1;
        at_once = if had_much { 1 } else { RANGES_AT_ONCE.min(2 * at_once) };
        state.renew();
    }
    whole.finish()
}

/// The shares of the ranges that the spans reach, in the order of their keys. A run reaches only those that hold its keys.
async fn divide(
    router: &Router,
    batch: &BatchRequest,
    spans: &[Span],
    state: &RequestState,
) -> Result<Vec<Share>, KvError> {
    let mut shares: Vec<Share> = Vec::new();
    for (origin, span) in spans.iter().enumerate() {
        let mut position = span.start.clone();
        let mut run_keys = batch.requests[origin].run().map(Ingest::keys);
        loop {
            let at = shares.partition_point(|share| !share.range.end.is_empty() && share.range.end <= position);
            if shares.get(at).is_none_or(|share| !share.range.contains(&position)) {
                let range = between(shares.split_at(at), router.range_of(&position, state).await?.descriptor);
                shares.insert(at, Share { range, origins: Vec::new() });
            }
            let Share { range, origins } = &mut shares[at];
            origins.push(origin);
            if span.end.is_empty() || range.end.is_empty() || span.end <= range.end {
                break;
            }
            position = match run_keys.as_mut().map(|keys| keys.find(|key| *key >= range.end)) {
                None => range.end.clone(),
                Some(Some(next)) => next,
                Some(None) => break,
            };
        }
    }
    Ok(shares)
}

/// The part of a range that neither the shares before a key nor those after it have: a merge that is learnt of while a batch is cut must
/// not give a key to two pieces.
fn between((before, after): (&[Share], &[Share]), mut range: Arc<RangeDescriptor>) -> Arc<RangeDescriptor> {
    if let Some(before) = before.last().filter(|known| known.range.overlaps(&range)) {
        Arc::make_mut(&mut range).start = before.range.end.clone();
    }
    if let Some(after) = after.first().filter(|known| known.range.overlaps(&range)) {
        Arc::make_mut(&mut range).end = after.range.start.clone();
    }
    range
}

/// The shares are routed like any batch, since their ranges may change meanwhile.
pub(super) fn route_again<'r>(
    router: &'r Router,
    mut batch: BatchRequest,
    state: &'r RequestState,
) -> BoxFuture<'r, Result<BatchResponse, KvError>> {
    Box::pin(async move { router.route(&mut batch, state).await })
}

/// A batch is atomic only within a range: refuses those for which that matters.
fn may_be_split(batch: &BatchRequest, shares: &[Share]) -> Result<(), KvError> {
    if shares.len() < 2 {
        return Ok(());
    }
    let ends = batch.requests.iter().any(|r| matches!(&r.kind, Some(RequestKind::EndTxn(end)) if !end.stage));
    if ends {
        let writes = |share: &&Share| share.origins.iter().any(|origin| spans::is_write(&batch.requests[*origin]));
        if shares.iter().filter(writes).count() > 1 {
            return Err(KvError::not_one_phase("the writes and the record lie in several ranges"));
        }
    }
    let alone = batch.header.txn.is_none() && batch.requests.iter().any(|r| spans::is_write(r) && spans::needs_room(r));
    if alone {
        return Err(KvError::invalid("a batch without a transaction writes to several ranges"));
    }
    Ok(())
}

/// Puts the answers of the shares together.
struct Merge<'b> {
    batch: &'b BatchRequest,
    parts: Vec<Vec<ResponseKind>>,
    whole: BatchResponse,
}

impl<'b> Merge<'b> {
    fn new(batch: &'b BatchRequest) -> Self {
        let read_timestamp = batch.header.txn.as_ref().map_or(batch.header.read_timestamp, |txn| txn.read_timestamp);
        let whole = BatchResponse { read_timestamp, ..BatchResponse::default() };
        Merge { batch, parts: vec![Vec::new(); batch.requests.len()], whole }
    }

    fn add(&mut self, origins: &[usize], begun: Cost, answer: BatchResponse) -> Result<(), KvError> {
        if answer.responses.len() != origins.len() {
            return Err(KvError::invalid("a range answered more or fewer requests than it was asked"));
        }
        note(&mut self.whole, begun, &answer);
        for (origin, response) in origins.iter().zip(answer.responses) {
            let Some(kind) = response.kind else { return Err(KvError::invalid("a response of an unknown kind")) };
            self.parts[*origin].push(kind);
        }
        Ok(())
    }

    fn finish(mut self) -> Result<BatchResponse, KvError> {
        for (request, mut parts) in self.batch.requests.iter().zip(self.parts) {
            if spans::scan_of(request).is_some_and(|scan| scan.reverse) {
                parts.reverse();
            }
            self.whole.responses.push(join(parts)?.into());
        }
        Ok(self.whole)
    }
}

/// Takes over what one answer says about the batch as a whole. It was asked for when the whole had cost `begun`.
fn note(whole: &mut BatchResponse, begun: Cost, answer: &BatchResponse) {
    whole.cost.add(begun, answer.cost);
    whole.write_timestamp = whole.write_timestamp.max(answer.write_timestamp);
    whole.merge_observed(answer);
    for range in &answer.ranges {
        if !whole.ranges.contains(range) {
            whole.ranges.push(*range);
        }
    }
}

/// One request's answer from the answers of its pieces, in the request's direction.
fn join(parts: Vec<ResponseKind>) -> Result<ResponseKind, KvError> {
    let mut parts = parts.into_iter();
    let Some(mut whole) = parts.next() else { return Err(KvError::invalid("a request without an answer")) };
    for part in parts {
        match (&mut whole, part) {
            (ResponseKind::Rows(whole), ResponseKind::Rows(part)) => whole.rows.extend(part.rows),
            (ResponseKind::Done(_), ResponseKind::Done(_)) => {}
            _ => return Err(KvError::invalid("the ranges of one request gave answers of different kinds")),
        }
    }
    Ok(whole)
}

/// What rows and bytes are left of the batch's limits.
#[derive(Clone, Copy)]
struct Budget {
    rows: Option<u64>,
    bytes: Option<u64>,
}

impl Budget {
    fn of(batch: &BatchRequest) -> Self {
        let limit = |limit: u64| (limit != 0).then_some(limit);
        Budget { rows: limit(batch.header.max_rows), bytes: limit(batch.header.max_bytes) }
    }

    fn is_used_up(&self) -> bool {
        self.rows == Some(0) || self.bytes == Some(0)
    }

    /// One of so many equal parts. REQUIRES: no more than [`Budget::lasts_for`].
    fn part(self, parts: u64) -> Self {
        Budget { rows: self.rows.map(|rows| rows / parts), bytes: self.bytes.map(|bytes| bytes / parts) }
    }

    /// For how many ranges it lasts that hold twice as much as was spent since `before`.
    fn lasts_for(self, before: Budget) -> u64 {
        let limits = [self.rows.zip(before.rows), self.bytes.zip(before.bytes)].into_iter().flatten();
        limits.map(|(left, before)| left / (2 * (before - left)).max(1)).min().unwrap_or(u64::MAX)
    }

    /// A request by itself, within it.
    fn batch(self, whole: &BatchRequest, request: Request) -> BatchRequest {
        let mut header = whole.header.clone();
        (header.max_rows, header.max_bytes) = (self.rows.unwrap_or(0), self.bytes.unwrap_or(0));
        BatchRequest { header, requests: vec![request] }
    }

    fn spend(&mut self, response: &ResponseKind) {
        let (rows, bytes) = match response {
            ResponseKind::Rows(rows) => {
                let bytes: usize = rows.rows.iter().map(|row| row.key.len() + row.value.len()).sum();
                (rows.rows.len(), bytes)
            }
            ResponseKind::Value(value) => value.value.as_ref().map_or((0, 0), |value| (1, value.len())),
            _ => (0, 0),
        };
        self.rows = self.rows.map(|left| left.saturating_sub(rows as u64));
        self.bytes = self.bytes.map(|left| left.saturating_sub(bytes as u64));
    }
}

/// Whether the batch has several scans, and the order in which they are served does not matter.
fn are_independent_scans(batch: &BatchRequest) -> bool {
    let is_plain_scan = |request| spans::scan_of(request).is_some_and(|scan| scan.lock() == LockStrength::None);
    batch.requests.len() > 1 && batch.header.max_rows == 0 && batch.requests.iter().all(is_plain_scan)
}

/// Sends the scans of each range as one batch, and a scan that crosses ranges by itself.
async fn send_scans(
    router: &Router,
    batch: &BatchRequest,
    spans: &[Span],
    state: &RequestState,
) -> Result<BatchResponse, KvError> {
    let mut whole = Merge::new(batch);
    let mut groups: Vec<(Option<u64>, Vec<usize>)> = Vec::new();
    for (origin, span) in spans.iter().enumerate() {
        let range = router.range_of(&span.start, state).await?.descriptor;
        let range_id = spans::covers(&range, span).then_some(range.range_id);
        match groups.iter().position(|(known, _)| range_id.is_some() && *known == range_id) {
            Some(at) => groups[at].1.push(origin),
            None if groups.len() < RANGES_AT_ONCE => groups.push((range_id, vec![origin])),
            None => whole.parts[origin].push(ResponseKind::NotBegun(NotBegun {})),
        }
    }

    let mut header = batch.header.clone();
    header.max_bytes = header.max_bytes.div_ceil(groups.len() as u64);
    let calls = Vec::from_iter(groups.iter().map(|(_, origins)| {
        let requests = origins.iter().map(|origin| batch.requests[*origin].clone()).collect();
        route_again(router, BatchRequest { header: header.clone(), requests }, state)
    }));
    let answers = futures::future::join_all(calls).await;
    for ((_, origins), answer) in groups.iter().zip(answers) {
        whole.add(origins, Cost::default(), answer?)?;
    }
    whole.finish()
}

async fn send_limited(router: &Router, batch: &BatchRequest, state: &RequestState) -> Result<BatchResponse, KvError> {
    if batch.requests.iter().any(|r| matches!(r.kind, Some(RequestKind::EndTxn(_)))) {
        return Err(KvError::not_one_phase("a batch with limits and a commit lies in several ranges"));
    }
    let mut budget = Budget::of(batch);
    let mut whole = Merge::new(batch).whole;
    for request in &batch.requests {
        let is_read = matches!(request.kind, Some(RequestKind::Get(_) | RequestKind::Scan(_)));
        let kind = if is_read && budget.is_used_up() {
            ResponseKind::NotBegun(NotBegun {})
        } else if let Some(scan) = spans::scan_of(request) {
            ResponseKind::Rows(scan_limited(router, batch, scan, &mut budget, &mut whole, state).await?)
        } else {
            let answer = route_again(router, budget.batch(batch, request.clone()), state).await?;
            take(answer, whole.cost, &mut whole, state)?
        };
        if !matches!(kind, ResponseKind::Rows(_)) {
            budget.spend(&kind);
        }
        whole.responses.push(kind.into());
    }
    Ok(whole)
}

/// One scan, range by range in its direction, until it is complete or the budget is used up.
async fn scan_limited(
    router: &Router,
    batch: &BatchRequest,
    scan: &Scan,
    budget: &mut Budget,
    whole: &mut BatchResponse,
    state: &RequestState,
) -> Result<Rows, KvError> {
    // What the client has kept is of one range, which this span no longer is.
    let (mut left, mut rows, mut validator) = (Scan { cached: None, ..scan.clone() }, Vec::new(), None);
    let (mut passed, mut at_once) = (0, 1);
    'ranges: while left.start < left.end && !budget.is_used_up() {
        let pieces = next_pieces(router, &left, at_once, state).await?;
        let part = budget.part(pieces.len() as u64);
        let ask = |(at, piece): (usize, &Scan)| {
            let batch = part.batch(batch, RequestKind::Scan(piece.clone()).into());
            if at == 0 { route_again(router, batch, state) } else { read_ahead(router, batch, state) }
        };
        let mut answers: FuturesOrdered<_> = pieces.iter().enumerate().map(ask).collect();
        let begun = whole.cost;
        for (at, piece) in pieces.iter().enumerate() {
            let answer = match answers.next().await {
                Some(Ok(answer)) => take(answer, begun, whole, state)?,
                Some(Err(error)) if at == 0 => return Err(error),
                _ => break,
            };
            let before = *budget;
            budget.spend(&answer);
            let ResponseKind::Rows(page) = answer else {
                return Err(KvError::invalid("a range answered a scan with something else"));
            };
            rows.extend(page.rows);
            if std::mem::take(&mut left.wants_validator) && page.validator.is_some() && rows.len() >= KEPT_ROWS_MIN {
                (validator, left.start) = (page.validator, page.resume.map_or(piece.end.clone(), |rest| rest.start));
                break 'ranges;
            }
            if let Some(resume) = page.resume {
                // The range goes on by itself, should only its part of the budget be used up.
                (passed, at_once) = (0, 1);
                match left.reverse {
                    true => left.end = resume.end,
                    false => left.start = resume.start,
                }
                if pieces.len() == 1 {
                    break 'ranges;
                }
                break;
            }
            pass(&mut left, piece);
            passed += 1;
            if budget.is_used_up() {
                break;
            } else if scan.lock() == LockStrength::None {
                at_once = budget.lasts_for(before).min(passed).clamp(1, READ_AHEAD_MAX);
            }
        }
    }
    let resume = (left.start < left.end).then_some(Span { start: left.start, end: left.end });
    Ok(Rows { rows, resume, validator, is_unchanged: false })
}

/// The first pieces of a scan, a range each: one, and up to so many of the ranges that are known without a lookup.
async fn next_pieces(router: &Router, scan: &Scan, most: u64, state: &RequestState) -> Result<Vec<Scan>, KvError> {
    let first = match scan.reverse {
        true => router.range_before(&scan.end, state).await?,
        false => router.range_of(&scan.start, state).await?,
    };
    let (mut left, mut next, mut pieces) = (scan.clone(), Some(first), Vec::new());
    while let Some(range) = next.filter(|_| left.start < left.end && (pieces.len() as u64) < most) {
        let mut piece = left.clone();
        spans::clip(&mut piece.start, &mut piece.end, &range.descriptor);
        pass(&mut left, &piece);
        pieces.push(piece);
        let cache = router.cache.lock();
        next = if left.reverse { cache.get_before(&left.end) } else { cache.get(&left.start) };
    }
    Ok(pieces)
}

/// Takes a scan's first piece off it.
fn pass(scan: &mut Scan, piece: &Scan) {
    match scan.reverse {
        true => scan.end = piece.start.clone(),
        false => scan.start = piece.end.clone(),
    }
}

/// Sends a read that may not be needed: it pushes nobody, and whom it meets is not told to the client.
fn read_ahead<'r>(
    router: &'r Router,
    mut batch: BatchRequest,
    state: &RequestState,
) -> BoxFuture<'r, Result<BatchResponse, KvError>> {
    batch.header.lock_timeout_ms = 1;
    batch.header.timeout_ms = state.remaining_ms().div_ceil(2);
    router.send(batch)
}

/// The answer to one request by itself.
fn take(
    answer: BatchResponse,
    begun: Cost,
    whole: &mut BatchResponse,
    state: &RequestState,
) -> Result<ResponseKind, KvError> {
    state.renew();
    note(whole, begun, &answer);
    let response: Option<Response> = answer.responses.into_iter().next();
    response.and_then(|response| response.kind).ok_or_else(|| KvError::invalid("a range gave no answer"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merged_range_gets_only_what_no_piece_has_yet() {
        let range = |start: &'static str, end: &'static str| {
            Arc::new(RangeDescriptor { start: start.into(), end: end.into(), ..RangeDescriptor::default() })
        };
        let known = [range("a", "f"), range("p", "t")].map(|range| Share { range, origins: Vec::new() });
        assert_eq!(between(known.split_at(1), range("a", "")), range("f", "p"));
        assert_eq!(between(known.split_at(1), range("g", "k")), range("g", "k"));
    }
}

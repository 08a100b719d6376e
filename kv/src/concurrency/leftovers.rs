//! Removal of the intents and replicated locks that a blocked request finds left behind.
//!
//! Evaluation stops at the first conflict, so a request that resolved only what it had met would need a consensus round
//! for every key of a dead transaction. Once it has met the same holder twice, it resolves everything it will touch.

use bytes::Bytes;

use crate::api::*;
use crate::keys;
use crate::mvcc::Resolution;

/// How long one batch of resolutions may take. Its completed steps stay done after a timeout.
const TIMEOUT_MS: u64 = 3_000;
/// Resolutions in one batch.
const BATCH_REQUESTS: usize = 2_048;

/// The keys and spans where `batch` can conflict with a lock, without the part of a span that it read before `key`.
pub(super) fn spans_ahead(batch: &BatchRequest, key: &Bytes) -> Vec<Span> {
    let point = |key: &Bytes| Span { start: key.clone(), end: Bytes::new() };
    let rest = |start: &Bytes, end: &Bytes, reverse: bool| match ((start..end).contains(&key), reverse) {
        (false, _) => Span { start: start.clone(), end: end.clone() },
        (true, false) => Span { start: key.clone(), end: end.clone() },
        (true, true) => Span { start: start.clone(), end: keys::next(key) },
    };
    let span_of = |request: &Request| match request.kind.as_ref()? {
        RequestKind::Get(Get { key, .. })
        | RequestKind::Put(Put { key, .. })
        | RequestKind::Delete(Delete { key, .. })
        | RequestKind::AcquireLock(AcquireLock { key, .. }) => Some(point(key)),
        RequestKind::Scan(scan) => Some(rest(&scan.start, &scan.end, scan.reverse)),
        RequestKind::Refresh(Refresh { span, .. }) | RequestKind::ClearSpan(ClearSpan { span, .. }) => {
            Some(rest(&span.start, &span.end, false))
        }
        RequestKind::PutRun(put) => Some(rest(&put.run.span.start, &put.run.span.end, false)),
        _ => None,
    };
    batch.requests.iter().filter_map(span_of).collect()
}

/// Resolves a transaction's intents and replicated locks in `spans`, in batches that each fit one command.
pub(super) async fn resolve(range: &dyn Sender, spans: Vec<Span>, resolution: &Resolution) -> Result<(), KvError> {
    let Resolution { txn, epoch, status, timestamp, ref ignored } = *resolution;
    let request = |span: &Span| {
        let (span, status, ignored) = (span.clone(), status as i32, ignored.clone());
        Request::from(RequestKind::ResolveIntents(ResolveIntents { span, txn, epoch, status, timestamp, ignored }))
    };

    // A range divides spans into steps only if their batch has no single keys.
    let (points, spans): (Vec<Span>, Vec<Span>) = spans.into_iter().partition(|span| span.end.is_empty());
    let mut batches: Vec<&[Span]> = points.chunks(BATCH_REQUESTS).chain(spans.chunks(BATCH_REQUESTS)).rev().collect();
    while let Some(spans) = batches.pop() {
        let header = BatchHeader { timeout_ms: TIMEOUT_MS, ..BatchHeader::default() };
        match range.send(BatchRequest { header, requests: spans.iter().map(request).collect() }).await {
            Ok(_) => {}
            Err(KvError::TooLarge(_)) if spans.len() > 1 => {
                let (first, second) = spans.split_at(spans.len() / 2);
                batches.extend([second, first]);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

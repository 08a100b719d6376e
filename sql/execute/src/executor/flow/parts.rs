//! The partitions of a distributed scan: its ranges, each with its leaseholder.

use bytes::Bytes;
use futures::future::try_join_all;
use txn::{ScanRequest, Span};

use crate::executor::Result;
use crate::{Resources, Running};

/// How many ranges are asked for their leaseholders at once.
const LOOKUPS_MAX: usize = 16;

/// Keys that one node is believed to serve.
#[derive(Clone)]
pub(super) struct Part {
    pub span: Span,
    pub node: u64,
}

impl Part {
    /// A part for each range of a span, in order. From a key on whose leaseholder is unknown, the rest goes to this
    /// node, which learns by reading it.
    pub fn divide(Span { mut start, end }: Span, resources: &Resources) -> impl Iterator<Item = Part> {
        std::iter::from_fn(move || {
            if start >= end {
                return None;
            }
            let (node, stop) = match resources.peers.believed_leaseholder(&start) {
                Some((node, stop)) => (node, stop.min(end.clone())),
                None => (resources.database.gateway(), end.clone()),
            };
            Some(Part { span: Span { start: std::mem::replace(&mut start, stop.clone()), end: stop }, node })
        })
    }

    /// Its pieces between these keys, which lie inside it and ascend.
    pub fn cut(mut self, cuts: impl IntoIterator<Item = Bytes>) -> Vec<Part> {
        let last = self.span.end.clone();
        let piece = |end: Bytes| Part {
            span: Span { start: std::mem::replace(&mut self.span.start, end.clone()), end },
            ..self
        };
        cuts.into_iter().chain([last]).map(piece).collect()
    }
}

/// Has this node learn who serves the ranges of a span that its statement has read, as it does by any read of its own.
pub(in crate::executor) async fn relearn(Span { mut start, end }: Span, running: &Running) -> Result<()> {
    let mut requests = Vec::new();
    while let Some((_, stop)) = running.resources.peers.believed_leaseholder(&start).filter(|_| start < end) {
        let first = std::mem::replace(&mut start, stop.min(end.clone()));
        requests.push(ScanRequest { max_rows: 1, ..ScanRequest::over(first, start.clone()) });
    }
    for some in requests.chunks(LOOKUPS_MAX) {
        try_join_all(Vec::from_iter(some.iter().map(|request| running.transaction.scan(request)))).await?;
    }
    Ok(())
}

//! What is left of a distributed scan, divided among the nodes, and the asking of one of them.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use futures::future::try_join_all;
use prost::Message;
use txn::{ScanRequest, Span};

use super::serve::{Answer, Request, TIMEOUT};
use crate::executor::Result;
use crate::peers::Service;
use crate::{Resources, Running};

/// How many runs a scan has under way at most.
const ROUND_PARTS_MAX: usize = 16;

/// Keys that one node is believed to serve.
#[derive(Clone)]
pub(in crate::executor) struct Part {
    pub span: Span,
    pub node: u64,
    /// How many its next run may read.
    pub pages: u32,
}

/// A node's answer, and whether that had to ask others for the rows.
pub(super) struct Answered {
    pub answer: Answer,
    pub is_misplaced: bool,
}

impl Part {
    /// The parts of a span, in order. From a key on whose leaseholder is not known, it is this node's, which learns by reading it.
    pub fn divide(Span { mut start, end }: Span, pages: u32, resources: &Resources) -> Vec<Part> {
        let mut parts = Vec::<Part>::new();
        while start < end {
            let (node, stop) = match resources.peers.believed_leaseholder(&start) {
                Some((node, stop)) => (node, stop.min(end.clone())),
                None => (resources.database.gateway(), end.clone()),
            };
            match parts.last_mut().filter(|last| last.node == node) {
                Some(last) => last.span.end = stop.clone(),
                None => parts.push(Part { span: Span { start, end: stop.clone() }, node, pages }),
            }
            start = stop;
        }
        parts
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

    /// Takes the first parts of each node, up to `each`; in all no more than this node has room for, by its spare workers.
    pub fn take_round(parts: &mut VecDeque<Part>, each: usize, resources: &Resources) -> Vec<Part> {
        let most = resources.workers.available_permits().clamp(1, ROUND_PARTS_MAX);
        let (mut round, mut counts) = (Vec::new(), BTreeMap::<u64, usize>::new());
        parts.retain(|part| {
            let count = counts.entry(part.node).or_default();
            *count += 1;
            let is_taken = *count <= each && round.len() < most;
            round.extend(is_taken.then(|| part.clone()));
            !is_taken
        });
        round
    }

    /// Has its node run a fragment; `None` where that came to nothing.
    pub(super) async fn ask(&self, fragment: &Bytes, running: &Running) -> Result<Option<Answered>> {
        let (Part { span, node, pages }, Resources { peers, database, .. }) = (self.clone(), &*running.resources);
        let work = |transaction| async move {
            let request = Request { fragment: fragment.clone(), transaction, span, pages }.encode_to_vec();
            let answer = peers.call(node, Service::Fragments, request.into(), TIMEOUT).await;
            let answer = answer.and_then(|answer| Answer::decode(answer).map_err(|error| error.to_string()));
            let mut answer = answer.inspect_err(|why| tracing::debug!(node, why, "a fragment was not run")).ok()?;
            let (mut output, is_remote) = (std::mem::take(&mut answer.transaction), node != database.gateway());
            let is_misplaced = is_remote && output.cost.network_rounds > 0;
            output.cost.network_rounds += u32::from(is_remote);
            Some((Answered { answer, is_misplaced }, vec![output]))
        };
        Ok(running.transaction.delegate(std::slice::from_ref(&self.span), work).await?)
    }
}

/// Has this node learn who serves the ranges of a span that its statement has read, as it does by any read of its own.
pub(in crate::executor) async fn relearn(Span { mut start, end }: Span, running: &Running) -> Result<()> {
    let mut requests = Vec::new();
    while let Some((_, stop)) = running.resources.peers.believed_leaseholder(&start).filter(|_| start < end) {
        let first = std::mem::replace(&mut start, stop.min(end.clone()));
        requests.push(ScanRequest { max_rows: 1, ..ScanRequest::over(first, start.clone()) });
    }
    for some in requests.chunks(ROUND_PARTS_MAX) {
        try_join_all(Vec::from_iter(some.iter().map(|request| running.transaction.scan(request)))).await?;
    }
    Ok(())
}

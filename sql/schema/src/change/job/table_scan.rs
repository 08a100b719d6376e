//! Divides a scan into chunks, and spreads those of a large table over the nodes.
//!
//! ```text
//!   spans ─▶ parts: adjacent ranges with about one chunk of entries ─▶ a voter of the part's first range ─▶ chunks
//! ```
//!
//! Only the job's node records a chunk, and only the one answer that it awaited. A task that ran twice counts once.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use shortcuts::Shortcut;
use sql_catalog::peer_message::{decode, encode};
use sql_error::{RetryScope, SqlError, code};
use sql_jobs::{JobId, waiting_for};
use sql_peers::{Dispatcher, Service};
use txn::{Span, Timestamp};

use super::chunk;
use super::context::{JobContext, Services};
use super::messages::{Chunk, Reply, Task, Work};
use crate::cluster::RangeView;

/// A chunk can take minutes, and longer under admission control. Probes notice a lost task much sooner.
const TASK_TIMEOUT: Duration = Duration::from_secs(12 * 3_600);

/// How often a scan's progress is stored between its checkpoints.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// One scan of an index at a protected timestamp.
pub(super) struct TableScan<'a> {
    pub context: &'a JobContext<'a>,
    pub work: Work,
    pub read_timestamp: Timestamp,
    pub chunk_rows: u64,
    /// Counts the entries that are read: on this node as they are, and on others when their chunk ends.
    pub scanned: &'a AtomicU64,
}

/// Keys that are read by one task after the other.
#[derive(Debug, PartialEq)]
struct Part {
    span: Span,
    /// The nodes that may read it; empty for any.
    nodes: Vec<u64>,
}

impl TableScan<'_> {
    /// Works on some spans, and calls `record` for each finished chunk. Stops at the first error.
    pub async fn run<F>(&self, spans: Vec<Span>, mut record: impl FnMut(Span, Chunk) -> F) -> Result<(), SqlError>
    where
        F: Future<Output = Result<(), SqlError>>,
    {
        let Some((first, last)) = spans.first().zip(spans.last()) else { return Ok(()) };
        let (node, is_parallel) = (self.context.node, self.is_parallel().await?);
        let dispatcher =
            is_parallel.then(|| Dispatcher::new(&node.peers, Service::SchemaChange).with_timeout(TASK_TIMEOUT));
        let ranges = match is_parallel {
            true => node.cluster.ranges(first.start.clone(), last.end.clone()).await?,
            false => Vec::new(),
        };
        let mut waiting = VecDeque::from_iter(spans.iter().flat_map(|span| divide(span, &ranges, self.limit(0))));

        if node.manager.current().zones_of(&self.context.source).is_some_and(|zones| zones.is_confined()) {
            waiting
                .iter_mut()
                .filter(|part| part.nodes.is_empty())
                .for_each(|part| part.nodes.push(node.database.gateway()));
        }

        let mut running = FuturesUnordered::new();
        let mut earlier_rows = 0;
        loop {
            while running.len() < dispatcher.as_ref().map_or(1, Dispatcher::node_count)
                && let Some(part) = waiting.pop_front()
            {
                Shortcut::BackfillChunks.reached_if(earlier_rows > 0);
                running.push(Box::pin(self.first_chunk(dispatcher.as_ref(), part, self.limit(earlier_rows))));
            }

            let Some((mut part, chunk)) = running.next().await.transpose()? else { return Ok(()) };
            let end = Bytes::from(chunk.end.clone());
            let start = std::mem::replace(&mut part.span.start, end.clone());
            if end < part.span.end {
                waiting.push_front(part);
            }
            earlier_rows += chunk.entries;
            record(Span { start, end }, chunk).await?;
        }
    }

    /// Whether its chunks are sent to the nodes that have their ranges.
    pub async fn is_parallel(&self) -> Result<bool, SqlError> {
        let is_divisible = self.context.payload.environment.is_parallel && !matches!(self.work, Work::JoinParents(_));
        let is_large = self.context.estimated_rows().await? > self.chunk_rows;
        Ok(is_divisible && Shortcut::ParallelChunks.is_taken_if(is_large))
    }

    /// The most entries of the next chunk.
    pub fn limit(&self, earlier_rows: u64) -> u64 {
        Shortcut::BackfillChunks.page_rows(self.chunk_rows as usize, earlier_rows as usize) as u64
    }

    async fn first_chunk(
        &self,
        dispatcher: Option<&Dispatcher>,
        part: Part,
        entries_max: u64,
    ) -> Result<(Part, Chunk), SqlError> {
        let task = Task {
            job: self.context.job.id().0,
            epoch: self.context.job.epoch(),
            work: self.work,
            read_timestamp: (self.read_timestamp.wall_ns, self.read_timestamp.logical),
            start: part.span.start.to_vec(),
            end: part.span.end.to_vec(),
            entries_max,
        };
        let Some(dispatcher) = dispatcher else {
            return Ok((part, Box::pin(chunk::run(self.context, &task, self.scanned)).await?));
        };

        let reply: Bytes = dispatcher.call(&part.nodes, &encode(&task)).await?;
        match decode(&reply).map_err(SqlError::internal)? {
            Reply::Done(chunk) => {
                self.scanned.fetch_add(chunk.entries, Ordering::Relaxed);
                Ok((part, chunk))
            }
            Reply::Failed(error, true) => Err(SqlError::from(*error).retrying(RetryScope::Transaction)),
            Reply::Failed(error, false) => Err((*error).into()),
        }
    }
}

/// Runs a task for the job of any node.
pub(super) async fn run_task(node: Arc<Services>, request: Bytes) -> Result<Bytes, SqlError> {
    let (node, task) = (&*node, &decode::<Task>(&request).map_err(SqlError::internal)?);
    let jobs = node.jobs.upgrade().ok_or_else(|| SqlError::new(code::SYSTEM_ERROR, "the node is shutting down"))?;
    let done = jobs.assist(JobId(task.job), task.epoch, |job| async move {
        let wait = waiting_for("a slot for the chunks of schema changes");
        let _slot = node.task_slots.acquire().await;
        drop(wait);
        chunk::run(&JobContext::load(node, &job).await?, task, &AtomicU64::new(0)).await
    });

    Ok(encode(&match done.await {
        Ok(chunk) => Reply::Done(chunk),
        Err(error) => Reply::Failed(Box::new((&error).into()), error.retry != RetryScope::None),
    }))
}

/// Cuts a span at range boundaries, into parts that have at most `entries_max` entries or one range. The listing may have gaps.
fn divide(span: &Span, ranges: &[RangeView], entries_max: u64) -> Vec<Part> {
    let mut parts = Vec::new();
    let (mut part, mut entries) = (Part { span: span.clone(), nodes: Vec::new() }, 0);
    for range in
        ranges.iter().filter(|range| range.start < span.end && (range.end.is_empty() || range.end > span.start))
    {
        let more = range.keys.unwrap_or(0);
        if entries > 0 && entries + more > entries_max && range.start > part.span.start {
            let next = Part { span: Span { start: range.start.clone(), end: span.end.clone() }, nodes: Vec::new() };
            part.span.end = range.start.clone();
            parts.push(std::mem::replace(&mut part, next));
            entries = 0;
        }
        if part.nodes.is_empty() {
            part.nodes.clone_from(&range.voters);
        }
        entries += more;
    }
    parts.push(part);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_tile_their_span_whatever_the_listing() {
        let span = |start: &'static str, end: &'static str| Span { start: start.into(), end: end.into() };
        let range = |start: &'static str, end: &'static str, keys, node| RangeView {
            start: start.into(),
            end: end.into(),
            keys,
            voters: vec![node],
            ..RangeView::default()
        };
        let part = |start, end, node| Part { span: span(start, end), nodes: vec![node] };

        // "h" to "k" is missing from the listing.
        let ranges = [
            range("a", "b", Some(9), 1),
            range("b", "e", Some(4), 2),
            range("e", "h", Some(6), 3),
            range("k", "m", Some(30), 4),
            range("m", "p", None, 5),
            range("p", "", Some(1), 6),
        ];
        assert_eq!(divide(&span("c", "x"), &ranges, 10), [part("c", "k", 2), part("k", "m", 4), part("m", "x", 5)]);
        assert_eq!(divide(&span("e", "k"), &ranges, 1), [part("e", "k", 3)]);
        assert_eq!(divide(&span("c", "x"), &[], 10), [Part { span: span("c", "x"), nodes: Vec::new() }]);
    }
}

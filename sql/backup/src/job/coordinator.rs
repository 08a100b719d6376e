//! Has the replicas of each range export it, one file after the other, and checkpoints the files.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use sql_error::SqlError;
use sql_jobs::Job;
use sql_peers::{Dispatcher, Service};
use tokio::time::Instant;
use txn::ExportPosition;

use super::state::{BackupPayload, BackupState};
use crate::buffers::LANE_WIDTH;
use crate::export::{ExportTask, WrittenFiles};
use crate::large_objects::Omissions;
use crate::manifest::Manifest;
use crate::node::Node;
use crate::pager::Pager;
use crate::plan;
use crate::store::Store;

/// Checkpoints start at the first interval, which doubles up to the second.
const CHECKPOINT_INTERVAL_MIN: Duration = Duration::from_millis(250);
const CHECKPOINT_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// One attempt to fill the gaps in a manifest's spans.
pub(super) struct Coordinator<'a> {
    pub node: &'a Arc<Node>,
    pub job: &'a Job,
    pub payload: &'a BackupPayload,
    pub store: &'a Store,
    pub state: &'a mut BackupState,
    pub manifest: &'a mut Manifest,
}

/// The remaining part of an index within one range.
struct Part {
    pager: Pager,
    /// Only they handle its rows, which therefore stay within their placement until the upload.
    voters: Vec<u64>,
}

impl Coordinator<'_> {
    pub async fn run(mut self, omissions: Omissions) -> Result<(), SqlError> {
        for (epoch, count) in self.state.lists.clone() {
            for number in 0..count {
                let written = self.store.read_message(&self.payload.list_name(epoch, number)).await?;
                self.add(written);
            }
        }

        self.omit(omissions).await?;

        let dispatcher = Dispatcher::new(&self.node.resources.peers, Service::Backup);
        let mut waiting = self.parts().await?;
        let mut running = FuturesUnordered::new();
        let mut unsaved = WrittenFiles::default();
        let mut failure = None;
        let mut interval = CHECKPOINT_INTERVAL_MIN;
        let mut saved_at = Instant::now();

        loop {
            // After a failure the running tasks finish, so that the next attempt need not repeat them.
            while failure.is_none()
                && running.len() < dispatcher.node_count() * LANE_WIDTH
                && let Some(part) = waiting.pop_front()
            {
                running.push(export_file(&dispatcher, self.payload, part));
            }

            match running.next().await {
                None => break,
                Some(Err(error)) => failure = failure.or(Some(error)),
                Some(Ok((part, written))) => {
                    unsaved.files.extend(written.files.iter().cloned());
                    self.add(written);
                    if !part.pager.is_done() {
                        waiting.push_front(part);
                    }
                }
            }

            if saved_at.elapsed() >= interval {
                self.checkpoint(std::mem::take(&mut unsaved)).await?;
                interval = CHECKPOINT_INTERVAL_MAX.min(2 * interval);
                saved_at = Instant::now();
            }
        }

        let saved = self.checkpoint(unsaved).await;
        failure.map_or(saved, Err)
    }

    /// Marks the rows of the large objects that are left out as exported, and warns of them.
    async fn omit(&mut self, omissions: Omissions) -> Result<(), SqlError> {
        let Some(warning) = omissions.warning() else { return Ok(()) };
        tracing::warn!(job = %self.job.id(), "{warning}");
        self.job.checkpoint(|progress| progress.warnings = vec![warning.clone()]).await?;

        let written = WrittenFiles { files: omissions.files, ..WrittenFiles::default() };
        self.add(written.clone());
        self.checkpoint(written).await
    }

    fn add(&mut self, written: WrittenFiles) {
        self.manifest.raise_history_start(written.history_start);
        written.files.into_iter().for_each(|file| self.manifest.add_file(file));
    }

    /// Cuts the gaps at the current range boundaries.
    async fn parts(&self) -> Result<VecDeque<Part>, SqlError> {
        let mut parts = VecDeque::new();
        let Some((first, last)) = self.manifest.spans.first().zip(self.manifest.spans.last()) else { return Ok(parts) };
        let ranges = self.node.cluster.ranges(first.keys().start, last.keys().end).await?;

        for span in &self.manifest.spans {
            for (mut position, gap_end) in span.gaps() {
                assert!(gap_end.newest.is_none(), "checkpoint_follows_effect: a file lacks its predecessor");
                while position < gap_end {
                    let (before, after) = ranges.split_at(ranges.partition_point(|range| range.start <= position.key));
                    let end = after.first().map_or(&gap_end.key, |next| (&next.start).min(&gap_end.key)).clone();
                    let voters = before.last().map(|range| range.voters.clone()).unwrap_or_default();

                    let position = std::mem::replace(&mut position, ExportPosition::before(end.clone()));
                    parts
                        .push_back(Part { pager: Pager { position, end, ..plan::pager(self.manifest, span) }, voters });
                }
            }
        }
        Ok(parts)
    }

    async fn checkpoint(&mut self, mut written: WrittenFiles) -> Result<(), SqlError> {
        if written.files.is_empty() {
            return Ok(());
        }

        let epoch = self.job.epoch();
        let number = self.state.lists.pop_if(|(known, _)| *known == epoch).map_or(0, |(_, count)| count);
        written.history_start = self.manifest.covered_since();
        self.store.write_message(&self.payload.list_name(epoch, number), &written).await?;
        self.state.lists.push((epoch, number + 1));

        let (state, done) = (&*self.state, self.manifest.rows());
        let total = self.estimated_rows();
        self.job
            .checkpoint(|progress| {
                state.store(progress);
                progress.done = done;
                progress.total = total;
            })
            .await
    }

    /// The rows of a full backup by the tables' statistics. The size of an increment is unknown.
    fn estimated_rows(&self) -> u64 {
        let catalog = self.node.manager.current();
        let tables = self.manifest.spans.iter().filter(|span| span.is_primary && self.manifest.parent.is_none());
        tables.filter_map(|span| catalog.statistics.of(catalog.table(span.table_id)?)).map(|table| table.rows).sum()
    }
}

/// Writes the next file of a part, and advances the part past it.
async fn export_file(
    dispatcher: &Dispatcher,
    payload: &BackupPayload,
    mut part: Part,
) -> Result<(Part, WrittenFiles), SqlError> {
    let task =
        ExportTask { access: payload.access.clone(), directory: payload.directory.clone(), pager: part.pager.clone() };
    let written: WrittenFiles = dispatcher.call(&part.voters, &task).await?;

    let last = written.files.last().ok_or_else(|| SqlError::internal("an export task returned no file"))?;
    part.pager.position = last.end.clone();
    Ok((part, written))
}

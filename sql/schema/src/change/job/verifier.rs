//! Runs the scans that only read, and stores how far each has come.
//!
//! An attempt asks for the same scans as the one before it, and each continues from its stored spans. They keep one snapshot:
//! at different ones, a row could move from keys that are still to be read to keys that have been.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use sql_error::SqlError;
use sql_jobs::Progress;
use txn::Timestamp;

use super::context::JobContext;
use super::messages::{Checksum, ScanProgress, Verification, Work};
use super::payload::{CHUNK_TASKS, Checkpoint};
use super::table_scan::{REPORT_INTERVAL, TableScan};

/// Nothing is sorted, so these chunks can be smaller than those of a backfill.
const CHUNK_ROWS_MAX: u64 = 1_000_000;

pub(super) struct Verifier<'a> {
    pub context: &'a JobContext<'a>,
    state: Mutex<Verification>,
    /// The rows that all scans have read, without index entries.
    rows: AtomicU64,
    entries: AtomicU64,
}

impl<'a> Verifier<'a> {
    /// Continues a stored verification, or starts one at the present. REQUIRES: the job protects its timestamp.
    pub fn new(context: &'a JobContext<'a>, stored: Option<Verification>) -> Result<Self, SqlError> {
        let now = context.node.database.now()?;
        let state = stored.unwrap_or(Verification { timestamp: (now.wall_ns, now.logical), scans: Vec::new() });
        let rows = state.scans.iter().filter(|scan| scan.work != Work::SumEntries).map(|scan| scan.entries).sum();
        Ok(Verifier { context, state: Mutex::new(state), rows: AtomicU64::new(rows), entries: AtomicU64::new(0) })
    }

    /// The timestamp of its snapshot.
    pub fn timestamp(&self) -> Timestamp {
        let (wall_ns, logical) = self.state.lock().timestamp;
        Timestamp::new(wall_ns, logical)
    }

    /// Whether the table is expected to need only one chunk.
    pub async fn fits_in_chunk(&self) -> Result<bool, SqlError> {
        let limit = self.table_scan(Work::CheckRows, self.timestamp()).limit(0);
        Ok(self.context.estimated_rows().await? <= limit)
    }

    /// Finishes a scan of an index at the snapshot, and returns its checksums.
    pub async fn scan(&self, work: Work, index_id: u32) -> Result<Vec<Checksum>, SqlError> {
        self.scan_at(work, index_id, self.timestamp()).await
    }

    /// The same at another timestamp, which must be the same in every attempt.
    pub async fn scan_at(&self, work: Work, index_id: u32, timestamp: Timestamp) -> Result<Vec<Checksum>, SqlError> {
        let missing = self.with_progress(work, index_id, |scan| scan.spans.missing(&self.context.span(index_id)));
        let scan = self.table_scan(work, timestamp);
        let scanned = scan.run(missing, |span, chunk| {
            self.with_progress(work, index_id, |scan| {
                scan.spans.insert(&span);
                scan.entries += chunk.entries;
                scan.checksums.resize(chunk.checksums.len(), Checksum::default());
                scan.checksums.iter_mut().zip(chunk.checksums).for_each(|(sum, more)| sum.merge(more));
            });
            std::future::ready(Ok(()))
        });
        Box::pin(scanned).await?;
        Ok(self.with_progress(work, index_id, |scan| scan.checksums.clone()))
    }

    /// Awaits some scans, and meanwhile stores their state with the stage's checkpoint. That also renews the protected
    /// timestamp. `report` is given the number of rows that they have read.
    pub async fn saving(
        &self,
        checkpoint: &Checkpoint,
        report: impl Fn(&mut Progress, u64) + Send + Sync,
        scans: impl Future<Output = Result<(), SqlError>>,
    ) -> Result<(), SqlError> {
        let saves = async {
            loop {
                let is_stored = self.context.node.cluster.require(CHUNK_TASKS).is_ok();
                let verification = is_stored.then(|| self.state.lock().clone());
                let state = Checkpoint { verification, ..checkpoint.clone() }.to_value();
                let saved = self.context.job.checkpoint(|progress| {
                    progress.state.clone_from(&state);
                    report(progress, self.rows.load(Ordering::Relaxed));
                });
                saved.await?;
                tokio::time::sleep(REPORT_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            scanned = Box::pin(scans) => scanned,
            stopped = Box::pin(saves) => stopped,
        }
    }

    fn table_scan(&self, work: Work, read_timestamp: Timestamp) -> TableScan<'_> {
        let chunk_rows = self.context.payload.environment.chunk_rows.min(CHUNK_ROWS_MAX);
        let scanned = if work == Work::SumEntries { &self.entries } else { &self.rows };
        TableScan { context: self.context, work, read_timestamp, chunk_rows, scanned }
    }

    fn with_progress<T>(&self, work: Work, index_id: u32, access: impl FnOnce(&mut ScanProgress) -> T) -> T {
        let scans = &mut self.state.lock().scans;
        let position = scans.iter().position(|scan| (scan.work, scan.index_id) == (work, index_id));
        let position = position.unwrap_or_else(|| {
            scans.push(ScanProgress { work, index_id, spans: Default::default(), entries: 0, checksums: Vec::new() });
            scans.len() - 1
        });
        access(&mut scans[position])
    }
}

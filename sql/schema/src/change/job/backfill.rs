//! Fills new indexes from a snapshot, in checkpointed chunks.
//!
//! Each chunk is sorted as a whole, and chunks are large: entries that fall between those of other chunks each cost a
//! lookup, and make the stores rewrite their files.
//!
//! Entries are written at the snapshot's timestamp, so concurrent writes and deletions lie above them. If a chunk is
//! repeated, the first value of each key stays. A rewrite therefore stores its rows, which may contain volatile values,
//! before it derives any index from them. For the same reason it keeps large values in their rows.

use std::sync::atomic::{AtomicU64, Ordering};

use sql_error::SqlError;
use txn::Timestamp;

use super::context::JobContext;
use super::messages::Work;
use super::presplit;
use super::table_scan::{REPORT_INTERVAL, TableScan};

/// Works on the parts of an index that no checkpoint covers.
pub(super) async fn backfill(
    context: &JobContext<'_>,
    work: Work,
    index_id: u32,
    read_timestamp: Timestamp,
) -> Result<(), SqlError> {
    let _slot = context.node.scans.acquire(&context.node.manager, context.activity.backend_pid).await;
    let chunk_rows = context.payload.environment.chunk_rows;
    let unreported = &AtomicU64::new(0);
    let scan = TableScan { context, work, read_timestamp, chunk_rows, scanned: unreported };

    let (total, is_parallel) = (context.estimated_rows().await?, scan.is_parallel().await?);
    let restart = context.job.checkpoint(|progress| {
        progress.total = total;
        // The reported rows of an unfinished chunk are read again. Tasks on other nodes report none.
        progress.done -= if is_parallel { 0 } else { progress.done % chunk_rows };
    });
    restart.await?;

    let source = context.span(index_id);
    let missing = context.job.progress().await?.spans.missing(&source);
    if is_parallel
        && missing.first() == Some(&source)
        && let Err(error) = Box::pin(presplit::split_and_scatter(&scan, &source)).await
    {
        // If a row is at fault, the backfill reports that itself.
        tracing::info!(job = %context.job.id(), code = error.code, "new indexes will split as they grow");
    }

    let filled = scan.run(missing, |span, _| async move {
        context.job.complete_span(&span, unreported.swap(0, Ordering::Relaxed), async { Ok(()) }).await
    });
    tokio::select! {
        biased;
        filled = Box::pin(filled) => filled?,
        stopped = Box::pin(report(context, unreported)) => stopped?,
    }

    // Not `is_parallel`: an earlier attempt may have had other statistics.
    if context.payload.environment.is_parallel {
        Box::pin(presplit::allow_merges(context, work)).await?;
    }
    Ok(())
}

/// Stores the number of rows that have been read, until that fails.
async fn report(context: &JobContext<'_>, unreported: &AtomicU64) -> Result<(), SqlError> {
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        let rows = unreported.swap(0, Ordering::Relaxed);
        if rows > 0 {
            context.job.checkpoint(move |progress| progress.done += rows).await?;
        }
    }
}

//! Validates a snapshot against the new indexes and constraints.
//!
//! Writers, or the replay of a rewrite, check the rows that change after the snapshot.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use sql_catalog::IndexDescriptor;
use sql_error::SqlError;
use sql_execute::dml::foreign_key::verify_foreign_key;

use super::checksum;
use super::context::JobContext;
use crate::verify::{verify_exclusions, verify_rows};

/// How often progress is stored. That also renews the protected timestamp.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn validate(context: &JobContext<'_>) -> Result<(), SqlError> {
    let _slot = context.node.scans.acquire(&context.node.manager, context.activity.backend_pid).await;
    context.protect_present().await?;

    let scanned = AtomicU64::new(0);
    tokio::select! {
        biased;
        validated = Box::pin(scan(context, &scanned)) => validated?,
        stopped = report(context, &scanned) => stopped?,
    }
    if context.base_timestamp().await?.is_some() { Ok(()) } else { context.job.unprotect().await }
}

/// Validates the new NOT NULL and CHECK constraints.
pub(super) async fn validate_rows(context: &JobContext<'_>, scanned: Option<&AtomicU64>) -> Result<(), SqlError> {
    if !context.payload.plan.validates_rows() {
        return Ok(());
    }

    let (mut session, running) = context.snapshot(context.job.owner()).await?;
    session.serve(context.additions.id, Box::pin(verify_rows(&running, &context.additions, scanned))).await
}

async fn scan(context: &JobContext<'_>, scanned: &AtomicU64) -> Result<(), SqlError> {
    validate_rows(context, Some(scanned)).await?;

    let table = &context.additions;
    let (mut session, running) = context.snapshot(context.source.owner).await?;
    session.serve(table.id, Box::pin(checksum::verify_indexes(context, &running, scanned))).await?;
    session.serve(table.id, Box::pin(verify_exclusions(&running, table, Some(scanned)))).await?;

    // Foreign keys come last, as in a blocking change, so that both report the same violation.
    let (_session, running) = context.snapshot(context.job.owner()).await?;
    for key in &context.payload.foreign_keys {
        verify_foreign_key(&running, &context.source, key, Some(scanned)).await?;
    }
    Ok(())
}

/// Stores the number of scanned rows, averaged over the scans, until that fails.
async fn report(context: &JobContext<'_>, scanned: &AtomicU64) -> Result<(), SqlError> {
    let scans = context.payload.foreign_keys.len() as u64
        + u64::from(context.payload.plan.validates_rows())
        + u64::from(!context.derived_indexes().is_empty())
        + u64::from(context.additions.indexes.iter().any(IndexDescriptor::is_checked_afterwards));

    let total = context.estimated_rows().await?;
    loop {
        let stored = context.job.checkpoint(|progress| {
            "validating".clone_into(&mut progress.phase);
            progress.done = scanned.load(Ordering::Relaxed) / scans.max(1);
            progress.total = total;
        });
        stored.await?;
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}

//! Validates a snapshot against the new indexes and constraints.
//!
//! Writers, or the replay of a rewrite, check the rows that change after the snapshot.

use sql_catalog::IndexDescriptor;
use sql_error::SqlError;
use sql_jobs::Progress;

use super::checksum;
use super::context::JobContext;
use super::messages::Work;
use super::payload::Checkpoint;
use super::verifier::Verifier;

/// Leaves the job with a protected timestamp.
pub(super) async fn validate(context: &JobContext<'_>, checkpoint: &Checkpoint) -> Result<(), SqlError> {
    let _slot = context.node.scans.acquire(&context.node.manager, context.activity.backend_pid).await;
    if checkpoint.verification.is_none() {
        context.protect_present().await?;
    }
    let verifier = Verifier::new(context, checkpoint.verification.clone())?;

    // The progress is the average of the scans.
    let scans = context.payload.foreign_keys.len() as u64
        + u64::from(context.payload.plan.validates_rows())
        + u64::from(!context.derived_indexes().is_empty())
        + u64::from(has_exclusions(context));
    let total = context.estimated_rows().await?;
    let report = |progress: &mut Progress, rows: u64| {
        "validating".clone_into(&mut progress.phase);
        (progress.done, progress.total) = (rows / scans.max(1), total);
    };
    verifier.saving(checkpoint, report, scan(&verifier)).await
}

/// Validates the new NOT NULL and CHECK constraints.
pub(super) async fn validate_rows(verifier: &Verifier<'_>) -> Result<(), SqlError> {
    let JobContext { payload, additions, .. } = verifier.context;
    if payload.plan.validates_rows() {
        verifier.scan(Work::CheckRows, additions.primary.index_id).await?;
    }
    Ok(())
}

async fn scan(verifier: &Verifier<'_>) -> Result<(), SqlError> {
    let context = verifier.context;
    validate_rows(verifier).await?;
    checksum::verify_indexes(verifier).await?;
    if has_exclusions(context) {
        verifier.scan(Work::CheckExclusions, context.additions.primary.index_id).await?;
    }

    // Foreign keys come last, as in a blocking change, so that both report the same violation.
    let work = if verifier.fits_in_chunk().await? { Work::JoinParents } else { Work::LookUpParents };
    for position in 0..context.payload.foreign_keys.len() {
        verifier.scan(work(position), context.source.primary.index_id).await?;
    }
    Ok(())
}

fn has_exclusions(context: &JobContext<'_>) -> bool {
    context.additions.indexes.iter().any(IndexDescriptor::is_checked_afterwards)
}

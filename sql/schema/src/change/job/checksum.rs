//! Compares backfilled indexes with the rows (`backfill_is_online`), by their checksums.

use sql_error::SqlError;
use sql_execute::regional::first_duplicate;
use txn::Timestamp;

use super::context::JobContext;
use super::messages::{Checksum, Work};
use super::payload::Checkpoint;
use super::verifier::Verifier;
use crate::change::verify::duplicate_error;

/// Checks that each derived index has exactly the entries of the rows.
///
/// # Errors
/// 23505 if a unique index has fewer, because rows share a key, or has a value in two regions; XX000
/// for any other difference.
pub(super) async fn verify_indexes(verifier: &Verifier<'_>) -> Result<(), SqlError> {
    let context = verifier.context;
    let indexes = context.derived_indexes();
    if indexes.is_empty() {
        return Ok(());
    }

    let expected = match context.base_timestamp().await? {
        Some(base) => verifier.scan_at(Work::SumRows, context.source.primary.index_id, base).await?,
        None => verifier.scan(Work::SumRows, context.payload.row_index_id).await?,
    };
    assert_eq!(expected.len(), indexes.len(), "backfill_is_online: every index has a checksum");

    let (_session, running) = context.snapshot_at(verifier.timestamp(), context.source.owner).await?;
    for (index, expected) in indexes.iter().zip(expected) {
        let found = verifier.scan(Work::SumEntries, index.index_id).await?[0];
        if index.has_unique_keys() && found.entries < expected.entries {
            return Err(duplicate_error(index));
        }
        require_equal(found, expected, &index.name)?;
        if first_duplicate(&running, &context.additions, index).await?.is_some() {
            return Err(duplicate_error(index));
        }
    }
    Ok(())
}

/// Checks that the row index has a row for each row of the copied snapshot.
pub(super) async fn verify_copy(
    context: &JobContext<'_>,
    checkpoint: &Checkpoint,
    copied_at: Timestamp,
) -> Result<(), SqlError> {
    // The copy is read at the present, since a follower could serve its own timestamp before it has the rows.
    let verifier = Verifier::new(context, checkpoint.verification.clone())?;
    let compared = async {
        let expected = verifier.scan_at(Work::SumKeys, context.source.primary.index_id, copied_at).await?[0];
        let found = verifier.scan(Work::SumKeys, context.payload.row_index_id).await?[0];
        require_equal(found, expected, &context.source.primary.name)
    };
    verifier.saving(checkpoint, |_, _| {}, compared).await
}

fn require_equal(found: Checksum, expected: Checksum, index: &str) -> Result<(), SqlError> {
    if found == expected {
        return Ok(());
    }
    Err(SqlError::internal(format!("backfill_is_online: index \"{index}\" does not match the table's rows"))
        .detail(format!(
            "The checksums differ, with {} entries found and {} expected.",
            found.entries, expected.entries
        ))
        .hint("If the index calls a user-defined function, check that the function is really immutable."))
}

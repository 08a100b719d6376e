//! Compares backfilled indexes with the rows (`backfill_is_online`), by sequential scans.

use std::sync::atomic::AtomicU64;

use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::codec::index_entries_as;
use sql_execute::regional::first_duplicate;

use super::context::{JSONB_FORM, JobContext};
use crate::scan::{IndexedRows, Pages};
use crate::verify::duplicate_error;

/// A summary of a set of entries that does not depend on their order.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Checksum {
    entries: u64,
    sum: u64,
}

/// Checks that each derived index has exactly the entries of the rows.
///
/// # Errors
/// 23505 if a unique index has fewer, because rows share a key, or has a value in two regions; XX000
/// for any other difference.
pub(super) async fn verify_indexes(
    context: &JobContext<'_>,
    running: &Running,
    scanned: &AtomicU64,
) -> Result<(), SqlError> {
    let (table, indexes) = (&context.additions, context.derived_indexes());
    if indexes.is_empty() {
        return Ok(());
    }

    let mut expected = vec![Checksum::default(); indexes.len()];
    let mut rows = IndexedRows::new(running, table, &indexes)?;
    let base = context.base_snapshot().await?.map(|transaction| Running { transaction, ..running.clone() });
    let index_id = if base.is_some() { context.source.primary.index_id } else { context.payload.row_index_id };
    let mut pages =
        Pages::over(base.as_ref().unwrap_or(running), table, context.span(index_id)).counted_in(Some(scanned));
    while let Some(page) = pages.next_for(&rows.codec).await? {
        for stored in page {
            let row = rows.decode(&stored.value).await?;
            for (index, checksum) in indexes.iter().zip(&mut expected) {
                index_entries_as(table, index, row, JSONB_FORM)?
                    .for_each(|entry| checksum.add(&entry.key, &entry.value));
            }
        }
    }

    for (index, expected) in indexes.iter().zip(expected) {
        let mut found = Checksum::default();
        let mut pages = Pages::new(running, table, index);
        while let Some(page) = pages.next().await? {
            page.iter().for_each(|entry| found.add(&entry.key, &entry.value));
        }

        if index.has_unique_keys() && found.entries < expected.entries {
            return Err(duplicate_error(index));
        }
        found.require(expected, &index.name)?;
        if first_duplicate(running, table, index).await?.is_some() {
            return Err(duplicate_error(index));
        }
    }
    Ok(())
}

/// Checks that the row index has a row for each row of the copied snapshot.
pub(super) async fn verify_copy(context: &JobContext<'_>, copied: &Running) -> Result<(), SqlError> {
    let expected = of_keys(context, copied, context.source.primary.index_id).await?;

    // A follower could serve the copy's own timestamp before it has the rows.
    let (_session, present) = context.snapshot(context.job.owner()).await?;
    of_keys(context, &present, context.payload.row_index_id).await?.require(expected, &context.source.primary.name)
}

/// The checksum of an index's keys without their prefix.
async fn of_keys(context: &JobContext<'_>, running: &Running, index_id: u32) -> Result<Checksum, SqlError> {
    let span = context.span(index_id);
    let prefix_bytes = span.start.len();

    let mut checksum = Checksum::default();
    let mut pages = Pages::over(running, &context.source, span);
    while let Some(page) = pages.next().await? {
        page.iter().for_each(|row| checksum.add(&row.key[prefix_bytes..], &[]));
    }
    Ok(checksum)
}

impl Checksum {
    fn add(&mut self, key: &[u8], value: &[u8]) {
        // CRCs are linear. Squaring keeps related differences from cancelling in the sum.
        let crc = u64::from(crc32c::crc32c_append(crc32c::crc32c(key), value));
        self.sum = self.sum.wrapping_add(crc * crc);
        self.entries += 1;
    }

    fn require(self, expected: Checksum, index: &str) -> Result<(), SqlError> {
        if self == expected {
            return Ok(());
        }
        Err(SqlError::internal(format!("backfill_is_online: index \"{index}\" does not match the table's rows"))
            .detail(format!(
                "The checksums differ, with {} entries found and {} expected.",
                self.entries, expected.entries
            ))
            .hint("If the index calls a user-defined function, check that the function is really immutable."))
    }
}

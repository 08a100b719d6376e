//! Fills new indexes from a snapshot, in checkpointed chunks.
//!
//! Each chunk is sorted as a whole, and chunks are large: entries that fall between those of earlier chunks each cost a
//! lookup, and make the stores rewrite their files.
//!
//! Entries are written at the snapshot's timestamp, so concurrent writes and deletions lie above them. If a chunk is
//! repeated, the first value of each key stays. A rewrite therefore stores its rows, which may contain volatile values,
//! before it derives any index from them. For the same reason it keeps large values in their rows.

use shortcuts::Shortcut;
use sql_catalog::{IndexDescriptor, Table};
use sql_error::SqlError;
use sql_execute::codec::{decode_row, index_entries_as};
use sql_execute::{IndexBackfill, Running};
use sql_storage::RowCodec;
use sql_types::Datum;
use txn::{KeyValue, Span, Timestamp};

use super::checksum;
use super::context::{JSONB_FORM, JobContext};
use crate::plan::RowMapper;
use crate::scan::{IndexedRows, Pages};

/// Rows that are converted without yielding to other tasks.
const CONVERTED_ROWS: usize = 128;

/// Rows between two progress reports within a chunk.
const REPORTED_ROWS: u64 = 200_000;

/// Converts the source's rows into the row index, as the statement's user.
pub(super) async fn copy_rows(context: &JobContext<'_>, read_timestamp: Timestamp) -> Result<(), SqlError> {
    let (mut session, running) = context.snapshot_at(read_timestamp, context.job.owner()).await?;
    let mapper = context.payload.plan.mapping.bind(&running, &context.source, &context.additions)?;

    let copied = fill(context, &running, context.source.primary.index_id, Producer::Rows(Box::new(mapper)));
    session.serve(context.source.id, Box::pin(copied)).await?;
    checksum::verify_copy(context, &running).await
}

/// Checks the source's rows against the target, and derives all new indexes from them.
pub(super) async fn rekey_rows(context: &JobContext<'_>, read_timestamp: Timestamp) -> Result<(), SqlError> {
    let (mut session, running) = context.snapshot_at(read_timestamp, context.job.owner()).await?;
    let mapper = context.payload.plan.mapping.bind(&running, &context.source, &context.additions)?;

    let producer = Producer::Rekeyed(Box::new(mapper), context.derived_indexes());
    session.serve(context.source.id, Box::pin(fill(context, &running, context.source.primary.index_id, producer))).await
}

/// Derives the other new indexes from the row index, as the table's owner.
pub(super) async fn build_indexes(context: &JobContext<'_>, read_timestamp: Timestamp) -> Result<(), SqlError> {
    let indexes = context.derived_indexes();
    if indexes.is_empty() {
        return Ok(());
    }

    let (mut session, running) = context.snapshot_at(read_timestamp, context.source.owner).await?;
    let rows = IndexedRows::new(&running, &context.additions, &indexes)?;
    let built = fill(context, &running, context.payload.row_index_id, Producer::Entries(Box::new(rows), indexes));
    session.serve(context.source.id, Box::pin(built)).await
}

/// Feeds the parts of an index that no checkpoint covers to a producer.
async fn fill(
    context: &JobContext<'_>,
    running: &Running,
    index_id: u32,
    mut producer: Producer<'_>,
) -> Result<(), SqlError> {
    let _slot = context.node.scans.acquire(&context.node.manager, context.activity.backend_pid).await;
    let chunk_rows = context.payload.environment.chunk_rows;
    let mut earlier_rows = 0;
    let total = context.estimated_rows().await?;
    let restart = context.job.checkpoint(|progress| {
        progress.total = total;
        // The reported rows of an unfinished chunk are read again.
        progress.done -= progress.done % chunk_rows;
    });
    restart.await?;

    let codec = producer.codec(context).clone();
    let is_decoded = |id| codec.has_column(id);
    for span in context.job.progress().await?.spans.missing(&context.span(index_id)) {
        let mut pages = Pages::over(running, &context.source, span.clone());
        while let Some(start) = pages.position().cloned() {
            let mut output = IndexBackfill::new(running, !context.payload.plan.is_rewrite());
            let (mut rows, mut reported) = (0, 0);
            let chunk_rows = Shortcut::BackfillChunks.page_rows(chunk_rows as usize, earlier_rows) as u64;
            Shortcut::BackfillChunks.reached_if(earlier_rows > 0);
            while rows < chunk_rows
                && let Some(page) = pages.read(chunk_rows - rows, Some(&is_decoded)).await?
            {
                if rows - reported >= REPORTED_ROWS {
                    context.job.checkpoint(move |progress| progress.done += rows - reported).await?;
                    reported = rows;
                }
                rows += page.len() as u64;
                producer.produce(context, running, &page, &mut output).await?;
            }

            let chunk = Span { start, end: pages.position().unwrap_or(&span.end).clone() };
            context.job.complete_span(&chunk, rows - reported, output.finish()).await?;
            earlier_rows += rows as usize;
        }
    }
    Ok(())
}

/// Turns stored rows into the entries to write.
enum Producer<'a> {
    Rows(Box<RowMapper>),
    Rekeyed(Box<RowMapper>, Vec<IndexDescriptor>),
    Entries(Box<IndexedRows<'a>>, Vec<IndexDescriptor>),
}

impl Producer<'_> {
    /// Decodes the stored rows.
    fn codec<'c>(&'c self, context: &'c JobContext<'_>) -> &'c RowCodec {
        match self {
            Producer::Rows(_) => &context.source.codec,
            Producer::Rekeyed(..) => &context.additions.codec,
            Producer::Entries(rows, _) => &rows.codec,
        }
    }

    async fn produce(
        &mut self,
        context: &JobContext<'_>,
        running: &Running,
        page: &[KeyValue],
        output: &mut IndexBackfill,
    ) -> Result<(), SqlError> {
        let table = &context.additions;
        match self {
            Producer::Rows(mapper) => {
                for batch in page.chunks(CONVERTED_ROWS) {
                    let rows =
                        batch.iter().map(|row| decode_row(&context.source, &row.value)).collect::<Result<_, _>>()?;
                    for (old, new) in batch.iter().zip(mapper.map(running, rows).await?) {
                        output.put(&context.row_index_key(&old.key), &table.codec.encode_as(&new, JSONB_FORM)).await?;
                    }
                    tokio::task::yield_now().await;
                }
            }
            Producer::Rekeyed(mapper, indexes) => {
                for batch in page.chunks(CONVERTED_ROWS) {
                    for stored in batch {
                        let mut row = decode_row(table, &stored.value)?;
                        mapper.admit(running, &mut row).await?;
                        put_entries(table, indexes, &row, output).await?;
                    }
                    tokio::task::yield_now().await;
                }
            }
            Producer::Entries(rows, indexes) => {
                for stored in page {
                    put_entries(table, indexes, rows.decode(&stored.value).await?, output).await?;
                }
            }
        }
        Ok(())
    }
}

async fn put_entries(
    table: &Table,
    indexes: &[IndexDescriptor],
    row: &[Datum],
    output: &mut IndexBackfill,
) -> Result<(), SqlError> {
    for index in indexes {
        for entry in index_entries_as(table, index, row, JSONB_FORM)? {
            output.put(&entry.key, &entry.value).await?;
        }
    }
    Ok(())
}

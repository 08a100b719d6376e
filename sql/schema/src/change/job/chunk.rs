//! Does the work of one task, on the job's node or on another.
//!
//! A task may be repeated, and may outlive its claim by a moment. Its reads and writes are all at a fixed timestamp.

use std::sync::atomic::AtomicU64;

use sql_catalog::{ForeignKeyDescriptor, IndexDescriptor, Table};
use sql_context::cpu::TimeSlice;
use sql_error::SqlError;
use sql_execute::codec::{decode_row, index_entries_as};
use sql_execute::dml::foreign_key::{ForeignKey, verify_foreign_key};
use sql_execute::{IndexBackfill, Running};
use sql_jobs::mutation::{self, Mutant};
use sql_types::Datum;
use txn::{Span, Timestamp};

use super::context::{JSONB_FORM, JobContext};
use super::messages::{Checksum, Chunk, Task, Work};
use crate::change::scan::{IndexedRows, Pages};
use crate::change::verify::{verify_exclusions, verify_rows};

/// Rows that are converted without yielding to other tasks.
const CONVERTED_ROWS: usize = 128;

/// Runs a task. Adds the entries that it reads to `scanned` as it goes.
pub(super) async fn run(context: &JobContext<'_>, task: &Task, scanned: &AtomicU64) -> Result<Chunk, SqlError> {
    // Indexes are evaluated as the table's owner, and all else as the statement's user.
    let is_for_index = matches!(task.work, Work::BuildIndexes | Work::CheckExclusions | Work::SumRows);
    let role = if is_for_index { context.source.owner } else { context.job.owner() };
    let (wall_ns, logical) = task.read_timestamp;
    let (mut session, running) = context.snapshot_at(Timestamp::new(wall_ns, logical), role).await?;

    let span = Span { start: task.start.clone().into(), end: task.end.clone().into() };
    let pages = Pages::over(&running, &context.additions, span.clone()).counted_in(Some(scanned));
    let pages = pages.limited_to(task.entries_max);
    let mut worker = Worker { context, running: &running, span, pages, scanned, checksums: Vec::new() };
    session.serve(context.source.id, Box::pin(worker.run(task.work))).await?;

    let is_whole = matches!(task.work, Work::JoinParents(_));
    let end = if is_whole { task.end.clone() } else { worker.covered().end.to_vec() };
    Ok(Chunk { end, entries: worker.pages.entries(), checksums: worker.checksums })
}

struct Worker<'a> {
    context: &'a JobContext<'a>,
    running: &'a Running,
    span: Span,
    pages: Pages<'a>,
    scanned: &'a AtomicU64,
    checksums: Vec<Checksum>,
}

impl<'a> Worker<'a> {
    async fn run(&mut self, work: Work) -> Result<(), SqlError> {
        let (context, running) = (self.context, self.running);
        match work {
            Work::CopyRows => Box::pin(self.copy_rows()).await,
            Work::RekeyRows => Box::pin(self.rekey_rows()).await,
            Work::BuildIndexes => Box::pin(self.build_indexes()).await,
            Work::CheckRows => Box::pin(verify_rows(running, &context.additions, &mut self.pages)).await,
            Work::CheckExclusions => Box::pin(verify_exclusions(running, &context.additions, &mut self.pages)).await,
            Work::LookUpParents(position) => Box::pin(self.look_up_parents(self.foreign_key(position)?)).await,
            Work::JoinParents(position) => {
                Box::pin(verify_foreign_key(running, &context.source, self.foreign_key(position)?, Some(self.scanned)))
                    .await
            }
            Work::SumRows => Box::pin(self.sum_rows()).await,
            Work::SumEntries => self.sum(|checksum, key, value| checksum.add(key, value)).await,
            Work::SumKeys => self.sum(|checksum, key, _| checksum.add(&context.row_index_key(key), &[])).await,
        }
    }

    /// The keys that have been read.
    fn covered(&self) -> Span {
        Span { start: self.span.start.clone(), end: self.pages.position().unwrap_or(&self.span.end).clone() }
    }

    fn foreign_key(&self, position: usize) -> Result<&'a ForeignKeyDescriptor, SqlError> {
        let key = self.context.payload.foreign_keys.get(position);
        key.ok_or_else(|| SqlError::internal("a task names a foreign key that its job does not have"))
    }

    fn output(&self) -> IndexBackfill {
        IndexBackfill::new(self.running, !self.context.payload.plan.is_rewrite())
    }

    async fn write(&mut self, output: IndexBackfill) -> Result<(), SqlError> {
        if mutation::is(Mutant::CheckpointBeforeFlush) {
            self.context.job.complete_span(&self.covered(), 0, async { Ok(()) }).await?;
        }
        output.finish().await
    }

    async fn copy_rows(&mut self) -> Result<(), SqlError> {
        let JobContext { source, additions, payload, .. } = self.context;
        let mapper = payload.plan.mapping.bind(self.running, source, additions)?;
        let mut output = self.output();
        while let Some(page) = self.pages.next_for(&source.codec).await? {
            for batch in page.chunks(CONVERTED_ROWS) {
                let rows = batch.iter().map(|row| decode_row(source, &row.value)).collect::<Result<_, _>>()?;
                for (old, new) in batch.iter().zip(mapper.map(self.running, rows).await?) {
                    let value = additions.codec.encode_as(&new, JSONB_FORM);
                    output.put(&self.context.row_index_key(&old.key), &value).await?;
                }
                tokio::task::yield_now().await;
            }
        }
        self.write(output).await
    }

    async fn rekey_rows(&mut self) -> Result<(), SqlError> {
        let JobContext { source, additions, payload, .. } = self.context;
        let mapper = payload.plan.mapping.bind(self.running, source, additions)?;
        let (indexes, mut output) = (self.context.derived_indexes(), self.output());
        while let Some(page) = self.pages.next_for(&additions.codec).await? {
            for batch in page.chunks(CONVERTED_ROWS) {
                for stored in batch {
                    let mut row = decode_row(additions, &stored.value)?;
                    mapper.admit(self.running, &mut row).await?;
                    put_entries(additions, &indexes, &row, &mut output).await?;
                }
                tokio::task::yield_now().await;
            }
        }
        self.write(output).await
    }

    async fn build_indexes(&mut self) -> Result<(), SqlError> {
        let (table, indexes, mut output) = (&self.context.additions, self.context.derived_indexes(), self.output());
        let mut rows = IndexedRows::new(self.running, table, &indexes)?;
        while let Some(page) = self.pages.next_for(&rows.codec).await? {
            for stored in page {
                put_entries(table, &indexes, rows.decode(&stored.value).await?, &mut output).await?;
            }
        }
        self.write(output).await
    }

    async fn look_up_parents(&mut self, descriptor: &ForeignKeyDescriptor) -> Result<(), SqlError> {
        let table = &self.context.source;
        let key = ForeignKey::new(&self.running.catalog, table, descriptor)?;
        let positions = table.positions_of_ids(&descriptor.columns);
        let codec = table.codec.only(|position| positions.contains(&position));

        let (mut row, mut slice) = (vec![Datum::Null; table.columns.len()], TimeSlice::begin());
        while let Some(page) = self.pages.next_for(&codec).await? {
            let mut keys = Vec::with_capacity(page.len());
            for stored in page {
                slice.give_way().await;
                codec.decode_into(&stored.value, &mut row)?;
                keys.push(positions.iter().map(|position| row[*position].clone()).collect());
            }
            key.validate(self.running, keys).await?;
        }
        Ok(())
    }

    async fn sum_rows(&mut self) -> Result<(), SqlError> {
        let (table, indexes) = (&self.context.additions, self.context.derived_indexes());
        let mut rows = IndexedRows::new(self.running, table, &indexes)?;
        self.checksums = vec![Checksum::default(); indexes.len()];
        while let Some(page) = self.pages.next_for(&rows.codec).await? {
            for stored in page {
                let row = rows.decode(&stored.value).await?;
                for (index, checksum) in indexes.iter().zip(&mut self.checksums) {
                    index_entries_as(table, index, row, JSONB_FORM)?
                        .for_each(|entry| checksum.add(&entry.key, &entry.value));
                }
            }
        }
        Ok(())
    }

    async fn sum(&mut self, add: impl Fn(&mut Checksum, &[u8], &[u8])) -> Result<(), SqlError> {
        let mut checksum = Checksum::default();
        while let Some(page) = self.pages.next().await? {
            page.iter().for_each(|entry| add(&mut checksum, &entry.key, &entry.value));
        }
        self.checksums = vec![checksum];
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

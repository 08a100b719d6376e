//! Streams all rows of some trees, in nearly ascending order of their distance from a vector.
//!
//! ```text
//!   candidates, by estimate ─▶ rows ─▶ exact distances ─▶ a sorted window ─▶ its nearest rows
//! ```
//!
//! The stream has no limit of its own: it reads more leaves for as long as its reader wants rows. Filters, joins and row
//! security therefore never leave a `LIMIT` unfilled. The plan sorts the rows that it keeps.

mod candidates;
mod effort;

use std::collections::VecDeque;
use std::sync::Arc;

use sql_catalog::{IndexDescriptor, Table};
use sql_context::memory::Hold;
use sql_types::Datum;
use sql_vector::code;
use txn::{GetOptions, KeyValue, ScanRequest};

use self::candidates::Candidates;
use self::effort::Effort;
use super::Result;
use super::reader::VectorReader;
use crate::Running;
use crate::vector_state::column::VectorColumn;
use crate::vector_state::keys::{NodeId, TreeKeys};

/// The most rows that are fetched for one page, after the first.
const PAGE_ROWS_MAX: usize = 512;

/// The limits of the window.
const WINDOW_ROWS_MAX: usize = 4_000;
const WINDOW_BYTES_MAX: usize = 16 << 20;

pub(crate) struct Search<'a> {
    source: Source<'a>,
    candidates: Candidates<'a>,
    /// Fetched rows that nearer ones may still overtake, with their distances.
    window: Vec<(f64, KeyValue)>,
    window_rows: usize,
    /// The rows of the next page, and of the one before it.
    page_rows: usize,
    last_page_rows: usize,
    /// The leaves of rows without a distance, which come last.
    unranked: VecDeque<(TreeKeys, ScanRequest)>,
    memory: Hold,
}

/// What all parts of a search read from.
struct Source<'a> {
    running: &'a Running,
    reader: VectorReader<'a>,
    column: VectorColumn,
    options: GetOptions,
    query: Datum,
}

impl<'a> Search<'a> {
    /// Searches the trees of these [key prefixes](crate::codec::key_prefix). Its reader is likely to want `wanted_rows`.
    pub async fn open(
        running: &'a Running,
        (table, index): (&'a Arc<Table>, &IndexDescriptor),
        prefixes: &[Vec<u8>],
        query: Datum,
        wanted_rows: usize,
        options: GetOptions,
    ) -> Result<Search<'a>> {
        let column = VectorColumn::of(table, index)?;
        let effort = Effort::of(&running.with_current_settings().view, index, column.distance)?;
        let reader = VectorReader::new(running.functions(), table, column)?;
        let source = Source { running, reader, column, options, query };

        let trees = Vec::from_iter(prefixes.iter().map(|prefix| TreeKeys::new(table, index, prefix)));
        let unranked = [NodeId::ZEROS, NodeId::NULLS].into_iter().flat_map(|leaf| {
            let GetOptions { own_writes, kind, .. } = options;
            trees.iter().map(move |tree| (tree.clone(), ScanRequest { own_writes, kind, ..tree.entries(leaf) }))
        });

        let page_rows = wanted_rows.clamp(1, PAGE_ROWS_MAX);
        Ok(Search {
            unranked: unranked.collect(),
            candidates: Candidates::open(&source, trees, effort).await?,
            source,
            window: Vec::new(),
            window_rows: effort.window_rows(page_rows).min(WINDOW_ROWS_MAX),
            page_rows,
            last_page_rows: 0,
            memory: running.memory.hold(0)?,
        })
    }

    pub fn is_done(&self) -> bool {
        self.unranked.is_empty()
    }

    /// About how much the next page has to read; `None` if that is not known.
    pub fn expected_bytes(&self) -> Option<usize> {
        let rows = (self.window_rows + self.page_rows).saturating_sub(self.window.len());
        let dimensions = self.source.column.dimensions;
        Some(rows * dimensions * size_of::<f32>() + self.candidates.expected_entries()? * code::length(dimensions))
    }

    /// The next rows, perhaps none.
    pub async fn next(&mut self) -> Result<Vec<KeyValue>> {
        let page_rows = self.page_rows;
        self.page_rows = (2 * page_rows).min(PAGE_ROWS_MAX);

        // The errors of estimates displace a row by more places the farther away it is, since more rows are that far.
        self.window_rows = (self.window_rows + self.last_page_rows / 2).min(WINDOW_ROWS_MAX);
        self.last_page_rows = page_rows;

        let wanted = (self.window_rows + page_rows).saturating_sub(self.window.len());
        let keys = self.candidates.take(&self.source, wanted).await?;
        if keys.is_empty() && self.window.is_empty() {
            return self.next_unranked(page_rows).await;
        }

        let Search { source: Source { running, reader, column, options, query }, window, memory, .. } = self;
        let mut bytes: usize = window.iter().map(|(_, row)| row.value.len()).sum();
        let fetched = reader.fetch(&running.transaction, &keys, *options, |fetched| {
            let distance = match query.is_null() || fetched.vector.is_null() {
                true => f64::NAN,
                false => column.distance.between(&fetched.vector, query)?,
            };
            bytes += fetched.row.value.len();
            window.push((if distance.is_nan() { f64::INFINITY } else { distance }, fetched.row));
            memory.resize(bytes)
        });
        fetched.await?;

        window.sort_by(|one, other| one.0.total_cmp(&other.0));
        let fitting = window.len() * WINDOW_BYTES_MAX / bytes.max(WINDOW_BYTES_MAX);
        self.window_rows = if bytes > WINDOW_BYTES_MAX { self.window_rows.min(fitting) } else { self.window_rows };
        let kept = if keys.len() < wanted { 0 } else { self.window_rows };
        Ok(window.drain(..window.len().saturating_sub(kept)).map(|(_, row)| row).collect())
    }

    async fn next_unranked(&mut self, count: usize) -> Result<Vec<KeyValue>> {
        let Source { running, reader, options, .. } = &self.source;
        let Some((tree, request)) = self.unranked.pop_front() else { return Ok(Vec::new()) };
        let page = running.transaction.scan(&ScanRequest { max_rows: count as u64, ..request.clone() }).await?;
        let keys = Vec::from_iter(page.rows.iter().map(|entry| tree.primary_key(&entry.key)));
        if let Some(rest) = page.resume {
            self.unranked.push_front((tree, request.resumed(rest)));
        }

        let (mut rows, mut bytes) = (Vec::new(), 0);
        let fetched = reader.fetch(&running.transaction, &keys, *options, |fetched| {
            bytes += fetched.row.value.len();
            rows.push(fetched.row);
            self.memory.resize(bytes)
        });
        fetched.await.map(|()| rows)
    }
}

//! Reads the rows from which ANALYZE takes its sample: all of a small table, and evenly spaced parts of a large one.
//!
//! ```text
//!   each range estimates its share ─▶ stride = size / number of parts ─▶ each range chooses parts ─▶ those are scanned
//! ```

use std::collections::{BTreeSet, VecDeque};

use clock::Random;
use kv_types::version::Feature;
use shortcuts::Shortcut;
use sql_catalog::Sample;
use sql_error::SqlError;
use txn::{Database, Sampling, ScanRequest, Span, Transaction};

const PAGE_BYTES: u64 = 512 << 10;

/// Two of RocksDB's blocks, which is as finely as it can estimate.
const PART_BYTES: u64 = 32 << 10;

/// The parts for each unit of the statistics target. Outside these targets, parts would be too few, or fill no larger sample.
const PARTS_PER_TARGET: u64 = 30;
const TARGET_MIN: usize = 10;
const TARGET_MAX: usize = 100;

/// Choosing and seeking cost as much as a scan of all, unless at least so many times as much is there.
const STRIDE_PARTS_MIN: u64 = 2;

/// If fewer than one in so many parts have rows, so many times more are read.
const SPARSE_ONE_IN: u64 = 8;

const SAMPLING: Feature = Feature::v6("sampling a table");

/// Offers a table's rows to a sample, all with the same probability.
pub(super) async fn read_sample(
    database: &Database,
    transaction: &Transaction,
    span: Span,
    target: Option<usize>,
    random: Random,
) -> Result<Sample, SqlError> {
    // Any other transaction analyzes a temporary table, which may be in no range.
    let may_sample =
        transaction.is_historical() && transaction.supports(SAMPLING) && Shortcut::TableSampling.is_enabled();
    let sampler = TableSampler { database, transaction, span };
    let part_count = PARTS_PER_TARGET * target.unwrap_or(TARGET_MAX).clamp(TARGET_MIN, TARGET_MAX) as u64;

    let mut stride_bytes = if may_sample { sampler.table_bytes().await? / part_count } else { 0 };
    while stride_bytes >= STRIDE_PARTS_MIN * PART_BYTES {
        let (sample, parts_with_rows) = sampler.read_parts(stride_bytes, &random).await?;
        if Shortcut::TableSampling.reached_if(parts_with_rows >= part_count / SPARSE_ONE_IN) {
            return Ok(sample);
        }
        // The table is mostly deleted rows, or smaller than estimated.
        stride_bytes /= SPARSE_ONE_IN;
    }

    if may_sample && Shortcut::TableSampling.is_taken_if(false) {
        return Ok(sampler.read_parts(PART_BYTES, &random).await?.0);
    }
    let mut sample = Sample::new(random, 1.0);
    sampler.scan(vec![sampler.span.clone()], &mut sample).await?;
    Ok(sample)
}

struct TableSampler<'a> {
    database: &'a Database,
    transaction: &'a Transaction,
    span: Span,
}

impl TableSampler<'_> {
    /// The table's estimated size, or 0 if it fits into one page.
    async fn table_bytes(&self) -> Result<u64, SqlError> {
        // An estimate reads the indexes of a whole range, which is too much for such a table.
        let first_page = ScanRequest { max_bytes: PAGE_BYTES, ..ScanRequest::default() }.resumed(self.span.clone());
        let is_small = self.transaction.scan(&first_page).await?.resume.is_none();
        Ok(if is_small { 0 } else { self.ask_ranges(Sampling::default).await?.1 })
    }

    /// A sample from one part in each stride, and the number of parts that have rows.
    async fn read_parts(&self, stride_bytes: u64, random: &Random) -> Result<(Sample, u64), SqlError> {
        let sampling = || Sampling { part_bytes: PART_BYTES, stride_bytes, phase: random.next_u64() };
        let (parts, _) = self.ask_ranges(sampling).await?;

        let mut sample = Sample::new(random.fork("rows"), PART_BYTES as f64 / stride_bytes as f64);
        let parts_with_rows = self.scan(parts, &mut sample).await?;
        Ok((sample, parts_with_rows))
    }

    /// The parts that the ranges choose, and the estimated size of the table.
    async fn ask_ranges(&self, sampling: impl Fn() -> Sampling) -> Result<(Vec<Span>, u64), SqlError> {
        let (mut rest, mut parts, mut bytes) = (self.span.clone(), Vec::new(), 0);
        while rest.start < rest.end {
            sql_context::interrupt::check()?;
            let sampled = self.database.sample(rest.clone(), sampling(), self.transaction.read_timestamp()).await?;
            parts.extend(sampled.parts);
            bytes += sampled.bytes;
            rest.start = sampled.end;
        }
        Ok((parts, bytes))
    }

    /// Offers all rows of the parts. Returns the number of parts that have any.
    async fn scan(&self, parts: Vec<Span>, sample: &mut Sample) -> Result<u64, SqlError> {
        let mut pending = VecDeque::from_iter((0_u32..).zip(parts));
        let mut with_rows = BTreeSet::new();
        while !pending.is_empty() {
            sql_context::interrupt::check()?;
            let some = pending.drain(..pending.len().min((PAGE_BYTES / PART_BYTES) as usize));
            let (numbers, scans): (Vec<_>, Vec<_>) =
                some.map(|(number, part)| (number, ScanRequest::over(part.start, part.end))).unzip();

            for (number, page) in numbers.into_iter().zip(self.transaction.scan_many(&scans, PAGE_BYTES).await?) {
                page.rows.iter().try_for_each(|row| sample.offer(row, number))?;
                with_rows.extend((!page.rows.is_empty()).then_some(number));
                page.resume.into_iter().for_each(|rest| pending.push_front((number, rest)));
            }
        }
        Ok(with_rows.len() as u64)
    }
}

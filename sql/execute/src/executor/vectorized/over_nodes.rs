//! The gateway's operator for a distributed plan: it runs the [flows](crate::executor::flow), and recovers from their failures.
//!
//! Most plans run once over all their ranges. A scan whose order matters, or that may not be read to its end, runs in
//! rounds: one node at a time, for a growing number of pages.

use std::time::Duration;

use arrow::array::RecordBatch;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use sql_context::apart::Items;
use sql_error::SqlError;
use sql_plan::physical::{PhysicalPlan, Scan};
use txn::{ScanRequest, Span};

use super::builder::Builder;
use crate::columns::{BatchBuilder, copy_batch, load_datum};
use crate::counting::count_scan;
use crate::executor::column_scan::{Assignment, ColumnScan};
use crate::executor::cursor::{Batches, Opened, Operator};
use crate::executor::flow::{self, Failure, Outcome, Placement};
use crate::executor::{Execution, Result, aside, aside_async};

/// The most pages in a round of an ordered scan, and their growth from one round to the next.
const ROUND_PAGES_MAX: u32 = 64;
const ROUND_GROWTH: u32 = 4;

/// How often the gateway resolves a conflict for the flows before it runs the plan alone.
const CONFLICTS_MAX: usize = 4;

/// Covers the largest page of a column scan.
const CONFLICT_READ_BYTES: u64 = 2 << 20;

/// `None` if the operator must run at the gateway after all.
pub(in crate::executor) async fn open<'p>(
    rel: &'p PhysicalPlan,
    run: &mut Execution<'p>,
) -> Result<Option<Opened<'p>>> {
    run.scale_up().await;
    let placement = run.modes.placement(rel).cloned();
    let placement = placement.ok_or_else(|| SqlError::internal("a distributed operator has no placement"))?;

    let mut exchange = Exchange { rel, batches: None, batch: None, at: 0, rounds: None, local: None };
    if let Some((rest, scan)) = placement.ordered_span.clone().zip(rel.as_scan()) {
        count_scan(run.running, scan, 1, 0);
        exchange.rounds = Some(Rounds { placement, scan, rest, pages: 1 });
    } else if let Some(outcome) = execute(rel, &placement, run).await? {
        exchange.batches = Some(outcome.batches);
    } else {
        return Ok(None);
    }
    Ok(Some(Box::new(exchange)))
}

/// Runs the flows to their end. `None` if the gateway has to do their work.
async fn execute<'p>(
    rel: &'p PhysicalPlan,
    placement: &Placement<'p>,
    run: &mut Execution<'p>,
) -> Result<Option<Outcome>> {
    let (running, account) = (run.running, run.account.clone());
    let mut conflicts = 0;
    let reason = loop {
        if let Some(earlier) = run.flow_failures.values().next() {
            break earlier.clone();
        }
        match attempt(rel, placement.clone(), run).await? {
            Ok(outcome) => {
                for span in &outcome.misplaced {
                    aside_async(account.as_deref(), flow::relearn(span.clone(), running)).await?;
                }
                count_reads(&outcome, placement, run);
                count(&outcome, rel, &placement.scans, run);
                return Ok(Some(outcome));
            }
            // Only the root transaction can wait for a lock or move the snapshot. An ordered scan may not need the row.
            Err(Failure { conflict: Some(span), .. })
                if conflicts < CONFLICTS_MAX && placement.ordered_span.is_none() =>
            {
                conflicts += 1;
                let request = ScanRequest { max_bytes: CONFLICT_READ_BYTES, ..Assignment::request(span) };
                aside_async(account.as_deref(), async { running.transaction.scan(&request).await.map(drop) }).await?;
            }
            Err(failure) => break failure.reason,
        }
    };

    tracing::debug!(reason, "a distributed plan falls back to its gateway");
    run.flow_failures.insert(rel.id, reason);
    Ok(None)
}

/// The outer error is the statement's: it comes from the transaction, or from an input that the gateway reads.
async fn attempt<'p>(
    rel: &'p PhysicalPlan,
    mut placement: Placement<'p>,
    run: &mut Execution<'p>,
) -> Result<Result<Outcome, Failure>> {
    let (plan, mut leaves) = match Builder::for_flows(rel, &mut placement, run) {
        Ok(built) => built,
        Err(error) => return Ok(Err(Failure::new(error))),
    };

    let (running, account, spec) = (run.running, run.account.clone(), placement.spec);
    let spans = spec.spans();
    let mut own_error = None;
    let mut failure = Failure::new("the transaction's snapshot or buffered writes have changed");
    let work = async |transaction| {
        let flows = flow::execute(spec, plan, transaction, running.clone());
        let apart = running.apart();
        let flows = apart.run(async move { Ok(flows.await) });
        let outcome = leaves.feed(flows, account.as_deref(), run).await.flatten();
        let outcome = outcome.map_err(|error| own_error = Some(error)).ok()?;
        let mut outcome = outcome.map_err(|why| failure = why).ok()?;
        let outputs = outcome.reports.iter_mut().map(|report| std::mem::take(&mut report.transaction)).collect();
        Some((outcome, outputs))
    };

    let outcome = running.transaction.delegate(&spans, work).await;
    own_error.map_or(Ok(()), Err)?;
    Ok(outcome?.ok_or(failure))
}

/// For the table counters. An ordered scan starts once, however many rounds it takes.
fn count_reads(outcome: &Outcome, placement: &Placement<'_>, run: &Execution<'_>) {
    let starts = placement.ordered_span.is_none().into();
    for (place, leaf) in placement.scans.iter().enumerate() {
        let Some((_, scan)) = flow::table_scan_below(leaf) else { continue };
        let reads = outcome.reports.iter().filter_map(|report| report.scans.get(place));
        count_scan(run.running, scan, starts, reads.map(|read| read.rows_read).sum());
    }
}

/// For EXPLAIN ANALYZE.
fn count(Outcome { reports, .. }: &Outcome, top: &PhysicalPlan, scans: &[&PhysicalPlan], run: &mut Execution<'_>) {
    let Some(statistics) = &mut run.statistics else { return };
    let whole = statistics.entry(top.id).or_default();
    whole.nodes = whole.nodes.max(reports.len());
    whole.bytes_exchanged += reports.iter().map(|report| report.bytes_received).sum::<u64>();

    for (place, leaf) in scans.iter().enumerate() {
        let of_nodes = || reports.iter().filter_map(|report| report.scans.get(place));
        // The top is counted by its cursor.
        if leaf.id != top.id {
            let rows = of_nodes().map(|report| report.rows_given as usize).sum();
            statistics.entry(leaf.id).or_default().count(true, rows, Duration::ZERO);
        }

        let Some((table_scan, _)) = flow::table_scan_below(leaf) else { continue };
        let read = statistics.entry(table_scan.id).or_default();
        read.rows_read += of_nodes().map(|report| report.rows_read).sum::<u64>();
        read.rows_cached += of_nodes().map(|report| report.rows_cached).sum::<u64>();
        read.remote_flows += reports.len() - 1;
        read.bytes_received += reports.last().map_or(0, |gateway| gateway.bytes_received);
    }
}

/// The progress of an ordered scan.
struct Rounds<'p> {
    placement: Placement<'p>,
    scan: &'p Scan,
    rest: Span,
    pages: u32,
}

struct Exchange<'p> {
    rel: &'p PhysicalPlan,
    /// The result of the flows, which other threads have allocated.
    batches: Option<Items<RecordBatch>>,
    /// The batch at hand, and how many of its rows are passed.
    batch: Option<RecordBatch>,
    at: usize,
    rounds: Option<Rounds<'p>>,
    /// The rest of an ordered scan after a failure. It fails only for rows that it reaches.
    local: Option<ColumnScan<'p>>,
}

impl<'p> Exchange<'p> {
    /// Makes sure that the batch at hand has a row left. Returns `false` if the flows have no more.
    async fn fill(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        while self.batch.as_ref().is_none_or(|batch| self.at == batch.num_rows()) {
            let account = run.account.as_deref();
            if let Some(batches) = &mut self.batches
                && let Some(batch) = aside_async(account, batches.try_next()).await?
            {
                (self.batch, self.at) = (Some(copy_batch(&batch)?), 0);
                aside(account, || drop(batch));
                continue;
            }

            self.batches = None;
            let Some(rounds) = self.rounds.take().filter(|rounds| rounds.rest.start < rounds.rest.end) else {
                return Ok(false);
            };
            Box::pin(self.next_round(rounds, run)).await?;
        }
        sql_context::interrupt::check().map(|()| true)
    }

    async fn next_round(&mut self, mut rounds: Rounds<'p>, run: &mut Execution<'p>) -> Result<()> {
        let placement = rounds.placement.round(rounds.rest.clone(), rounds.pages, &run.running.resources);
        let Some(outcome) = execute(self.rel, &placement, run).await? else {
            self.local = Some(ColumnScan::over(self.rel, rounds.scan, rounds.rest, run)?);
            return Ok(());
        };

        let resume = outcome.reports.iter().flat_map(|report| &report.scans).map(|scan| scan.resume.clone()).max();
        let resume = resume.filter(|key| *key > rounds.rest.start);
        rounds.rest.start = resume.ok_or_else(|| SqlError::internal("a distributed scan made no progress"))?;
        rounds.pages = ROUND_PAGES_MAX.min(rounds.pages * ROUND_GROWTH);
        self.batches = Some(outcome.batches);
        self.rounds = Some(rounds);
        Ok(())
    }
}

impl<'p> Operator<'p> for Exchange<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.fill(run).await?;
            match &mut self.local {
                Some(local) => local.next(run).await,
                None => Ok(self.next_now(run)?.is_some()),
            }
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(batch) = self.batch.as_ref().filter(|batch| self.at < batch.num_rows()) else {
            return self.local.as_mut().map_or(Ok(None), |local| local.next_now(run));
        };
        for (id, array) in self.rel.columns.iter().zip(batch.columns()) {
            load_datum(run.plan.columns[*id].ty.base, array, self.at, &mut run.row[*id])?;
        }
        self.at += 1;
        Ok(Some(true))
    }

    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        Some(self)
    }
}

impl<'p> Batches<'p> for Exchange<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            let has_rows = self.fill(run).await?;
            match (self.batch.take().filter(|_| has_rows), &mut self.local) {
                (Some(batch), _) => builder.adopt(batch.slice(self.at, batch.num_rows() - self.at)),
                (None, Some(local)) => local.next_batch(builder, run).await,
                (None, None) => builder.finish(),
            }
        })
    }
}

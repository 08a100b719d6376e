//! Distributed scans: what makes the rows of a large scan fewer runs at their leaseholders, side by side, through those nodes' column caches.
//!
//! ```text
//!   gateway                          n1                                   n2
//!   fragment, span, snapshot ──────▶ scan ▶ filter ▶ partial aggregate
//!                            ───────────────────────────────────────────▶ scan ▶ filter ▶ partial aggregate
//!   final aggregate ◀── Arrow's batches, and how far each has come; what is left goes into the next round
//! ```
//!
//! Where a fragment runs decides only how quick it is: it reads through its node's router, in a [leaf transaction](txn::Transaction::delegate).
//! So nothing here has to know of splits, or of leases that move. No node keeps anything between two runs, and none is under way between two rounds.
//!
//! A run that fails, for whatever reason, has no effect. The gateway then reads on by itself, for some pages, in the root transaction. That is
//! where locks are waited for, the snapshot moves, and errors come from; and a query outlives the death of a node.
//!
//! A scan whose order matters, or that may not be read to its end, asks one node at a time, for ever more pages. After a failure it
//! goes on as an ordinary scan, which fails only for rows that it reaches.
//!
//! Sources: TiDB's coprocessor with its paging; CockroachDB's DistSQL.

mod expression;
mod fragment;
mod parts;
mod serve;

pub(super) use expression::{EXPRESSION_LEVELS_MAX, WireExpr};
pub(super) use fragment::Fragment;
pub(super) use parts::{Part, relearn};
pub use serve::serve_fragment;

use std::collections::VecDeque;

use arrow::array::RecordBatch;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::future::try_join_all;
use sql_bind::tree::{ColumnId, Node, Rel, Scan, Traits};
use sql_catalog::peer_message;
use sql_plan::estimate;
use sql_types::PgType;
use txn::{LockStrength, ReadKind, Span};

use super::column_scan::{self, Assignment, ColumnScan};
use super::cursor::{Batches, Operator};
use super::{Execution, Reader, Result, aside, aside_async, identity};
use crate::columns::{BatchBuilder, copy_batch, load_datum};
use parts::Answered;
use serve::Answer;

/// How many pages a run reads at most; by how much that grows with each success; and how many the gateway reads after a failure.
const PAGES_MAX: u32 = 64;
const GROWTH: u32 = 4;
const PAGES_AFTER_FAILURE: u32 = 4;

/// A fragment is expected to give at most this share of the rows that it reads. More are better kept in the gateway's own column cache.
pub(super) const GIVEN_SHARE_MAX: f64 = 0.2;

/// Each run may give every group.
pub(super) const GROUPS_MAX: f64 = 20_000.0;

/// How large a fragment may be.
const OPERATORS_MAX: usize = 8;
const FRAGMENT_BYTES_MAX: usize = 256 << 10;

/// The setting `distsql`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Off,
    Auto,
    /// Also where it would not pay.
    Always,
}

impl Mode {
    /// Off for what runs at a leaseholder already.
    pub fn of(run: &Execution<'_>) -> Self {
        match run.running.view.settings.changed("distsql") {
            _ if run.assignment.is_some() => Mode::Off,
            Some("off") => Mode::Off,
            Some("always") => Mode::Always,
            _ => Mode::Auto,
        }
    }
}

pub(super) struct DistributedScan<'p> {
    /// Those of the fragment, from the scan upwards.
    operators: Vec<&'p Rel>,
    scan: &'p Scan,
    fragment: Fragment,
    encoded: Bytes,
    parts: VecDeque<Part>,
    /// How many runs a node has at a time; `None` where rows must come in order.
    workers: Option<usize>,
    /// What has arrived, and how many rows of the first are passed.
    batches: VecDeque<RecordBatch>,
    at: usize,
    /// The rest of a scan in order, after a failure.
    ordinary: Option<ColumnScan<'p>>,
}

impl<'p> DistributedScan<'p> {
    /// For a scan with its conditions; or for the input of a sort or an aggregate that DataFusion takes, and has to finish. `None` where that
    /// cannot be done, or would not pay.
    pub async fn plan(top: &'p Rel, run: &mut Execution<'p>) -> Option<Self> {
        let (running, mode) = (run.running, Mode::of(run));
        let (operators, scan) = pipeline(top).filter(|_| mode != Mode::Off)?;
        if mode == Mode::Auto && !(column_scan::is_large(operators[0], scan, run)? && reduces(top, operators[0])) {
            return None;
        }
        let span = span_to_delegate(scan, run).await?;
        let is_unordered = scan.access.is_unordered || needs_all_rows(top);
        let parts = Part::divide(span, if is_unordered { PAGES_MAX } else { 1 }, &running.resources);
        if !parts.iter().any(|part| mode == Mode::Always || part.node != running.resources.database.gateway()) {
            return None;
        }
        let fragment = Fragment::of(&operators, scan, run)?;
        let encoded = Some(peer_message::encode(&fragment)).filter(|encoded| encoded.len() <= FRAGMENT_BYTES_MAX)?;
        let each = column_scan::workers_wanted(operators[0], scan, run).unwrap_or(1).max(1);
        let parts = share_out(parts, each, scan, run);
        let (workers, batches) = (is_unordered.then_some(each), VecDeque::new());
        Some(DistributedScan { operators, scan, fragment, encoded, parts, workers, batches, at: 0, ordinary: None })
    }

    /// The columns that it gives.
    pub fn columns(&self) -> impl Iterator<Item = (ColumnId, PgType)> {
        self.fragment.columns()
    }

    /// Goes on until there is a batch, or no part is left.
    async fn fill(&mut self, run: &mut Execution<'p>) -> Result<()> {
        let (running, account) = (run.running, run.account.clone());
        while self.batches.is_empty() && !self.parts.is_empty() {
            let round = match self.workers {
                Some(each) => Part::take_round(&mut self.parts, each, &running.resources),
                None => Vec::from_iter(self.parts.pop_front()),
            };
            let ask = || Vec::from_iter(round.iter().map(|part| part.ask(&self.encoded, running)));
            let answers = aside_async(account.as_deref(), async { try_join_all(ask()).await }).await?;
            for (part, answered) in round.into_iter().zip(&answers) {
                match answered {
                    Some(answered) => self.accept(part, answered, run).await?,
                    None => Box::pin(self.read_here(part, run)).await?,
                }
            }
            aside(account.as_deref(), || drop(answers));
        }
        Ok(())
    }

    async fn accept(&mut self, part: Part, answered: &Answered, run: &mut Execution<'p>) -> Result<()> {
        if answered.is_misplaced {
            let read = Span { start: part.span.start.clone(), end: answered.answer.resume.clone().into() };
            aside_async(run.account.as_deref(), relearn(read, run.running)).await?;
        }
        self.take_in(Part { pages: PAGES_MAX.min(GROWTH * part.pages), ..part }, &answered.answer, run)
    }

    async fn read_here(&mut self, Part { span, .. }: Part, run: &mut Execution<'p>) -> Result<()> {
        if self.workers.is_none() {
            let end = self.parts.drain(..).next_back().map_or(span.end, |last| last.span.end);
            let top = self.operators[self.operators.len() - 1];
            self.ordinary = Some(ColumnScan::over(top, self.scan, Span { start: span.start, end }, run)?);
            return Ok(());
        }
        let (plan, pages) = (self.fragment.to_plan(&self.scan.table)?, PAGES_AFTER_FAILURE);
        let answer =
            serve::run(&plan, Assignment::new(span.clone(), pages, false), run.running, run.account.clone()).await?;
        self.take_in(Part { span, node: run.running.resources.database.gateway(), pages }, &answer, run)
    }

    /// Keeps what a part's node has answered, and puts the rest of the part back.
    fn take_in(&mut self, part: Part, answer: &Answer, run: &mut Execution<'p>) -> Result<()> {
        self.batches.extend(answer.decode_batches()?);
        let (rest, resources) = (Span { start: answer.resume.clone().into(), ..part.span }, &run.running.resources);
        Part::divide(rest, part.pages, resources).into_iter().rev().for_each(|part| self.parts.push_front(part));
        if let Some(statistics) = &mut run.statistics {
            let statistics = statistics.entry(identity(self.operators[0])).or_default();
            statistics.pushed_down = Some(self.fragment.name());
            statistics.rows_read += answer.rows_read;
            statistics.rows_cached += answer.rows_cached;
            if part.node != resources.database.gateway() {
                statistics.remote_fragments += 1;
                statistics.bytes_received += answer.batches.len() as u64;
            }
        }
        sql_context::interrupt::check()
    }
}

/// The operators from a scan up to this one, if there are only filters and computed columns between, and the scan's keys depend on no row.
pub(super) fn pipeline(top: &Rel) -> Option<(Vec<&Rel>, &Scan)> {
    let (mut operators, mut rel) = (vec![top], top);
    while let [input] = &rel.inputs[..]
        && matches!(input.node, Node::Filter(_) | Node::Map(_) | Node::Scan(_))
        && operators.len() < OPERATORS_MAX
    {
        operators.insert(0, input);
        rel = input;
    }
    let (Node::Scan(scan), mut is_fixed) = (&rel.node, true) else { return None };
    scan.access.for_each_expr(&mut |value| is_fixed &= value.traits == Traits::default() && !value.uses(|_| true));
    // An inverted index is read as soon as the keys are asked for.
    (is_fixed && scan.access.paths.iter().all(|path| path.index.is_none())).then_some((operators, scan))
}

/// Whether an operator that DataFusion takes reads all of its input, in whatever order, before it gives a row.
pub(super) fn needs_all_rows(rel: &Rel) -> bool {
    matches!(rel.node, Node::Sort(..) | Node::Aggregate(_))
}

/// All that a scan reads, if that is one span, and a leaf transaction can read it.
pub(super) async fn span_to_delegate<'p>(scan: &'p Scan, run: &mut Execution<'p>) -> Option<Span> {
    let request = Reader::new(scan, LockStrength::None, run).await.ok()?.as_one_scan()?;
    let span = Span { start: request.start, end: request.end };
    (request.kind == ReadKind::Snapshot && run.running.transaction.may_delegate(&span)).then_some(span)
}

/// Whether an operator is expected to leave few of a scan's rows.
fn reduces(top: &Rel, scan: &Rel) -> bool {
    let most = GIVEN_SHARE_MAX * estimate(scan);
    match top.node {
        Node::Sort(..) => true,
        Node::Aggregate(_) => estimate(top) <= most.min(GROUPS_MAX),
        _ => estimate(top) <= most,
    }
}

/// Cuts the parts of those nodes that have fewer than workers.
pub(super) fn share_out(parts: Vec<Part>, workers: usize, scan: &Scan, run: &Execution<'_>) -> VecDeque<Part> {
    let cut = |part: &Part| {
        let pieces = workers / parts.iter().filter(|other| other.node == part.node).take(workers).count();
        let cuts = (pieces > 1).then(|| column_scan::cuts(scan, &part.span, pieces, &run.running.resources.columns));
        part.clone().cut(cuts.flatten().unwrap_or_default())
    };
    parts.iter().flat_map(cut).collect()
}

impl<'p> Operator<'p> for DistributedScan<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.fill(run).await?;
            match &mut self.ordinary {
                Some(ordinary) => ordinary.next(run).await,
                None => Ok(self.next_now(run)?.is_some()),
            }
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        let Some(batch) = self.batches.front() else {
            return self.ordinary.as_mut().map_or(Ok(None), |ordinary| ordinary.next_now(run));
        };
        for ((id, ty), array) in self.fragment.columns().zip(batch.columns()) {
            load_datum(ty, array, self.at, &mut run.row[id])?;
        }
        self.at += 1;
        if self.at == batch.num_rows() {
            self.batches.pop_front();
            self.at = 0;
        }
        Ok(Some(true))
    }

    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        Some(self)
    }
}

impl<'p> Batches<'p> for DistributedScan<'p> {
    fn next_batch<'a>(
        &'a mut self,
        builder: &'a mut BatchBuilder,
        run: &'a mut Execution<'p>,
    ) -> BoxFuture<'a, Result<RecordBatch>> {
        Box::pin(async move {
            self.fill(run).await?;
            match (self.batches.pop_front(), &mut self.ordinary) {
                // Its columns share one buffer, all of which DataFusion would count for each.
                (Some(batch), _) => builder.adopt(copy_batch(&batch)?),
                (None, Some(ordinary)) => ordinary.next_batch(builder, run).await,
                (None, None) => builder.finish(),
            }
        })
    }
}

//! Whether distributing a subtree is possible and pays in this execution, and which node reads what.

use std::sync::Arc;

use kv_types::version::Feature;
use shortcuts::Shortcut;
use sql_plan::modes::{HashJoin, outline};
use sql_plan::physical::{Exchange, PhysicalNode, PhysicalPlan, Scan};
use txn::{ReadKind, Span};

use super::expression::{EXPRESSION_LEVELS_MAX, WireExpr};
use super::operators::ScanExec;
use super::parts::Part;
use super::pipeline::Pipeline;
use super::spec::{FlowSpec, ScanSpec};
use crate::Resources;
use crate::engine::Plan;
use crate::executor::{Execution, column_scan, scan};

/// A distributed plan must be expected to exchange at most this share of the rows that it reads with the gateway.
/// Otherwise the gateway's own column cache serves it better.
const GATEWAY_SHARE_MAX: f64 = 0.2;

/// How large a plan may be. Each scan has threads of its own on every node.
const OPERATORS_MAX: usize = 48;
const SCANS_MAX: usize = 8;
const PIPELINE_STEPS_MAX: usize = 8;
const PIPELINE_BYTES_MAX: usize = 256 << 10;

/// Building DataFusion's plan adds a few levels to an expression: conjunctions and casts.
const PLANNED_LEVELS_MAX: usize = EXPRESSION_LEVELS_MAX - 4;

/// Where a distributed plan runs.
#[derive(Clone)]
pub(in crate::executor) struct Placement<'p> {
    /// Without functions so far.
    pub spec: FlowSpec,
    /// The leaves that are its scans, in their order.
    pub scans: Vec<&'p PhysicalPlan>,
    /// The leaves that the gateway reads.
    pub local_leaves: Vec<&'p PhysicalPlan>,
    /// The keys of a plan that is a single scan, if it must be read in order and on demand.
    pub ordered_span: Option<Span>,
    /// What the leaseholders compute, in the words of EXPLAIN.
    pub pushed_down: &'static str,
}

impl<'p> Placement<'p> {
    /// Places a distributable operator. `None` if the gateway must run it, or should unless `is_forced`.
    pub fn of(top: &'p PhysicalPlan, is_forced: bool, run: &mut Execution<'p>) -> Option<Self> {
        let (operators, leaves) = outline(top);
        let is_candidate = |leaf: &PhysicalPlan, run: &Execution<'p>| {
            let is_large = table_scan_below(leaf).and_then(|(rel, scan)| column_scan::is_large(rel, scan, run));
            is_forced || Shortcut::DistributedPlan.select(false, is_large == Some(true), true)
        };
        if !leaves.iter().any(|leaf| is_candidate(leaf, run)) || !can_send(&operators, run) {
            return None;
        }
        let resources = &run.running.resources;
        let wanted = run.running.view.settings.integer("max_parallel_workers_per_gather")?;
        let partitions = wanted.min(resources.workers.available_permits() / 2).max(1);

        let (mut scans, mut local_leaves, mut specs) = (Vec::new(), Vec::new(), Vec::new());
        let mut ordered_span = None;
        for leaf in leaves {
            if scans.len() < SCANS_MAX
                && is_candidate(leaf, run)
                && let Some((spec, span)) = place_scan(leaf, partitions, run)
            {
                scans.push(leaf);
                specs.push(spec);
                ordered_span = (operators.is_empty() && !top.modes.is_unordered).then_some(span);
            } else {
                local_leaves.push(leaf);
            }
        }

        let is_single_stage =
            operators.iter().all(|rel| matches!(rel.modes.exchange, Exchange::None | Exchange::Gather));
        if !is_single_stage && may_read_confined(top, run) {
            return None;
        }
        let spec = FlowSpec::new(resources.database.gateway(), partitions, is_single_stage, specs);
        let pushed_down = pushed_down(&operators, scans.first()?);
        let placement = Placement { spec, scans, local_leaves, ordered_span, pushed_down };

        let pays = placement.spec.node_count() > 1 && placement.gateway_share(top, run) <= GATEWAY_SHARE_MAX;
        (Shortcut::DistributedPlan.is_taken_if(pays) || is_forced).then_some(placement)
    }

    /// The rows that the gateway reads or receives, as a share of those that the leaseholders read.
    fn gateway_share(&self, top: &PhysicalPlan, run: &Execution<'_>) -> f64 {
        let result = match &top.node {
            PhysicalNode::Sort { wanted, .. } if let Ok(Some(rows)) = run.row_count(wanted) => {
                top.rows.min(rows as f64)
            }
            _ => top.rows,
        };
        let local: f64 = self.local_leaves.iter().map(|leaf| leaf.rows).sum();
        let remote: f64 = self.scans.iter().filter_map(|leaf| table_scan_below(leaf)).map(|(rel, _)| rel.rows).sum();
        (result + local) / remote
    }

    /// One round of an ordered scan: so many pages from the start of `rest`, as far as one node serves it.
    pub fn round(&self, rest: Span, pages: u32, resources: &Resources) -> Self {
        let mut parts = Part::divide(rest, resources);
        let first = parts.next().map(|Part { span, node }| {
            let last = parts.take(pages as usize).take_while(|part| part.node == node).last();
            Part { node, span: Span { start: span.start, end: last.map_or(span.end, |last| last.span.end) } }
        });
        let scan = ScanSpec::new(self.spec.scans[0].pipeline.clone(), first, pages);
        Placement { spec: FlowSpec::new(resources.database.gateway(), 1, true, vec![scan]), ..self.clone() }
    }

    /// Whether the leaseholders run this table scan.
    pub fn reads(&self, table_scan: &PhysicalPlan) -> bool {
        self.scans.iter().filter_map(|leaf| table_scan_below(leaf)).any(|(rel, _)| rel.id == table_scan.id)
    }

    /// The operator for a leaf that is one of its scans.
    pub fn scan(&self, leaf: &PhysicalPlan) -> Option<Plan> {
        let place = self.scans.iter().position(|scan| scan.id == leaf.id)?;
        Some(Arc::new(ScanExec::new(&self.spec, place)))
    }

    /// How rows move between the nodes, in the words of EXPLAIN.
    pub fn exchange_name(&self) -> &'static str {
        match (&self.ordered_span, self.spec.is_single_stage) {
            (Some(_), _) => "Ordered Gather",
            (None, true) => "Gather",
            (None, false) => "Shuffle",
        }
    }
}

/// The table scan of a leaf that has only filters and computed columns above it.
pub(in crate::executor) fn table_scan_below(leaf: &PhysicalPlan) -> Option<(&PhysicalPlan, &Scan)> {
    let rel = pipeline_steps(leaf).last()?;
    if let PhysicalNode::Scan(scan) = &rel.node { Some((rel, scan)) } else { None }
}

fn pipeline_steps(leaf: &PhysicalPlan) -> impl Iterator<Item = &PhysicalPlan> {
    let is_step = |rel: &PhysicalPlan| matches!(rel.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. });
    std::iter::successors(Some(leaf), move |rel| rel.inputs.first().filter(|_| is_step(rel))).take(PIPELINE_STEPS_MAX)
}

fn pushed_down(operators: &[&PhysicalPlan], leaf: &PhysicalPlan) -> &'static str {
    let lowest = operators.iter().rev().find_map(|rel| match &rel.node {
        PhysicalNode::Join { .. } => Some("Join"),
        PhysicalNode::Aggregate(_) => Some("Partial Aggregate"),
        PhysicalNode::Sort { wanted: needed, .. } if !needed.is_empty() => Some("Top-N Sort"),
        _ => None,
    });
    let is_filtered = pipeline_steps(leaf).any(|rel| matches!(rel.node, PhysicalNode::Filter { .. }));
    lowest.unwrap_or(if is_filtered { "Filter" } else { "Projection" })
}

/// Whether the subtree scans a table with a restricted placement. A shuffle would send its rows to third nodes.
fn may_read_confined(top: &PhysicalPlan, run: &Execution<'_>) -> bool {
    let mut pending = vec![top];
    while let Some(rel) = pending.pop() {
        if matches!(&rel.node, PhysicalNode::Scan(scan) if run.running.catalog.is_confined(&scan.table)) {
            return true;
        }
        pending.extend(&rel.inputs);
    }
    false
}

/// Whether other nodes can run these operators, with the values that their constants have in this execution.
fn can_send(operators: &[&PhysicalPlan], run: &Execution<'_>) -> bool {
    let context = run.running.eval_context();
    let has_wire_form = |rel: &&PhysicalPlan| {
        let mut exprs = Vec::from_iter(HashJoin::of(rel).iter().flat_map(HashJoin::exprs));
        rel.node.for_each_expr(|expr| exprs.push(expr));
        exprs.iter().all(|expr| WireExpr::of(expr, &context, PLANNED_LEVELS_MAX).is_some())
    };

    run.running.resources.peers.network.require(Feature::PLANNED_EXCHANGE).is_ok()
        && !run.running.interleaves_steps()
        && operators.len() <= OPERATORS_MAX
        && operators.iter().all(has_wire_form)
}

/// A leaf as its leaseholders would read it, and its keys.
fn place_scan<'p>(leaf: &'p PhysicalPlan, partitions: usize, run: &mut Execution<'p>) -> Option<(ScanSpec, Span)> {
    let (_, scan) = table_scan_below(leaf)?;
    let request = scan::fixed_request(scan, run)
        .filter(|request| request.kind == ReadKind::Snapshot && request.start < request.end)?;
    let span = Span { start: request.start, end: request.end };
    if !run.running.transaction.may_delegate(&span) {
        return None;
    }

    let mut steps = Vec::from_iter(pipeline_steps(leaf));
    steps.reverse();
    let pipeline = Pipeline::of(&steps, scan, run)?;
    if sql_catalog::peer_message::encode(&pipeline).len() > PIPELINE_BYTES_MAX {
        return None;
    }

    // A node with fewer ranges than partitions has its ranges cut.
    let resources = &run.running.resources;
    let ranges = Vec::from_iter(Part::divide(span.clone(), resources));
    let cut = |range: &Part| {
        let pieces = partitions / ranges.iter().filter(|other| other.node == range.node).take(partitions).count();
        let cuts = (pieces > 1).then(|| column_scan::cuts(scan, &range.span, pieces, &resources.columns));
        range.clone().cut(cuts.flatten().unwrap_or_default())
    };
    Some((ScanSpec::new(pipeline, ranges.iter().flat_map(cut), u32::MAX), span))
}

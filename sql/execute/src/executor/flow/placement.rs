//! Whether a subtree of a plan can be distributed, and which node reads what.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use kv_types::version::Feature;
use shortcuts::Shortcut;
use sql_bind::tree::{AggregateCall, Traits};
use sql_error::stack::level;
use sql_plan::logical::StoredTable;
use sql_plan::physical::{PhysicalNode, PhysicalPlan, Scan};
use sql_types::PgType;
use txn::{ReadKind, Span};

use super::expression::{EXPRESSION_LEVELS_MAX, WireExpr};
use super::operators::ScanExec;
use super::parts::Part;
use super::pipeline::Pipeline;
use super::spec::{FlowSpec, ScanSpec};
use crate::Resources;
use crate::executor::{Execution, column_scan, scan};

/// An aggregate with more groups is finished on all nodes, after a shuffle, instead of at the gateway.
const GATHERED_GROUPS_MAX: f64 = 20_000.0;

/// How large a plan may be. Each scan has threads of its own on every node.
const OPERATORS_MAX: usize = 48;
const SCANS_MAX: usize = 8;
const PIPELINE_STEPS_MAX: usize = 8;
const PIPELINE_BYTES_MAX: usize = 256 << 10;

/// Lowering adds a few levels to an expression: conjunctions and casts.
const PLANNED_LEVELS_MAX: usize = EXPRESSION_LEVELS_MAX - 4;

/// Where a distributed plan runs.
#[derive(Clone)]
pub(in crate::executor) struct Placement<'p> {
    /// Without functions so far.
    pub spec: FlowSpec,
    /// The leaves that are its scans, in their order. The gateway reads the others.
    pub scans: Vec<&'p PhysicalPlan>,
    /// The keys of a plan that is a single scan, if it must be read in order and on demand.
    pub ordered_span: Option<Span>,
    /// What the leaseholders compute, in the words of EXPLAIN.
    pub pushed_down: &'static str,
}

impl<'p> Placement<'p> {
    /// For the vectorized `operators` from `top` down, or none if `top` is a scan. The leaseholders read those of `leaves`
    /// that they can. `None` if the gateway must run the subtree.
    pub fn of(
        top: &'p PhysicalPlan,
        operators: &[&'p PhysicalPlan],
        leaves: &[&'p PhysicalPlan],
        run: &mut Execution<'p>,
    ) -> Option<Self> {
        if leaves.is_empty() || !can_distribute(top, operators, run) {
            return None;
        }
        let resources = &run.running.resources;
        let wanted = run.running.view.settings.integer("max_parallel_workers_per_gather")?;
        let partitions = wanted.min(resources.workers.available_permits() / 2).max(1);

        let (mut scans, mut specs, mut ordered_span) = (Vec::new(), Vec::new(), None);
        for leaf in leaves {
            let Some((spec, span)) = place_scan(leaf, partitions, run).filter(|_| scans.len() < SCANS_MAX) else {
                continue;
            };
            scans.push(*leaf);
            specs.push(spec);
            ordered_span = (operators.is_empty() && !is_drained(top)).then_some(span);
        }

        let shuffles = |rel: &&PhysicalPlan| match rel.node {
            PhysicalNode::Aggregate(_) => {
                Shortcut::ShuffledAggregate.is_taken_at(rel.rows as usize, GATHERED_GROUPS_MAX as usize + 1)
            }
            _ => matches!(rel.node, PhysicalNode::Join { .. }),
        };
        let is_single_stage = !operators.iter().any(shuffles);
        if !is_single_stage && may_read_confined(top, run) {
            return None;
        }
        let spec = FlowSpec::new(resources.database.gateway(), partitions, is_single_stage, specs);
        let pushed_down = pushed_down(operators, scans.first()?);
        Some(Placement { spec, scans, ordered_span, pushed_down })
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

    /// The place of a leaf among its scans.
    pub fn place_of(&self, leaf: &PhysicalPlan) -> Option<usize> {
        self.scans.iter().position(|scan| scan.id == leaf.id)
    }

    /// Whether the leaseholders run this table scan.
    pub fn reads(&self, table_scan: &PhysicalPlan) -> bool {
        self.scans.iter().filter_map(|leaf| table_scan_below(leaf)).any(|(rel, _)| rel.id == table_scan.id)
    }

    /// What stands in a logical plan for a leaf that is one of its scans.
    pub fn table(&self, leaf: &PhysicalPlan) -> Option<Arc<dyn TableProvider>> {
        let partitions = Arc::new(ScanExec::new(&self.spec, self.place_of(leaf)?));
        Some(Arc::new(StoredTable::partitioned(table_scan_below(leaf)?.1.clone(), partitions)))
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

fn can_distribute(top: &PhysicalPlan, operators: &[&PhysicalPlan], run: &Execution<'_>) -> bool {
    run.running.resources.peers.network.require(Feature::PLANNED_EXCHANGE).is_ok()
        // Keys and constants are computed once, before the query starts.
        && !run.plan.traits.has(Traits::SEES_WRITES)
        && !run.running.interleaves_steps()
        && operators.len() <= OPERATORS_MAX
        // A failure starts the gateway's own inputs again.
        && !top.traits().has(Traits::EFFECTS)
        && (operators.is_empty() || reads_all(top))
        && operators.iter().all(|rel| can_send(rel, rel.id == top.id, run))
}

/// Whether another node can run a vectorized operator.
fn can_send(rel: &PhysicalPlan, is_top: bool, run: &Execution<'_>) -> bool {
    let mut nodes = vec![rel];
    let mut is_sendable = match &rel.node {
        PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } => true,
        // An exchange above a sort would lose its order.
        PhysicalNode::Sort { .. } => is_top,
        PhysicalNode::Aggregate(aggregate) => {
            aggregate.sets.is_none() && aggregate.calls.iter().all(|(_, call)| has_partial_state(call))
        }
        PhysicalNode::Join { .. } => {
            nodes.extend([&rel.inputs[1], rel.inputs[1].unfiltered().1]);
            true
        }
        _ => false,
    };

    let context = run.running.eval_context();
    for node in nodes {
        let mut columns = node.inputs.iter().flat_map(|input| &input.columns);
        is_sendable &= columns.all(|id| run.plan.columns[*id].ty.base.user_oid().is_none());
        node.node.for_each_expr(|expr| is_sendable &= WireExpr::of(expr, &context, PLANNED_LEVELS_MAX).is_some());
    }
    is_sendable
}

/// Whether an aggregate can be computed in parts, with the same result in any order.
fn has_partial_state(call: &AggregateCall) -> bool {
    let is_exact = |ty: PgType| ty.is_integer() || ty == PgType::Numeric;
    let is_splittable = match call.function.name {
        "count" | "min" | "max" => true,
        "sum" | "avg" => call.args.iter().all(|arg| is_exact(arg.ty.base)),
        _ => false,
    };
    is_splittable && !call.is_distinct && call.order.is_empty()
}

/// Whether the gateway alone would read all its leaves to their ends, as a flow does. Below a LIMIT, a join may never come to most of their rows.
fn reads_all(rel: &PhysicalPlan) -> bool {
    matches!(rel.node, PhysicalNode::Sort { .. } | PhysicalNode::Aggregate(_))
        || is_drained(rel)
        || (passes_rows_on(rel) && rel.inputs.iter().all(|input| level(|| reads_all(input))))
}

/// Whether nothing above it stops before its end, as the planner has told the scans whose rows it passes on.
fn is_drained(rel: &PhysicalPlan) -> bool {
    match &rel.node {
        PhysicalNode::Scan(scan) => scan.access.is_unordered,
        _ => passes_rows_on(rel) && rel.inputs.iter().any(|input| level(|| is_drained(input))),
    }
}

fn passes_rows_on(rel: &PhysicalPlan) -> bool {
    matches!(rel.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } | PhysicalNode::Join { .. })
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

//! Whether a plan is worth running over several nodes, and which node reads what.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use sql_bind::tree::{Node, Rel, Traits};
use sql_error::stack::level;
use sql_plan::estimate;

use super::operators::ScanExec;
use super::spec::{FlowSpec, ScanSpec};
use crate::executor::distributed::{self, Fragment, GIVEN_SHARE_MAX, GROUPS_MAX, Mode, Part};
use crate::executor::{Execution, column_scan};

/// The gateway keeps all of the result before it gives a row, and gives up on one that is larger. It tries where it expects half of that.
pub(super) const RESULT_BYTES_MAX: usize = 64 << 20;

/// What a value of the result is expected to take.
const VALUE_BYTES: usize = 16;

/// How large a plan may be. Each scan has threads of its own on every node.
const OPERATORS_MAX: usize = 48;
const SCANS_MAX: usize = 8;

/// Where a plan runs.
pub(in crate::executor) struct Placement<'p> {
    /// Without functions so far.
    pub spec: FlowSpec,
    /// The leaves that are its scans, in their order. The gateway reads the others.
    pub scans: Vec<&'p Rel>,
}

impl<'p> Placement<'p> {
    /// For operators that DataFusion takes, the first of which is above all others, and the leaves below them. `None` where the gateway
    /// should, or must, run them by itself.
    pub async fn of(operators: &[&'p Rel], leaves: &[&'p Rel], run: &mut Execution<'p>) -> Option<Self> {
        let (mode, resources) = (Mode::of(run), &run.running.resources);
        // After a failure it is all begun again.
        let may_try = run.flow_failure.is_none() && !run.plan.traits.has(Traits::EFFECTS);
        if mode == Mode::Off || !may_try || !is_suitable(operators) || !reads_all(operators[0]) {
            return None;
        }
        let top = operators[0];
        let wanted = run.running.view.settings.integer("max_parallel_workers_per_gather")?;
        let partitions = wanted.min(resources.workers.available_permits() / 2).max(1);
        let (mut scans, mut specs, mut rows_read) = (Vec::new(), Vec::new(), 0.0);
        let mut rows_at_gateway = result_rows(top, run);
        let is_small = rows_at_gateway * (VALUE_BYTES * top.columns.len()) as f64 <= (RESULT_BYTES_MAX / 2) as f64;
        for leaf in leaves {
            match place_scan(leaf, partitions, run).await.filter(|_| scans.len() < SCANS_MAX) {
                Some((spec, rows)) => {
                    scans.push(*leaf);
                    specs.push(spec);
                    rows_read += rows;
                }
                None => rows_at_gateway += estimate(leaf),
            }
        }
        let gateway = resources.database.gateway();
        let holders = specs.iter().flat_map(ScanSpec::parts).map(|(node, _)| node);
        let others = BTreeSet::from_iter(holders.filter(|node| *node != gateway));
        let pays = mode == Mode::Always || (is_small && rows_at_gateway <= GIVEN_SHARE_MAX * rows_read);
        let spec = FlowSpec::new([gateway].into_iter().chain(others).collect(), partitions, specs);
        (pays && spec.node_count() > 1).then_some(Placement { spec, scans })
    }

    /// What stands in a logical plan for a leaf that is one of its scans.
    pub fn table(&self, leaf: &Rel) -> Option<Arc<dyn TableProvider>> {
        let place = self.scans.iter().position(|scan| std::ptr::eq(*scan, leaf))?;
        Some(Arc::new(ScanExec::new(&self.spec, place)))
    }
}

/// Whether operators have no order to keep, and more to do than a [distributed scan](distributed) can.
fn is_suitable(operators: &[&Rel]) -> bool {
    let shuffles = |rel: &&Rel| match rel.node {
        Node::Aggregate(_) => estimate(rel) > GROUPS_MAX,
        _ => matches!(rel.node, Node::Join(..)),
    };
    !operators.iter().skip(1).any(|rel| matches!(rel.node, Node::Sort(..)))
        && operators.len() <= OPERATORS_MAX
        && operators.iter().any(shuffles)
}

/// Whether the gateway alone would read all its leaves to their ends, as a flow does. Below a LIMIT, a join may never come to most of their rows.
fn reads_all(rel: &Rel) -> bool {
    distributed::needs_all_rows(rel)
        || is_drained(rel)
        || (passes_rows_on(rel) && rel.inputs.iter().all(|input| level(|| reads_all(input))))
}

/// Whether nothing above it stops before its end, as the planner has told the scans whose rows it passes on.
fn is_drained(rel: &Rel) -> bool {
    match &rel.node {
        Node::Scan(scan) => scan.access.is_unordered,
        _ => passes_rows_on(rel) && rel.inputs.iter().any(|input| level(|| is_drained(input))),
    }
}

fn passes_rows_on(rel: &Rel) -> bool {
    matches!(rel.node, Node::Filter(_) | Node::Map(_) | Node::Join(..))
}

fn result_rows(top: &Rel, run: &Execution<'_>) -> f64 {
    let needed = if let Node::Sort(_, needed) = &top.node { run.row_count(needed).ok().flatten() } else { None };
    needed.map_or(f64::INFINITY, |rows| rows as f64).min(estimate(top))
}

/// A leaf as its leaseholders would read it, and how many rows that is expected to be.
async fn place_scan<'p>(leaf: &'p Rel, partitions: usize, run: &mut Execution<'p>) -> Option<(ScanSpec, f64)> {
    let (operators, scan) =
        distributed::pipeline(leaf).filter(|_| matches!(leaf.node, Node::Scan(_) | Node::Filter(_) | Node::Map(_)))?;
    if Mode::of(run) == Mode::Auto && !column_scan::is_large(operators[0], scan, run)? {
        return None;
    }
    let span = distributed::span_to_delegate(scan, run).await?;
    let parts = distributed::share_out(Part::divide(span, 0, &run.running.resources), partitions, scan, run);
    Some((ScanSpec::new(Fragment::of(&operators, scan, run)?, parts), estimate(operators[0])))
}

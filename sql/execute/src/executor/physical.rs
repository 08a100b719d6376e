//! The one place that decides how a plan runs. Execution and EXPLAIN both ask it, before any row is read.
//!
//! ```text
//!   QueryPlan, statistics ──────────┐   ┌▶ Start: point read, the session's thread, or a query thread
//!   settings, parameter values ─────┼───┤
//!   leaseholders, buffered writes ──┘   └▶ Mode of each operator: rows, vectorized or distributed
//! ```
//!
//! Plans are cached and most of these inputs change between executions, so every execution chooses.
//!
//! An operator leaves the row executor only if its input is known to be large: setting up DataFusion would multiply the
//! time of a short query. The opposite mistake is cheap, because a row operator can overflow into DataFusion.

mod size;

use std::collections::{BTreeMap, BTreeSet};

use shortcuts::Shortcut;
use sql_bind::tree::{Expr, LockWait, Op, SetKind, SubqueryKind, Traits};
use sql_context::settings::Vectorize;
use sql_error::stack::level;
use sql_plan::QueryPlan;
use sql_plan::physical::{NodeId, PhysicalNode, PhysicalPlan};

use super::demand::{Demand, has_effects, may_stop_early};
use super::flow::Placement;
use super::mode::{LARGE_ROWS, Mode};
use super::{Execution, PointRead, column_scan, vectorized, window};
use crate::Running;

/// A distributed plan must be expected to exchange at most this share of the rows that it reads with the gateway.
/// Otherwise the gateway's own column cache serves it better.
const GATEWAY_SHARE_MAX: f64 = 0.2;

/// Where a query starts.
#[derive(Clone, Copy)]
pub(super) enum Start<'p> {
    /// One row by its primary key, without operators.
    Point(PointRead<'p>),
    /// On the session's thread to its end, because it has at most one row.
    OneRow,
    /// On the session's thread, until it [has used its budget](super::handoff).
    SessionThread,
    /// On a thread of its own.
    QueryThread,
}

impl<'p> Start<'p> {
    pub fn of(plan: &'p QueryPlan, running: &Running, demand: Demand) -> Self {
        let is_forced = running.view.settings.frequent.vectorize == Vectorize::Always;
        if let Some(point) = (is_before_writes(running) && !is_forced).then_some(plan).and_then(PointRead::of) {
            return Start::Point(point);
        }
        // Within a routine, one row is computed where its simple expressions are, whatever it costs.
        let is_costly = plan.traits.has(Traits::COSTLY);
        if (is_costly && running.is_outermost) || is_paced(plan, demand) {
            return Start::QueryThread;
        }

        let is_one_row = match &plan.root.unfiltered().1.node {
            PhysicalNode::Scan(scan) => scan.access.is_point(&scan.table),
            PhysicalNode::Values { rows, .. } => rows.len() == 1,
            node => matches!(node, PhysicalNode::Unit),
        };
        // Calls of stable routines are cheaper on the session's thread, which executes them.
        let is_ordered = plan.traits.has_side_effects() || plan.traits.has(Traits::SEES_WRITES);
        if is_one_row && !plan.traits.has(Traits::SUBQUERY) {
            Start::OneRow
        } else if is_forced || is_costly || is_ordered || running.interleaves_steps() {
            Start::QueryThread
        } else {
            Start::SessionThread
        }
    }
}

/// Whether each row is computed only when it is asked for.
pub(super) fn is_paced(plan: &QueryPlan, demand: Demand) -> bool {
    demand == Demand::Incremental && has_effects(plan)
}

/// Whether a query that ends on its session's thread does so before its statement writes anything.
pub(super) fn is_before_writes(running: &Running) -> bool {
    running.steps.is_empty() && running.is_outermost && running.routines.is_none()
}

/// The modes of a plan's operators, by their identities. It is empty for a short query.
#[derive(Default)]
pub(super) struct Modes<'p> {
    vectorized: BTreeSet<NodeId>,
    /// Windows that must not read all their input, and therefore never overflow into DataFusion.
    pub streamed: BTreeSet<NodeId>,
    distributed: BTreeMap<NodeId, Placement<'p>>,
}

impl<'p> Modes<'p> {
    pub fn mode(&self, rel: &PhysicalPlan) -> Mode {
        match rel.id {
            id if self.distributed.contains_key(&id) => Mode::Distributed,
            id if self.vectorized.contains(&id) => Mode::Vectorized,
            _ => Mode::Rows,
        }
    }

    pub fn placement(&self, rel: &PhysicalPlan) -> Option<&Placement<'p>> {
        self.distributed.get(&rel.id)
    }

    /// The distributed plan that includes a table scan.
    pub fn placement_of_scan(&self, table_scan: &PhysicalPlan) -> Option<&Placement<'p>> {
        self.distributed.values().find(|placement| placement.reads(table_scan))
    }
}

impl<'p> Execution<'p> {
    /// An execution with the modes of its operators chosen.
    pub(super) fn planned(running: &'p Running, plan: &'p QueryPlan, demand: Demand) -> Self {
        let settings = &running.view.settings;
        let mut run = Execution {
            rows_left: demand.rows_max(),
            demand,
            // The budget cannot be turned off: only a query that has used it notices timeouts.
            budget: Shortcut::ThreadHandoff.page_rows(super::handoff::BUDGET_STEPS, 0),
            vectorizes: settings.frequent.vectorize != Vectorize::Off,
            ..Execution::new(running, plan)
        };

        // A batch would read ahead in a WITH query that has side effects.
        if running.steps.iter().any(|step| step.has_effects()) && may_stop_early(plan, demand) {
            run.vectorizes = false;
        }
        if !run.vectorizes {
            return run;
        }

        let distsql = settings.changed("distsql");
        let must_distribute = distsql == Some("always");
        let mut chooser = Chooser {
            must_vectorize: must_distribute || settings.frequent.vectorize == Vectorize::Always,
            may_distribute: distsql != Some("off") && running.routines.is_none(),
            must_distribute,
            has_candidates: false,
            subplans: BTreeMap::new(),
            run: &mut run,
        };
        chooser.choose(&plan.root, Usage::new(!matches!(demand, Demand::First(_)), false));
        plan.outputs.iter().for_each(|output| chooser.choose_subqueries(output));
        run
    }

    /// Whether an operator below a vectorized one makes its own batches, and so is a leaf of DataFusion's plan.
    pub(super) fn is_batch_source(&self, rel: &PhysicalPlan) -> bool {
        self.physical.mode(rel) == Mode::Distributed || self.started.contains_key(&rel.id)
    }
}

/// How the operators above use an operator.
#[derive(Clone, Copy)]
struct Usage {
    /// They read all its rows.
    is_drained: bool,
    /// They start it again for each outer row or round.
    is_repeated: bool,
    /// It is the inner side of a join that will build a hash table even if it has an index.
    is_hashed: bool,
}

impl Usage {
    fn new(is_drained: bool, is_repeated: bool) -> Self {
        Usage { is_drained, is_repeated, is_hashed: false }
    }

    fn of_input(self, rel: &PhysicalPlan, place: usize, is_hashed: bool) -> Self {
        match (&rel.node, place) {
            (PhysicalNode::Filter { .. }, _) => self,
            (PhysicalNode::Probe(probe), 0) => Usage::new(self.is_hashed || !probe.is_indexed, !probe.outer.is_empty()),
            (PhysicalNode::Probe(_), _) => Usage::new(false, true),
            (PhysicalNode::Join { .. }, 1) => Usage { is_hashed, ..Usage::new(false, true) },
            (PhysicalNode::SetOperation(set), 1) if matches!(set.kind, SetKind::Recursive(_)) => Usage::new(true, true),
            (PhysicalNode::Sort { .. } | PhysicalNode::Aggregate(_), _) => Usage::new(true, self.is_repeated),
            (PhysicalNode::Limit { .. }, _) => Usage::new(false, self.is_repeated),
            _ => Usage::new(self.is_drained, self.is_repeated),
        }
    }
}

struct Chooser<'a, 'p> {
    run: &'a mut Execution<'p>,
    must_vectorize: bool,
    may_distribute: bool,
    must_distribute: bool,
    /// Something has been vectorized, so the second pass has work.
    has_candidates: bool,
    /// Whether each subquery and WITH query so far is large, by ID.
    subplans: BTreeMap<usize, bool>,
}

impl<'p> Chooser<'_, 'p> {
    /// Chooses for a query or a subplan. Returns whether it is large.
    fn choose(&mut self, rel: &'p PhysicalPlan, usage: Usage) -> bool {
        let is_large = self.vectorize(rel, usage);
        if self.has_candidates {
            self.distribute(rel, usage);
        }
        is_large
    }

    fn choose_subplan(&mut self, id: usize, rel: &'p PhysicalPlan, usage: Usage) -> bool {
        if let Some(is_large) = self.subplans.get(&id) {
            return *is_large;
        }
        let is_large = level(|| self.choose(rel, usage));
        self.subplans.insert(id, is_large);
        is_large
    }

    fn choose_subqueries(&mut self, expr: &'p Expr) {
        if !expr.traits.has(Traits::SUBQUERY) {
            return;
        }
        expr.walk(&mut |part| {
            if let Op::Subquery(subquery) = &part.op {
                let is_drained = subquery.kind != SubqueryKind::Exists;
                self.choose_subplan(
                    subquery.id,
                    self.run.plan.subplan(subquery),
                    Usage::new(is_drained, !subquery.outer.is_empty()),
                );
            }
        });
    }

    /// The first pass, from the leaves up: vectorizes the large scans and the eligible operators above them. Returns
    /// whether there is such a scan.
    fn vectorize(&mut self, rel: &'p PhysicalPlan, usage: Usage) -> bool {
        if let Some(scan) = rel.as_scan() {
            scan.access.for_each_expr(&mut |expr| self.choose_subqueries(expr));
            let pays = || size::rows_read(rel, scan, usage.is_drained, self.run) >= LARGE_ROWS as f64;
            let is_large = !usage.is_repeated && (self.must_vectorize || Shortcut::VectorizedPlan.is_taken_if(pays()));
            return self.mark(rel, is_large);
        }

        rel.node.for_each_expr(|expr| self.choose_subqueries(expr));
        let mut is_large = match &rel.node {
            PhysicalNode::Cte { cte, .. } => {
                self.choose_subplan(cte.id, &cte.root, Usage::new(usage.is_drained, !cte.outer.is_empty()))
            }
            _ => false,
        };
        for (place, input) in rel.inputs.iter().enumerate() {
            let is_hashed = place == 1
                && vectorized::takes(rel, self.run.plan)
                && (is_large || (usage.is_drained && size::is_reliable(&rel.inputs[0])));
            is_large |= level(|| self.vectorize(input, usage.of_input(rel, place, is_hashed)));
        }

        let can_stream = matches!(&rel.node, PhysicalNode::Window(calls) if window::lookahead_rows(calls).is_some());
        if can_stream && !usage.is_drained && !matches!(rel.inputs[0].node, PhysicalNode::Sort { .. }) {
            self.run.physical.streamed.insert(rel.id);
            return is_large;
        }

        self.mark(rel, (is_large || self.must_vectorize) && vectorized::takes(rel, self.run.plan));
        is_large && !matches!(rel.node, PhysicalNode::Limit { .. })
    }

    fn mark(&mut self, rel: &PhysicalPlan, is_vectorized: bool) -> bool {
        if is_vectorized {
            self.has_candidates = true;
            self.run.physical.vectorized.insert(rel.id);
        }
        is_vectorized
    }

    /// The second pass, from the top down: distributes the largest vectorized subtrees for which that pays.
    fn distribute(&mut self, rel: &'p PhysicalPlan, usage: Usage) {
        // SKIP LOCKED reads past intents, which only the root transaction can do.
        if matches!(&rel.node, PhysicalNode::Lock { tables, .. } if tables.iter().any(|table| table.wait == LockWait::SkipLocked))
        {
            self.may_distribute = false;
        }

        // A HAVING condition can make an aggregate with many groups worth distributing.
        let is_candidate = [rel, rel.unfiltered().1].iter().any(|rel| self.run.physical.mode(rel) == Mode::Vectorized);
        let is_scan = rel.as_scan().is_some();

        if is_candidate && (is_scan || vectorized::gives_batches(rel, self.run.plan)) {
            let (operators, leaves) =
                if is_scan { (Vec::new(), vec![rel]) } else { vectorized::outline(rel, self.run.plan) };
            for operator in &operators {
                self.mark(operator, vectorized::takes(operator, self.run.plan));
            }

            if let Some(placement) = self.place(rel, &operators, &leaves, usage) {
                for leaf in leaves.into_iter().filter(|leaf| placement.place_of(leaf).is_none()) {
                    level(|| self.distribute(leaf, Usage::new(true, false)));
                }
                self.run.physical.distributed.insert(rel.id, placement);
                return;
            }
        }

        for (place, input) in rel.inputs.iter().enumerate().filter(|_| !is_scan) {
            level(|| self.distribute(input, usage.of_input(rel, place, is_candidate)));
        }
    }

    /// The nodes for a subtree, if it can be distributed and that pays.
    fn place(
        &mut self,
        top: &'p PhysicalPlan,
        operators: &[&'p PhysicalPlan],
        leaves: &[&'p PhysicalPlan],
        usage: Usage,
    ) -> Option<Placement<'p>> {
        if !self.may_distribute || usage.is_repeated {
            return None;
        }

        let is_large = |leaf: &&PhysicalPlan| {
            let table_scan = super::flow::table_scan_below(leaf);
            let is_large = table_scan.and_then(|(rel, scan)| column_scan::is_large(rel, scan, self.run));
            Shortcut::DistributedPlan.select(false, is_large == Some(true), true)
        };
        let candidates = Vec::from_iter(leaves.iter().copied().filter(|leaf| self.must_distribute || is_large(leaf)));
        let placement = Placement::of(top, operators, &candidates, self.run)?;

        let pays = placement.spec.node_count() > 1
            && size::gateway_share(top, leaves, &placement, self.run) <= GATEWAY_SHARE_MAX;
        (Shortcut::DistributedPlan.is_taken_if(pays) || self.must_distribute).then_some(placement)
    }
}

//! Resolves a plan's [modes](sql_plan::modes) for one execution. Execution and EXPLAIN both do so before any row is read.
//!
//! Settings and parameters decide which operators are vectorized. Leases and buffered writes decide which of those are
//! distributed. A query without a large scan visits no operator here.

use std::collections::{BTreeMap, BTreeSet};

use shortcuts::Shortcut;
use sql_context::settings::Vectorize;
use sql_plan::QueryPlan;
use sql_plan::modes::Resolved;
use sql_plan::physical::{BatchForm, NodeId, PhysicalNode, PhysicalPlan};

use super::Execution;
use super::demand::{Demand, may_stop_early};
use super::flow::Placement;
use crate::Running;

/// How an operator runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Rows,
    /// On batches at the gateway. A scan reads through the column cache.
    Vectorized,
    /// At the leaseholders, together with the vectorized operators below it.
    Distributed,
}

/// The choices that a plan leaves to its execution. By default every operator runs on rows.
#[derive(Default)]
pub(super) struct ResolvedModes<'p> {
    conditions: Resolved,
    /// Some operator may be vectorized from its start.
    has_batches: bool,
    /// Sizes do not matter.
    is_forced: bool,
    placements: BTreeMap<NodeId, Placement<'p>>,
}

impl<'p> ResolvedModes<'p> {
    #[inline]
    pub fn of(&self, rel: &PhysicalPlan) -> Mode {
        match self.has_batches {
            true if self.placements.contains_key(&rel.id) => Mode::Distributed,
            true if self.is_vectorized(rel) => Mode::Vectorized,
            _ => Mode::Rows,
        }
    }

    pub fn gives_batches(&self, rel: &PhysicalPlan) -> bool {
        self.of(rel) != Mode::Rows
    }

    /// Whether an operator is a window that must not read all its input.
    pub fn is_streamed(&self, rel: &PhysicalPlan) -> bool {
        matches!(&rel.node, PhysicalNode::Window(calls) if calls.lookahead().is_some())
            && !self.conditions.holds(rel.modes.is_drained)
            && !matches!(rel.inputs[0].node, PhysicalNode::Sort { .. })
    }

    pub fn placement(&self, rel: &PhysicalPlan) -> Option<&Placement<'p>> {
        self.placements.get(&rel.id)
    }

    /// The distributed plan that includes a table scan.
    pub fn placement_of_scan(&self, table_scan: &PhysicalPlan) -> Option<&Placement<'p>> {
        self.placements.values().find(|placement| placement.reads(table_scan))
    }

    fn is_vectorized(&self, rel: &PhysicalPlan) -> bool {
        (rel.modes.form.is_operator() || rel.modes.form == BatchForm::Scan)
            && (self.is_forced || self.conditions.holds(rel.modes.is_large))
            && !self.is_streamed(rel)
    }
}

impl<'p> Execution<'p> {
    /// An execution with the modes of its operators resolved.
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
        let is_forced = distsql == Some("always") || settings.frequent.vectorize == Vectorize::Always;
        let conditions = plan.conditions.resolve(!matches!(demand, Demand::First(_)), &running.eval_context());
        let has_batches =
            Shortcut::VectorizedPlan.reached_if(conditions.holds(plan.conditions.has_large_scan)) || is_forced;
        run.modes = ResolvedModes { conditions, has_batches, is_forced, placements: BTreeMap::new() };

        if has_batches && distsql != Some("off") && running.routines.is_none() {
            run.distribute(distsql == Some("always"));
        }
        run
    }

    /// Places the largest vectorized subtrees that are worth distributing.
    fn distribute(&mut self, is_forced: bool) {
        let mut pending = Vec::from_iter(self.plan.subplans.values().map(|root| &**root).chain([&self.plan.root]));
        let mut ctes = BTreeSet::new();
        while let Some(rel) = pending.pop() {
            // A HAVING condition can make an aggregate with many groups worth distributing.
            if rel.modes.is_distributable
                && (!rel.modes.needs_whole_result || self.demand == Demand::All)
                && (self.modes.is_vectorized(rel) || self.modes.is_vectorized(rel.unfiltered().1))
                && let Some(placement) = Placement::of(rel, is_forced, self)
            {
                pending.extend(&placement.local_leaves);
                self.modes.placements.insert(rel.id, placement);
            } else if let PhysicalNode::Cte { cte, .. } = &rel.node {
                pending.extend(ctes.insert(cte.id).then_some(&cte.root));
            } else if rel.as_scan().is_none() {
                pending.extend(&rel.inputs);
            }
        }
    }
}

//! Chooses the thread on which a query starts, and whether it needs operators at all.

use sql_bind::tree::Traits;
use sql_context::settings::Vectorize;
use sql_plan::QueryPlan;
use sql_plan::physical::PhysicalNode;

use super::PointRead;
use super::demand::{Demand, has_effects};
use crate::Running;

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
    pub fn of(plan: &'p QueryPlan, running: &Running, demand: Demand, is_written: bool) -> Self {
        let is_forced = running.view.settings.frequent.vectorize == Vectorize::Always;
        if let Some(point) = (!is_forced).then_some(plan).and_then(PointRead::of)
            && (is_before_writes(running) || !point.searches_regions())
        {
            return Start::Point(point);
        }
        // Within a routine, a query starts where its simple expressions are computed, whatever it costs.
        if (plan.traits.has(Traits::UNBOUNDED) && running.is_outermost) || is_paced(plan, demand) {
            return Start::QueryThread;
        }

        let is_one_row = match &plan.root.unfiltered().1.node {
            PhysicalNode::Scan(scan) => scan.access.is_point(&scan.table),
            PhysicalNode::Values { rows, .. } => rows.len() == 1,
            node => matches!(node, PhysicalNode::Unit),
        };
        // Calls of routines are cheaper on the session's thread. But only a query thread can deliver rows one at a time.
        let is_taken_whole = running.routines.is_some() && !is_written && running.steps.is_empty();
        let is_ordered = !is_taken_whole && (plan.traits.has_side_effects() || plan.traits.has(Traits::SEES_WRITES));
        if is_one_row && !plan.traits.has(Traits::SUBQUERY) {
            Start::OneRow
        } else if is_forced || is_ordered || running.interleaves_steps() {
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

//! Ends the reuse of results that were computed for earlier outer rows.
//!
//! A statement reads one snapshot, so a correlated plan normally gives the same rows for the same outer values. That fails after
//! the statement changes a setting or its role, and for volatile plans. As in PostgreSQL, an uncorrelated subquery or WITH
//! query runs once in any case.

use std::sync::Arc;

use sql_bind::tree::Traits;
use sql_plan::physical::{CtePlan, PhysicalNode, PhysicalPlan};

use super::Execution;
use crate::mutation::{self, Mutant};

impl Execution<'_> {
    /// Drops the correlated results and hash tables that were computed under other settings.
    pub(super) fn follow_settings(&mut self) {
        let Some(view) = self.running.changed_view().filter(|_| !mutation::is(Mutant::SubqueryCache)) else { return };
        if Arc::ptr_eq(&view.base, self.cached_for.as_ref().unwrap_or(&self.running.view.base)) {
            return;
        }

        self.cached_for = Some(view.base.clone());
        self.subqueries.retain(|_, cache| cache.runs_once);
        self.probes.retain(|_, state| !state.follows_settings);
        self.lookups.retain(|_, cache| !cache.follows_settings);
    }

    /// Prepares a correlated plan for another outer row, which may have the same values as the last. `is_own` tells the
    /// WITH queries that are defined within the plan.
    pub(super) fn restart(&mut self, plan: &PhysicalPlan, is_own: impl Fn(&CtePlan) -> bool) {
        let has_new_settings = self.running.changed_view().is_some();
        let may_differ = |traits: Traits| has_new_settings || traits.has(Traits::VOLATILE);
        if !may_differ(self.plan.traits) || (self.spools.is_empty() && self.probes.is_empty()) {
            return;
        }

        plan.walk_with_subplans(&self.plan.subplans, &mut |rel| match &rel.node {
            PhysicalNode::Cte { cte, .. } if !cte.outer.is_empty() && is_own(cte) && may_differ(cte.traits) => {
                self.spools.remove(&cte.id);
            }
            _ => {}
        });

        // The probe of the plan's own join is shared by the outer rows. Only those of the joins within it start again.
        plan.walk(&mut |rel| {
            if let (PhysicalNode::Join { .. }, [_, right]) = (&rel.node, &rel.inputs[..])
                && let probed @ PhysicalPlan { node: PhysicalNode::Probe(probe), .. } = right.unfiltered().1
                && !probe.outer.is_empty()
                && may_differ(probed.traits())
            {
                self.probes.remove(&probed.id);
            }
        });
    }
}

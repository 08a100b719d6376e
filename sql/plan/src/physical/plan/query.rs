//! The plan of a statement, or of a part that the executor starts separately.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use sql_bind::ColumnInfo;
use sql_bind::tree::{Expr, Subquery, Traits};

use super::modes::Conditions;
use super::{PhysicalNode, PhysicalPlan, Subplans};
use crate::logical::needs_guard;

/// A tree of operators with a projection above it.
#[derive(Debug, Default)]
pub struct QueryPlan {
    /// The key of the state and statistics that outlive one execution.
    pub id: PlanId,
    /// Produces the rows.
    pub root: PhysicalPlan,
    /// The plans of its subqueries.
    pub subplans: Subplans,
    /// The select list or RETURNING list.
    pub outputs: Vec<Expr>,
    /// The statement's columns, by ID.
    pub columns: Vec<ColumnInfo>,
    /// The traits of its own expressions. Those of a mutation's input are not included.
    pub traits: Traits,
    /// The tests on parameters that decide the modes of its operators.
    pub conditions: Conditions,
    /// The WITH items that all parts of the statement share. Each reads only earlier ones.
    pub ctes: Vec<SharedCte>,
}

/// A WITH item that writes, or whose rows must be the same for several parts of a writing statement.
#[derive(Clone, Debug)]
pub struct SharedCte {
    /// Its name in the statement.
    pub name: String,
    /// A query, or a mutation with its RETURNING list.
    pub plan: Arc<QueryPlan>,
    /// Whether the statement names it. If not, it runs only if it writes.
    pub is_read: bool,
    /// It is recursive or reads a recursive query, so it need not end.
    pub is_recursive: bool,
}

/// Identifies a plan within the process. The default is a new ID.
///
/// A statement cannot number its own parts, because those for partitions and foreign keys are planned on first use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PlanId(u64);

impl Default for PlanId {
    fn default() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        PlanId(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl QueryPlan {
    /// The plan of one of its subqueries.
    pub fn subplan(&self, subquery: &Subquery) -> &PhysicalPlan {
        &self.subplans[&subquery.id]
    }

    /// Whether a filter or a join has a condition without a subquery that may fail on ordinary data. The subqueries with
    /// the `skipped` IDs are not examined.
    pub fn has_condition_to_guard(&self, skipped: &BTreeSet<usize>) -> bool {
        let subplans = self.subplans.iter().filter(|(id, _)| !skipped.contains(*id)).map(|(_, plan)| &**plan);
        let mut pending = Vec::from_iter(subplans.chain([&self.root]));
        let mut seen_ctes = BTreeSet::new();
        let mut found = false;
        while let Some(plan) = pending.pop() {
            pending.extend(&plan.inputs);
            match &plan.node {
                PhysicalNode::Cte { cte, .. } => pending.extend(seen_ctes.insert(cte.id).then_some(&cte.root)),
                PhysicalNode::Filter { .. } | PhysicalNode::Join { .. } | PhysicalNode::Probe(_) => {
                    plan.node.for_each_expr(|condition| found |= needs_guard(condition, &[]))
                }
                _ => {}
            }
        }

        found
            || self.mutation().is_some_and(|write| write.input.has_condition_to_guard(skipped))
            || self.ctes.iter().any(|cte| cte.plan.has_condition_to_guard(skipped))
    }

    /// A plan with the same columns and subqueries, for operators that were taken from this one.
    pub fn part(&self, root: PhysicalPlan, outputs: Vec<Expr>, traits: Traits) -> QueryPlan {
        let (subplans, columns) = (self.subplans.clone(), self.columns.clone());
        let mut part = QueryPlan { root, subplans, outputs, columns, traits, ..QueryPlan::default() };
        part.derive_modes();
        part
    }
}

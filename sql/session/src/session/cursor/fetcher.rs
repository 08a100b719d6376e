//! Runs other roles' functions as the role that fetches from a cursor, as PostgreSQL does.
//!
//! A cursor without side effects otherwise computes its rows when it is opened. A SECURITY DEFINER function that
//! returns one would then lend its privileges to the functions in the query.

use std::sync::Arc;

use sql_bind::tree::{Expr, Op, Traits};
use sql_execute::Running;
use sql_plan::QueryPlan;

/// A copy of the plan that computes each row when it is fetched, if it calls a function of another ordinary role.
pub(super) fn paced(query: &QueryPlan, running: &Running) -> Option<Arc<QueryPlan>> {
    if !query.traits.has(Traits::EFFECTS) || query.traits.has_side_effects() {
        return None;
    }

    let mut found = false;
    query.root.clone().filter(query.outputs.clone()).walk_with_subplans(&query.subplans, &mut |plan| {
        plan.node.for_each_expr(|expr| found |= calls_other_role(expr, running));
    });
    found.then(|| Arc::new(query.part(query.root.clone(), query.outputs.clone(), query.traits | Traits::VOLATILE)))
}

fn calls_other_role(expr: &Expr, running: &Running) -> bool {
    let is_other =
        |id: u32| id != running.view.user().id && running.catalog.role(id).is_none_or(|role| !role.is_superuser);

    let mut found = false;
    expr.walk(&mut |part| match &part.op {
        Op::Routine(call) => found |= is_other(call.routine.owner),
        Op::Constrain(domain) => found |= domain.conditions().iter().any(|check| calls_other_role(check, running)),
        _ => {}
    });
    found
}

//! Checks EXECUTE on the functions of a plan before it runs, so that the outcome does not depend on the rows.
//!
//! Only `strict_privileges` asks for this. Each call is checked anyway when it is made.

use sql_bind::tree::{Expr, Op};
use sql_catalog::{EnabledRoles, Privileges};
use sql_error::SqlError;
use sql_error::stack::level;
use sql_plan::physical::{Action, QueryPlan};
use sql_types::Datum;

use super::Plan;

pub(super) fn require_execute(plan: &Plan, roles: &EnabledRoles) -> Result<(), SqlError> {
    let query: &QueryPlan = match plan {
        Plan::Rows(plan) | Plan::Modify(plan) => plan.mutation().map_or(plan, |mutation| &mutation.input),
        Plan::Cursor(cursor) => &cursor.query,
        Plan::Empty | Plan::Utility => return Ok(()),
    };

    let mut roots = vec![&query.root];
    for output in &query.outputs {
        output.walk(&mut |part| {
            if let Op::Subquery(subquery) = &part.op {
                roots.push(query.subplan(subquery));
            }
        });
    }

    let mut expressions = Vec::from_iter(&query.outputs);
    for root in roots {
        root.walk_with_subplans(&query.subplans, &mut |rel| rel.node.for_each_expr(|expr| expressions.push(expr)));
    }
    expressions.into_iter().try_for_each(|expr| check(expr, roles))
}

/// The same for the values that a write computes outside its source query.
pub(super) fn require_for_write(write: &QueryPlan, roles: &EnabledRoles) -> Result<(), SqlError> {
    let assigned = match write.mutation().map(|mutation| &mutation.action) {
        Some(Action::Change { target, .. }) => target.values.as_ref(),
        _ => None,
    };
    assigned.iter().flat_map(|values| &values.outputs).chain(&write.outputs).try_for_each(|expr| check(expr, roles))
}

fn check(expr: &Expr, roles: &EnabledRoles) -> Result<(), SqlError> {
    let is_null = |arg: &Expr| arg.as_const().is_some_and(Datum::is_null);
    match &expr.op {
        Op::Routine(call) if call.routine.is_strict && expr.args.iter().any(is_null) => return Ok(()),
        Op::Routine(call) if !call.is_authorized && !call.is_rechecked && !call.is_for_index => {
            roles.require(call.routine.securable(), Privileges::EXECUTE)?;
        }
        _ => {}
    }

    for (position, arg) in expr.args.iter().enumerate() {
        level(|| check(arg, roles))?;

        // PostgreSQL may fold a condition without columns, and drop the branches behind it unchecked.
        let is_condition =
            matches!(expr.op, Op::And | Op::Or | Op::Coalesce) || (matches!(expr.op, Op::Case) && position % 2 == 0);
        if is_condition && arg.columns().is_empty() {
            break;
        }
    }
    Ok(())
}

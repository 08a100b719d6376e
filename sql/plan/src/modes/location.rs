//! Where an operator requires its input rows, and where it can provide its own.

use datafusion::common::JoinType;
use shortcuts::Shortcut;
use sql_bind::tree::Traits;

use super::Statement;
use super::form::{HashJoin, batch_inputs};
use super::reducer::Reducer;
use crate::physical::{BatchForm, Exchange, Location, PhysicalNode, PhysicalPlan, When};

/// An aggregate with more groups is finished on all nodes instead of at the gateway.
const GATHERED_GROUPS_MAX: usize = 20_000;

/// Completes the modes of an operator that has a batch form. `reads_all`: the gateway alone would read the operator's
/// leaves to their ends, as flows do.
pub(super) fn derive(plan: &mut PhysicalPlan, reads_all: bool, statement: Statement<'_>) {
    let location = provided(plan, statement);
    plan.modes.location = location;
    plan.modes.exchange = required(plan);

    // A scan by itself can be read on demand.
    plan.modes.needs_whole_result = !reads_all && plan.modes.form != BatchForm::Scan;
    plan.modes.is_distributable = location != Location::Gateway
        && (!plan.modes.needs_whole_result || plan.modes.is_drained == When::ResultIsDrained)
        // Keys and constants are computed once, before the query starts.
        && !statement.traits.has(Traits::SEES_WRITES)
        // A failure starts the gateway's own inputs again.
        && !(statement.traits.has(Traits::EFFECTS) && plan.traits().has(Traits::EFFECTS));
}

fn provided(plan: &PhysicalPlan, statement: Statement<'_>) -> Location {
    // The gateway can send the rows of any input that is not a part of the same DataFusion plan.
    let can_move = |input: &PhysicalPlan| {
        (input.modes.location == Location::Anywhere || !input.modes.form.is_in_datafusion())
            && input.columns.iter().all(|id| statement.columns[*id].ty.base.user_oid().is_none())
    };

    match &plan.node {
        _ if plan.modes.form == BatchForm::Scan => Location::Anywhere,
        _ if !plan.modes.form.is_in_datafusion() || plan.modes.needs_rows => Location::Gateway,
        _ if !batch_inputs(plan).all(can_move) => Location::Gateway,
        PhysicalNode::Aggregate(aggregate) if !aggregate.calls.iter().all(|(_, call)| Reducer::is_parallel(call)) => {
            Location::Gateway
        }
        PhysicalNode::Sort { .. } => Location::Gathered,
        _ => Location::Anywhere,
    }
}

fn required(plan: &PhysicalPlan) -> Exchange {
    match (&plan.node, HashJoin::of(plan).map(|join| join.kind)) {
        (PhysicalNode::Aggregate(_), _)
            if Shortcut::ShuffledAggregate.is_taken_at(plan.rows as usize, GATHERED_GROUPS_MAX + 1) =>
        {
            Exchange::Shuffle
        }
        (PhysicalNode::Aggregate(_) | PhysicalNode::Sort { .. }, _) => Exchange::Gather,
        // Whether a row of the hash table has a match is known only where all its candidates meet it.
        (_, Some(JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti)) => Exchange::Shuffle,
        (_, Some(_)) => Exchange::ShuffleOrBroadcast,
        (_, None) => Exchange::None,
    }
}

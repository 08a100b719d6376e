//! Plans statements that write: a [`Mutation`] above the query that finds or produces its rows, RETURNING above that, and
//! the WITH items that the parts of the statement share.

mod batching;
mod projection;
mod rules;
mod target;

use std::sync::Arc;

use sql_bind::dml::{
    BoundAction, BoundBody, BoundCte, BoundNewRows, BoundStatement, BoundWrite, MergeAction, RowExprs,
};
use sql_bind::tree::Traits;
use sql_catalog::Table;
use sql_error::SqlError;
use sql_functions::FunctionContext;

use crate::physical::{
    Action, ChangePlan, ConflictPlan, MergeClause, Mutation, NewRowsPlan, NodeId, PhysicalNode, PhysicalPlan,
    Projection, QueryPlan, SharedCte, TargetRows, Usage,
};
use projection::project;

impl QueryPlan {
    /// Plans a statement whose body or WITH clause writes.
    pub fn of_statement(statement: BoundStatement) -> Arc<QueryPlan> {
        let mut ctes = Vec::new();
        for BoundCte { name, body, is_read, is_recursive } in statement.ctes {
            let mut plan = plan_body(body, &ctes);
            if plan.mutation().is_none() && advances_effects(&plan, &ctes) {
                plan = plan.with_traits(Traits::VOLATILE | Traits::EFFECTS);
            }
            ctes.push(SharedCte { name, plan: Arc::new(plan), is_read, is_recursive });
        }
        let plan = plan_body(statement.body, &ctes);
        Arc::new(QueryPlan { ctes, ..plan })
    }

    /// Plans the INSERT that fills the first columns of a new table from a query whose outputs have their types.
    pub fn filling(
        table: Arc<Table>,
        input: Arc<QueryPlan>,
        context: FunctionContext<'_>,
    ) -> Result<Arc<QueryPlan>, SqlError> {
        let new_rows = BoundNewRows::bind(&table, &table.visible_positions[..input.outputs.len()], context)?;
        let action = Action::Insert { new_rows: NewRowsPlan::new(new_rows), conflict: None };

        let ctes = input.ctes.clone();
        let mutation = Mutation { table, input, action, is_row_by_row: false, returns_rows: false, returned_width: 0 };
        Ok(Arc::new(QueryPlan { ctes, ..with_returning(mutation, None) }))
    }
}

fn plan_body(body: BoundBody, ctes: &[SharedCte]) -> QueryPlan {
    match body {
        BoundBody::Query(query) => QueryPlan::plan(*query, Usage::default(), ctes),
        BoundBody::Write(write) => plan_write(*write, ctes),
    }
}

fn plan_write(BoundWrite { table, mut source, action, returning }: BoundWrite, ctes: &[SharedCte]) -> QueryPlan {
    let returning = returning.map(|returning| returning.values);
    let returning_has_effects = returning.as_ref().is_some_and(RowExprs::has_side_effects);
    let values = if returning_has_effects { None } else { target::take_values(&action, &mut source) };

    let mut input = QueryPlan::plan(source, target::usage(&action), ctes);

    let is_row_by_row = returning_has_effects || batching::is_order_sensitive(&action, &input);
    if is_row_by_row && (input.traits.has(Traits::EFFECTS) || batching::returns_setting(&input)) {
        // The input must compute each row only after the previous one has been written.
        input = input.with_traits(Traits::SEES_WRITES);
    }

    let action = plan_action(action, &input, values);
    let input = Arc::new(input);
    let (returns_rows, returned_width) =
        (returning.is_some(), returning.as_ref().map_or(0, |values| values.inputs.len()));
    with_returning(Mutation { table, input, action, is_row_by_row, returns_rows, returned_width }, returning)
}

/// `values` are the assigned values, if they were taken out of the input.
fn plan_action(action: BoundAction, input: &QueryPlan, values: Option<RowExprs>) -> Action {
    match action {
        BoundAction::Insert { new_rows, conflict } => {
            Action::Insert { new_rows: NewRowsPlan::new(*new_rows), conflict: conflict.map(ConflictPlan::new) }
        }
        BoundAction::Change { change, current_of, .. } => {
            let scan = values.as_ref().and_then(|_| target::scan(&input.root, &change));
            let values = values.filter(|_| change.assignments.is_some()).map(Projection::from);
            Action::Change { change: ChangePlan::new(*change), target: TargetRows { current_of, values, scan } }
        }
        BoundAction::Merge(actions) => {
            let clause = |action| match action {
                MergeAction::Insert(new_rows) => MergeClause::Insert(NewRowsPlan::new(new_rows)),
                MergeAction::Change(change) => MergeClause::Change(ChangePlan::new(change)),
            };
            Action::Merge(actions.into_iter().map(|(action, values)| (clause(action), values)).collect())
        }
    }
}

fn with_returning(mutation: Mutation, returning: Option<RowExprs>) -> QueryPlan {
    let rows = mutation.input.root.rows;
    let node = PhysicalNode::Mutation(Arc::new(mutation));
    match returning {
        Some(returning) => project(node, rows, returning),
        None => QueryPlan { root: PhysicalPlan { id: NodeId(1), ..PhysicalPlan::leaf(node) }, ..QueryPlan::default() },
    }
}

/// Whether a query reads a WITH query that has side effects, and so causes them.
fn advances_effects(plan: &QueryPlan, ctes: &[SharedCte]) -> bool {
    let mut found = false;
    plan.root.clone().filter(plan.outputs.clone()).walk_with_subplans(&plan.subplans, &mut |operator| {
        if let PhysicalNode::SharedCte { position, .. } = operator.node {
            found |= ctes.get(position).is_some_and(|cte| cte.plan.has_optional_effects());
        }
    });
    found
}

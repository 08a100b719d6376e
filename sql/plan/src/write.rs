//! Plans INSERT, UPDATE, DELETE and MERGE: how the rows are found, and whether they may be processed in batches.
//!
//! PostgreSQL takes each row through all stages (source, defaults, BEFORE triggers, checks, write, RETURNING) before it
//! fetches the next. A batch takes many rows through one stage at a time, which saves round trips. It is used only if
//! no expression or trigger can tell the difference.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::dml::{
    BoundAction, BoundConflictUpdate, BoundNewRows, BoundQuery, BoundReturning, BoundStep, BoundWrite, MergeAction,
    RowExprs,
};
use sql_bind::tree::{Expr, Op, Traits};
use sql_catalog::Table;

use crate::physical::{PhysicalNode, QueryPlan};

/// A planned statement that modifies rows.
pub struct WritePlan {
    /// The target table.
    pub table: Arc<Table>,
    /// Produces the input of the action.
    pub source: Arc<QueryPlan>,
    /// Set if an UPDATE or DELETE locks its rows during the scan, rather than by key afterwards. Computes the assigned
    /// values from a scanned row. The source then has no outputs.
    pub direct: Option<RowExprs>,
    /// Whether each row must be written before the next is processed.
    pub is_row_by_row: bool,
    /// Applied to each row of the source.
    pub action: BoundAction,
    /// The RETURNING clause.
    pub returning: Option<BoundReturning>,
}

impl WritePlan {
    /// Plans a bound statement.
    pub fn new(BoundWrite { table, mut source, action, returning }: BoundWrite) -> Self {
        let returning_has_effects = returning.as_ref().is_some_and(|returning| returning.values.has_side_effects());
        let direct = if returning_has_effects { None } else { take_direct_values(&action, &mut source) };

        let BoundQuery { rel, outputs, columns } = source;
        let mut source = match action {
            BoundAction::Insert { .. } => QueryPlan::new(rel, outputs, columns),
            _ => QueryPlan::for_change(rel, outputs, columns),
        };

        let is_row_by_row = returning_has_effects || is_order_sensitive(&action, &source);
        if is_row_by_row && (source.traits.has(Traits::EFFECTS) || returns_setting(&source)) {
            // The source must compute each row only after the previous one has been written.
            let plan = Arc::get_mut(&mut source).expect("a new plan is not shared");
            plan.traits = plan.traits | Traits::SEES_WRITES;
        }
        WritePlan { table, source, direct, is_row_by_row, action, returning }
    }
}

/// A planned [`BoundStep`].
pub enum StepPlan {
    /// A volatile or shared query.
    Query(Arc<QueryPlan>),
    /// Such a query that need not end.
    Recursive(Arc<QueryPlan>),
    /// INSERT, UPDATE or DELETE.
    Write(Box<WritePlan>),
}

impl StepPlan {
    /// Plans a WITH item.
    pub fn new(step: BoundStep) -> Self {
        match step {
            BoundStep::Query(query) => StepPlan::Query(QueryPlan::new(query.rel, query.outputs, query.columns)),
            BoundStep::Recursive(query) => StepPlan::Recursive(QueryPlan::new(query.rel, query.outputs, query.columns)),
            BoundStep::Write(write) => StepPlan::Write(Box::new(WritePlan::new(*write))),
        }
    }
}

/// Moves the assigned values out of the source, if that is a simple scan. See [`WritePlan::direct`].
fn take_direct_values(action: &BoundAction, source: &mut BoundQuery) -> Option<RowExprs> {
    let BoundAction::Change { change, only_table: Some(inputs), .. } = action else { return None };

    let values_depend_on_order =
        source.outputs.iter().any(|value| value.traits.has(Traits::WAITS | Traits::EFFECTS) || reads_setting(value));
    let needs_source_order = change.rules.is_order_sensitive() && values_depend_on_order;
    // The conditions are evaluated over the stored row, so column IDs must equal positions.
    let is_direct = inputs[0] == 0
        && !needs_source_order
        && !change.rules.table.is_plain_view()
        && !source.rel.traits().has(Traits::WAITS | Traits::COSTLY | Traits::SYSTEM | Traits::VOLATILE)
        && !source.outputs.iter().any(|value| value.traits.has(Traits::SUBQUERY | Traits::SEES_WRITES));

    (is_direct && Shortcut::DirectChange.is_taken()).then(|| {
        let outputs = std::mem::take(&mut source.outputs).split_off(change.rules.table.primary_positions.len());
        RowExprs { inputs: inputs.clone(), computed: Vec::new(), outputs, columns: source.columns.clone() }
    })
}

/// Whether its values call `current_setting`. A trigger or the RETURNING list of an earlier row may change the result.
fn returns_setting(source: &QueryPlan) -> bool {
    let mut found = source.outputs.iter().any(reads_setting);
    source.root.walk(&mut |part| {
        if matches!(part.node, PhysicalNode::Values { .. } | PhysicalNode::Map { .. }) {
            part.node.for_each_expr(|expr| found |= reads_setting(expr));
        }
    });
    found
}

fn reads_setting(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found |= matches!(&part.op, Op::Call(function) if function.name == "current_setting"));
    found
}

fn is_order_sensitive(action: &BoundAction, source: &QueryPlan) -> bool {
    match action {
        BoundAction::Insert { new_rows, conflict } => {
            let update = conflict.as_ref().and_then(|conflict| conflict.update.as_deref());
            source.traits.has(Traits::SEES_WRITES)
                || is_insert_sensitive(new_rows, source)
                || update.is_some_and(is_upsert_sensitive)
        }
        BoundAction::Change { change, .. } => change.rules.is_order_sensitive(),
        BoundAction::Merge(actions) => actions.iter().any(|(action, _)| match action {
            MergeAction::Insert(new_rows) => is_insert_sensitive(new_rows, source),
            MergeAction::Change(change) => change.rules.is_order_sensitive(),
        }),
    }
}

fn is_insert_sensitive(new_rows: &BoundNewRows, source: &QueryPlan) -> bool {
    new_rows.rules.is_order_sensitive()
        || new_rows.defaults.as_ref().is_some_and(|defaults| interfere(defaults, source))
}

fn is_upsert_sensitive(update: &BoundConflictUpdate) -> bool {
    update.conditions.has_side_effects()
        || update.values.has_side_effects()
        || update.change.rules.is_order_sensitive()
        || update.policies.as_ref().is_some_and(|policies| policies.condition.has_side_effects())
}

/// Whether the results of the two stages may depend on how their rows are interleaved.
fn interfere(defaults: &RowExprs, source: &QueryPlan) -> bool {
    if !defaults.has_side_effects() || !source.traits.has_side_effects() {
        return false;
    }

    let sequences = drawn_sequences(&defaults.outputs).zip(drawn_sequences(&source.outputs));
    source.root.traits().has(Traits::EFFECTS)
        || sequences.is_none_or(|(one, other)| one.iter().any(|sequence| other.contains(sequence)))
}

/// The sequences that the expressions advance, if they have no other side effect.
fn drawn_sequences(exprs: &[Expr]) -> Option<Vec<u32>> {
    exprs.iter().filter(|expr| expr.traits.has(Traits::EFFECTS)).map(Expr::drawn_sequence).collect()
}

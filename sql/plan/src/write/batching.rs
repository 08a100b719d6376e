//! Decides whether a mutation may process its rows in batches.
//!
//! PostgreSQL takes each row through all stages (source, defaults, BEFORE triggers, checks, write, RETURNING) before it
//! fetches the next. A batch takes many rows through one stage at a time, which saves round trips. It is used only if
//! no expression or trigger can tell the difference.

use sql_bind::dml::{BoundAction, BoundConflictUpdate, BoundNewRows, MergeAction, RowExprs};
use sql_bind::tree::{Expr, Op, Traits};

use crate::physical::{PhysicalNode, QueryPlan};

/// Whether its values call `current_setting`. A trigger or the RETURNING list of an earlier row may change the result.
pub(super) fn returns_setting(source: &QueryPlan) -> bool {
    let mut found = source.outputs.iter().any(reads_setting);
    source.root.walk(&mut |part| {
        if matches!(part.node, PhysicalNode::Values { .. } | PhysicalNode::Map { .. }) {
            part.node.for_each_expr(|expr| found |= reads_setting(expr));
        }
    });
    found
}

pub(super) fn reads_setting(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found |= matches!(&part.op, Op::Call(function) if function.name == "current_setting"));
    found
}

pub(super) fn is_order_sensitive(action: &BoundAction, source: &QueryPlan) -> bool {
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

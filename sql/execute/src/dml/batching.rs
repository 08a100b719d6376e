//! Decides when a statement may process its rows in batches.
//!
//! PostgreSQL takes each row through all stages (source, defaults, BEFORE triggers, checks, write, RETURNING) before it
//! fetches the next. A batch takes many rows through one stage at a time, which saves round trips. It is used only if
//! no expression or trigger can tell the difference.

use std::sync::Arc;

use sql_bind::tree::{Expr, Traits};
use sql_error::{SqlError, code};
use sql_plan::QueryPlan;

use crate::executor::has_effects;

/// Whether the results of two stages may depend on how their rows are interleaved.
pub(super) fn interfere(one: &QueryPlan, other: &QueryPlan) -> bool {
    if !has_effects(one) || !has_effects(other) {
        return false;
    }
    let sequences = drawn_sequences(one).zip(drawn_sequences(other));
    sequences.is_none_or(|(one, other)| one.iter().any(|sequence| other.contains(sequence)))
}

/// Makes a source with side effects compute each row only after the previous one has been written.
pub(super) fn fetch_row_by_row(source: &mut Arc<QueryPlan>) {
    let plan = Arc::get_mut(source).expect("a plan is not shared while its statement is bound");
    if plan.traits.has(Traits::EFFECTS) {
        plan.traits = plan.traits | Traits::SEES_WRITES;
    }
}

/// Whether an error is about the values of one row. The earlier rows of its batch are written before it is reported,
/// because their errors take precedence.
pub(super) fn is_row_error(error: &SqlError) -> bool {
    error.code.starts_with("22") || error.code.starts_with("23") || error.code == code::INSUFFICIENT_PRIVILEGE
}

/// The sequences that a plan advances, if it has no other side effect.
fn drawn_sequences(plan: &QueryPlan) -> Option<Vec<u32>> {
    if plan.rel.traits().has(Traits::EFFECTS) {
        return None;
    }
    plan.outputs.iter().filter(|output| output.traits.has(Traits::EFFECTS)).map(Expr::drawn_sequence).collect()
}

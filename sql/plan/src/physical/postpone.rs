//! Postpones the computed columns of views and subqueries until they are used, so that they cannot fail for a row that is discarded.
//!
//! ```text
//!   Sort by each                          Sort by each
//!     Filter is_real                ─▶      Map each = paid / pieces
//!       Map each = paid / pieces              Filter is_real
//! ```
//!
//! An expression moves up through filters, joins and sorts under a limit, and replaces its column in the expressions on the way.
//! The pass runs after the conditions are placed, so no expression is evaluated for a row that its own query excludes.
//!
//! Source: the effect of PostgreSQL's subquery pull-up.

use sql_bind::tree::{ColumnId, Columns, Expr, JoinKind, Op, Traits};
use sql_error::stack::level;

use super::plan::{PhysicalNode, PhysicalPlan};
use crate::logical::conditions::is_leakproof;
use crate::logical::with_type;

/// Larger expressions stay in place: nested views could double their size at each level.
const EXPRESSION_NODES_MAX: usize = 256;

/// Columns that are not computed yet. None depends on another.
type Postponed = Vec<(ColumnId, Expr)>;

/// Which columns an operator may leave to its parent.
#[derive(Clone, Copy)]
enum Allowed<'a> {
    All,
    /// Below an outer join: those that are NULL when the join sets these columns to NULL.
    NullWith(&'a Columns),
    Nothing,
}

impl Allowed<'_> {
    fn includes(self, expr: &Expr) -> bool {
        match self {
            Allowed::All => true,
            Allowed::NullWith(ids) => {
                let is_nulled = |part: &Expr| part.as_column().is_some_and(|id| ids.contains(&id));
                // Every part counts: `a + 10 / coalesce(a, 0)` is NULL with `a`, but fails on the way.
                let mut is_strict = expr.is_null_with(&is_nulled);
                expr.walk(&mut |part| is_strict &= !part.uses(|id| ids.contains(&id)) || part.is_null_with(&is_nulled));
                is_strict
            }
            Allowed::Nothing => false,
        }
    }
}

/// Rewrites a query and its outputs. All its columns stay available, so it must be pruned afterwards.
pub(super) fn postpone_columns(plan: &mut PhysicalPlan, outputs: &mut [Expr]) {
    let postponed = lift(plan, Allowed::All);
    for output in outputs.iter_mut().filter(|output| !output.is_leaf()) {
        substitute(output, &postponed);
    }
    compute(plan, postponed);
}

/// Removes the columns from a tree that its parent is to compute.
fn lift(plan: &mut PhysicalPlan, allowed: Allowed<'_>) -> Postponed {
    let mut postponed = level(|| match plan.node {
        PhysicalNode::Filter { .. } => lift_filter(plan, allowed),
        PhysicalNode::Map { .. } => lift_map(plan),
        // The rows beyond a limit are discarded, as they are if an index provides the order.
        PhysicalNode::Sort { ref wanted, .. } | PhysicalNode::IncrementalSort { ref wanted, .. }
            if !wanted.is_empty() =>
        {
            lift_input(plan, Allowed::All)
        }
        PhysicalNode::Join { kind, .. } => lift_join(plan, kind),
        PhysicalNode::Probe(_) => lift_probe(plan, allowed),
        _ => {
            for input in &mut plan.inputs {
                let postponed = lift(input, Allowed::All);
                if matches!(plan.node, PhysicalNode::Aggregate(_) | PhysicalNode::GroupAggregate(_)) {
                    plan.node.for_each_expr_mut(|expr| _ = substitute(expr, &postponed));
                }
                compute(input, postponed);
            }
            Vec::new()
        }
    });
    compute(plan, postponed.extract_if(.., |(_, expr)| !allowed.includes(expr)).collect());
    postponed
}

fn lift_filter(plan: &mut PhysicalPlan, allowed: Allowed<'_>) -> Postponed {
    // The executor recognizes a hash join by a probe directly below the join's conditions.
    let is_of_join = matches!(plan.inputs[0].node, PhysicalNode::Probe(_));
    let postponed = lift_input(plan, if is_of_join { allowed } else { Allowed::All });

    if let (PhysicalNode::Filter { conditions: upper }, PhysicalNode::Filter { conditions: lower }) =
        (&mut plan.node, &mut plan.inputs[0].node)
        && !postponed.is_empty()
        && upper.iter().all(|condition| !condition.traits.has(Traits::WAITS | Traits::VOLATILE))
    {
        lower.append(upper);
        *plan = PhysicalPlan { rows: plan.rows, ..plan.inputs.remove(0) };
    }
    postponed
}

fn lift_map(plan: &mut PhysicalPlan) -> Postponed {
    let mut postponed = lift_input(plan, Allowed::All);
    let PhysicalNode::Map { values: list } = &mut plan.node else { return postponed };

    // Columns keep their order if one has effects or uses another.
    let own: Columns = list.iter().map(|(id, _)| *id).collect();
    if list.iter().all(|(_, expr)| !expr.is_volatile() && !expr.uses(|id| own.contains(&id))) {
        postponed.extend(list.extract_if(.., |(_, expr)| is_worth_postponing(expr)));
    }
    if list.is_empty() {
        *plan = plan.inputs.remove(0);
    }
    postponed
}

fn lift_join(plan: &mut PhysicalPlan, kind: JoinKind) -> Postponed {
    let [left, right] = &mut plan.inputs[..] else { return Vec::new() };
    // A set-returning function would multiply the evaluations.
    let passes_left = !matches!(kind, JoinKind::Full | JoinKind::Expand);
    let mut postponed = lift(left, if passes_left { Allowed::All } else { Allowed::Nothing });
    if !postponed.is_empty() {
        let used = right.outer();
        compute(left, postponed.extract_if(.., |(id, _)| used.contains(id)).collect());
    }

    postponed.extend(match kind {
        JoinKind::Inner => lift(right, Allowed::All),
        JoinKind::Left => {
            let nullable = right.defined();
            lift(right, Allowed::NullWith(&nullable))
        }
        _ => lift(right, Allowed::Nothing),
    });
    postponed
}

/// Both inputs of a probe must give the same columns.
fn lift_probe(plan: &mut PhysicalPlan, allowed: Allowed<'_>) -> Postponed {
    let mut keys = Columns::new();
    plan.node.add_used(&mut keys);
    let lifted: Vec<Postponed> = plan.inputs.iter_mut().map(|input| lift(input, allowed)).collect();
    let mut common = lifted[0].clone();
    common.retain(|column| !keys.contains(&column.0) && lifted.iter().all(|own| own.contains(column)));

    for (input, mut own) in plan.inputs.iter_mut().zip(lifted) {
        own.retain(|(id, _)| common.iter().all(|(passed, _)| passed != id));
        compute(input, own);
    }
    common
}

/// Lifts columns through an operator with one input, except those that its subqueries refer to.
fn lift_input(plan: &mut PhysicalPlan, allowed: Allowed<'_>) -> Postponed {
    let mut postponed = lift(&mut plan.inputs[0], allowed);
    if !postponed.is_empty() {
        plan.node.for_each_expr_mut(|expr| _ = substitute(expr, &postponed));
        let mut used = Columns::new();
        plan.node.add_used(&mut used);
        compute(&mut plan.inputs[0], postponed.extract_if(.., |(id, _)| used.contains(id)).collect());
    }
    postponed
}

/// Whether an expression may fail for some rows, and is small enough to be copied.
fn is_worth_postponing(expr: &Expr) -> bool {
    let mut nodes = 0;
    expr.walk(&mut |_| nodes += 1);
    let is_field = matches!(expr.op, Op::Field(_)) && expr.args[0].is_leaf();
    nodes <= EXPRESSION_NODES_MAX && !is_field && !is_leakproof(expr, &expr.columns())
}

/// Has a tree give these columns.
fn compute(plan: &mut PhysicalPlan, columns: Postponed) {
    match &mut plan.node {
        _ if columns.is_empty() => {}
        PhysicalNode::Map { values: list }
            if !columns.iter().any(|(_, expr)| expr.uses(|id| list.iter().any(|(own, _)| *own == id))) =>
        {
            list.extend(columns);
        }
        _ => *plan = std::mem::take(plan).map(columns),
    }
}

/// Replaces postponed columns by their expressions, outside subqueries. Returns the traits of the result.
fn substitute(expr: &mut Expr, postponed: &Postponed) -> Traits {
    if let Some((_, value)) = expr.as_column().and_then(|id| postponed.iter().find(|(own, _)| *own == id)) {
        *expr = with_type(value.clone(), expr.ty.clone());
    } else if !postponed.is_empty() {
        for arg in &mut expr.args {
            expr.traits = expr.traits | level(|| substitute(arg, postponed));
        }
    }
    expr.traits
}

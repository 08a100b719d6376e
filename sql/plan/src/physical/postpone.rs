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

use sql_bind::tree::{ColumnId, Columns, Expr, JoinKind, Node, Op, Rel, Traits};
use sql_error::stack::level;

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
pub(super) fn postpone_columns(rel: &mut Rel, outputs: &mut [Expr]) {
    let postponed = lift(rel, Allowed::All);
    for output in outputs.iter_mut().filter(|output| !output.is_leaf()) {
        substitute(output, &postponed);
    }
    compute(rel, postponed);
}

/// Removes the columns from a tree that its parent is to compute.
fn lift(rel: &mut Rel, allowed: Allowed<'_>) -> Postponed {
    let mut postponed = level(|| match rel.node {
        Node::Filter(_) => lift_filter(rel, allowed),
        Node::Map(_) => lift_map(rel),
        // The rows beyond a limit are discarded, as they are if an index provides the order.
        Node::Sort(_, ref needed) if !needed.is_empty() => lift_input(rel, Allowed::All),
        Node::Join(kind, _) => lift_join(rel, kind),
        Node::Probe(_) => lift_probe(rel, allowed),
        _ => {
            for input in &mut rel.inputs {
                let postponed = lift(input, Allowed::All);
                if matches!(rel.node, Node::Aggregate(_)) {
                    rel.node.for_each_expr_mut(|expr| _ = substitute(expr, &postponed));
                }
                compute(input, postponed);
            }
            Vec::new()
        }
    });
    compute(rel, postponed.extract_if(.., |(_, expr)| !allowed.includes(expr)).collect());
    postponed
}

fn lift_filter(rel: &mut Rel, allowed: Allowed<'_>) -> Postponed {
    // The executor recognizes a hash join by a probe directly below the join's conditions.
    let is_of_join = matches!(rel.inputs[0].node, Node::Probe(_));
    let postponed = lift_input(rel, if is_of_join { allowed } else { Allowed::All });

    if let (Node::Filter(upper), Node::Filter(lower)) = (&mut rel.node, &mut rel.inputs[0].node)
        && !postponed.is_empty()
        && upper.iter().all(|condition| !condition.traits.has(Traits::WAITS | Traits::VOLATILE))
    {
        lower.append(upper);
        *rel = rel.inputs.remove(0);
    }
    postponed
}

fn lift_map(rel: &mut Rel) -> Postponed {
    let mut postponed = lift_input(rel, Allowed::All);
    let Node::Map(list) = &mut rel.node else { return postponed };

    // Columns keep their order if one has effects or uses another.
    let own: Columns = list.iter().map(|(id, _)| *id).collect();
    if list.iter().all(|(_, expr)| !expr.is_volatile() && !expr.uses(|id| own.contains(&id))) {
        postponed.extend(list.extract_if(.., |(_, expr)| is_worth_postponing(expr)));
    }
    if list.is_empty() {
        *rel = rel.inputs.remove(0);
    }
    postponed
}

fn lift_join(rel: &mut Rel, kind: JoinKind) -> Postponed {
    let [left, right] = &mut rel.inputs[..] else { return Vec::new() };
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
fn lift_probe(rel: &mut Rel, allowed: Allowed<'_>) -> Postponed {
    let mut keys = Columns::new();
    rel.node.add_used(&mut keys);
    let lifted: Vec<Postponed> = rel.inputs.iter_mut().map(|input| lift(input, allowed)).collect();
    let mut common = lifted[0].clone();
    common.retain(|column| !keys.contains(&column.0) && lifted.iter().all(|own| own.contains(column)));

    for (input, mut own) in rel.inputs.iter_mut().zip(lifted) {
        own.retain(|(id, _)| common.iter().all(|(passed, _)| passed != id));
        compute(input, own);
    }
    common
}

/// Lifts columns through an operator with one input, except those that its subqueries refer to.
fn lift_input(rel: &mut Rel, allowed: Allowed<'_>) -> Postponed {
    let mut postponed = lift(&mut rel.inputs[0], allowed);
    if !postponed.is_empty() {
        rel.node.for_each_expr_mut(|expr| _ = substitute(expr, &postponed));
        let mut used = Columns::new();
        rel.node.add_used(&mut used);
        compute(&mut rel.inputs[0], postponed.extract_if(.., |(id, _)| used.contains(id)).collect());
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
fn compute(rel: &mut Rel, columns: Postponed) {
    match &mut rel.node {
        _ if columns.is_empty() => {}
        Node::Map(list) if !columns.iter().any(|(_, expr)| expr.uses(|id| list.iter().any(|(own, _)| *own == id))) => {
            list.extend(columns);
        }
        _ => *rel = std::mem::take(rel).map(columns),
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

//! Which columns each operator must give. What nobody uses is not computed, not decoded and not kept.

use sql_bind::tree::{Columns, Expr, Node, Rel};
use sql_error::stack::level;

/// `needed` may name columns of other operators too.
pub(super) fn prune(rel: &mut Rel, needed: &Columns) {
    match &mut rel.node {
        Node::Map(list) => list.retain(|(id, expr)| needed.contains(id) || expr.is_volatile()),
        Node::Aggregate(aggregate) => aggregate
            .calls
            .retain(|(id, call)| needed.contains(id) || call.args.iter().chain(&call.filter).any(Expr::is_volatile)),
        _ => {}
    }
    if matches!(&rel.node, Node::Map(list) if list.is_empty()) {
        *rel = rel.inputs.remove(0);
        return level(|| prune(rel, needed));
    }
    let mut columns = Vec::new();
    if let Node::SetOperation(set) = &rel.node {
        for (input, sources) in rel.inputs.iter_mut().zip(&set.sources) {
            level(|| prune(input, &sources.iter().copied().collect()));
        }
    } else if !rel.inputs.is_empty() {
        let mut below = needed.clone();
        rel.node.add_used(&mut below);
        if let [_, second] = &mut rel.inputs[..] {
            level(|| prune(second, &below));
            if matches!(rel.node, Node::Join(..)) {
                below.extend(second.outer());
                columns.extend(&second.columns);
            }
        }
        level(|| prune(&mut rel.inputs[0], &below));
        columns.extend(&rel.inputs[0].columns);
    }
    rel.node.add_defined(&mut columns);
    columns.retain(|id| needed.contains(id));
    rel.columns = columns;
}

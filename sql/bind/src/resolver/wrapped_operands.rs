//! Removes the arrays in which a dump wraps the operands of an extension's comparison; see `deparse::implied_operators`.
//!
//! Both forms have the same result, but queries and ON CONFLICT match an index only by the form that they are written in.

use sql_catalog::definition::{Callee, Constant, Node, NodeId, NodeKind, Subscript, Tree};

/// Replaces a finished node with its original form, if it has wrapped operands.
pub(super) fn restore(tree: &mut Tree, id: NodeId) {
    if let Some(node) = original(tree, id) {
        tree.nodes[id.0] = node;
    }

    if matches!(tree[id].kind, NodeKind::Operator { .. })
        && let [left, right] = tree[id].args[..]
        && [left, right].iter().all(|side| tree[*side].kind == NodeKind::Row)
    {
        for at in 0..tree[left].args.len().min(tree[right].args.len()) {
            if let [Some(one), Some(other)] = [left, right].map(|row| strict_element(tree, tree[row].args[at])) {
                tree.nodes[left.0].args[at] = one;
                tree.nodes[right.0].args[at] = other;
            }
        }
    }
}

fn original(tree: &Tree, id: NodeId) -> Option<Node> {
    let node = &tree[id];
    let (kind, args) = match &node.kind {
        NodeKind::Distinct => (&node.kind, elements(tree, &node.args)?),
        NodeKind::Subscripts(brackets)
            if brackets[..] == [Subscript::Index]
                && matches!(&tree[node.args[1]].kind, NodeKind::Constant(Constant::Text(index)) if index == "1") =>
        {
            (&tree[node.args[0]].kind, null_if_elements(tree, node.args[0])?)
        }
        NodeKind::Case { has_operand: true, .. } => {
            let mut args = node.args.clone();
            args[0] = strict_element(tree, args[0])?;
            for [test, _] in args[1..].as_chunks_mut::<2>().0 {
                *test = element(tree, *test)?;
            }
            (&node.kind, args)
        }
        _ => return None,
    };
    Some(Node { kind: kind.clone(), args, ty: node.ty.clone() })
}

/// `a` in `ARRAY[a]`.
fn element(tree: &Tree, array: NodeId) -> Option<NodeId> {
    let (NodeKind::Array, &[only]) = (&tree[array].kind, &tree[array].args[..]) else { return None };
    let ty = tree[only].ty.base;
    (ty.is_from_extension() && !ty.is_array()).then_some(only)
}

fn elements(tree: &Tree, arrays: &[NodeId]) -> Option<Vec<NodeId>> {
    arrays.iter().map(|array| element(tree, *array)).collect()
}

/// `a` and `b` in `NULLIF(ARRAY[a], ARRAY[b])`.
fn null_if_elements(tree: &Tree, id: NodeId) -> Option<Vec<NodeId>> {
    match &tree[id].kind {
        NodeKind::Call(call) if matches!(&call.callee, Callee::BuiltIn(name) if name == "nullif") => {
            elements(tree, &tree[id].args)
        }
        _ => None,
    }
}

/// `a` in `NULLIF(ARRAY[a], ARRAY[NULL])`.
fn strict_element(tree: &Tree, id: NodeId) -> Option<NodeId> {
    let pair = null_if_elements(tree, id)?;
    (tree[pair[1]].kind == NodeKind::Constant(Constant::Null)).then_some(pair[0])
}

//! Decides which operands keep their parentheses in the pretty style.

use sql_catalog::definition::{Node, NodeId, NodeKind, Tree};
use sql_types::sql_json::Form;

use super::overloads::has_cast_function;

/// Whether the operand of `parent` at `position` needs parentheses.
pub(super) fn needs_parentheses(tree: &Tree, parent: &Node, position: usize) -> bool {
    let is_in_condition = matches!(parent.kind, NodeKind::And | NodeKind::Or | NodeKind::Not);
    let operand = &tree[parent.args[position]];

    match operand.kind {
        NodeKind::Cast | NodeKind::ImplicitCast => {
            !is_function_cast(tree, operand) && needs_parentheses(tree, operand, 0)
        }
        NodeKind::Operator { .. } => match arithmetic_rank(operand).zip(arithmetic_rank(parent)) {
            Some((inner, outer)) => inner < outer || (inner == outer && position > 0),
            None => !is_in_condition || compares_rows(tree, operand),
        },
        NodeKind::Subquery(..) | NodeKind::Is(_) | NodeKind::IsNot(_) | NodeKind::Distinct => !is_in_condition,
        NodeKind::SqlJson(ref construct) => matches!(construct.form, Form::Is(_)) && !is_in_condition,
        NodeKind::And | NodeKind::Not => !matches!(parent.kind, NodeKind::And | NodeKind::Or),
        NodeKind::Or => parent.kind != NodeKind::Or,
        NodeKind::Any(_) | NodeKind::All(_) | NodeKind::Collate(_) => true,
        _ => false,
    }
}

/// Whether PostgreSQL implements a cast node by a function call. It prints those as it does other calls.
pub(super) fn is_function_cast(tree: &Tree, cast: &Node) -> bool {
    let applies_modifier = cast.ty.typmod >= 0 && !cast.ty.base.is_array();
    cast.ty.domain.is_none() && (applies_modifier || has_cast_function(tree[cast.args[0]].ty.base, cast.ty.base))
}

/// Whether both operands are row constructors.
pub(super) fn compares_rows(tree: &Tree, node: &Node) -> bool {
    node.args.len() == 2 && node.args.iter().all(|arg| tree[*arg].kind == NodeKind::Row)
}

/// The expression under any implicit casts.
pub(super) fn without_implicit_casts(tree: &Tree, mut id: NodeId) -> NodeId {
    while tree[id].kind == NodeKind::ImplicitCast {
        id = tree[id].args[0];
    }
    id
}

/// The operations of a left-associative chain such as `a + b - c` or `a || b || c`, last first, with their symbols.
pub(super) fn left_chain<'a>(tree: &'a Tree, last: &'a Node) -> Vec<(&'a Node, &'a str)> {
    let rank = arithmetic_rank(last);
    let mut chain = Vec::new();
    let mut node = last;

    while let NodeKind::Operator { symbol, extension: None } = &node.kind
        && !node.ty.base.is_from_extension()
        && arithmetic_rank(node) == rank
        && (rank.is_some() || symbol == "||")
    {
        chain.push((node, symbol.as_str()));
        node = &tree[node.args[0]];
    }
    chain
}

fn arithmetic_rank(node: &Node) -> Option<u8> {
    let NodeKind::Operator { symbol, .. } = &node.kind else { return None };
    match (symbol.as_str(), node.args.len()) {
        ("+" | "-", 2) => Some(1),
        ("*" | "/" | "%", 2) => Some(2),
        _ => None,
    }
}

//! What is better done in bulk where all rows are needed, in whatever order: below a sort, and below aggregates such as `count`.
//!
//! A table is read whole there rather than much of it through an index, and may be read in parallel; a semi or anti join of many rows becomes a hash join.

use sql_bind::tree::{Access, JoinKind, Node, Rel};
use sql_error::stack::level;

use super::{access, joins};

/// `is_unordered`: nothing above relies on the order of the operator's rows, or stops before their end.
pub(super) fn prefer_bulk(rel: &mut Rel, is_unordered: bool) {
    let is_first_input_unordered = match &mut rel.node {
        Node::Scan(scan) if is_unordered => {
            if scan.access.is_rechecked && matches!(&scan.access.paths[..], [path] if access::is_wide(scan, path)) {
                scan.access = Access::default();
            }
            scan.access.is_unordered = true;
            return;
        }
        Node::Join(JoinKind::Semi | JoinKind::Anti, _) if is_unordered => {
            rel.is_vectorized = joins::is_hashed(&rel.inputs[0], &rel.inputs[1]) == Some(true);
            true
        }
        Node::Filter(_) | Node::Map(_) | Node::Join(..) | Node::Probe(_) => is_unordered,
        Node::Sort(..) => true,
        Node::Aggregate(aggregate) => aggregate
            .calls
            .iter()
            .all(|(_, call)| matches!(call.function.name, "count" | "sum" | "avg" | "min" | "max")),
        _ => false,
    };
    // What has effects has them in the order that a query below has asked for.
    let mut is_unordered = is_first_input_unordered;
    rel.node.for_each_expr(|expr| is_unordered &= !expr.is_volatile());
    let is_hash_join = rel.is_vectorized && matches!(rel.node, Node::Join(..));
    for (place, input) in rel.inputs.iter_mut().enumerate() {
        level(|| prefer_bulk(input, is_unordered && (place == 0 || is_hash_join)));
    }
}

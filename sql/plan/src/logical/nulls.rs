//! Proves that a column is never NULL.

use sql_bind::tree::{ColumnId, Expr, JoinKind, Node, Op, Rel, Scan, SetKind};
use sql_error::stack::level;

/// Whether a condition cannot be true where this column is NULL.
pub(crate) fn rejects_null(condition: &Expr, id: ColumnId) -> bool {
    let tested = match (&condition.op, &condition.args[..]) {
        (Op::Not, [test]) if test.op == Op::IsNull => &test.args[0],
        (Op::In { .. }, [value, _]) => value,
        _ => condition,
    };
    tested.is_null_with(&|part| part.as_column() == Some(id))
}

/// Whether this is a NOT NULL column of the scanned table.
pub(crate) fn is_declared_not_null(scan: &Scan, id: ColumnId) -> bool {
    scan.position(id).is_some_and(|position| !scan.table.columns[position].nullable)
}

/// Whether a value is not NULL in any row of `rel`.
pub(super) fn is_never_null(value: &Expr, rel: &Rel) -> bool {
    match &value.op {
        Op::Const(value) => !value.is_null(),
        Op::Column(id) => has_no_nulls(rel, *id),
        _ => false,
    }
}

fn has_no_nulls(rel: &Rel, id: ColumnId) -> bool {
    let in_input = |input: &Rel| level(|| has_no_nulls(input, id));
    match &rel.node {
        Node::Scan(scan) => is_declared_not_null(scan, id),
        Node::Filter(conditions) | Node::Join(JoinKind::Inner, conditions) => {
            conditions.iter().any(|condition| rejects_null(condition, id)) || rel.inputs.iter().any(in_input)
        }
        Node::Map(values) if let Some((_, value)) = values.iter().rfind(|(own, _)| *own == id) => {
            level(|| is_never_null(value, &rel.inputs[0]))
        }
        Node::Aggregate(aggregate) => {
            aggregate.sets.is_none() && aggregate.keys.contains(&id) && in_input(&rel.inputs[0])
        }
        Node::SetOperation(set) if set.kind == SetKind::Union => {
            set.columns.iter().position(|own| *own == id).is_some_and(|position| {
                rel.inputs.iter().zip(&set.sources).all(|(input, ids)| level(|| has_no_nulls(input, ids[position])))
            })
        }
        Node::SetOperation(_) | Node::Join(JoinKind::Full, _) => false,
        _ => rel.inputs.first().is_some_and(in_input),
    }
}

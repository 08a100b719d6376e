//! Rewrites the constructs that imply an operator but cannot name its schema, where the search path does not find it.
//!
//! An array compares its elements by their type's default operator class, whatever the path. Wrapping the operands thus
//! keeps the meaning, and still evaluates each of them once:
//!
//! ```text
//!   a IS DISTINCT FROM b    ARRAY[a] IS DISTINCT FROM ARRAY[b]
//!   NULLIF(a, b)            (NULLIF(ARRAY[a], ARRAY[b]))[1]
//!   CASE a WHEN b           CASE strict(a) WHEN ARRAY[b]
//!   (a, 1) < (b, 2)         (strict(a), 1) < (strict(b), 2)
//! ```
//!
//! `strict(a)` is `NULLIF(ARRAY[a], ARRAY[NULL])`, which is NULL if `a` is. The binder's `builder::wrapped_operands` removes
//! the arrays when Meridian loads such a definition.

use sql_catalog::definition::{
    Body, Call, CallSyntax, Callee, ColumnRef, Constant, Node, NodeId, NodeKind, QueryId, Range, RangeId, RangeKind,
    Select, SubqueryKind, Subscript, Target, Tree,
};
use sql_catalog::pg_catalog::Context;
use sql_types::PgType;

use super::column_types::output_base;
use super::normalize::{cast_to, operator};
use super::qualifier::hidden_comparison;

/// The replacement for a node of a normalized tree, if it needs one.
pub(super) fn wrap_operands(tree: &mut Tree, mut node: Node, context: &Context) -> Option<Node> {
    match &mut node.kind {
        NodeKind::Distinct => node.args = array_pair(tree, &node.args, context)?,
        NodeKind::Call(call) if matches!(&call.callee, Callee::BuiltIn(name) if name == "nullif") => {
            let arrays = array_pair(tree, &node.args, context)?;
            let first = tree.add(NodeKind::Constant(Constant::Text("1".to_owned())), Vec::new(), PgType::Int4);
            node.args = vec![null_if(tree, arrays), first];
            node.kind = NodeKind::Subscripts(vec![Subscript::Index]);
        }
        NodeKind::Case { has_operand: true, .. } => return case(tree, node, context),
        NodeKind::Subquery(SubqueryKind::Any(_) | SubqueryKind::All(_), query) => {
            (node.args[0], *query) = row_and_query(tree, node.args[0], *query, context)?;
        }
        NodeKind::Operator { .. } if node.args.len() == 2 => {
            node.args = rows(tree, node.args[0], node.args[1], context)?
        }
        _ => return None,
    }
    Some(node)
}

fn array_pair(tree: &mut Tree, args: &[NodeId], context: &Context) -> Option<Vec<NodeId>> {
    let ty = hidden_comparison(context, [0, 1].map(|side| tree[args[side]].ty.base))?;
    Some(args.iter().map(|arg| array(tree, *arg, ty)).collect())
}

fn case(tree: &mut Tree, mut node: Node, context: &Context) -> Option<Node> {
    let value = node.args[0];
    let tests = (1..node.args.len() - 1).step_by(2);
    let compared = |at: usize| hidden_comparison(context, [value, node.args[at]].map(|id| tree[id].ty.base));
    let types = Vec::from_iter(tests.clone().map(compared));
    let ty = types.iter().find_map(|ty| *ty)?;

    if types.iter().all(|own| *own == Some(ty)) {
        node.args[0] = strict_array(tree, value, ty);
        tests.for_each(|at| node.args[at] = array(tree, node.args[at], ty));
        return Some(node);
    }

    // The branches use different operators, so each needs its own comparison.
    tests.for_each(|at| node.args[at] = tree.add(operator("="), vec![value, node.args[at]], PgType::Bool));
    node.args.remove(0);
    Some(Node { kind: NodeKind::Case { has_operand: false, has_else: true }, ..node })
}

/// The operands of a comparison between a row constructor and another one, or a subquery.
fn rows(tree: &mut Tree, left: NodeId, right: NodeId, context: &Context) -> Option<Vec<NodeId>> {
    match tree[right].kind {
        NodeKind::Row => {
            let types = field_types(tree, left, |at| Some(tree[*tree[right].args.get(at)?].ty.base), context)?;
            Some(vec![row(tree, left, &types), row(tree, right, &types)])
        }
        NodeKind::Subquery(SubqueryKind::Scalar, query) => {
            let (left, query) = row_and_query(tree, left, query, context)?;
            Some(vec![left, tree.add(NodeKind::Subquery(SubqueryKind::Scalar, query), Vec::new(), PgType::Record)])
        }
        _ => None,
    }
}

/// Wraps the fields of a row, and the columns of the query that it is compared with.
fn row_and_query(tree: &mut Tree, left: NodeId, query: QueryId, context: &Context) -> Option<(NodeId, QueryId)> {
    let types = field_types(tree, left, |at| output_base(tree, query, at), context)?;

    let names = Vec::from_iter((1..=types.len()).map(|number| format!("column{number}")));
    let range = RangeId(tree.ranges.len());
    tree.ranges.push(Range {
        alias: Some("compared".to_owned()),
        columns: names.clone(),
        column_aliases: (1..).zip(names.clone()).collect(),
        ..RangeKind::Subquery { query, is_lateral: false }.into()
    });

    let mut select = Select { from: vec![range], ..Select::default() };
    for (at, name) in names.into_iter().enumerate() {
        // The column may have a domain, so it has no known type here and always gets a cast.
        let column =
            tree.add(NodeKind::Column(ColumnRef { range, column: at as u32 + 1 }), Vec::new(), PgType::Unknown);
        select.targets.push(Target { name, value: types[at].map_or(column, |ty| strict_array(tree, column, ty)) });
    }
    tree.queries.push(Body::Select(Box::new(select)).into());
    Some((row(tree, left, &types), QueryId(tree.queries.len() - 1)))
}

/// The [`hidden_comparison`] of each field of a row constructor, if any field has one.
fn field_types(
    tree: &Tree,
    row: NodeId,
    other_type: impl Fn(usize) -> Option<PgType>,
    context: &Context,
) -> Option<Vec<Option<PgType>>> {
    if tree[row].kind != NodeKind::Row {
        return None;
    }
    let fields = tree[row].args.iter().enumerate();
    let types =
        Vec::from_iter(fields.map(|(at, field)| hidden_comparison(context, [tree[*field].ty.base, other_type(at)?])));
    types.iter().any(Option::is_some).then_some(types)
}

fn row(tree: &mut Tree, id: NodeId, types: &[Option<PgType>]) -> NodeId {
    let fields = tree[id].args.clone().into_iter().zip(types);
    let fields = fields.map(|(field, ty)| ty.map_or(field, |ty| strict_array(tree, field, ty))).collect();
    tree.add(NodeKind::Row, fields, PgType::Record)
}

fn array(tree: &mut Tree, value: NodeId, ty: PgType) -> NodeId {
    let element = cast_to(tree, value, ty);
    tree.add(NodeKind::Array, vec![element], ty.array().expect("an extension's type has an array type"))
}

fn strict_array(tree: &mut Tree, value: NodeId, ty: PgType) -> NodeId {
    let null = tree.add(NodeKind::Constant(Constant::Null), Vec::new(), ty);
    let arrays = vec![array(tree, value, ty), array(tree, null, ty)];
    null_if(tree, arrays)
}

fn null_if(tree: &mut Tree, args: Vec<NodeId>) -> NodeId {
    let ty = tree[args[0]].ty.clone();
    tree.add(NodeKind::Call(Box::new(Call::new(Callee::BuiltIn("nullif".to_owned()), CallSyntax::Plain))), args, ty)
}

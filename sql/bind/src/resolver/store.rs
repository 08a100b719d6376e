//! Makes a resolved tree independent of the session that wrote it, so that it can be stored.
//!
//! ```text
//!   at >= '01/02/2024'       the literal becomes a timestamp, in a style that no setting affects
//!   price > quantity         the cast that the operator needs becomes a node, so a later overload cannot take the call
//!   score('high'::varchar)   a user-defined cast becomes a call of its function, so dropping the cast changes nothing
//! ```

use std::collections::BTreeMap;

use sql_catalog::definition::{Body, Call, CallSyntax, Callee, Node, NodeId, NodeKind, Root, Tree};
use sql_catalog::pg_catalog::FunctionEntry;
use sql_catalog::{Catalog, Extension, UserCast};
use sql_error::stack::level;
use sql_functions::FunctionContext;
use sql_types::{PgType, Type};

use super::{Resolved, Resolver, wrapped_operands};
use crate::errors::{Result, missing};
use crate::expressions::observed::Coercion;
use crate::expressions::user_cast::{is_built_in_conversion, unsupported_cast};

impl Resolved {
    /// The tree with the conversions that type inference has observed.
    pub fn into_stored(self, context: FunctionContext<'_>, root: Root) -> Result<Tree> {
        let Resolved { mut tree, observed, .. } = self;
        tree.root = root;

        // Operands come before the nodes that use them.
        for (index, is_operand) in operand_flags(&tree).into_iter().enumerate() {
            let id = NodeId(index);
            complete(&mut tree, id, context);
            wrapped_operands::restore(&mut tree, id);

            match observed.only_coercion(id) {
                Some(coercion) => convert(&mut tree, id, coercion, is_operand, context.catalog)?,
                None if observed.coercions.get(&id).into_iter().flatten().any(calls_user_cast) => {
                    return Err(unsupported_cast("this part of a stored definition"));
                }
                None => {}
            }
        }

        let names = context.to_owned();
        for node in &tree.nodes {
            if let NodeKind::Constant(constant) = &node.kind {
                names.refuse_range_constructor(constant)?;
            }
        }

        // Equal expressions must have equal trees, whichever release has stored them.
        if let (Root::Expression(root), true) = (root, tree.queries.is_empty()) {
            let nodes = std::mem::take(&mut tree.nodes);
            tree.root = Root::Expression(copy(&nodes, root, &mut tree.nodes, &mut BTreeMap::new()));
        }
        Ok(tree)
    }
}

impl Resolver<'_> {
    /// Replaces an untyped literal by the constant that it was just read as. Returns whether there is one.
    pub(super) fn type_literal(&mut self, id: NodeId) -> Result<bool> {
        let Some(observed) = &mut self.exprs.observed else { return Ok(false) };
        let Some(coercion) = observed.only_coercion(id).filter(|coercion| coercion.constant.is_some()) else {
            return Ok(false);
        };

        convert(&mut self.tree, id, coercion, false, self.context.catalog)?;
        observed.coercions.remove(&id);
        Ok(true)
    }
}

/// For each node, whether its implicit cast is stored. That of a clause's value, or of an assigned one, is not.
fn operand_flags(tree: &Tree) -> Vec<bool> {
    let mut flags = vec![false; tree.nodes.len()];
    for query in &tree.queries {
        if let Body::Values(rows) = &query.body {
            rows.iter().flatten().for_each(|value| flags[value.0] = true);
        }
    }

    for (index, node) in tree.nodes.iter().enumerate().rev() {
        let operands = match &node.kind {
            NodeKind::Cast | NodeKind::Field(_) => &[],
            NodeKind::Collate(_) if !flags[index] => &[],
            NodeKind::Subscripts(_) => &node.args[1..],
            _ => &node.args[..],
        };
        operands.iter().for_each(|operand| flags[operand.0] = true);

        if let NodeKind::Call(call) = &node.kind {
            call.within_group.iter().for_each(|key| flags[key.key.0] = true);
        }
    }
    flags
}

/// Sets what follows from the final types of a node's operands.
fn complete(tree: &mut Tree, id: NodeId, context: FunctionContext<'_>) {
    let node = &tree[id];
    match &node.kind {
        // The clause has no effect on a literal that was read as a type without collations.
        &NodeKind::Collate(collation) => match tree[node.args[0]].clone() {
            operand if operand.ty.base.or_text().is_collatable() => tree.set_type(id, Type { collation, ..operand.ty }),
            operand => tree.nodes[id.0] = operand,
        },
        NodeKind::Operator { symbol, .. }
            if sql_functions::is_trigram_operator(symbol)
                && node.args.iter().all(|arg| tree[*arg].ty.base.is_string()) =>
        {
            let extension =
                context.catalog.extension(context.session.database_id, Extension::PG_TRGM).map(|found| found.id);
            tree.nodes[id.0].kind = NodeKind::Operator { symbol: symbol.clone(), extension };
        }
        _ => {}
    }
}

fn convert(tree: &mut Tree, id: NodeId, coercion: &Coercion, is_operand: bool, catalog: &Catalog) -> Result<()> {
    let to = coercion.to;
    match (&coercion.constant, coercion.user_cast) {
        (Some(value), _) => {
            (tree.nodes[id.0].kind, tree.nodes[id.0].args) =
                (NodeKind::Constant(catalog.constant(value, to)?), Vec::new());
            tree.set_type(id, to.into());
        }
        (None, Some(UserCast { function: Some(function), .. })) => {
            let callee = match catalog.routine(function) {
                Some(_) => Callee::Routine(function),
                None => {
                    Callee::BuiltIn(FunctionEntry::by_oid(catalog, function).ok_or_else(|| missing("function"))?.name)
                }
            };
            let call = Call { is_cast: true, ..Call::new(callee, CallSyntax::Plain) };
            wrap(tree, id, NodeKind::Call(Box::new(call)), to);
        }
        (None, Some(cast)) if !is_built_in_conversion(cast) => {
            wrap(tree, id, NodeKind::Cast, PgType::Text);
            wrap(tree, id, NodeKind::Cast, to);
        }
        (None, Some(_)) if is_operand => wrap(tree, id, NodeKind::Cast, to),
        (None, None) if is_operand && to != tree[id].ty.base => wrap(tree, id, NodeKind::ImplicitCast, to),
        (None, _) => {}
    }
    Ok(())
}

fn calls_user_cast(coercion: &Coercion) -> bool {
    coercion.user_cast.is_some_and(|cast| !is_built_in_conversion(cast))
}

/// Puts a new node in the place of one, which becomes its operand.
fn wrap(tree: &mut Tree, id: NodeId, kind: NodeKind, ty: PgType) {
    let moved = NodeId(tree.nodes.len());
    tree.add(kind, vec![moved], ty);
    tree.nodes.swap(id.0, moved.0);
}

/// Copies an expression, each node after its operands.
fn copy(nodes: &[Node], id: NodeId, copies: &mut Vec<Node>, copied: &mut BTreeMap<NodeId, NodeId>) -> NodeId {
    if let Some(known) = copied.get(&id) {
        return *known;
    }

    let Node { kind, args, ty } = nodes[id.0].clone();
    let args = args.into_iter().map(|arg| level(|| copy(nodes, arg, copies, copied))).collect();
    copies.push(Node { kind, args, ty });
    *copied.entry(id).or_insert(NodeId(copies.len() - 1))
}

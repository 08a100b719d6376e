//! Lowers expressions.

use sql_catalog::definition::{self as def, FieldRef, NodeId, NodeKind, Tree};
use sql_error::stack::level;
use sql_types::PgType;

use super::Binder;
use crate::errors::Result;
use crate::expressions::coerce::are_different_relations;
use crate::expressions::columns::Clause;
use crate::expressions::operation::{is_constructor, uncast};
use crate::tree::{Expr, Op};

impl Binder<'_> {
    /// Lowers an expression. Its type may be left `unknown`.
    pub(crate) fn expression(&mut self, tree: &Tree, id: NodeId) -> Result<Expr> {
        if let Some((_, value)) = self.tree.shared.iter().rfind(|(shared, _)| *shared == id) {
            return Ok(value.clone());
        }

        let node = &tree[id];
        let value = level(|| match &node.kind {
            NodeKind::Column(_)
            | NodeKind::WholeRow(_)
            | NodeKind::SystemColumn(..)
            | NodeKind::OutputColumn(_)
            | NodeKind::DomainValue => self.reference(tree, &node.kind),
            NodeKind::Parameter(number) => self.parameter(*number),
            // The tables may no longer be parent and child.
            NodeKind::ImplicitCast if are_different_relations(tree[node.args[0]].ty.base, node.ty.base) => {
                self.implicit_cast(tree, node)
            }
            // Its user derives it again from the types.
            NodeKind::ImplicitCast => self.expression(tree, node.args[0]),
            NodeKind::Cast => {
                let value = self.array_element(tree, node.args[0], node.ty.base.element())?;
                self.exprs.cast_explicitly(value, node.ty.clone())
            }
            NodeKind::Array => self.array(tree, node, None),
            NodeKind::Subscripts(_) => {
                let container = self.expression(tree, node.args[0])?;
                let mut args =
                    self.settled(tree, &node.args[1..], container.ty.base.is_array().then_some(PgType::Int4))?;
                args.insert(0, container);
                self.exprs.operation(tree, node, args)
            }
            NodeKind::And => self.connective(tree, Op::And, &node.args),
            NodeKind::Or => self.connective(tree, Op::Or, &node.args),
            NodeKind::Case { has_operand, .. } => self.case(tree, &node.args, *has_operand),
            NodeKind::Call(call) => self.lower_call(tree, id, call),
            NodeKind::Subquery(kind, query) => self.subquery(tree, kind, *query, &node.args),
            NodeKind::Field(field) => self.field(tree, id, field),
            NodeKind::Operator { symbol, .. } => self.lower_operator(tree, node, symbol),
            _ => self.expressions(tree, &node.args).and_then(|args| self.exprs.operation(tree, node, args)),
        });
        value.map(|value| self.guard_xmin(id, node, value))
    }

    pub(crate) fn expressions(&mut self, tree: &Tree, ids: &[NodeId]) -> Result<Vec<Expr>> {
        ids.iter().map(|id| self.expression(tree, *id)).collect()
    }

    /// An expression in which an untyped literal is text.
    pub(crate) fn typed_expression(&mut self, tree: &Tree, id: NodeId) -> Result<Expr> {
        let value = self.expression(tree, id)?;
        self.exprs.resolve_unknown(value)
    }

    /// The condition of a construct.
    pub(super) fn condition(&mut self, tree: &Tree, id: NodeId, construct: &str) -> Result<Expr> {
        let value = self.expression(tree, id)?;
        self.exprs.construct_argument(value, PgType::Bool, construct)
    }

    /// The condition of a clause, if it has one.
    pub(crate) fn conditions(&mut self, tree: &Tree, condition: Option<NodeId>, clause: Clause) -> Result<Vec<Expr>> {
        let lower = |id| self.in_clause(clause, |binder| binder.condition(tree, id, clause.name()));
        condition.into_iter().map(lower).collect()
    }

    /// An argument with its implicit cast, so that an overload added by a later release cannot take the call.
    pub(super) fn argument(&mut self, tree: &Tree, id: NodeId) -> Result<Expr> {
        match &tree[id] {
            node if node.kind == NodeKind::ImplicitCast && !node.ty.base.is_row() => {
                self.implicit_cast(tree, node).map(|value| self.guard_xmin(id, node, value))
            }
            _ => self.expression(tree, id),
        }
    }

    pub(super) fn arguments(&mut self, tree: &Tree, ids: &[NodeId]) -> Result<Vec<Expr>> {
        ids.iter().map(|id| self.argument(tree, *id)).collect()
    }

    fn implicit_cast(&mut self, tree: &Tree, node: &def::Node) -> Result<Expr> {
        let value = self.expression(tree, node.args[0])?;
        self.exprs.coerce(value, node.ty.base)
    }

    fn lower_operator(&mut self, tree: &Tree, node: &def::Node, symbol: &str) -> Result<Expr> {
        let [left, right] = node.args[..] else {
            return self.arguments(tree, &node.args).and_then(|args| self.exprs.operation(tree, node, args));
        };

        let value = self.argument(tree, left)?;
        if let NodeKind::Subquery(def::SubqueryKind::Scalar, query) = tree[uncast(tree, right)].kind
            && value.op == Op::Row
            && is_constructor(tree, left)
        {
            return self.compare_with_row_of(tree, value, symbol, query);
        }
        let args = vec![value, self.argument(tree, right)?];
        self.exprs.operation(tree, node, args)
    }

    /// `element` is the type that a following cast wants of the elements.
    fn array(&mut self, tree: &Tree, node: &def::Node, element: Option<PgType>) -> Result<Expr> {
        let items = node.args.iter().map(|item| self.array_element(tree, *item, element)).collect::<Result<_>>()?;
        self.exprs.array(items, element)
    }

    /// An expression that passes that type on, if it is `ARRAY[…]`.
    fn array_element(&mut self, tree: &Tree, id: NodeId, element: Option<PgType>) -> Result<Expr> {
        match &tree[uncast(tree, id)] {
            node if node.kind == NodeKind::Array => level(|| self.array(tree, node, element)),
            _ => self.expression(tree, id),
        }
    }

    /// `(f()).*` is consecutive fields of one node. That is lowered once, so all columns come from the same call.
    fn field(&mut self, tree: &Tree, id: NodeId, field: &FieldRef) -> Result<Expr> {
        let has_same_row = |other: usize| tree.nodes.get(other).is_some_and(|other| other.args == tree[id].args);
        let row = match self.tree.last_field.take().filter(|(last, _)| last.0 + 1 == id.0 && has_same_row(last.0)) {
            Some((_, row)) => row,
            None => self.expression(tree, tree[id].args[0])?,
        };

        self.tree.last_field = has_same_row(id.0 + 1).then(|| (id, row.clone()));
        self.exprs.field(row, field)
    }

    /// Expressions whose places all have this type, if they have one.
    pub(crate) fn settled(&mut self, tree: &Tree, ids: &[NodeId], ty: Option<PgType>) -> Result<Vec<Expr>> {
        let settled = |id: &NodeId| {
            let value = self.expression(tree, *id)?;
            ty.into_iter().for_each(|ty| self.exprs.settle(&value, ty));
            Ok(value)
        };
        ids.iter().map(settled).collect()
    }
}

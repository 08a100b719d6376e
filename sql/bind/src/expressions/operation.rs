//! The nodes of a resolved tree that evaluate all their operands.

use sql_catalog::definition::{Node, NodeId, NodeKind, Test, Tree};
use sql_error::SqlError;
use sql_types::PgType;

use super::ExprBuilder;
use super::array::Bracket;
use super::composite::row;
use crate::errors::Result;
use crate::tree::{Comparison, Expr, Op};

impl ExprBuilder<'_> {
    /// Applies such a node to the values of its operands.
    pub(crate) fn operation(&mut self, tree: &Tree, node: &Node, mut args: Vec<Expr>) -> Result<Expr> {
        let mut next = || args.remove(0);
        match &node.kind {
            NodeKind::Constant(constant) => self.constant(constant, &node.ty),
            NodeKind::Cast => self.cast_explicitly(next(), node.ty.clone()),
            NodeKind::Collate(collation) => {
                let mut value = next();
                value.ty.collation = *collation;
                value.ty.has_explicit_collation = value.ty.base.or_text().is_collatable();
                Ok(value)
            }
            NodeKind::Operator { symbol, .. } if node.args.len() == 1 => self.prefix_operator(symbol, next()),
            NodeKind::Operator { symbol, .. } => match Comparison::by_symbol(symbol) {
                // Whole rows compare as values do: NULL fields are equal.
                Some(by) if !node.args.iter().all(|side| is_constructor(tree, *side)) => {
                    self.compare_values(by, next(), next())
                }
                _ => self.operator(symbol, next(), next()),
            },
            NodeKind::Not => {
                let condition = self.construct_argument(next(), PgType::Bool, "NOT")?;
                self.not_if(true, condition)
            }
            NodeKind::Is(test) => self.is_test(next(), *test, false),
            NodeKind::IsNot(test) => self.is_test(next(), *test, true),
            NodeKind::Distinct => self.is_distinct(next(), next()),
            NodeKind::Overlaps => self.overlaps(next(), next()),
            NodeKind::Between { is_negated, is_symmetric } => {
                let test =
                    if *is_symmetric { self.between_symmetric(args) } else { self.between(next(), next(), next()) };
                self.not_if(*is_negated, test?)
            }
            NodeKind::InList { is_negated } => {
                let test = self.in_list(next(), args)?;
                self.not_if(*is_negated, test)
            }
            NodeKind::Any(symbol) => self.quantified(symbol, next(), next(), false),
            NodeKind::All(symbol) => self.quantified(symbol, next(), next(), true),
            NodeKind::SqlJson(construct) => self.sql_json(construct, args),
            NodeKind::Row => Ok(row(args)),
            NodeKind::Field(field) => self.field(next(), field),
            NodeKind::Subscripts(subscripts) => self.subscripted(next(), Bracket::list(subscripts, args)),
            _ => Err(SqlError::internal("the node is not a plain operation")),
        }
    }

    /// `IS [NOT] NULL`, `TRUE`, `FALSE` or `UNKNOWN`.
    fn is_test(&mut self, value: Expr, test: Test, is_negated: bool) -> Result<Expr> {
        let (op, constructs) = match test {
            Test::Null if value.ty.base.is_row() => return self.test(Op::FieldsAreNull(!is_negated), vec![value]),
            Test::Null => return self.not_if(is_negated, self.test(Op::IsNull, vec![value])?),
            Test::True => (Op::Is(true), ["IS TRUE", "IS NOT TRUE"]),
            Test::False => (Op::Is(false), ["IS FALSE", "IS NOT FALSE"]),
            Test::Unknown => (Op::IsNull, ["IS UNKNOWN", "IS NOT UNKNOWN"]),
        };

        let value = self.construct_argument(value, PgType::Bool, constructs[usize::from(is_negated)])?;
        self.not_if(is_negated, self.test(op, vec![value])?)
    }
}

/// A node without the implicit casts around it.
pub(crate) fn uncast(tree: &Tree, mut id: NodeId) -> NodeId {
    while tree[id].kind == NodeKind::ImplicitCast {
        id = tree[id].args[0];
    }
    id
}

/// Whether a row, if the node is one, is written field by field.
pub(crate) fn is_constructor(tree: &Tree, id: NodeId) -> bool {
    matches!(tree[uncast(tree, id)].kind, NodeKind::Row | NodeKind::Call(_))
}

/// The values that the left operand of ANY or ALL compares with the columns of a subquery.
pub(crate) fn compared_values(tree: &Tree, id: NodeId, value: Expr) -> Vec<Expr> {
    if value.op == Op::Row && is_constructor(tree, id) { value.args } else { vec![value] }
}

//! Refuses the uses of the system column `xmin` that need a real transaction ID.
//!
//! A row's `xmin` is a hash of its values. It can be returned, stored and tested for equality, which is enough for optimistic
//! locking. Its order and size mean nothing, so a tool that copies the rows above some ID would silently miss changes.
//!
//! The hash is followed through casts, integer arithmetic, subqueries, views and WITH queries. An operation that depends on
//! its order fails when it meets a row, so that migrations of empty tables still work.

use sql_catalog::definition::{self as def, NodeId, NodeKind};
use sql_error::stack::level;
use sql_functions::XMIN_OF;
use sql_types::{Datum, PgType};

use super::Binder;
use crate::tree::{ColumnId, Effect, Expr, Node, Op, Rel, SubqueryKind, TransactionFunction};

const ORDER_OPERATORS: [&str; 4] = ["<", "<=", ">", ">="];
const ORDER_FUNCTIONS: [&str; 6] =
    ["min", "max", "least", "greatest", "pg_visible_in_snapshot", "txid_visible_in_snapshot"];

impl Binder<'_> {
    /// Records whether a lowered node is an `xmin`, and makes it fail if it takes one for a transaction ID.
    pub(super) fn guard_xmin(&mut self, id: NodeId, node: &def::Node, value: Expr) -> Expr {
        if !self.exprs.reads_xmin {
            return value;
        }

        if node.args.iter().any(|arg| self.tree.xmin_nodes.contains(arg)) && self.needs_real_id(node, &value) {
            return refused(value);
        }
        if self.is_xmin(&value) {
            self.tree.xmin_nodes.push(id);
        }
        value
    }

    /// Makes a sort key fail if it is an `xmin`.
    pub(super) fn guard_xmin_order(&mut self, key: Expr) -> Expr {
        if self.exprs.reads_xmin && self.is_xmin(&key) { refused(key) } else { key }
    }

    /// Marks the columns of an operator and its inputs that hold an `xmin`.
    pub(super) fn mark_xmin_columns(&mut self, rel: &Rel) {
        if !self.exprs.reads_xmin {
            return;
        }
        for input in &rel.inputs {
            level(|| self.mark_xmin_columns(input));
        }

        match &rel.node {
            Node::Map(list) => list.iter().for_each(|(id, value)| self.mark_if_xmin(*id, value)),
            Node::Values(ids, rows) => {
                rows.iter().flat_map(|row| ids.iter().zip(row)).for_each(|(id, value)| self.mark_if_xmin(*id, value));
            }
            Node::SetOperation(set) => set.sources.iter().for_each(|source| self.copy_marks(source, &set.columns)),
            Node::Cte(cte, ids) => {
                cte.query().into_iter().for_each(|query| self.mark_xmin_columns(query));
                self.copy_marks(&cte.columns, ids);
            }
            _ => {}
        }
    }

    fn mark_if_xmin(&mut self, column: ColumnId, value: &Expr) {
        let is_xmin = self.is_xmin(value);
        self.exprs.columns[column].is_xmin |= is_xmin;
    }

    fn copy_marks(&mut self, from: &[ColumnId], to: &[ColumnId]) {
        for (from, to) in from.iter().zip(to) {
            self.exprs.columns[*to].is_xmin |= self.exprs.columns[*from].is_xmin;
        }
    }

    fn is_xmin(&mut self, value: &Expr) -> bool {
        let is_derived = match &value.op {
            Op::Column(id) => return self.exprs.columns[*id].is_xmin,
            Op::Call(function) if function.name == XMIN_OF => return true,
            Op::Subquery(subquery) if subquery.kind == SubqueryKind::Scalar => {
                self.mark_xmin_columns(&subquery.rel);
                return subquery.columns.iter().any(|id| self.exprs.columns[*id].is_xmin);
            }
            // Bit operators add an epoch to a 32-bit ID.
            Op::Call(_) => value.ty.base == PgType::Int8 && value.args.iter().all(|arg| arg.ty.base == PgType::Int8),
            // The operand of a CASE is only tested, but that of NULLIF is also the result.
            Op::Let if value.args[0].ty.base != value.ty.base || !value.args.last().is_some_and(yields_operand) => {
                return value.args.last().is_some_and(|result| level(|| self.is_xmin(result)));
            }
            Op::Cast(_) | Op::Constrain(_) | Op::Coalesce | Op::Case | Op::Let | Op::Arithmetic(_) | Op::Row => true,
            _ => false,
        };
        is_derived && value.args.iter().any(|arg| level(|| self.is_xmin(arg)))
    }

    /// Whether a node with an `xmin` among its operands depends on its order, or relates it to a real ID.
    fn needs_real_id(&self, node: &def::Node, value: &Expr) -> bool {
        let (mut reads_transactions, mut has_arithmetic) = (false, false);
        value.walk(&mut |part| {
            reads_transactions |= matches!(part.op, Op::Effect(Effect::Transaction(_)));
            has_arithmetic |= matches!(part.op, Op::Arithmetic(_));
        });

        match &node.kind {
            // A hash is positive, like an ID. The sign of a difference is an order.
            NodeKind::Operator { .. } if !has_arithmetic && value.args.iter().any(is_zero) => false,
            NodeKind::Operator { symbol, .. } | NodeKind::Any(symbol) | NodeKind::All(symbol) => {
                reads_transactions || ORDER_OPERATORS.contains(&symbol.as_str())
            }
            NodeKind::Between { .. } => true,
            NodeKind::Distinct | NodeKind::InList { .. } => reads_transactions,
            NodeKind::Call(call) => {
                matches!(value.op, Op::Effect(Effect::Transaction(_)))
                    || self.exprs.callee_name(call).is_ok_and(|name| ORDER_FUNCTIONS.contains(&name))
            }
            _ => false,
        }
    }
}

fn is_zero(value: &Expr) -> bool {
    match (&value.op, &value.args[..]) {
        (Op::Cast(_), [operand]) => is_zero(operand),
        _ => value.as_const().and_then(Datum::as_i64) == Some(0),
    }
}

/// An expression that fails unless `value` is NULL.
fn refused(mut value: Expr) -> Expr {
    let effect = Op::Effect(Effect::Transaction(TransactionFunction::RefuseXmin));
    let ty = value.ty.clone();

    // `age` and `pg_xact_status` would look the hash up first.
    if matches!(value.op, Op::Effect(Effect::Transaction(_))) {
        return Expr::new(effect, std::mem::take(&mut value.args), ty);
    }
    Expr::new(effect, vec![value], ty)
}

/// Whether the result of an [`Op::Let`] can be made of one of its operands.
fn yields_operand(result: &Expr) -> bool {
    match result.op {
        Op::Operand(_) => true,
        _ => result.ty.base != PgType::Bool && result.args.iter().any(|arg| level(|| yields_operand(arg))),
    }
}

//! Operators, and the constructs that imply them.

use sql_catalog::definition::{CallSyntax, NodeKind};
use sql_parser::BETWEEN_SYMMETRIC;
use sql_parser::syntax::is_absent_operand;
use sql_types::identifiers::qualified_name;
use sql_types::{PgType, common_type};
use sqlparser::ast::{self, BinaryOperator, Expr as Ast};

use super::{Resolver, Value};
use crate::errors::Result;
use crate::expressions::ExprBuilder;
use crate::expressions::operator::element_of;
use crate::names::unnested;
use crate::tree::{Expr, Op};

impl<'a> Resolver<'a> {
    pub(super) fn binary(&mut self, left: &'a Ast, op: &BinaryOperator, right: &'a Ast) -> Result<Value> {
        let operands = match (op, right) {
            (BinaryOperator::And | BinaryOperator::Or, _) => {
                let terms = self.settled(terms(left, op, right), Some(PgType::Bool))?;
                return self.connective(if *op == BinaryOperator::And { NodeKind::And } else { NodeKind::Or }, terms);
            }
            (BinaryOperator::Overlaps, _) => return self.apply(NodeKind::Overlaps, [left, right]),
            (BinaryOperator::Custom(name), Ast::BinaryOp { left: low, right: high, .. })
                if name == BETWEEN_SYMMETRIC =>
            {
                return self.between([left, low, high], false, true);
            }
            _ if is_absent_operand(left) => vec![self.expression(right)?],
            _ => {
                let value = self.expression(left)?;
                if let (NodeKind::Row, Ast::Subquery(query)) = (&self.tree[value.node].kind, unnested(right)) {
                    return self.compare_with_row_of(value, &symbol_of(op), query);
                }
                vec![value, self.expression(right)?]
            }
        };
        self.operator(&qualifier_of(op), &symbol_of(op), operands)
    }

    /// Applies a built-in or user-defined operator. `qualifier` has the names before its symbol.
    pub(super) fn operator(&mut self, qualifier: &[String], symbol: &str, operands: Vec<Value>) -> Result<Value> {
        let types = [&operands[0].expr.ty, &operands[operands.len() - 1].expr.ty];
        if let Some(operator) = self.user_operator(qualifier, symbol, &types[..operands.len()])? {
            return self.routine_call(operator.id, CallSyntax::Plain, operands);
        }

        let kind = NodeKind::Operator { symbol: symbol.to_owned(), extension: None };
        let value = self.add(kind, operands, PgType::Unknown, ExprBuilder::operation);
        self.refuse_user_comparisons(qualifier).and(value)
    }

    /// AND or OR.
    pub(super) fn connective(&mut self, kind: NodeKind, terms: Vec<Value>) -> Result<Value> {
        let (op, name) = if kind == NodeKind::And { (Op::And, "AND") } else { (Op::Or, "OR") };
        self.add(kind, terms, PgType::Bool, |exprs, _, _, terms| {
            let terms = terms.into_iter().map(|term| exprs.construct_argument(term, PgType::Bool, name));
            Ok(Expr::test(op, terms.collect::<Result<_>>()?))
        })
    }

    pub(super) fn between(&mut self, operands: [&'a Ast; 3], is_negated: bool, is_symmetric: bool) -> Result<Value> {
        let operands = self.expressions(operands)?;
        let (value, bounds) = (&operands[0], [(">=", &operands[1]), ("<=", &operands[2])]);

        let kind = NodeKind::Between { is_negated, is_symmetric };
        if !self.implies_user_operator(value, bounds)? && !self.has_several_readings(&kind, &operands)? {
            return self.operation(kind, operands);
        }

        let mut test = self.comparisons(NodeKind::And, value, bounds)?;
        if is_symmetric {
            let [low, high] = [self.repeat(&operands[2]), self.repeat(&operands[1])];
            let value = self.repeat(value);
            let other = self.comparisons(NodeKind::And, &value, [(">=", &low), ("<=", &high)])?;
            test = self.connective(NodeKind::Or, vec![test, other])?;
        }
        self.not_if(is_negated, test)
    }

    pub(super) fn in_list(&mut self, value: &'a Ast, list: &'a [Ast], is_negated: bool) -> Result<Value> {
        let mut operands = self.expressions(std::iter::once(value).chain(list))?;

        let entries = operands[1..].iter().flat_map(|entry| [("=", entry), ("<>", entry)]);
        if self.implies_user_operator(&operands[0], entries)? {
            // NOT IN is defined by `<>`.
            let (connective, symbol) = if is_negated { (NodeKind::And, "<>") } else { (NodeKind::Or, "=") };
            let value = operands.remove(0);
            let list = self.with_common_type(&value, operands)?;
            return self.comparisons(connective, &value, list.iter().map(|entry| (symbol, entry)));
        }

        let kind = NodeKind::InList { is_negated };
        if !self.has_several_readings(&kind, &operands)? {
            return self.operation(kind, operands);
        }
        let test = self.comparisons(NodeKind::Or, &operands[0], operands[1..].iter().map(|entry| ("=", entry)))?;
        self.not_if(is_negated, test)
    }

    /// Several constants in an IN list get a common type, which is a domain only if all have it.
    fn with_common_type(&mut self, value: &Value, list: Vec<Value>) -> Result<Vec<Value>> {
        let is_mixed = list.len() > 1
            && list.iter().any(|entry| entry.expr.ty.declared() != value.expr.ty.declared())
            && !list.iter().any(|entry| self.exprs.uses_own_columns(&entry.expr));
        match common_type(std::iter::once(value).chain(&list).map(|entry| entry.expr.ty.base)) {
            Ok(ty) if is_mixed => list.into_iter().map(|entry| self.cast(entry, ty.into())).collect(),
            _ => Ok(list),
        }
    }

    /// Whether a new definition compares an untyped literal, the first operand, with values of different types. Each
    /// comparison then needs a constant of its own.
    fn has_several_readings(&mut self, kind: &NodeKind, operands: &[Value]) -> Result<bool> {
        if !self.exprs.is_defining || !self.is_untyped_literal(&operands[0]) {
            return Ok(false);
        }

        self.operation(kind.clone(), operands.to_vec())?;
        self.tree.nodes.pop();
        let Some(observed) = &mut self.exprs.observed else { return Ok(false) };

        let has_several = observed.only_coercion(operands[0].node).is_none();
        operands.iter().for_each(|operand| _ = observed.coercions.remove(&operand.node));
        Ok(has_several)
    }

    /// Compares a value with each of several others. The tests share its node, so it is computed once.
    fn comparisons<'v>(
        &mut self,
        connective: NodeKind,
        value: &Value,
        others: impl IntoIterator<Item = (&'static str, &'v Value)>,
    ) -> Result<Value> {
        let mut tests = Vec::new();
        for (symbol, other) in others {
            let value = if tests.is_empty() { value.clone() } else { self.repeat(value) };
            tests.push(self.operator(&[], symbol, vec![value, other.clone()])?);
        }
        self.connective(connective, tests)
    }

    /// A value for another use. An untyped literal may be read as another type there, so it is copied.
    pub(super) fn repeat(&mut self, value: &Value) -> Value {
        match self.is_untyped_literal(value) {
            true => self.add_built(self.tree[value.node].kind.clone(), Vec::new(), value.expr.clone()),
            false => value.clone(),
        }
    }

    /// `op ANY (…)` or `op ALL (…)`.
    pub(super) fn quantified(
        &mut self,
        left: &'a Ast,
        op: &BinaryOperator,
        right: &'a Ast,
        all: bool,
    ) -> Result<Value> {
        let (qualifier, symbol) = (qualifier_of(op), symbol_of(op));
        if let Ast::Subquery(query) = unnested(right) {
            return self.quantified_rows(left, &qualifier, &symbol, query, all);
        }

        let operands = self.expressions([left, right])?;
        let types = [&operands[0].expr.ty, &element_of(&operands[1].expr)?];
        if let Some(operator) = self.quantified_operator(&qualifier, &symbol, &types)? {
            return self.routine_call(operator.id, if all { CallSyntax::All } else { CallSyntax::Any }, operands);
        }

        let kind = if all { NodeKind::All(symbol) } else { NodeKind::Any(symbol) };
        let value = self.add(kind, operands, PgType::Bool, ExprBuilder::operation);
        self.refuse_user_comparisons(&qualifier).and(value)
    }

    /// LIKE (`~~`), ILIKE (`~~*`) and SIMILAR TO (`~`), negated by a leading `!`.
    pub(super) fn pattern_match(
        &mut self,
        symbol: &str,
        value: &'a Ast,
        pattern: &'a Ast,
        escape: Option<&ast::ValueWithSpan>,
    ) -> Result<Value> {
        let (value, mut args) = (self.expression(value)?, vec![self.expression(pattern)?]);
        args.extend(escape.map(|escape| self.literal(&escape.value)).transpose()?);

        let pattern = match (symbol, escape) {
            ("~" | "!~", _) => self.built_in("similar_to_escape", CallSyntax::Plain, args)?,
            (_, Some(_)) => self.built_in("like_escape", CallSyntax::Plain, args)?,
            (_, None) => args.remove(0),
        };
        self.operator(&[], symbol, vec![value, pattern])
    }
}

fn symbol_of(op: &ast::BinaryOperator) -> String {
    match op {
        ast::BinaryOperator::PGCustomBinaryOperator(parts) => parts.last().cloned().unwrap_or_default(),
        other => other.to_string(),
    }
}

/// The names before the symbol in `OPERATOR(schema.symbol)`.
fn qualifier_of(op: &ast::BinaryOperator) -> Vec<String> {
    let ast::BinaryOperator::PGCustomBinaryOperator(parts) = op else { return Vec::new() };
    parts[..parts.len() - 1].iter().flat_map(|part| qualified_name(part).unwrap_or_default()).collect()
}

/// The terms of a chain of AND or OR. As in PostgreSQL, parentheses at its start do not count.
fn terms<'a>(left: &'a Ast, connective: &BinaryOperator, right: &'a Ast) -> Vec<&'a Ast> {
    let mut terms = Vec::new();
    let mut pending = vec![right, left];

    while let Some(next) = pending.pop() {
        match if terms.is_empty() && !is_printed_between(unnested(next)) { unnested(next) } else { next } {
            Ast::BinaryOp { left, op, right } if op == connective => pending.extend([&**right, &**left]),
            _ => terms.push(next),
        }
    }
    terms
}

/// Whether this is how BETWEEN is printed. It stays one term, so that a restored dump prints the same again.
fn is_printed_between(expr: &Ast) -> bool {
    let Ast::BinaryOp { left, op: BinaryOperator::And, right } = expr else { return false };
    let (Ast::Nested(lower), Ast::Nested(upper)) = (&**left, &**right) else { return false };
    matches!((&**lower, &**upper), (
    Ast::BinaryOp { left: value, op: BinaryOperator::GtEq, .. },
    Ast::BinaryOp { left: same, op: BinaryOperator::LtEq, .. },
) if value == same)
}

//! Expressions.

use sql_catalog::Extension;
use sql_catalog::definition::{Call, CallSyntax, Callee, ColumnRef, NodeId, NodeKind, SubqueryKind, Subscript, Test};
use sql_error::stack::level;
use sql_parser::BETWEEN_SYMMETRIC;
use sql_parser::syntax::is_absent_operand;
use sql_types::{PgType, Type};
use sqlparser::ast::{self, AccessExpr, BinaryOperator, Expr as Ast};

use super::{Builder, wrapped_operands};
use crate::binder::expression::unnested;
use crate::binder::operator::symbol_of;
use crate::binder::recording::{Value, unrecorded};
use crate::binder::{Result, find_collation, normalize};

impl<'a> Builder<'a> {
    /// An expression without the cast that its context adds. A literal has the type that it was read as.
    pub fn expression(&mut self, syntax: &'a Ast) -> Result<NodeId> {
        level(|| self.build(syntax, false))
    }

    /// An expression with the cast that its context adds.
    pub(super) fn operand(&mut self, syntax: &'a Ast) -> Result<NodeId> {
        level(|| self.build(syntax, true))
    }

    pub(super) fn operands(&mut self, syntax: impl IntoIterator<Item = &'a Ast>) -> Result<Vec<NodeId>> {
        syntax.into_iter().map(|operand| self.operand(operand)).collect()
    }

    pub(super) fn optional(&mut self, syntax: Option<&'a Ast>) -> Result<Option<NodeId>> {
        syntax.map(|syntax| self.expression(syntax)).transpose()
    }

    fn build(&mut self, syntax: &'a Ast, is_coerced: bool) -> Result<NodeId> {
        let syntax = unnested(syntax);
        let value = match (self.recording.value(syntax), syntax) {
            // The right side of a row comparison is not bound as an expression.
            (Err(_), Ast::Subquery(query)) => {
                return self.subquery(SubqueryKind::Scalar, None, query, &PgType::Record.into());
            }
            (value, _) => value?,
        };

        if let Ast::Collate { expr, collation } = syntax {
            let inner = level(|| self.build(expr, is_coerced))?;
            let ty = self.tree[inner].ty.clone();
            // The clause has no effect on a type without collations.
            let sql_functions::FunctionContext { catalog, session } = self.context;
            let found = find_collation(catalog, session, collation, ty.base).ok();
            let Some(collation) = found.filter(|_| ty.base.or_text().is_collatable()) else { return Ok(inner) };
            return Ok(self.tree.add(NodeKind::Collate(collation), vec![inner], Type { collation, ..ty }));
        }

        let node = if value.literal.is_some() { self.literal(value)? } else { self.operation(syntax, value)? };
        wrapped_operands::restore(&mut self.tree, node);
        Ok(match coerced_type(value).filter(|to| is_coerced && *to != self.tree[node].ty.base) {
            Some(to) => self.tree.add(NodeKind::ImplicitCast, vec![node], to),
            None => node,
        })
    }

    fn literal(&mut self, value: &Value) -> Result<NodeId> {
        match (coerced_type(value), value.coercions.first()) {
            (Some(ty), Some((_, Some(parsed)))) => self.constant(parsed, ty),
            _ => self.constant(value.literal.as_ref().ok_or_else(unrecorded)?, value.ty.clone()),
        }
    }

    fn operation(&mut self, syntax: &'a Ast, value: &Value) -> Result<NodeId> {
        let ty = &value.ty;
        let (kind, args) = match syntax {
            Ast::Identifier(word) if value.reference.is_none() => {
                return Ok(self.built_in(&normalize(word), CallSyntax::Keyword, Vec::new(), ty));
            }
            Ast::CompoundIdentifier(parts)
                if let Some(name) = parts.last()
                    && let Some(call) = self.computed_field(name) =>
            {
                let row = self.recording.value(name)?;
                (call, vec![self.reference(row.reference.as_ref(), &row.ty)?])
            }
            Ast::CompoundIdentifier(parts) if matches!(value.reference, Some(NodeKind::Parameter(_))) => {
                return self.parameter(&Vec::from_iter(parts.iter().map(normalize)));
            }
            Ast::Value(_) | Ast::Identifier(_) | Ast::CompoundIdentifier(_) | Ast::QualifiedWildcard(..) => {
                return self.reference(value.reference.as_ref(), ty);
            }
            Ast::CompoundFieldAccess { root, access_chain } => return self.indirection(root, access_chain),
            Ast::TypedString(typed) => {
                let literal = self.recording.value(&typed.value)?;
                let operand = self.literal(literal)?;
                return Ok(self.cast(operand, literal, self.recording.types.get(&typed.data_type)?));
            }
            Ast::Cast { expr, data_type, .. } if let Some(&id) = self.recording.routines.find(data_type) => {
                let args = vec![self.operand(expr)?];
                (NodeKind::Cast, vec![self.tree.add(user_operator(id), args, ty.base)])
            }
            Ast::Cast { expr, data_type, .. } => {
                let operand = self.expression(expr)?;
                return Ok(self.cast(
                    operand,
                    self.recording.value(unnested(expr))?,
                    self.recording.types.get(data_type)?,
                ));
            }
            Ast::UnaryOp { op: ast::UnaryOperator::Not, expr } => (NodeKind::Not, vec![self.operand(expr)?]),
            Ast::UnaryOp { expr, .. } if let Some(&id) = self.recording.routines.find(syntax) => {
                (user_operator(id), vec![self.operand(expr)?])
            }
            Ast::BinaryOp { left, op, right } if let Some(&id) = self.recording.routines.find(op) => (
                user_operator(id),
                self.operands([&**left, right].into_iter().filter(|side| !is_absent_operand(side)))?,
            ),
            Ast::AnyOp { left, compare_op, right, .. } | Ast::AllOp { left, compare_op, right }
                if let Some(&id) = self.recording.routines.find(compare_op) =>
            {
                self.quantified_call(syntax, id, left, right)?
            }
            Ast::UnaryOp { op, expr } => (operator(op.to_string()), vec![self.operand(expr)?]),
            Ast::BinaryOp { left, op, right } => self.binary(left, op, right)?,
            Ast::Case { operand, conditions, else_result, .. } => {
                let arms = conditions.iter().flat_map(|arm| [&arm.condition, &arm.result]);
                let args = self.operands(operand.as_deref().into_iter().chain(arms).chain(else_result.as_deref()))?;
                (NodeKind::Case { has_operand: operand.is_some(), has_else: else_result.is_some() }, args)
            }
            Ast::Function(function) => return self.function(function, ty),
            Ast::Array(array) => (NodeKind::Array, self.operands(&array.elem)?),
            Ast::Tuple(fields) => (NodeKind::Row, self.operands(fields)?),
            Ast::Subquery(query) => return self.subquery(SubqueryKind::Scalar, None, query, ty),
            other => return self.predicate(other, ty),
        };
        Ok(self.tree.add(kind, args, ty.clone()))
    }

    /// ANY or ALL with the user-defined operator `id`. A subquery becomes an array.
    fn quantified_call(
        &mut self,
        whole: &Ast,
        id: u32,
        left: &'a Ast,
        right: &'a Ast,
    ) -> Result<(NodeKind, Vec<NodeId>)> {
        let value = self.operand(left)?;
        let array = match unnested(right) {
            Ast::Subquery(query) => self.subquery(SubqueryKind::Array, None, query, &PgType::AnyArray.into())?,
            _ => self.operand(right)?,
        };

        let syntax = if matches!(whole, Ast::AllOp { .. }) { CallSyntax::All } else { CallSyntax::Any };
        Ok((NodeKind::Call(Box::new(Call::new(Callee::Routine(id), syntax))), vec![value, array]))
    }

    /// An explicit cast. It is omitted where it only gives a literal its type.
    pub(super) fn cast(&mut self, operand: NodeId, written: &Value, to: &Type) -> NodeId {
        // Cluster version 4 cannot name a row type, so `NULL::t` must differ from a NULL whose type is inferred.
        let is_row_type = PgType::relation_of_oid(to.base.oid()).is_some();
        if written.ty.base == PgType::Unknown && self.tree[operand].ty == *to && !is_row_type {
            return operand;
        }
        self.tree.add(NodeKind::Cast, vec![operand], to.clone())
    }

    fn binary(&mut self, left: &'a Ast, op: &BinaryOperator, right: &'a Ast) -> Result<(NodeKind, Vec<NodeId>)> {
        Ok(match (op, right) {
            (BinaryOperator::And, _) => (NodeKind::And, self.operands(terms(left, op, right))?),
            (BinaryOperator::Or, _) => (NodeKind::Or, self.operands(terms(left, op, right))?),
            (BinaryOperator::Overlaps, _) => (NodeKind::Overlaps, self.operands([left, right])?),
            (BinaryOperator::Custom(name), Ast::BinaryOp { left: low, right: high, .. })
                if name == BETWEEN_SYMMETRIC =>
            {
                (NodeKind::Between { is_negated: false, is_symmetric: true }, self.operands([left, &**low, &**high])?)
            }
            _ => {
                let symbol = symbol_of(op);
                let args = self.operands([left, right].into_iter().filter(|side| !is_absent_operand(side)))?;

                let is_trigram = sql_functions::is_trigram_operator(&symbol)
                    && args.iter().all(|arg| self.tree[*arg].ty.base.is_string());
                let extension = self.context.catalog.extension(self.context.session.database_id, Extension::PG_TRGM);
                (NodeKind::Operator { symbol, extension: extension.filter(|_| is_trigram).map(|found| found.id) }, args)
            }
        })
    }

    fn predicate(&mut self, syntax: &'a Ast, ty: &Type) -> Result<NodeId> {
        let (kind, args): (_, Vec<&'a Ast>) = match syntax {
            Ast::IsNull(value) => (NodeKind::Is(Test::Null), vec![value]),
            Ast::IsNotNull(value) => (NodeKind::IsNot(Test::Null), vec![value]),
            Ast::IsTrue(value) => (NodeKind::Is(Test::True), vec![value]),
            Ast::IsNotTrue(value) => (NodeKind::IsNot(Test::True), vec![value]),
            Ast::IsFalse(value) => (NodeKind::Is(Test::False), vec![value]),
            Ast::IsNotFalse(value) => (NodeKind::IsNot(Test::False), vec![value]),
            Ast::IsUnknown(value) => (NodeKind::Is(Test::Unknown), vec![value]),
            Ast::IsNotUnknown(value) => (NodeKind::IsNot(Test::Unknown), vec![value]),
            Ast::IsDistinctFrom(left, right) | Ast::IsNotDistinctFrom(left, right) => {
                (NodeKind::Distinct, vec![left, right])
            }
            Ast::Between { expr, negated, low, high } if self.has_several_readings(expr) => {
                return self.comparisons(NodeKind::And, expr, vec![(">=", &**low), ("<=", &**high)], *negated);
            }
            Ast::Between { expr, negated, low, high } => {
                (NodeKind::Between { is_negated: *negated, is_symmetric: false }, vec![expr, low, high])
            }
            Ast::InList { expr, list, negated } if self.has_several_readings(expr) => {
                return self.comparisons(NodeKind::Or, expr, list.iter().map(|entry| ("=", entry)).collect(), *negated);
            }
            Ast::InList { expr, list, negated } => {
                (NodeKind::InList { is_negated: *negated }, std::iter::once(&**expr).chain(list).collect())
            }
            Ast::InSubquery { expr, subquery, negated } => {
                let test = self.subquery(SubqueryKind::Any("=".to_owned()), Some(expr), subquery, ty)?;
                return Ok(self.not_if(*negated, test));
            }
            Ast::Exists { subquery, negated } => {
                let test = self.subquery(SubqueryKind::Exists, None, subquery, ty)?;
                return Ok(self.not_if(*negated, test));
            }
            Ast::AnyOp { left, compare_op, right, .. } => match (symbol_of(compare_op), unnested(right)) {
                (symbol, Ast::Subquery(query)) => {
                    return self.subquery(SubqueryKind::Any(symbol), Some(left), query, ty);
                }
                (symbol, _) => (NodeKind::Any(symbol), vec![left, right]),
            },
            Ast::AllOp { left, compare_op, right } => match (symbol_of(compare_op), unnested(right)) {
                (symbol, Ast::Subquery(query)) => {
                    return self.subquery(SubqueryKind::All(symbol), Some(left), query, ty);
                }
                (symbol, _) => (NodeKind::All(symbol), vec![left, right]),
            },
            Ast::Like { negated, expr, pattern, escape_char, .. } => {
                return self.pattern_match("~~", *negated, expr, pattern, escape_char.as_ref());
            }
            Ast::ILike { negated, expr, pattern, escape_char, .. } => {
                return self.pattern_match("~~*", *negated, expr, pattern, escape_char.as_ref());
            }
            Ast::SimilarTo { negated, expr, pattern, escape_char } => {
                return self.pattern_match("~", *negated, expr, pattern, escape_char.as_ref());
            }
            other => return self.standard_call(other, ty),
        };

        let args = self.operands(args)?;
        let test = self.tree.add(kind, args, PgType::Bool);
        wrapped_operands::restore(&mut self.tree, test);
        Ok(self.not_if(matches!(syntax, Ast::IsNotDistinctFrom(..)), test))
    }

    fn not_if(&mut self, is_negated: bool, test: NodeId) -> NodeId {
        if is_negated { self.tree.add(NodeKind::Not, vec![test], PgType::Bool) } else { test }
    }

    /// Whether this is an untyped literal that is compared with values of different types.
    fn has_several_readings(&self, syntax: &Ast) -> bool {
        self.recording
            .value(syntax)
            .is_ok_and(|value| value.ty.base == PgType::Unknown && coerced_type(value).is_none())
    }

    /// Writes out the comparisons of such a literal, so that each has a typed constant.
    fn comparisons(
        &mut self,
        connective: NodeKind,
        literal: &Ast,
        others: Vec<(&str, &'a Ast)>,
        is_negated: bool,
    ) -> Result<NodeId> {
        let readings = &self.recording.value(literal)?.coercions;

        let mut tests = Vec::new();
        for (index, (symbol, other)) in others.into_iter().enumerate() {
            let Some((ty, Some(parsed))) = readings.get(index) else { return Err(unrecorded()) };
            let args = vec![self.constant(parsed, *ty)?, self.operand(other)?];
            tests.push(self.tree.add(operator(symbol.to_owned()), args, PgType::Bool));
        }

        let test = self.tree.add(connective, tests, PgType::Bool);
        Ok(self.not_if(is_negated, test))
    }

    fn pattern_match(
        &mut self,
        symbol: &str,
        is_negated: bool,
        value: &'a Ast,
        pattern: &'a Ast,
        escape: Option<&ast::ValueWithSpan>,
    ) -> Result<NodeId> {
        let value = self.operand(value)?;
        let mut pattern = self.operand(pattern)?;

        if symbol == "~" || escape.is_some() {
            let mut args = vec![pattern];
            if let Some(escape) = escape {
                args.push(self.literal(self.recording.value(escape)?)?);
            }
            let name = if symbol == "~" { "similar_to_escape" } else { "like_escape" };
            pattern = self.built_in(name, CallSyntax::Plain, args, &self.tree[pattern].ty.base.into());
        }

        let symbol = format!("{}{symbol}", if is_negated { "!" } else { "" });
        Ok(self.tree.add(operator(symbol), vec![value, pattern], PgType::Bool))
    }

    /// The binder recognizes a grouped subquery by its syntax, so repetitions must expand to equal syntax again.
    pub(super) fn subquery(
        &mut self,
        kind: SubqueryKind,
        operand: Option<&'a Ast>,
        syntax: &'a ast::Query,
        ty: &Type,
    ) -> Result<NodeId> {
        let args = self.operands(operand)?;

        let is_same = |other: &ast::Query| self.annotations.are_same_queries(other, syntax);
        let query = match self.scope.subqueries.iter().flatten().find(|(other, _)| is_same(other)) {
            Some((_, query)) => *query,
            None => {
                let query = self.query(syntax)?;
                self.scope.subqueries.iter_mut().for_each(|known| known.push((syntax, query)));
                query
            }
        };
        Ok(self.tree.add(NodeKind::Subquery(kind, query), args, ty.clone()))
    }

    fn indirection(&mut self, root: &'a Ast, mut chain: &'a [AccessExpr]) -> Result<NodeId> {
        // These names are part of the column reference.
        while let (Ast::Identifier(_), [AccessExpr::Dot(_), rest @ ..]) = (root, chain) {
            chain = rest;
        }
        let mut value = self.recording.value(root)?;

        // A field of a whole row is a column.
        let mut node = match (&value.reference, unnested(root), chain) {
            (
                Some(NodeKind::WholeRow(range)),
                Ast::Identifier(_) | Ast::QualifiedWildcard(..),
                [first @ AccessExpr::Dot(Ast::Identifier(name)), rest @ ..],
            ) if self.computed_field(name).is_none() => {
                let index = self.fields(&value.ty).iter().position(|(_, field)| field.name == normalize(name));
                let column = index.and_then(|index| self.recording.items[range.0].column_ids.get(index));
                let column = column.map(|&column| NodeKind::Column(ColumnRef { range: *range, column }));

                (value, chain) = (self.recording.value(first)?, rest);
                self.reference(column.as_ref(), &value.ty)?
            }
            _ => self.expression(root)?,
        };

        let is_subscript = |access: &AccessExpr| matches!(access, AccessExpr::Subscript(_));
        for accesses in chain.chunk_by(|one, next| is_subscript(one) && is_subscript(next)) {
            let mut args = vec![node];
            let kind = if let AccessExpr::Dot(Ast::Identifier(name)) = &accesses[0] {
                let field = self.fields(&value.ty).into_iter().find(|(_, field)| field.name == normalize(name));
                field
                    .map(|(field, _)| NodeKind::Field(field))
                    .or_else(|| self.computed_field(name))
                    .ok_or_else(unrecorded)?
            } else {
                NodeKind::Subscripts(
                    accesses.iter().map(|access| self.subscript(access, &mut args)).collect::<Result<_>>()?,
                )
            };

            value = self.recording.value(&accesses[0])?;
            node = self.tree.add(kind, args, value.ty.clone());
        }
        Ok(node)
    }

    /// The call that a field name stands for, if any.
    fn computed_field(&self, name: &ast::Ident) -> Option<NodeKind> {
        let id = *self.recording.routines.find(name)?;
        Some(NodeKind::Call(Box::new(Call::new(Callee::Routine(id), CallSyntax::Plain))))
    }

    fn subscript(&mut self, access: &'a AccessExpr, args: &mut Vec<NodeId>) -> Result<Subscript> {
        match access {
            AccessExpr::Subscript(ast::Subscript::Index { index }) => {
                args.push(self.operand(index)?);
                Ok(Subscript::Index)
            }
            AccessExpr::Subscript(ast::Subscript::Slice { lower_bound, upper_bound, .. }) => {
                args.extend(self.operands(lower_bound.iter().chain(upper_bound))?);
                Ok(Subscript::Slice { has_lower: lower_bound.is_some(), has_upper: upper_bound.is_some() })
            }
            AccessExpr::Dot(_) => Err(unrecorded()),
        }
    }
}

fn operator(symbol: String) -> NodeKind {
    NodeKind::Operator { symbol, extension: None }
}

/// A user-defined operator is a routine, so it is stored as a call.
fn user_operator(id: u32) -> NodeKind {
    NodeKind::Call(Box::new(Call::new(Callee::Routine(id), CallSyntax::Plain)))
}

/// The type that a value was coerced to, if all its uses agree.
fn coerced_type(value: &Value) -> Option<PgType> {
    let mut types = value.coercions.iter().map(|(ty, _)| *ty);
    types.next().filter(|first| types.all(|ty| ty == *first))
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

//! Expressions of every kind, and casts, arrays and CASE.

use crate::expressions::conditional::Shared;
use crate::tree::Op;
use sql_catalog::definition::{CallSyntax, NodeKind, SubqueryKind, Test};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{PgType, Type};
use sqlparser::ast::{self, Expr as Ast};

use super::literal::{interval_literal, signed_number};
use super::{Resolver, Value};
use crate::errors::{Result, fail};
use crate::expressions::ExprBuilder;
use crate::legacy::text::legacy_type;
use crate::names::{find_collation, name_parts, unnested};
use crate::type_name::{NameOrigin, catalog_stand_in, find_stored_type, find_type, resolve_type};

impl<'a> Resolver<'a> {
    /// Resolves an expression. Its type may be left `unknown`.
    pub fn expression(&mut self, syntax: &'a Ast) -> Result<Value> {
        level(|| match syntax {
            Ast::Nested(inner) => self.expression(inner),
            Ast::Identifier(word) => self.word(word),
            Ast::CompoundIdentifier(parts) => {
                self.identifier(parts).or_else(|error| self.computed_column(parts, error))
            }
            Ast::CompoundFieldAccess { root, access_chain } => self.indirection(root, access_chain),
            Ast::QualifiedWildcard(name, _) => self.row_named(&name_parts(name)?),
            Ast::Value(value) => self.literal(&value.value),
            Ast::Interval(interval) => {
                self.constant(interval_literal(interval, self.context.session.types.style.intervals)?)
            }
            Ast::TypedString(typed) => {
                let to = self.named_type(&typed.data_type)?;
                self.literal(&typed.value.value).and_then(|value| self.cast(value, to))
            }
            Ast::Cast {
                kind: ast::CastKind::Cast | ast::CastKind::DoubleColon,
                expr,
                data_type,
                format: None,
                array: false,
            } => self.written_cast(expr, data_type),
            Ast::Collate { expr, collation } => self.collate(expr, collation),
            Ast::UnaryOp { op: ast::UnaryOperator::Not, expr } => self.apply(NodeKind::Not, [&**expr]),
            Ast::UnaryOp { .. } if let Some(number) = signed_number(syntax) => self.constant(number?),
            Ast::UnaryOp { op, expr } => {
                self.expression(expr).and_then(|value| self.operator(&[], &op.to_string(), vec![value]))
            }
            Ast::BinaryOp { left, op, right } => self.binary(left, op, right),
            Ast::Case { operand, conditions, else_result, .. } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Ast::Function(function) => self.function(function),
            Ast::Array(array) if array.named => self.array(&array.elem, None),
            Ast::Tuple(fields) => self.value_list(fields).and_then(|fields| self.operation(NodeKind::Row, fields)),
            Ast::Subquery(query) => self.subquery(SubqueryKind::Scalar, query),
            other => self.predicate(other),
        })
    }

    pub(super) fn expressions(&mut self, syntax: impl IntoIterator<Item = &'a Ast>) -> Result<Vec<Value>> {
        syntax.into_iter().map(|expr| self.expression(expr)).collect()
    }

    /// A node that evaluates all its operands.
    pub(super) fn operation(&mut self, kind: NodeKind, operands: Vec<Value>) -> Result<Value> {
        let value = self.add(kind, operands, PgType::Unknown, ExprBuilder::operation);
        self.refuse_user_comparisons(&[]).and(value)
    }

    /// The same, given the syntax of the operands.
    pub(super) fn apply(&mut self, kind: NodeKind, operands: impl IntoIterator<Item = &'a Ast>) -> Result<Value> {
        let operands = self.expressions(operands)?;
        self.operation(kind, operands)
    }

    pub(super) fn not_if(&mut self, is_negated: bool, test: Value) -> Result<Value> {
        if is_negated { self.operation(NodeKind::Not, vec![test]) } else { Ok(test) }
    }

    fn predicate(&mut self, syntax: &'a Ast) -> Result<Value> {
        let (kind, operand) = match syntax {
            Ast::IsNull(value) => (NodeKind::Is(Test::Null), value),
            Ast::IsNotNull(value) => (NodeKind::IsNot(Test::Null), value),
            Ast::IsTrue(value) => (NodeKind::Is(Test::True), value),
            Ast::IsNotTrue(value) => (NodeKind::IsNot(Test::True), value),
            Ast::IsFalse(value) => (NodeKind::Is(Test::False), value),
            Ast::IsNotFalse(value) => (NodeKind::IsNot(Test::False), value),
            Ast::IsUnknown(value) => (NodeKind::Is(Test::Unknown), value),
            Ast::IsNotUnknown(value) => (NodeKind::IsNot(Test::Unknown), value),
            Ast::IsDistinctFrom(left, right) | Ast::IsNotDistinctFrom(left, right) => {
                let (left, right) = (self.expression(left)?, self.expression(right)?);
                let test = self.distinct(left, right)?;
                return self.not_if(matches!(syntax, Ast::IsNotDistinctFrom(..)), test);
            }
            Ast::Between { expr, negated, low, high } => return self.between([expr, low, high], *negated, false),
            Ast::InList { expr, list, negated } => return self.in_list(expr, list, *negated),
            Ast::InSubquery { expr, subquery, negated } => {
                let test = self.quantified_rows(expr, &[], "=", subquery, false)?;
                return self.not_if(*negated, test);
            }
            Ast::Exists { subquery, negated } => {
                let test = self.subquery(SubqueryKind::Exists, subquery)?;
                return self.not_if(*negated, test);
            }
            Ast::AnyOp { left, compare_op, right, .. } => return self.quantified(left, compare_op, right, false),
            Ast::AllOp { left, compare_op, right } => return self.quantified(left, compare_op, right, true),
            Ast::Like { negated, any: false, expr, pattern, escape_char } => {
                return self.pattern_match(if *negated { "!~~" } else { "~~" }, expr, pattern, escape_char.as_ref());
            }
            Ast::ILike { negated, any: false, expr, pattern, escape_char } => {
                return self.pattern_match(if *negated { "!~~*" } else { "~~*" }, expr, pattern, escape_char.as_ref());
            }
            Ast::SimilarTo { negated, expr, pattern, escape_char } => {
                return self.pattern_match(if *negated { "!~" } else { "~" }, expr, pattern, escape_char.as_ref());
            }
            other => return self.standard_call(other),
        };
        self.apply(kind, [&**operand])
    }

    /// A name, or one of the reserved words that are values.
    fn word(&mut self, word: &ast::Ident) -> Result<Value> {
        const VALUES: [&str; 6] =
            ["current_role", "current_schema", "current_catalog", "current_user", "session_user", "user"];

        let is = |keyword: &str| word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword);
        match VALUES.into_iter().find(|keyword| is(keyword)) {
            Some(function) => self.built_in(function, CallSyntax::Keyword, Vec::new()),
            // Unlike in PostgreSQL 16, it is not reserved, so a column of this name wins.
            None if is("system_user") => match self.identifier(std::slice::from_ref(word)) {
                Err(error) if error.code == code::UNDEFINED_COLUMN => {
                    self.built_in("system_user", CallSyntax::Keyword, Vec::new())
                }
                found => found,
            },
            None if is("default") => fail(code::SYNTAX_ERROR, "DEFAULT is not allowed in this context"),
            None => self.identifier(std::slice::from_ref(word)),
        }
    }

    fn written_cast(&mut self, operand: &'a Ast, name: &ast::DataType) -> Result<Value> {
        let to = match (self.named_type(name), catalog_stand_in(name)) {
            (Err(error), Some(stand_in))
                if matches!(error.code, code::UNDEFINED_OBJECT | code::FEATURE_NOT_SUPPORTED) =>
            {
                return self.stand_in_cast(operand, name, stand_in);
            }
            (to, _) => to?,
        };
        let value = match (unnested(operand), to.base.element()) {
            (Ast::Array(array), Some(element)) => self.array(&array.elem, Some(element))?,
            _ => self.expression(operand)?,
        };
        self.cast(value, to)
    }

    /// A cast to a type for which the system catalogs have a stand-in. Such a type has no input function, so the operand
    /// must be NULL or a column of the stand-in type.
    fn stand_in_cast(&mut self, operand: &'a Ast, name: &ast::DataType, stand_in: PgType) -> Result<Value> {
        let value = self.expression(operand)?;
        let needs_no_input = match unnested(operand) {
            Ast::Value(literal) => literal.value == ast::Value::Null,
            Ast::Identifier(_) | Ast::CompoundIdentifier(_) => value.expr.ty.base == stand_in,
            _ => false,
        };
        if !needs_no_input {
            return Err(SqlError::unsupported(format!("a cast to {name} of anything but NULL or a catalog column")));
        }
        self.cast(value, stand_in.into())
    }

    /// An explicit cast. A definition omits it where it only gives a literal its type.
    pub(super) fn cast(&mut self, operand: Value, to: Type) -> Result<Value> {
        // Cluster version 4 cannot name a row type, so `NULL::t` must differ from a NULL whose type is inferred.
        let is_omitted = self.exprs.is_defining
            && self.is_untyped_literal(&operand)
            && Type::from(to.base) == to
            && PgType::relation_of_oid(to.base.oid()).is_none();
        let literal = operand.node;

        let cast = self.add(NodeKind::Cast, vec![operand], to, ExprBuilder::operation)?;
        if is_omitted && self.type_literal(literal)? {
            self.tree.nodes.pop();
            return Ok(Value::tagged(literal, cast.expr));
        }
        Ok(cast)
    }

    pub(super) fn is_untyped_literal(&self, value: &Value) -> bool {
        let node = &self.tree[value.node];
        matches!(node.kind, NodeKind::Constant(_)) && node.ty.base == PgType::Unknown
    }

    /// The type that a cast or a column definition list names.
    pub(super) fn named_type(&self, name: &ast::DataType) -> Result<Type> {
        let (FunctionContext { catalog, session }, rules) = (self.context, &self.exprs);
        match rules.views.legacy() {
            Some(legacy) => legacy_type(catalog, session, legacy, name),
            None if rules.is_from_catalog() && !rules.rights.checks_names => find_stored_type(catalog, session, name),
            // Earlier releases accepted modifiers on any type here.
            None if rules.is_from_catalog() || rules.variables.is_routine() => {
                resolve_type(catalog, session, name, NameOrigin::Client)
            }
            None => find_type(catalog, session, name),
        }
    }

    fn collate(&mut self, operand: &'a Ast, name: &ast::ObjectName) -> Result<Value> {
        self.require_types()?;
        let value = self.expression(operand)?;

        // Earlier releases ignored the clause on a type without collations.
        let (ty, tag) = (value.expr.ty.base, value.expr.tag);
        let is_collatable = ty.or_text().is_collatable();
        if !is_collatable && (self.exprs.is_from_catalog() || self.exprs.variables.is_routine()) {
            return Ok(value);
        }
        let collation = find_collation(self.context.catalog, self.context.session, name, ty)?;
        if !is_collatable {
            return Ok(value);
        }

        // Conversions apply to the operand.
        let mut collated = self.operation(NodeKind::Collate(collation), vec![value])?;
        collated.expr.tag = tag;
        Ok(collated)
    }

    /// `element` is the type that a following cast wants of the elements.
    fn array(&mut self, items: &'a [Ast], element: Option<PgType>) -> Result<Value> {
        let resolve = |item: &'a Ast| match item {
            Ast::Array(inner) => level(|| self.array(&inner.elem, element)),
            other => self.expression(other),
        };
        let items = items.iter().map(resolve).collect::<Result<_>>()?;
        self.add(NodeKind::Array, items, PgType::Unknown, |exprs, _, _, items| exprs.array(items, element))
    }

    fn case(
        &mut self,
        operand: Option<&'a Ast>,
        arms: &'a [ast::CaseWhen],
        otherwise: Option<&'a Ast>,
    ) -> Result<Value> {
        let mut operand = operand.map(|operand| self.typed_expression(operand)).transpose()?;
        let mut operands = Vec::with_capacity(2 * arms.len());
        for arm in arms {
            let test = self.expression(&arm.condition)?;
            match &operand {
                None => self.exprs.settle(&test.expr, PgType::Bool),
                Some(value) if matches!(test.expr.op, Op::Param(_)) && test.expr.ty.base == PgType::Unknown => {
                    if !self.implies_user_operator(value, [("=", &test)])? {
                        self.exprs.when(Some(&value.expr), test.expr.clone())?;
                    }
                }
                Some(_) => {}
            }
            operands.extend([test, self.expression(&arm.result)?]);
        }

        if let Some(value) = &operand
            && self.implies_user_operator(value, operands.iter().step_by(2).map(|other| ("=", other)))?
        {
            let value = if self.is_untyped_literal(value) {
                self.cast(value.clone(), PgType::Text.into())?
            } else {
                value.clone()
            };
            for other in operands.iter_mut().step_by(2) {
                *other = self.operator(&[], "=", vec![value.clone(), other.clone()])?;
            }
            operand = None;
        }

        let (has_operand, has_else) = (operand.is_some(), otherwise.is_some());
        let operands = operand.into_iter().chain(operands).chain(self.expressions(otherwise)?).collect();
        let case =
            self.add(NodeKind::Case { has_operand, has_else }, operands, PgType::Unknown, |exprs, _, _, mut args| {
                let (otherwise, mut args) = (args.pop_if(|_| has_else), args.into_iter());
                let (shared, operand) = has_operand.then(|| args.next()).flatten().map(Shared::of).unzip();

                let mut arms = Vec::new();
                while let Some((test, result)) = args.next().zip(args.next()) {
                    arms.push((exprs.when(operand.as_ref(), test)?, result));
                }
                Ok(shared.into_iter().fold(exprs.case(arms, otherwise)?, |case, shared| shared.around(case)))
            });
        self.refuse_user_comparisons(&[]).and(case)
    }

    /// Expressions whose places all have this type, if they have one.
    pub(super) fn settled(
        &mut self,
        syntax: impl IntoIterator<Item = &'a Ast>,
        ty: Option<PgType>,
    ) -> Result<Vec<Value>> {
        let settled = |syntax| {
            let value = self.expression(syntax)?;
            ty.into_iter().for_each(|ty| self.exprs.settle(&value.expr, ty));
            Ok(value)
        };
        syntax.into_iter().map(settled).collect()
    }
}

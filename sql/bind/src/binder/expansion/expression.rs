//! Expressions.

use sql_catalog::definition::{
    Call, CallSyntax, Callee, Frame, FrameBound, FrameExclusion, FrameUnits, NodeId, NodeKind, QueryId, SortKey,
    SubqueryKind, Subscript, Test, Window,
};
use sql_error::stack::level;
use sql_parser::{BETWEEN_SYMMETRIC, syntax};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{self, AccessExpr, BinaryOperator, Expr as Ast, FunctionArg, FunctionArguments, UnaryOperator};

use super::{Expander, pin, pinned_type, quoted};
use crate::binder::coerce::are_different_relations;

impl Expander<'_> {
    /// An expression without its implicit cast, which the binder derives again from the types.
    pub fn expression(&mut self, id: NodeId) -> Ast {
        level(|| self.node(id))
    }

    pub(super) fn expressions(&mut self, ids: &[NodeId]) -> Vec<Ast> {
        ids.iter().map(|id| self.expression(*id)).collect()
    }

    fn boxed(&mut self, id: NodeId) -> Box<Ast> {
        Box::new(self.expression(id))
    }

    /// An argument with its implicit cast, so that an overload added by a later release cannot capture the call.
    fn argument(&mut self, id: NodeId) -> Box<Ast> {
        let node = &self.tree[id];
        if node.kind == NodeKind::ImplicitCast && !node.ty.base.is_row() {
            Box::new(self.cast(id))
        } else {
            self.boxed(id)
        }
    }

    fn cast(&mut self, id: NodeId) -> Ast {
        syntax::cast(ast::CastKind::Cast, self.boxed(self.tree[id].args[0]), pinned_type(&[id.0]))
    }

    fn node(&mut self, id: NodeId) -> Ast {
        let tree = self.tree;
        let args = &tree[id].args[..];

        match &tree[id].kind {
            NodeKind::Constant(_)
            | NodeKind::Column(_)
            | NodeKind::WholeRow(_)
            | NodeKind::SystemColumn(..)
            | NodeKind::OutputColumn(_)
            | NodeKind::Parameter(_)
            | NodeKind::DomainValue => Ast::value(ast::Value::Placeholder(pin(id.0).value)),
            NodeKind::Cast => self.cast(id),
            // The tables may no longer be parent and child.
            NodeKind::ImplicitCast if are_different_relations(tree[args[0]].ty.base, tree[id].ty.base) => self.cast(id),
            NodeKind::ImplicitCast => self.expression(args[0]),
            NodeKind::Collate(_) => Ast::Collate { expr: self.boxed(args[0]), collation: vec![pin(id.0)].into() },
            NodeKind::Operator { symbol, .. } => match (args, syntax::prefix_operator(symbol)) {
                ([only], Some(op)) => Ast::UnaryOp { op, expr: self.argument(*only) },
                ([only], None) => syntax::prefix_operation(vec![symbol.clone()], self.argument(*only)),
                _ => binary(self.argument(args[0]), custom(symbol), self.argument(args[1])),
            },
            NodeKind::And => self.connective(&BinaryOperator::And, args),
            NodeKind::Or => self.connective(&BinaryOperator::Or, args),
            NodeKind::Not => not(self.expression(args[0])),
            NodeKind::Is(Test::Null) => Ast::IsNull(self.boxed(args[0])),
            NodeKind::Is(Test::True) => Ast::IsTrue(self.boxed(args[0])),
            NodeKind::Is(Test::False) => Ast::IsFalse(self.boxed(args[0])),
            NodeKind::Is(Test::Unknown) => Ast::IsUnknown(self.boxed(args[0])),
            NodeKind::IsNot(Test::Null) => Ast::IsNotNull(self.boxed(args[0])),
            NodeKind::IsNot(Test::True) => Ast::IsNotTrue(self.boxed(args[0])),
            NodeKind::IsNot(Test::False) => Ast::IsNotFalse(self.boxed(args[0])),
            NodeKind::IsNot(Test::Unknown) => Ast::IsNotUnknown(self.boxed(args[0])),
            NodeKind::Distinct => Ast::IsDistinctFrom(self.boxed(args[0]), self.boxed(args[1])),
            NodeKind::Overlaps => binary(self.boxed(args[0]), BinaryOperator::Overlaps, self.boxed(args[1])),
            NodeKind::Between { is_negated, is_symmetric } => self.between(args, *is_negated, *is_symmetric),
            NodeKind::InList { is_negated } => {
                Ast::InList { expr: self.boxed(args[0]), list: self.expressions(&args[1..]), negated: *is_negated }
            }
            NodeKind::Any(symbol) => any(self.boxed(args[0]), symbol, self.expression(args[1])),
            NodeKind::All(symbol) => all(self.boxed(args[0]), symbol, self.expression(args[1])),
            NodeKind::Subquery(kind, query) => self.subquery(kind, *query, args),
            NodeKind::Case { has_operand, .. } => self.case(args, *has_operand),
            NodeKind::Call(call) => match call.syntax {
                CallSyntax::Any => any(self.boxed(args[0]), &pin(id.0).value, self.expression(args[1])),
                CallSyntax::All => all(self.boxed(args[0]), &pin(id.0).value, self.expression(args[1])),
                _ => Ast::Function(self.call(id, call)),
            },
            NodeKind::Array => Ast::Array(ast::Array { elem: self.expressions(args), named: true }),
            NodeKind::Row => syntax::call_of(quoted("row"), self.expressions(args)),
            NodeKind::Field(_) => Ast::CompoundFieldAccess {
                root: self.boxed(args[0]),
                access_chain: vec![AccessExpr::Dot(Ast::Identifier(pin(id.0)))],
            },
            NodeKind::Subscripts(subscripts) => self.subscripts(subscripts, args),
        }
    }

    /// A balanced tree, since there may be many thousands of terms.
    fn connective(&mut self, op: &BinaryOperator, terms: &[NodeId]) -> Ast {
        if terms.len() < 2 {
            return self.expression(terms[0]);
        }
        let (left, right) = terms.split_at(terms.len().div_ceil(2));
        binary(Box::new(self.connective(op, left)), op.clone(), Box::new(self.connective(op, right)))
    }

    fn between(&mut self, args: &[NodeId], negated: bool, is_symmetric: bool) -> Ast {
        let [expr, low, high] = [0, 1, 2].map(|index| self.boxed(args[index]));
        if !is_symmetric {
            return Ast::Between { expr, negated, low, high };
        }

        let test = binary(expr, custom(BETWEEN_SYMMETRIC), Box::new(binary(low, BinaryOperator::And, high)));
        if negated { not(test) } else { test }
    }

    fn subquery(&mut self, kind: &SubqueryKind, query: QueryId, args: &[NodeId]) -> Ast {
        let query = self.query(query);
        match kind {
            SubqueryKind::Exists => Ast::Exists { subquery: query, negated: false },
            SubqueryKind::Scalar => Ast::Subquery(query),
            SubqueryKind::Array => {
                Ast::Function(syntax::function(vec![quoted("array")].into(), FunctionArguments::Subquery(query)))
            }
            SubqueryKind::Any(symbol) => any(self.boxed(args[0]), symbol, Ast::Subquery(query)),
            SubqueryKind::All(symbol) => all(self.boxed(args[0]), symbol, Ast::Subquery(query)),
        }
    }

    fn case(&mut self, args: &[NodeId], has_operand: bool) -> Ast {
        let (arms, otherwise) = args[usize::from(has_operand)..].as_chunks::<2>();
        let arm = |[when, then]: &[NodeId; 2]| ast::CaseWhen {
            condition: self.expression(*when),
            result: self.expression(*then),
        };

        Ast::Case {
            conditions: arms.iter().map(arm).collect(),
            operand: has_operand.then(|| self.boxed(args[0])),
            else_result: otherwise.first().map(|result| self.boxed(*result)),
            case_token: AttachedToken::empty(),
            end_token: AttachedToken::empty(),
        }
    }

    fn subscripts(&mut self, subscripts: &[Subscript], args: &[NodeId]) -> Ast {
        let root = self.boxed(args[0]);
        let mut index = 0;
        let mut next = || {
            index += 1;
            self.expression(args[index])
        };

        let subscripts = subscripts.iter().map(|subscript| match subscript {
            Subscript::Index => ast::Subscript::Index { index: next() },
            Subscript::Slice { has_lower, has_upper } => ast::Subscript::Slice {
                lower_bound: has_lower.then(&mut next),
                upper_bound: has_upper.then(&mut next),
                stride: None,
            },
        });
        Ast::CompoundFieldAccess { root, access_chain: subscripts.map(AccessExpr::Subscript).collect() }
    }

    fn call(&mut self, id: NodeId, call: &Call) -> ast::Function {
        let tree = self.tree;
        let mut name = match &call.callee {
            Callee::BuiltIn(name) | Callee::Extension(_, name) => name.split('.').map(quoted).collect(),
            Callee::Routine(_) | Callee::Constructor(_) => vec![pin(id.0)],
        };
        let over = call.over.map(|window| self.window(&tree[window], &mut name[0]));

        let order_by = Some(self.sort_keys(&call.order_by, Self::expression)).filter(|keys| !keys.is_empty());
        let arguments = ast::FunctionArgumentList {
            duplicate_treatment: call.is_distinct.then_some(ast::DuplicateTreatment::Distinct),
            args: self.arguments(call, &tree[id].args),
            clauses: order_by.map(ast::FunctionArgumentClause::OrderBy).into_iter().collect(),
        };

        ast::Function {
            within_group: self.sort_keys(&call.within_group, Self::expression),
            filter: call.filter.map(|filter| self.boxed(filter)),
            over,
            ..syntax::function(name.into(), FunctionArguments::List(arguments))
        }
    }

    pub(super) fn arguments(&mut self, call: &Call, args: &[NodeId]) -> Vec<FunctionArg> {
        if call.syntax == CallSyntax::Star {
            return vec![FunctionArg::Unnamed(ast::FunctionArgExpr::Wildcard)];
        }

        let argument = |(index, arg): (usize, &NodeId)| {
            // An aggregate's sort keys are matched with its arguments as written.
            let mut value = if call.order_by.is_empty() { self.argument(*arg) } else { self.boxed(*arg) };
            if call.is_variadic && index + 1 == args.len() {
                value = Box::new(Ast::Prefixed { prefix: "VARIADIC".into(), value });
            }
            match call.argument_names.get(index) {
                Some(Some(name)) => FunctionArg::Named {
                    name: quoted(name),
                    arg: ast::FunctionArgExpr::Expr(*value),
                    operator: ast::FunctionArgOperator::RightArrow,
                },
                _ => syntax::positional(*value),
            }
        };
        args.iter().enumerate().map(argument).collect()
    }

    pub(super) fn sort_keys<T: Copy>(
        &mut self,
        keys: &[SortKey<T>],
        expand: fn(&mut Self, T) -> Ast,
    ) -> Vec<ast::OrderByExpr> {
        let expanded = |key: &SortKey<T>| ast::OrderByExpr {
            expr: expand(self, key.key),
            options: ast::OrderByOptions { asc: Some(!key.is_descending), nulls_first: Some(key.nulls_first) },
            with_fill: None,
        };
        keys.iter().map(expanded).collect()
    }

    fn window(&mut self, window: &Window, function: &mut ast::Ident) -> ast::WindowType {
        if let Some(exclusion) = window.frame.and_then(|frame| frame.exclusion) {
            let exclusion = match exclusion {
                FrameExclusion::CurrentRow => sql_parser::FrameExclusion::CurrentRow,
                FrameExclusion::Group => sql_parser::FrameExclusion::Group,
                FrameExclusion::Ties => sql_parser::FrameExclusion::Ties,
            };
            function.span = self.next_span();
            self.annotations.add_frame_exclusion(function, exclusion);
        }

        ast::WindowType::WindowSpec(ast::WindowSpec {
            window_name: None,
            partition_by: self.expressions(&window.partition_by),
            order_by: self.sort_keys(&window.order_by, Self::expression),
            window_frame: window.frame.map(|frame| self.frame(frame)),
        })
    }

    fn frame(&mut self, frame: Frame) -> ast::WindowFrame {
        let units = match frame.units {
            FrameUnits::Rows => ast::WindowFrameUnits::Rows,
            FrameUnits::Range => ast::WindowFrameUnits::Range,
            FrameUnits::Groups => ast::WindowFrameUnits::Groups,
        };
        let mut bound = |bound: FrameBound| match bound {
            FrameBound::Preceding(offset) => ast::WindowFrameBound::Preceding(offset.map(|id| self.boxed(id))),
            FrameBound::CurrentRow => ast::WindowFrameBound::CurrentRow,
            FrameBound::Following(offset) => ast::WindowFrameBound::Following(offset.map(|id| self.boxed(id))),
        };
        ast::WindowFrame { units, start_bound: bound(frame.start), end_bound: frame.end.map(bound) }
    }
}

fn custom(symbol: &str) -> BinaryOperator {
    BinaryOperator::Custom(symbol.to_owned())
}

fn binary(left: Box<Ast>, op: BinaryOperator, right: Box<Ast>) -> Ast {
    Ast::BinaryOp { left, op, right }
}

fn not(test: Ast) -> Ast {
    Ast::UnaryOp { op: UnaryOperator::Not, expr: Box::new(test) }
}

fn any(left: Box<Ast>, symbol: &str, right: Ast) -> Ast {
    Ast::AnyOp { left, compare_op: custom(symbol), right: Box::new(right), is_some: false }
}

fn all(left: Box<Ast>, symbol: &str, right: Ast) -> Ast {
    Ast::AllOp { left, compare_op: custom(symbol), right: Box::new(right) }
}

//! The resolver: turns syntax into a [`Tree`], in which every name refers to an object, a column or a variable.
//!
//! ```text
//!   SELECT fee(amount) FROM bills      ranges  0: relation 16400
//!                                      nodes   0: column 2 of range 0
//!                                              1: routine 16410 of node 0
//! ```
//!
//! Every statement and every new definition takes this way. `*`, `USING` and `NATURAL` are expanded, and a construct that
//! implies a user-defined operator becomes calls of it.
//!
//! Some names depend on types: overloads, fields, and the columns of a function. The resolver infers types with an
//! [`ExprBuilder`]. Most statements have no such name, so it first tries without.
//!
//! Knows nothing of plans, of privileges on relations, and of the clauses in which aggregates or subqueries may occur.

mod assigned_value;
mod call;
mod callee;
mod column;
mod column_name;
mod computed_field;
mod expression;
mod field;
mod from;
mod literal;
mod operator;
mod precedence;
mod qualifier;
mod query;
mod relation;
mod returning;
mod scope;
mod select;
mod sort_key;
mod sql_json;
mod store;
mod subquery;
mod table_function;
mod user_equality;
mod user_operator;
mod window;
mod with;
mod wrapped_operands;
mod write;

pub use query::only_expression;
pub(crate) use scope::Owner;
pub(crate) use with::binding_order;

use shortcuts::Shortcut;
use sql_catalog::Catalog;
use sql_catalog::definition::{Node, NodeId, NodeKind, QueryId, Tree};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_parser::Annotations;
use sql_types::{CastContext, PgType, Type};
use sqlparser::ast;
use sqlparser::tokenizer::Location;

use crate::errors::Result;
use crate::expressions::ExprBuilder;
use crate::expressions::columns::Output;
use crate::expressions::literal::null;
use crate::expressions::observed::Observed;
use crate::tree::{ColumnId, Expr, Op, Tag};
use scope::Scope;

/// Resolves one statement or expression.
pub(crate) struct Resolver<'a> {
    context: FunctionContext<'a>,
    input: Input<'a>,
    exprs: ExprBuilder<'a>,
    /// Without this, the types of nodes other than constants and casts are unknown.
    infers_types: bool,
    tree: Tree,
    positions: Vec<(NodeId, Location)>,
    /// The enclosing queries, the innermost last. Never empty.
    scopes: Vec<Scope<'a>>,
    /// The visible WITH items, the innermost last.
    with_items: Vec<with::WithItem>,
    /// The annotations that were read, in order.
    annotated: Vec<subquery::Annotated<'a>>,
    /// The calls that operators compute, each with the column that stands for its value.
    computed: Vec<(call::Computed, ColumnId)>,
    /// The types of whole rows, each with its relation's OID. Column aliases make such a type an anonymous record.
    row_types: Vec<(Type, u32)>,
}

/// What syntax is resolved with, apart from the rules of its [`ExprBuilder`].
#[derive(Clone, Copy)]
pub(crate) struct Input<'a> {
    /// The statement's text, for the positions of errors.
    pub text: &'a str,
    pub annotations: &'a Annotations,
    /// What an expression can name outside a query.
    pub owners: &'a [Owner],
    /// The number of columns in the source of an INSERT, if that runs separately.
    pub source_width: Option<usize>,
}

/// A resolved statement or expression.
pub(crate) struct Resolved {
    pub tree: Tree,
    /// The position of each call in the text.
    pub positions: Vec<(NodeId, Location)>,
    observed: Observed,
}

/// A resolved expression.
#[derive(Clone)]
pub(crate) struct Value {
    pub node: NodeId,
    /// An expression of the same type, which is never executed.
    expr: Expr,
}

/// A resolved query.
pub(crate) struct Rows {
    pub id: QueryId,
    outputs: Vec<Output>,
}

/// The number of entries of each kind in a tree.
#[derive(Clone, Copy)]
struct TreeSize {
    nodes: usize,
    queries: usize,
    ranges: usize,
    windows: usize,
}

impl<'a> Resolver<'a> {
    /// Calls `resolve` with a resolver that follows the rules of `rules`.
    pub fn run<T>(
        rules: &ExprBuilder<'a>,
        input: Input<'a>,
        resolve: impl Fn(&mut Resolver<'a>) -> Result<T>,
    ) -> Result<(Resolved, T)> {
        let attempt = |infers_types| {
            let mut resolver = Resolver::new(rules, input, infers_types);
            let result = resolver.add_owners().and_then(|()| resolve(&mut resolver))?;
            let observed = resolver.exprs.observed.unwrap_or_default();
            Ok((Resolved { tree: resolver.tree, positions: resolver.positions, observed }, result))
        };

        // After any error, the attempt with types decides: it finds the first error in the order of the text.
        if !rules.is_defining
            && !has_user_comparisons(rules.context.catalog)
            && Shortcut::UntypedResolution.is_enabled()
            && let Ok(resolved) = attempt(false)
        {
            Shortcut::UntypedResolution.reached_if(true);
            return Ok(resolved);
        }
        attempt(true)
    }

    fn tree_size(&self) -> TreeSize {
        let Tree { nodes, queries, ranges, windows, .. } = &self.tree;
        TreeSize { nodes: nodes.len(), queries: queries.len(), ranges: ranges.len(), windows: windows.len() }
    }

    /// Removes the entries that were added since the tree had this size.
    fn truncate_tree(&mut self, size: TreeSize) {
        self.tree.nodes.truncate(size.nodes);
        self.tree.queries.truncate(size.queries);
        self.tree.ranges.truncate(size.ranges);
        self.tree.windows.truncate(size.windows);
        self.positions.retain(|(node, _)| node.0 < size.nodes);
        self.exprs.observed.iter_mut().for_each(|observed| _ = observed.coercions.split_off(&NodeId(size.nodes)));
    }

    fn new(rules: &ExprBuilder<'a>, input: Input<'a>, infers_types: bool) -> Self {
        Resolver {
            context: rules.context,
            input,
            exprs: rules.for_inference(),
            infers_types,
            tree: Tree::default(),
            positions: Vec::new(),
            scopes: vec![Scope::default()],
            with_items: Vec::new(),
            annotated: Vec::new(),
            computed: Vec::new(),
            row_types: Vec::new(),
        }
    }

    /// Ends an attempt without types.
    fn require_types(&self) -> Result<()> {
        if self.infers_types { Ok(()) } else { Err(SqlError::internal("resolving this name needs types")) }
    }

    /// Adds a node of type `ty`. With types, `infer` builds its expression, whose type replaces an unknown one.
    fn add(
        &mut self,
        kind: NodeKind,
        operands: Vec<Value>,
        ty: impl Into<Type>,
        infer: impl FnOnce(&mut ExprBuilder<'a>, &Tree, &Node, Vec<Expr>) -> Result<Expr>,
    ) -> Result<Value> {
        let node = self.tree.add(kind, operands.iter().map(|operand| operand.node).collect(), ty);
        if !self.infers_types {
            return Ok(Value { node, expr: null() });
        }

        let args = operands.into_iter().map(|operand| operand.expr).collect();
        let expr = infer(&mut self.exprs, &self.tree, &self.tree[node], args)?;
        if self.tree[node].ty.base == PgType::Unknown {
            self.tree.set_type(node, expr.ty.clone());
        }
        Ok(Value::tagged(node, expr))
    }

    /// Adds a node whose expression is already built.
    fn add_built(&mut self, kind: NodeKind, args: Vec<NodeId>, expr: Expr) -> Value {
        Value::tagged(self.tree.add(kind, args, expr.ty.clone()), expr)
    }

    /// Gives a literal or a parameter the type that its place assigns it to. The lowering reports a mismatch.
    fn read_as(&mut self, expr: Expr, ty: &Type) -> Result<()> {
        if self.infers_types && self.exprs.can_cast(&expr, ty.base, CastContext::Assignment) {
            self.exprs.cast(expr, &Type::new(ty.base, ty.typmod), CastContext::Assignment)?;
        }
        Ok(())
    }

    /// An expression in a place that assigns it to this type.
    pub fn expression_as(&mut self, syntax: &'a ast::Expr, ty: impl Into<Type>) -> Result<NodeId> {
        let Value { node, expr } = self.expression(syntax)?;
        self.read_as(expr, &ty.into()).map(|()| node)
    }

    /// An expression in which an untyped literal is text.
    pub fn typed_expression(&mut self, syntax: &'a ast::Expr) -> Result<Value> {
        let Value { node, expr } = self.expression(syntax)?;
        Ok(Value { node, expr: if self.infers_types { self.exprs.resolve_unknown(expr)? } else { expr } })
    }

    fn condition(&mut self, syntax: Option<&'a ast::Expr>) -> Result<Option<NodeId>> {
        syntax.map(|syntax| self.expression_as(syntax, PgType::Bool)).transpose()
    }
}

impl Value {
    fn tagged(node: NodeId, expr: Expr) -> Value {
        Value { node, expr: Expr { tag: Tag::new(node.0), ..expr } }
    }
}

/// Stands for a value that only the lowering can build. Equal numbers and operands mean equal values.
fn opaque(number: usize, operands: Vec<Expr>, ty: impl Into<Type>) -> Expr {
    Expr::new(Op::Operand(number), operands, ty)
}

/// Whether IN, BETWEEN, CASE and their like may imply a user-defined operator.
fn has_user_comparisons(catalog: &Catalog) -> bool {
    ["=", "<>", "<", "<=", ">", ">="].iter().any(|symbol| catalog.has_routine_named(symbol))
}

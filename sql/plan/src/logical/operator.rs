//! Extension nodes: operators that DataFusion lacks or whose semantics its rules would not preserve.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::common::{DFSchema, DFSchemaRef, Result, internal_err};
use datafusion::logical_expr::{Expr as LogicalExpr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};
use sql_bind::tree::{ColumnId, Columns, Expr, JoinKind, SetKind};

use super::context::{Context, Scope, column_id, column_ids};
use super::node::LogicalNode;

/// An extension node. DataFusion's rules see which columns it needs, but cannot rewrite its expressions.
#[derive(Clone, Debug)]
pub(crate) struct Operator {
    pub node: Arc<LogicalNode>,
    pub inputs: Vec<Arc<LogicalPlan>>,
    /// The outer columns of a dependent join's right side.
    lateral: Vec<ColumnId>,
    schema: DFSchemaRef,
    context: Arc<Context>,
}

/// The root of a plan: the select list, which is evaluated in order for each row that the client fetches.
#[derive(Debug)]
pub(crate) struct Output {
    exprs: Arc<Vec<Expr>>,
    input: LogicalPlan,
}

impl Context {
    /// An extension node over these inputs.
    pub(crate) fn operator(self: &Arc<Self>, node: LogicalNode, inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
        Operator::new(self, Arc::new(node), inputs, Vec::new()).map(extension)
    }

    /// A join whose right side refers to the `lateral` columns.
    pub(super) fn dependent_join(
        self: &Arc<Self>,
        node: LogicalNode,
        inputs: Vec<LogicalPlan>,
        lateral: Vec<ColumnId>,
    ) -> Result<LogicalPlan> {
        Operator::new(self, Arc::new(node), inputs, lateral).map(extension)
    }
}

impl Operator {
    pub fn of(plan: &LogicalPlan) -> Option<&Operator> {
        downcast(plan)
    }

    /// A copy with another node and other inputs.
    pub fn rebuild(&self, node: LogicalNode, inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
        self.context.dependent_join(node, inputs, self.lateral.clone())
    }

    pub fn cloned_inputs(&self) -> Vec<LogicalPlan> {
        self.inputs.iter().map(|input| LogicalPlan::clone(input)).collect()
    }

    /// Adds the columns that it reads, or that its right side reads from its left.
    pub fn add_used(&self, to: &mut Columns) {
        to.extend(&self.lateral);
        self.node.add_used(to);
    }

    /// The columns of its inputs.
    pub fn scope(&self) -> Result<Scope<'_>> {
        Scope::new(&Vec::from_iter(self.inputs.iter().map(|input| &**input.schema())))
    }

    fn new(
        context: &Arc<Context>,
        node: Arc<LogicalNode>,
        inputs: Vec<LogicalPlan>,
        lateral: Vec<ColumnId>,
    ) -> Result<Self> {
        let schema = output_schema(context, &node, &inputs)?;
        let inputs = inputs.into_iter().map(Arc::new).collect();
        Ok(Operator { node, inputs, lateral, schema, context: context.clone() })
    }
}

fn output_schema(context: &Context, node: &LogicalNode, inputs: &[LogicalPlan]) -> Result<DFSchemaRef> {
    let (passing, keys) = match node {
        LogicalNode::SetOperation(_) => (&[][..], None),
        LogicalNode::Aggregate(aggregate) => (inputs, Some(&aggregate.keys)),
        LogicalNode::Join { kind: JoinKind::Semi | JoinKind::Anti, .. } => (&inputs[..1], None),
        _ => (inputs, None),
    };
    let mut defined = Vec::new();
    node.add_defined(&mut defined);
    if let ([only], None, []) = (passing, keys, &defined[..]) {
        return Ok(only.schema().clone());
    }

    let mut seen = Columns::new();
    let mut fields = Vec::new();
    for (table, field) in passing.iter().flat_map(|input| input.schema().iter()) {
        let id = column_id(field.name())?;
        if keys.is_none_or(|keys| keys.contains(&id)) && seen.insert(id) {
            fields.push((table.cloned(), field.clone()));
        }
    }
    fields.extend(defined.into_iter().filter(|id| seen.insert(*id)).map(|id| (None, context.field(id))));
    DFSchema::new_with_metadata(fields, Default::default()).map(Arc::new)
}

impl UserDefinedLogicalNodeCore for Operator {
    fn name(&self) -> &str {
        match &*self.node {
            LogicalNode::Unit | LogicalNode::Values { .. } => "ValuesScan",
            LogicalNode::Scan(_) => "IndexScan",
            LogicalNode::System { .. } => "SystemScan",
            LogicalNode::Functions { .. } => "FunctionScan",
            LogicalNode::Cte { .. } | LogicalNode::Supplied { .. } => "CteScan",
            LogicalNode::WorkTable { .. } => "WorkTableScan",
            LogicalNode::Filter { .. } => "PinnedFilter",
            LogicalNode::Map { .. } => "PinnedProjection",
            LogicalNode::Aggregate(_) => "PinnedAggregate",
            LogicalNode::Window(_) => "PinnedWindow",
            LogicalNode::Sort { .. } => "PinnedSort",
            LogicalNode::Limit { .. } => "PinnedLimit",
            LogicalNode::Barrier => "SecurityBarrier",
            LogicalNode::Join { .. } => "DependentJoin",
            LogicalNode::Unique { .. } => "DistinctOn",
            LogicalNode::Lock { .. } => "LockRows",
            LogicalNode::SetOperation(set) => match set.kind {
                SetKind::Union => "Append",
                SetKind::Intersect => "Intersect",
                SetKind::Except => "Except",
                SetKind::Recursive(_) => "RecursiveUnion",
            },
        }
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        self.inputs.iter().map(Arc::as_ref).collect()
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<LogicalExpr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scope = self.scope().map_err(|_| fmt::Error)?;
        let mut details = Vec::new();
        match &*self.node {
            LogicalNode::Values { rows, .. } => details.push(format!("{} rows", rows.len())),
            LogicalNode::System { table, .. } => details.push(table.name.to_string()),
            LogicalNode::Cte { cte, .. } => details.push(cte.name.clone()),
            LogicalNode::Supplied { name, .. } => details.push(name.clone()),
            LogicalNode::Map { values: list } | LogicalNode::Functions { calls: list, .. } => {
                details.extend(
                    list.iter().map(|(id, value)| self.context.lower_definition(*id, value, &scope).to_string()),
                );
            }
            node => {
                if let LogicalNode::Join { kind, .. } = node {
                    details.push(format!("{kind:?}"));
                }
                node.for_each_expr(|expr| details.push(self.context.lower_expr(expr, &scope).to_string()));
            }
        }
        write!(f, "{}{}{}", self.name(), if details.is_empty() { "" } else { ": " }, details.join(", "))
    }

    fn with_exprs_and_inputs(&self, _: Vec<LogicalExpr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        if self.inputs.iter().zip(&inputs).all(|(old, new)| Arc::ptr_eq(old.schema(), new.schema())) {
            return Ok(Operator { inputs: inputs.into_iter().map(Arc::new).collect(), ..self.clone() });
        }
        Operator::new(&self.context, self.node.clone(), inputs, self.lateral.clone())
    }

    fn necessary_children_exprs(&self, outputs: &[usize]) -> Option<Vec<Vec<usize>>> {
        let ids = column_ids(self.schema()).ok()?;
        let mut needed: Columns = outputs.iter().map(|index| ids[*index]).collect();
        self.add_used(&mut needed);
        self.inputs.iter().map(|input| indices(input, &needed)).collect()
    }
}

impl Output {
    pub fn plan(exprs: Vec<Expr>, input: LogicalPlan) -> LogicalPlan {
        extension(Output { exprs: Arc::new(exprs), input })
    }

    /// The select list, if `plan` is a root.
    pub fn exprs(plan: &LogicalPlan) -> &[Expr] {
        downcast::<Output>(plan).map_or(&[], |output| &output.exprs)
    }

    /// The inverse of [`Output::plan`].
    pub fn take(plan: LogicalPlan) -> Result<(LogicalPlan, Vec<Expr>)> {
        let Some(Output { exprs, input }) = downcast(&plan) else {
            return internal_err!("the plan has no output node");
        };
        let (exprs, input) = (exprs.clone(), input.clone());
        drop(plan);
        Ok((input, Arc::unwrap_or_clone(exprs)))
    }
}

impl UserDefinedLogicalNodeCore for Output {
    fn name(&self) -> &str {
        "Output"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        DFSchema::empty_ref()
    }

    fn expressions(&self) -> Vec<LogicalExpr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }

    fn with_exprs_and_inputs(&self, _: Vec<LogicalExpr>, mut inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Output { exprs: self.exprs.clone(), input: inputs.remove(0) })
    }

    fn necessary_children_exprs(&self, _: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![indices(&self.input, &self.exprs.iter().flat_map(Expr::columns).collect())?])
    }
}

/// Implements the comparisons that DataFusion requires. Bound trees have none, so they are compared by identity.
macro_rules! compare_by_identity {
    ($node:ty, $bound:ident, $inputs:ident) => {
        impl PartialEq for $node {
            fn eq(&self, other: &Self) -> bool {
                Arc::ptr_eq(&self.$bound, &other.$bound) && self.$inputs == other.$inputs
            }
        }

        impl Eq for $node {}

        impl PartialOrd for $node {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                (self == other).then_some(Ordering::Equal)
            }
        }

        /// The optimizer hashes plans to decide on another pass. It makes only one, so the inputs are left out.
        impl Hash for $node {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.name().hash(state);
            }
        }
    };
}

compare_by_identity!(Operator, node, inputs);
compare_by_identity!(Output, exprs, input);

fn extension(node: impl UserDefinedLogicalNodeCore) -> LogicalPlan {
    LogicalPlan::Extension(Extension { node: Arc::new(node) })
}

fn downcast<T: 'static>(plan: &LogicalPlan) -> Option<&T> {
    let LogicalPlan::Extension(extension) = plan else { return None };
    extension.node.as_any().downcast_ref()
}

/// The positions of these columns in the schema of `plan`.
fn indices(plan: &LogicalPlan, columns: &Columns) -> Option<Vec<usize>> {
    let ids = column_ids(plan.schema()).ok()?;
    Some((0..ids.len()).filter(|index| columns.contains(&ids[*index])).collect())
}

//! Extension nodes: operators that DataFusion lacks or whose semantics its rules would not preserve.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

use datafusion::common::{DFSchema, DFSchemaRef, Result, internal_err};
use datafusion::logical_expr::{Expr as LogicalExpr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};
use sql_bind::tree::{ColumnId, Columns, Expr, JoinKind, Node, Rel, SetKind};
use sql_error::stack::level;

use super::context::{Context, Scope, column_id, column_ids};

/// A bound operator over logical inputs. DataFusion's rules see which columns it needs, but cannot rewrite its expressions.
#[derive(Clone, Debug)]
pub(crate) struct Operator {
    /// The operator without its inputs.
    pub rel: Arc<Rel>,
    pub inputs: Vec<Arc<LogicalPlan>>,
    /// The outer columns of a dependent join's right side.
    lateral: Vec<ColumnId>,
    /// Computed on demand for embedded trees: the rules that read those use column IDs.
    schema: OnceLock<DFSchemaRef>,
    context: Arc<Context>,
}

/// The root of a plan: the select list, which is evaluated in order for each row that the client fetches.
#[derive(Debug)]
pub(crate) struct Output {
    exprs: Arc<Vec<Expr>>,
    input: LogicalPlan,
}

impl Context {
    /// An extension node for `rel`, which has no inputs of its own.
    pub(crate) fn operator(self: &Arc<Self>, rel: Rel, inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
        Operator::new(self, Arc::new(rel), inputs, Vec::new()).map(extension)
    }

    /// A join whose right side refers to the `lateral` columns.
    pub(super) fn dependent_join(
        self: &Arc<Self>,
        node: Node,
        inputs: Vec<LogicalPlan>,
        lateral: Vec<ColumnId>,
    ) -> Result<LogicalPlan> {
        Operator::new(self, Arc::new(Rel::leaf(node)), inputs, lateral).map(extension)
    }

    /// A whole tree as extension nodes.
    pub(crate) fn embed(self: &Arc<Self>, mut rel: Rel) -> LogicalPlan {
        let inputs = rel.inputs.drain(..).map(|input| Arc::new(level(|| self.embed(input)))).collect();
        let (rel, context) = (Arc::new(rel), self.clone());
        extension(Operator { rel, inputs, lateral: Vec::new(), schema: OnceLock::new(), context })
    }
}

impl Operator {
    pub fn of(plan: &LogicalPlan) -> Option<&Operator> {
        downcast(plan)
    }

    /// A copy with another node and other inputs.
    pub fn rebuild(&self, node: Node, inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
        self.context.dependent_join(node, inputs, self.lateral.clone())
    }

    pub fn cloned_inputs(&self) -> Vec<LogicalPlan> {
        self.inputs.iter().map(|input| LogicalPlan::clone(input)).collect()
    }

    /// The columns of its inputs.
    pub fn scope(&self) -> Result<Scope<'_>> {
        Scope::new(&Vec::from_iter(self.inputs.iter().map(|input| &**input.schema())))
    }

    fn new(context: &Arc<Context>, rel: Arc<Rel>, inputs: Vec<LogicalPlan>, lateral: Vec<ColumnId>) -> Result<Self> {
        let schema = output_schema(context, &rel.node, &inputs)?.into();
        let inputs = inputs.into_iter().map(Arc::new).collect();
        Ok(Operator { rel, inputs, lateral, schema, context: context.clone() })
    }
}

fn output_schema(context: &Context, node: &Node, inputs: &[LogicalPlan]) -> Result<DFSchemaRef> {
    let (passing, keys) = match node {
        Node::SetOperation(_) => (&[][..], None),
        Node::Aggregate(aggregate) => (inputs, Some(&aggregate.keys)),
        Node::Probe(_) | Node::Join(JoinKind::Semi | JoinKind::Anti, _) => (&inputs[..1], None),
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
        match &self.rel.node {
            Node::Unit | Node::Values(..) => "ValuesScan",
            Node::Scan(_) => "IndexScan",
            Node::System(..) => "SystemScan",
            Node::Functions(..) => "FunctionScan",
            Node::Cte(..) | Node::Step(..) => "CteScan",
            Node::WorkTable(..) => "WorkTableScan",
            Node::Filter(_) => "PinnedFilter",
            Node::Map(_) => "PinnedProjection",
            Node::Aggregate(_) => "PinnedAggregate",
            Node::Window(_) => "PinnedWindow",
            Node::Sort(..) => "PinnedSort",
            Node::Limit(..) => "PinnedLimit",
            Node::Barrier => "SecurityBarrier",
            Node::Join(..) => "DependentJoin",
            Node::Probe(_) => "Probe",
            Node::Unique(_) => "DistinctOn",
            Node::Lock(..) => "LockRows",
            Node::SetOperation(set) => match set.kind {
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
        let compute = || output_schema(&self.context, &self.rel.node, &self.cloned_inputs());
        self.schema.get_or_init(|| level(compute).expect("fields are named after distinct column IDs"))
    }

    fn expressions(&self) -> Vec<LogicalExpr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scope = self.scope().map_err(|_| fmt::Error)?;
        let mut details = Vec::new();
        match &self.rel.node {
            Node::Values(_, rows) => details.push(format!("{} rows", rows.len())),
            Node::System(table, ..) => details.push(table.name.to_string()),
            Node::Cte(cte, _) => details.push(cte.name.clone()),
            Node::Step(_, name, _) => details.push(name.clone()),
            Node::Map(list) | Node::Functions(list, _) => {
                details.extend(
                    list.iter().map(|(id, value)| self.context.lower_definition(*id, value, &scope).to_string()),
                );
            }
            node => {
                if let Node::Join(kind, _) = node {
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
        Operator::new(&self.context, self.rel.clone(), inputs, self.lateral.clone())
    }

    fn necessary_children_exprs(&self, outputs: &[usize]) -> Option<Vec<Vec<usize>>> {
        let ids = column_ids(self.schema()).ok()?;
        let mut needed: Columns = outputs.iter().map(|index| ids[*index]).chain(self.lateral.iter().copied()).collect();
        self.rel.node.add_used(&mut needed);
        self.inputs.iter().map(|input| indices(input, &needed)).collect()
    }
}

impl Output {
    pub fn plan(exprs: Vec<Expr>, input: LogicalPlan) -> LogicalPlan {
        extension(Output { exprs: Arc::new(exprs), input })
    }

    /// The inverse of [`Output::plan`].
    pub fn take(plan: LogicalPlan) -> Result<(Vec<Expr>, LogicalPlan)> {
        let Some(Output { exprs, input }) = downcast(&plan) else {
            return internal_err!("the plan has no output node");
        };
        let (exprs, input) = (exprs.clone(), input.clone());
        drop(plan);
        Ok((Arc::unwrap_or_clone(exprs), input))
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

compare_by_identity!(Operator, rel, inputs);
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

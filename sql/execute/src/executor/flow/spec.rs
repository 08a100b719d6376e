//! What every flow of a query is told before any plan: the plans of its stages name scans by their places here, and functions by name.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::logical_expr::ScalarUDF;
use serde::{Deserialize, Serialize};
use sql_bind::tree::ColumnId;
use sql_error::SqlError;
use sql_types::PgType;
use txn::Span;

use super::expression::{EXPRESSION_LEVELS_MAX, WireExpr};
use super::parts::Part;
use super::pipeline::Pipeline;
use crate::Running;
use crate::columns::BatchBuilder;
use crate::executor::Result;
use crate::executor::function::{Function, column_name};

#[derive(Clone, Serialize, Deserialize)]
pub(in crate::executor) struct FlowSpec {
    /// In the order of a stage's tasks. The gateway is the first.
    #[serde(rename = "nodes")]
    pub(super) nodes: Vec<u64>,
    /// How many each task has, and how many threads each flow.
    #[serde(rename = "partitions")]
    pub partitions: usize,
    /// The nodes exchange no rows among themselves: each sends one stream to the gateway.
    #[serde(rename = "is_single_stage")]
    pub(super) is_single_stage: bool,
    #[serde(rename = "scans")]
    pub(super) scans: Vec<ScanSpec>,
    #[serde(rename = "functions")]
    functions: Vec<FunctionSpec>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ScanSpec {
    #[serde(rename = "pipeline")]
    pub pipeline: Pipeline,
    /// Its spans, each with the node that is to read it.
    #[serde(rename = "parts")]
    parts: Vec<(u64, Vec<u8>, Vec<u8>)>,
    /// The most pages to read of each span.
    #[serde(rename = "pages")]
    pub pages: u32,
}

/// See [`Function`].
#[derive(Clone, Serialize, Deserialize)]
struct FunctionSpec {
    #[serde(rename = "name")]
    name: String,
    #[serde(rename = "expr")]
    expr: WireExpr,
    #[serde(rename = "columns")]
    columns: Vec<(ColumnId, PgType)>,
    #[serde(rename = "gives_keys")]
    gives_keys: bool,
}

impl FlowSpec {
    pub(super) fn new(gateway: u64, partitions: usize, is_single_stage: bool, scans: Vec<ScanSpec>) -> Self {
        let holders = scans.iter().flat_map(|scan| &scan.parts).map(|(node, ..)| *node);
        let others = BTreeSet::from_iter(holders.filter(|node| *node != gateway));
        let nodes = [gateway].into_iter().chain(others).collect();
        FlowSpec { nodes, partitions, is_single_stage, scans, functions: Vec::new() }
    }

    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Takes in a function, and gives it back as the other nodes will have it.
    ///
    /// # Errors
    /// When it does not travel.
    pub fn add_function(
        &mut self,
        Function { name, expr, columns, gives_keys, running, .. }: Function,
    ) -> Result<Function> {
        let expr = WireExpr::of(&expr, &running.eval_context(), EXPRESSION_LEVELS_MAX);
        let expr = expr.ok_or_else(|| SqlError::internal("an expression does not travel"))?;
        let spec = FunctionSpec { name, expr, columns, gives_keys };
        spec.to_function(&running).inspect(|_| self.functions.push(spec))
    }

    pub(super) fn functions(&self, running: &Running) -> Result<Vec<Arc<ScalarUDF>>> {
        self.functions.iter().map(|spec| Ok(Arc::new(ScalarUDF::new_from_impl(spec.to_function(running)?)))).collect()
    }

    /// All that is read.
    pub fn spans(&self) -> Vec<Span> {
        self.scans.iter().flat_map(ScanSpec::parts).map(|(_, span)| span).collect()
    }
}

impl ScanSpec {
    pub fn new(pipeline: Pipeline, parts: impl IntoIterator<Item = Part>, pages: u32) -> Self {
        let part = |Part { node, span }| (node, span.start.into(), span.end.into());
        ScanSpec { pipeline, parts: parts.into_iter().map(part).collect(), pages }
    }

    pub fn parts(&self) -> impl Iterator<Item = (u64, Span)> {
        self.parts
            .iter()
            .map(|(node, start, end)| (*node, Span { start: start.clone().into(), end: end.clone().into() }))
    }

    pub fn builder(&self) -> BatchBuilder {
        BatchBuilder::new(self.pipeline.columns().map(|(id, ty)| (column_name(id), ty)))
    }

    pub fn schema(&self) -> SchemaRef {
        self.builder().schema()
    }
}

impl FunctionSpec {
    fn to_function(&self, running: &Running) -> Result<Function> {
        Ok(Function::new(
            self.name.clone(),
            self.expr.to_expr()?,
            self.columns.clone(),
            self.gives_keys,
            running.clone(),
        ))
    }
}

#[cfg(test)]
mod formats;

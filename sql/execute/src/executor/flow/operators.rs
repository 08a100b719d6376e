//! The operators of ours in the plan of a stage, and how they travel.

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{internal_datafusion_err, internal_err};
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use datafusion_distributed::DistributedTaskContext;
use datafusion_proto::physical_plan::{PhysicalExtensionCodec, PhysicalProtoConverterExtension};
use futures::channel::mpsc;
use futures::{FutureExt, SinkExt, StreamExt, TryStreamExt, future, stream};
use sql_context::apart::Items;
use sql_error::SqlError;
use sql_error::stack::DeepStream;
use txn::Span;

use super::shared::{Flow, LEVELS};
use super::spec::FlowSpec;
use crate::engine::{Plan, from_datafusion, to_datafusion};
use crate::executor::Execution;
use crate::executor::column_scan::Assignment;
use crate::executor::cursor::Cursor;

/// One of the scans of a [`FlowSpec`]. A task reads the parts that are its node's, or all of them if it is the only one.
#[derive(Clone, Debug)]
pub(super) struct ScanExec {
    place: usize,
    properties: Arc<PlanProperties>,
}

impl ScanExec {
    pub fn new(spec: &FlowSpec, place: usize) -> Self {
        let (columns, partitions) = (
            EquivalenceProperties::new(spec.scans[place].schema()),
            Partitioning::UnknownPartitioning(spec.partitions),
        );
        let properties = PlanProperties::new(columns, partitions, EmissionType::Incremental, Boundedness::Bounded);
        ScanExec { place, properties: Arc::new(properties) }
    }
}

impl ExecutionPlan for ScanExec {
    fn name(&self) -> &str {
        "ScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        Vec::new()
    }

    fn apply_expressions(&self, _: &mut ExprVisitor<'_>) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Plan>) -> Result<Plan> {
        Ok(self)
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let (flow, place) = (flow_of(&context)?, self.place);
        let is_alone = DistributedTaskContext::from_ctx(&context).task_count == 1;
        let own = flow.spec.scans[place].parts().filter(|(node, _)| is_alone || *node == flow.node());
        let spans = Vec::from_iter(own.skip(partition).step_by(flow.spec.partitions).map(|(_, span)| span));
        // It has a thread from its first batch on, and not one of the flow's, for it waits for disks and for other nodes.
        let launch = move |spans| {
            let batches: Items<RecordBatch> = Box::pin(DeepStream::new(LEVELS, read(flow.clone(), place, spans)));
            flow.running.apart().stream(|_| future::ready(Ok(batches)))
        };
        let batches = stream::iter((!spans.is_empty()).then_some(spans)).flat_map(launch).map_err(to_datafusion);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}

fn read(flow: Arc<Flow>, place: usize, spans: Vec<Span>) -> Items<RecordBatch> {
    let (mut sender, batches) = mpsc::channel(0);
    let reader = async move {
        let ((plan, report), mut builder) = (&flow.scans[place], flow.spec.scans[place].builder());
        for span in spans {
            let assignment = Some(Assignment::new(span, flow.spec.scans[place].pages));
            let mut run = Execution { vectorizes: true, assignment, ..Execution::new(&flow.running, plan) };
            let mut cursor = Cursor::new(&plan.root);
            while let batch = cursor
                .next_batch(&mut builder, &mut run)
                .await
                .inspect_err(|error| note_conflict(error, &run, &flow))?
                && batch.num_rows() > 0
            {
                report.lock().rows_given += batch.num_rows() as u64;
                sender.send(Ok(batch)).await.map_err(|_| SqlError::cancelled())?;
            }
            let (mut report, done) = (report.lock(), run.assignment.take().unwrap_or_default());
            report.rows_read += done.rows_read;
            report.rows_cached += done.rows_cached;
            report.resume = done.rest.start;
        }
        Ok(())
    };
    Box::pin(stream::select(batches, reader.boxed().into_stream().try_filter_map(|()| future::ready(Ok(None)))))
}

/// Remembers where a scan met a lock or an uncertain row.
fn note_conflict(error: &SqlError, run: &Execution<'_>, flow: &Flow) {
    if let Some(assignment) = run.assignment.as_ref().filter(|_| error.conflict.is_some()) {
        flow.conflict.get_or_init(|| assignment.rest.clone());
    }
}

/// Makes an error of a panic below it. The library's broadcast would take a panic for the end of its input.
#[derive(Debug)]
pub(super) struct ContainedExec(pub Plan);

impl ExecutionPlan for ContainedExec {
    fn name(&self) -> &str {
        "ContainedExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.0.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.0]
    }

    fn apply_expressions(&self, _: &mut ExprVisitor<'_>) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(ContainedExec(children.swap_remove(0))))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let batches = DeepStream::new(LEVELS, self.0.execute(partition, context)?.map_err(from_datafusion));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.0.schema(), batches.map_err(to_datafusion))))
    }
}

pub(super) type ExprVisitor<'a> = dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion> + 'a;

impl DisplayAs for ScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name(), self.place)
    }
}

impl DisplayAs for ContainedExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

fn flow_of(context: &TaskContext) -> Result<Arc<Flow>> {
    context.session_config().get_extension().ok_or_else(|| internal_datafusion_err!("a task has no flow"))
}

/// A scan travels as its place, in one byte; the other operator as nothing but its input.
#[derive(Debug)]
pub(super) struct Codec;

impl PhysicalExtensionCodec for Codec {
    fn try_encode(&self, plan: Plan, bytes: &mut Vec<u8>, _: &dyn PhysicalProtoConverterExtension) -> Result<()> {
        match plan.downcast_ref::<ScanExec>().map(|scan| u8::try_from(scan.place)) {
            Some(Ok(place)) => bytes.push(place),
            None if plan.is::<ContainedExec>() => {}
            _ => return internal_err!("{} does not travel", plan.name()),
        }
        Ok(())
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Plan],
        context: &TaskContext,
        _: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Plan> {
        let spec = &flow_of(context)?.spec;
        match (bytes, inputs) {
            (&[place], []) if usize::from(place) < spec.scans.len() => Ok(Arc::new(ScanExec::new(spec, place.into()))),
            ([], [input]) => Ok(Arc::new(ContainedExec(input.clone()))),
            _ => internal_err!("an unknown operator"),
        }
    }
}

#[cfg(test)]
mod tests;

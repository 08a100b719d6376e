//! Adds spilling and key filters to DataFusion's hash join, which fails if its build side does not fit in memory.
//!
//! ```text
//!   read the build side ─┬─ it fits ──▶ publish its keys to the probe side's scans ─▶ one HashJoinExec
//!                        └─ too large ▶ partition both sides on disk ─▶ a HashJoinExec for each pair of partitions
//! ```

mod partitioned;

use std::fmt;
use std::sync::Arc;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::concat_batches;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{JoinType, internal_datafusion_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, InputDistributionRequirements, PlanProperties,
};
use futures::{StreamExt, TryStreamExt, stream};
use shortcuts::Shortcut;
use sql_context::interrupt;

use super::batch_size::{fitted, peek_row_bytes, row_bytes};
use super::key_filter::{KeyFilter, KeySet};
use super::semi_join::with_early_exit;
use super::streams::{Batches, Plan, Slot, slots_plan, stream_plan};
use super::{ENTRY_BYTES, to_datafusion};
use crate::columns::batch_bytes;
use crate::spill::{SpillSpace, UNSPILLED_BYTES};

/// The output of each partition, once one of them has read the build side. Each takes its own.
type Outputs = Option<Result<Vec<Option<Batches>>, Arc<DataFusionError>>>;

/// The filters to fill, each with the position of its key among the columns of the build side.
type KeyFilters = Vec<(usize, Arc<KeyFilter>)>;

pub(crate) struct SpillingJoinExec {
    join: Arc<HashJoinExec>,
    key_filters: KeyFilters,
    properties: Arc<PlanProperties>,
    outputs: Arc<tokio::sync::Mutex<Outputs>>,
}

impl SpillingJoinExec {
    /// REQUIRES: the join is not a full one, and all its partitions share one hash table.
    pub fn new(join: HashJoinExec, key_filters: KeyFilters) -> Self {
        // Spilling loses the order of the probe side.
        let properties = PlanProperties::new(
            EquivalenceProperties::new(join.schema()),
            Partitioning::UnknownPartitioning(join.properties().partitioning.partition_count()),
            EmissionType::Both,
            Boundedness::Bounded,
        );
        SpillingJoinExec {
            join: Arc::new(join),
            key_filters,
            properties: Arc::new(properties),
            outputs: Arc::default(),
        }
    }
}

/// Reads the build side, and returns the output of each partition. If the join spills, the first partition gives all rows.
async fn start(
    join: Arc<HashJoinExec>,
    key_filters: KeyFilters,
    context: Arc<TaskContext>,
) -> Result<Vec<Option<Batches>>> {
    let config = context.session_config();
    let space: Arc<SpillSpace> = config.get_extension().ok_or_else(|| internal_datafusion_err!("no spill space"))?;
    let reservation = MemoryConsumer::new("hash join input").register(context.memory_pool());
    let mut input = join.left().execute(0, context.clone())?;
    let mut batches = Vec::new();
    while let Some(batch) = input.try_next().await? {
        let bytes = batch_bytes(&batch) + ENTRY_BYTES * batch.num_rows();
        let has_several_rows = batch.num_rows() > 1 || !batches.is_empty();
        batches.push(batch);

        let is_refused = reservation.try_grow(bytes).is_err();
        let is_large = reservation.size() > UNSPILLED_BYTES.max(space.free_bytes() / 2);
        if is_refused || ((is_large || has_several_rows) && Shortcut::HashJoinSpill.is_taken_if(is_large)) {
            drop(reservation);
            let build = stream::iter(batches).map(Ok).chain(input).boxed();
            return Ok(vec![Some(partitioned::join(join, build, &space, context).await?)]);
        }
    }

    let build = concat_batches(&input.schema(), &batches)?;
    drop((input, batches, reservation));
    for (position, filter) in key_filters {
        filter.get_or_init(|| KeySet::of(build.column(position).as_primitive()));
    }
    probe(&join, build, &context)
}

/// The output of each partition for a build side that is in memory.
fn probe(join: &HashJoinExec, build: RecordBatch, context: &Arc<TaskContext>) -> Result<Vec<Option<Batches>>> {
    let right = join.right();
    let build_row_bytes = row_bytes(&build);
    let needs_right = build.num_rows() > 0 || matches!(join.join_type(), JoinType::Right | JoinType::RightAnti);
    if !needs_right {
        return Ok(Vec::new());
    }

    let slots =
        Vec::from_iter((0..right.properties().partitioning.partition_count()).map(|_| Slot::new(right.schema())));
    let build = stream_plan(build.schema(), stream::iter([Ok(build)]).boxed())?;
    let join = with_early_exit(Arc::new(with_inputs(join, vec![build, slots_plan(right.schema(), &slots)?])?))?;
    let output = |(partition, slot): (usize, Arc<Slot>)| {
        let (join, right, context) = (join.clone(), right.clone(), context.clone());
        let start = async move {
            let (probe_row_bytes, input) = peek_row_bytes(right.execute(partition, context.clone())?).await?;
            slot.fill(input);
            join.execute(partition, fitted(&context, build_row_bytes + probe_row_bytes))
        };
        Some(stream::once(start).try_flatten().boxed())
    };
    Ok(slots.into_iter().enumerate().map(output).collect())
}

fn with_inputs(join: &HashJoinExec, inputs: Vec<Plan>) -> Result<HashJoinExec> {
    join.builder().reset_state().with_new_children(inputs)?.recompute_properties().build()
}

impl ExecutionPlan for SpillingJoinExec {
    fn name(&self) -> &str {
        "SpillingJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        self.join.input_distribution_requirements()
    }

    fn children(&self) -> Vec<&Plan> {
        self.join.children()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.join.apply_expressions(visit)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(Self::new(with_inputs(&self.join, children)?, self.key_filters.clone())))
    }

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let join = self.join.clone();
        let key_filters = self.key_filters.clone();
        let outputs = self.outputs.clone();
        let output = async move {
            let mut outputs = outputs.lock().await;
            if outputs.is_none() {
                // The others must not read the rest of the build side if this partition stops halfway.
                *outputs = Some(Err(Arc::new(to_datafusion(sql_error::SqlError::cancelled()))));
                *outputs = Some(Box::pin(start(join, key_filters, context)).await.map_err(Arc::new));
            }
            match outputs.as_mut().expect("it has just been set") {
                Ok(outputs) => Ok(stream::iter(outputs.get_mut(partition).and_then(Option::take)).flatten()),
                Err(error) => Err(DataFusionError::Shared(error.clone())),
            }
        };

        // One batch of input can become millions of rows.
        let batches =
            stream::once(output).try_flatten().map(|batch| interrupt::check().map_err(to_datafusion).and(batch));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}

impl DisplayAs for SpillingJoinExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.join.fmt_as(format, f)
    }
}

impl fmt::Debug for SpillingJoinExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple(self.name()).field(&self.join).finish()
    }
}

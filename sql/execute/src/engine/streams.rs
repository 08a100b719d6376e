//! Plans whose partitions are streams that have already started. They can be executed once.

use std::fmt;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::common::internal_datafusion_err;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::stream::BoxStream;
use futures::{TryStreamExt, stream};
use parking_lot::Mutex;

pub(crate) type Plan = Arc<dyn ExecutionPlan>;
pub(super) type Batches = BoxStream<'static, Result<RecordBatch>>;

pub(super) fn stream_plan(schema: SchemaRef, batches: Batches) -> Result<Plan> {
    let slot = Slot::new(schema.clone());
    slot.fill(batches);
    slots_plan(schema, &[slot])
}

pub(super) fn slots_plan(schema: SchemaRef, slots: &[Arc<Slot>]) -> Result<Plan> {
    let partitions = slots.iter().map(|slot| slot.clone() as Arc<dyn PartitionStream>).collect();
    Ok(Arc::new(StreamingTableExec::try_new(schema, partitions, None, [], false, None)?))
}

/// A partition that must be filled before it is executed.
pub(super) struct Slot {
    schema: SchemaRef,
    batches: Mutex<Option<Batches>>,
}

impl Slot {
    pub fn new(schema: SchemaRef) -> Arc<Self> {
        Arc::new(Slot { schema, batches: Mutex::default() })
    }

    pub fn fill(&self, batches: Batches) {
        *self.batches.lock() = Some(batches);
    }
}

impl PartitionStream for Slot {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let batches = self.batches.lock().take().ok_or_else(|| internal_datafusion_err!("a partition has no stream"));
        Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), stream::iter([batches]).try_flatten()))
    }
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Slot")
    }
}

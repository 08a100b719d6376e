use arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_plan::collect;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion_distributed::BroadcastExec;

use super::*;

#[derive(Debug)]
struct Panics(SchemaRef);

impl PartitionStream for Panics {
    fn schema(&self) -> &SchemaRef {
        &self.0
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        Box::pin(RecordBatchStreamAdapter::new(self.0.clone(), stream::poll_fn(|_| panic!("as it should"))))
    }
}

#[tokio::test]
async fn a_panic_below_a_broadcast_is_an_error_only_where_it_is_contained() {
    let schema = Arc::new(Schema::empty());
    let table = StreamingTableExec::try_new(schema.clone(), vec![Arc::new(Panics(schema))], None, [], false, None);
    let table: Plan = Arc::new(table.expect("it has one schema"));
    let broadcast = |input| collect(Arc::new(BroadcastExec::new(input, 1)), Arc::default());
    assert!(broadcast(table.clone()).await.is_ok(), "the library passes a panic on now, and needs no help");
    let error = broadcast(Arc::new(ContainedExec(table))).await.expect_err("it has panicked");
    assert_eq!(from_datafusion(error).code, "XX000");
}

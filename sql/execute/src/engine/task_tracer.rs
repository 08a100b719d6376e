//! Continues a statement's trace in the tasks that DataFusion spawns.

use std::any::Any;

use datafusion::common::runtime::JoinSetTracer;
use futures::future::BoxFuture;
use traces::Instrument;

type Output = Box<dyn Any + Send>;

pub(super) struct TaskTracer;

impl JoinSetTracer for TaskTracer {
    fn trace_future(&self, task: BoxFuture<'static, Output>) -> BoxFuture<'static, Output> {
        if traces::is_recording() { Box::pin(task.instrument(traces::inherited())) } else { task }
    }

    fn trace_block(&self, work: Box<dyn FnOnce() -> Output + Send>) -> Box<dyn FnOnce() -> Output + Send> {
        work
    }
}

//! One run of a fragment: what is asked, what is answered, and the node's side of it.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use prost::Message;
use sql_catalog::peer_message;
use sql_context::interrupt;
use sql_context::memory::Account;
use sql_error::SqlError;
use sql_error::stack::contained_async;
use sql_plan::QueryPlan;
use txn::{LeafInput, LeafOutput, Span, Transaction};

use super::expression::EXPRESSION_LEVELS_MAX;
use super::fragment::Fragment;
use crate::columns::BatchBuilder;
use crate::executor::column_scan::Assignment;
use crate::executor::cursor::Cursor;
use crate::executor::{Execution, Result};
use crate::{Resources, Running};

/// How long a run may take. So it also ends soon if its statement was cancelled, of which it is not told.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);

/// With so much to send, a run begins no further page; and with so much it gives up, as one may that has more groups than was expected.
const ANSWER_BYTES: usize = 1 << 20;
const ANSWER_BYTES_MAX: usize = 4 << 20;

#[derive(Message)]
pub(super) struct Request {
    #[prost(bytes = "bytes", tag = "1")]
    pub fragment: Bytes,
    #[prost(message, required, tag = "2")]
    pub transaction: LeafInput,
    #[prost(message, required, tag = "3")]
    pub span: Span,
    /// How many to read at most.
    #[prost(uint32, tag = "4")]
    pub pages: u32,
}

#[derive(Message)]
pub(super) struct Answer {
    /// A stream of Arrow IPC.
    #[prost(bytes = "bytes", tag = "1")]
    pub batches: Bytes,
    #[prost(message, required, tag = "2")]
    pub transaction: LeafOutput,
    /// The first key that was not read.
    #[prost(bytes = "vec", tag = "3")]
    pub resume: Vec<u8>,
    #[prost(uint64, tag = "4")]
    pub rows_read: u64,
    #[prost(uint64, tag = "5")]
    pub rows_cached: u64,
}

impl Answer {
    pub fn decode_batches(&self) -> Result<Vec<RecordBatch>> {
        StreamReader::try_new(&self.batches[..], None).and_then(Iterator::collect).map_err(SqlError::internal)
    }
}

/// Answers a gateway's request to run a fragment of its query, on a worker's thread. `running` gives what it runs in, for its transaction.
///
/// # Errors
/// Why it was not run to its end, in words for people.
pub async fn serve_fragment(
    request: Bytes,
    resources: &Resources,
    running: impl FnOnce(Arc<Transaction>) -> Running,
) -> Result<Bytes, String> {
    let permit = resources.workers.clone().try_acquire_owned().map_err(|_| "it has no worker to spare")?;
    let Request { fragment, transaction, span, pages } = Request::decode(request).map_err(|error| error.to_string())?;
    let running = Running { levels: 2 * EXPRESSION_LEVELS_MAX, ..running(resources.database.begin_leaf(transaction)) };
    let apart = resources.apart.run(async move {
        let (_permit, Resources { apart, memory, .. }) = (permit, &*running.resources);
        let work = apart.work(interrupt::current(), memory);
        let answer = answer(&fragment, Assignment::new(span, pages, true), &running, work.account.clone());
        interrupt::scope(work, contained_async(running.levels, Box::pin(answer))).await
    });
    tokio::time::timeout(TIMEOUT, apart).await.map_err(|_| "it takes too long")?.map_err(|error| error.to_string())
}

async fn answer(
    fragment: &[u8],
    assignment: Assignment,
    running: &Running,
    account: Option<Arc<Account>>,
) -> Result<Bytes> {
    let fragment: Fragment = peer_message::decode(fragment).map_err(SqlError::internal)?;
    let answer = run(&fragment.plan_in(&running.catalog)?, assignment, running, account).await?;
    if answer.batches.len() > ANSWER_BYTES_MAX {
        return Err(SqlError::internal("the answer is too large"));
    }
    Ok(Answer { transaction: running.transaction.leaf_output(), ..answer }.encode_to_vec().into())
}

/// Executes the plan of a fragment. The answer says nothing of the transaction.
pub(super) async fn run(
    plan: &QueryPlan,
    assignment: Assignment,
    running: &Running,
    account: Option<Arc<Account>>,
) -> Result<Answer> {
    let mut run =
        Execution { vectorizes: true, account, assignment: Some(assignment), ..Execution::new(running, plan) };
    let (mut cursor, failed) = (Cursor::new(&plan.rel), |error: ArrowError| SqlError::internal(error));
    let mut builder = BatchBuilder::new(plan.rel.columns.iter().map(|id| (id.to_string(), plan.columns[*id].ty.base)));
    let mut writer = StreamWriter::try_new(Vec::new(), &builder.schema()).map_err(failed)?;
    while let batch = cursor.next_batch(&mut builder, &mut run).await?
        && batch.num_rows() > 0
    {
        writer.write(&batch).map_err(failed)?;
        if let Some(assignment) = run.assignment.as_mut().filter(|_| writer.get_ref().len() >= ANSWER_BYTES) {
            assignment.pages_left = 0;
        }
    }
    let Assignment { rest, rows_read, rows_cached, .. } = run.assignment.take().unwrap_or_default();
    let batches = writer.into_inner().map_err(failed)?.into();
    Ok(Answer { batches, transaction: LeafOutput::default(), resume: rest.start.into(), rows_read, rows_cached })
}

#[cfg(test)]
mod formats;

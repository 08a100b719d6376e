//! Holds the result of a distributed plan until every node has reported its reads: the start in memory, the rest on disk.

use arrow::array::RecordBatch;
use arrow::buffer::Buffer;
use arrow::ipc::reader::StreamDecoder;
use arrow::ipc::writer::StreamWriter;
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::runtime_env::RuntimeEnv;
use futures::{StreamExt, TryStreamExt, stream};
use shortcuts::Shortcut;
use sql_context::apart::Items;

use crate::columns::copy_batch;
use crate::engine::{from_datafusion, to_datafusion};

const MEMORY_BYTES_MAX: usize = 16 << 20;

/// Reads a stream to its end, and returns the same batches.
pub(super) async fn collect(
    mut batches: SendableRecordBatchStream,
    runtime: &RuntimeEnv,
) -> Result<Items<RecordBatch>> {
    let reservation = MemoryConsumer::new("result").register(&runtime.memory_pool);
    let mut kept = Vec::new();
    let spilled = loop {
        let Some(batch) = batches.try_next().await? else { break stream::empty().boxed() };
        // It may be a slice of a far larger one.
        let batch = copy_batch(&batch).map_err(to_datafusion)?;
        let bytes = batch.get_array_memory_size();
        if Shortcut::OperatorSpill.is_taken_if(reservation.size() + bytes > MEMORY_BYTES_MAX)
            || reservation.try_grow(bytes).is_err()
        {
            break spill(batch, batches, runtime).await?;
        }
        kept.push(batch);
    };

    let release = move |batch: &RecordBatch| reservation.shrink(batch.get_array_memory_size());
    Ok(Box::pin(stream::iter(kept.into_iter().inspect(release).map(Ok)).chain(spilled)))
}

async fn spill(
    first: RecordBatch,
    mut rest: SendableRecordBatchStream,
    runtime: &RuntimeEnv,
) -> Result<Items<RecordBatch>> {
    let file = runtime.disk_manager.create_tmp_file("the result of a distributed plan")?;
    let mut writer = StreamWriter::try_new(file.open_writer()?, &first.schema())?;
    writer.write(&first)?;
    while let Some(batch) = rest.try_next().await? {
        writer.write(&batch)?;
    }
    writer.into_inner()?.finish()?;

    let mut decoder = StreamDecoder::new();
    let chunks = file.read_stream()?.map_err(from_datafusion).map_ok(move |chunk| {
        let mut bytes = Buffer::from(chunk);
        let batches: Result<Vec<_>, _> = std::iter::from_fn(|| decoder.decode(&mut bytes).transpose()).collect();
        stream::iter(match batches {
            Ok(batches) => Vec::from_iter(batches.into_iter().map(Ok)),
            Err(error) => vec![Err(from_datafusion(error.into()))],
        })
    });
    Ok(Box::pin(chunks.try_flatten()))
}

use arrow::array::{ArrayRef, RecordBatchOptions, StringArray};
use arrow::datatypes::Schema;
use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryConsumer, MemoryPool};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;

use super::*;

fn strings(rows: usize, bytes: usize) -> RecordBatch {
    let column: ArrayRef =
        Arc::new(StringArray::from_iter_values((0..rows).map(|row| row.to_string() + &"x".repeat(bytes))));
    RecordBatch::try_from_iter([("s", column)]).expect("one column is a batch")
}

/// What arrives of batches, from an outbox with so much memory, by pulls whose numbers are changed on their way.
async fn send(batches: &[RecordBatch], memory_bytes: usize, renumber: fn(u64) -> u64) -> Result<Vec<RecordBatch>> {
    let (outbox, pool): (_, Arc<dyn MemoryPool>) = (Outbox::default(), Arc::new(GreedyMemoryPool::new(memory_bytes)));
    let sent = RecordBatchStreamAdapter::new(
        batches[0].schema(),
        stream::iter(Vec::from_iter(batches.iter().cloned().map(Ok))),
    );
    let fill = async {
        outbox.close(outbox.fill(Box::pin(sent), MemoryConsumer::new("test").register(&pool)).await);
        std::future::pending().await
    };
    tokio::select! {
        received = decode(|sequence| outbox.take(renumber(sequence))).try_collect() => received,
        never = fill => never,
    }
}

#[tokio::test]
async fn batches_arrive_as_they_were_sent_whatever_their_size() {
    let batches = [strings(3, 1), strings(2, 2 * PIECE_BYTES_MAX), strings(9_000, 200).slice(17, 8_000), strings(1, 0)];
    assert_eq!(send(&batches, 32 << 20, |sequence| sequence).await.expect("they arrive"), batches);
    let options = RecordBatchOptions::new().with_row_count(Some(5));
    let counted =
        [RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &options).expect("a batch")];
    assert_eq!(send(&counted, 1 << 20, |sequence| sequence).await.expect("it arrives"), counted);
}

#[tokio::test]
async fn an_outbox_holds_little_of_a_long_stream_and_fails_it_without_room() {
    let batches = vec![strings(1_000, 100); 200];
    assert_eq!(send(&batches, 4 << 20, |sequence| sequence).await.expect("they arrive").len(), 200);
    assert_eq!(send(&batches, 1 << 16, |sequence| sequence).await.expect_err("there is no room").code, "53200");
}

/// A pull that is lost, or comes twice, fails the stream.
#[tokio::test]
async fn flows_are_whole() {
    let batches = vec![strings(1, PIECE_BYTES_MAX); 4];
    for renumber in [|sequence: u64| sequence.min(1), |sequence: u64| 2 * sequence] {
        assert!(
            send(&batches, 32 << 20, renumber).await.expect_err("a piece is missing").message.contains("out of turn")
        );
    }
}

#[tokio::test]
async fn pieces_of_two_flows_do_not_mix() {
    let pull =
        |sequence: u64| std::future::ready(Ok(Piece { number: sequence, is_last: sequence == 1, ..Piece::default() }));
    let error = decode(pull).try_collect::<Vec<_>>().await.expect_err("the second piece has another sender");
    assert!(error.message.contains("duplicate setup"));
}

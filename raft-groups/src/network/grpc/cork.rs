//! The first frame after a pause waits for the tasks that are ready to run, so that theirs go with it.
//!
//! tokio runs a task that was just woken before all others. Each frame would else have a system call, a wake-up of its peer and a sync
//! there to itself. No timer is involved: on an idle node the frame goes at once.

use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// What is queued, in order, until the senders are gone.
pub(super) fn corked<T: Send + 'static>(queue: mpsc::Receiver<T>) -> BoxStream<'static, T> {
    let frames = stream::unfold(ReceiverStream::new(queue), |mut queue| async {
        if let Some(ready) = queue.next().now_or_never() {
            return Some((ready?, queue));
        }
        let first = queue.next().await?;
        tokio::task::yield_now().await;
        Some((first, queue))
    });
    frames.fuse().boxed()
}

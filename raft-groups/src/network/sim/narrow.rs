//! Simulated links of limited bandwidth.
//!
//! ```text
//!   large message ─▶ window ─▶ pieces ─┬▶ stream (FIFO) ─┬▶ link (shared equally) ─▶ delay ─▶ arrival, in order
//!   small message ─────────────────────┘  other streams ─┘
//! ```
//!
//! The choice of stream, the window and the timeouts are the production code's. Nothing here draws a random number.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, oneshot};
use tokio::time::Instant;

use super::super::bottleneck::Bottleneck;
use super::super::endpoint::Endpoint;
use super::super::window::{self, Window, is_large};
use super::{Caller, Class, LostOnTheWay, Message, Shared};
use crate::{NodeId, progress};

/// The size of a frame without its body.
const HEADER_BYTES: usize = 40;

/// The queues of all links that have had a limit.
#[derive(Default)]
pub(super) struct NarrowLinks {
    links: BTreeMap<(NodeId, NodeId), Arc<Bottleneck>>,
    /// By sender, receiver, class, and whether it carries answers.
    streams: BTreeMap<(NodeId, NodeId, Class, bool), Arc<Stream>>,
}

/// One direction of a stream. Its locks are fair, which keeps frames in order.
struct Stream {
    from: NodeId,
    to: NodeId,
    link: Arc<Bottleneck>,
    window: Window,
    departure: Mutex<()>,
    arrival: Mutex<()>,
}

impl NarrowLinks {
    fn stream(&mut self, from: NodeId, to: NodeId, class: Class, is_answer: bool) -> Arc<Stream> {
        let link = self.links.entry((from, to)).or_default().clone();
        let open = || {
            let (departure, arrival) = (Mutex::new(()), Mutex::new(()));
            Arc::new(Stream { from, to, link, window: Window::default(), departure, arrival })
        };
        self.streams.entry((from, to, class.stream(), is_answer)).or_insert_with(open).clone()
    }
}

impl Stream {
    /// Waits until a frame has arrived.
    async fn transmit(&self, shared: &Shared, body_bytes: usize, delay: Duration) {
        let departure = self.departure.lock().await;
        self.link.pass(HEADER_BYTES + body_bytes, || shared.faults(self.from, self.to).bytes_per_second).await;
        drop(departure);

        let due = Instant::now() + delay;
        let _arrival = self.arrival.lock().await;
        tokio::time::sleep_until(due).await;
        shared.wait_while_paused(self.to).await;
    }
}

/// Whether two nodes exchange pieces and progress reports.
pub(super) fn has_pieces(one: &Endpoint, other: &Endpoint) -> bool {
    one.wire_versions(other.identity()).negotiate(other.wire_versions(one.identity())).is_ok_and(window::has_pieces)
}

/// Whether frames pass between two nodes at this moment.
pub(super) fn is_flowing(shared: &Shared, one: &Arc<Endpoint>, other: &Arc<Endpoint>) -> bool {
    let is_paused = |end: &Endpoint| shared.state.lock().paused.contains(&end.identity().node);
    is_intact(shared, one, other) && !is_paused(one) && !is_paused(other)
}

fn is_intact(shared: &Shared, one: &Arc<Endpoint>, other: &Arc<Endpoint>) -> bool {
    [(one, other), (other, one)]
        .into_iter()
        .all(|(from, to)| shared.is_connected(from) && !shared.faults(from.identity().node, to.identity().node).is_cut)
}

/// Waits until a message has arrived. Each of its frames takes `delay` after it has passed the link.
pub(super) async fn carry(
    shared: &Arc<Shared>,
    message: &Message<'_>,
    delay: Duration,
    caller: &Caller,
) -> Result<(), LostOnTheWay> {
    let (sender, receiver) = (message.from.identity().node, message.to.identity().node);
    let stream = shared.state.lock().narrow.stream(sender, receiver, message.class, message.is_answer);
    let mut remaining = message.body.len();
    if !is_large(remaining) || !has_pieces(message.from, message.to) {
        caller.progress.report_queued();
        stream.transmit(shared, remaining, delay).await;
        return Ok(());
    }

    let back = shared.state.lock().narrow.stream(receiver, sender, message.class, !message.is_answer);
    loop {
        let turn = progress::observe(stream.window.turn(), || caller.progress.report()).await.ok_or(LostOnTheWay)?;
        let is_abandoned = caller.reply_to.as_ref().is_some_and(oneshot::Sender::is_closed);
        if is_abandoned || !is_intact(shared, message.from, message.to) {
            return Err(LostOnTheWay);
        }
        let bytes = turn.take(remaining);
        remaining -= bytes;
        drop(turn);

        let (arrive, arrived) = oneshot::channel();
        let (network, stream, back) = (shared.clone(), stream.clone(), back.clone());
        let (from, to, progress) = (message.from.clone(), message.to.clone(), caller.progress.clone());
        drop(shared.tasks.spawn("simulated piece", async move {
            stream.transmit(&network, bytes, delay).await;
            // Only the last piece is waited for.
            let _ = arrive.send(());

            back.transmit(&network, 0, delay).await;
            stream.window.acknowledge();
            if is_flowing(&network, &from, &to) {
                progress.report();
            }
        }));

        if remaining == 0 {
            caller.progress.report_queued();
            return arrived.await.map_err(|_| LostOnTheWay);
        }
    }
}

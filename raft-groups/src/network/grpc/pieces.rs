//! Sending and reassembling large bodies. Both ends of a stream do the same.
//!
//! ```text
//!   Piece ─▶  Piece ─▶  …  Piece ─▶ complete        a sender that gives up:     Cancel ─▶
//!      ◀─ PieceReceived, for each                   a receiver that gives up:   ◀─ Cancel, then as above
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use clock::{Tasks, Timestamp};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use super::super::MESSAGE_BYTES_MAX;
use super::super::frame::{Content, Frame, Piece};
use super::super::window::{Window, is_large};

/// Makes a request or an answer of a body.
type Wrap = fn(Bytes) -> Content;

/// The sending half of a stream.
pub(super) struct Outbox {
    frames: mpsc::Sender<Frame>,
    tasks: Tasks,
    /// Whether the peer understands pieces and signals.
    pub has_pieces: bool,
    window: Window,
    /// The request IDs of the bodies that are being sent in pieces and are still wanted.
    sending: Mutex<BTreeSet<u64>>,
}

/// The receiving half of a stream. Dropping it ends the transfers of the sending half.
pub(super) struct Inbox {
    outbox: Arc<Outbox>,
    wrap: Wrap,
    partial: BTreeMap<u64, BytesMut>,
}

/// The meaning of a frame that has arrived.
pub(super) enum Arrival {
    /// A complete message.
    Message(Frame),
    /// A piece of a message that is still incomplete.
    Piece,
    /// A signal about a request.
    Signal,
}

/// A body that is being sent. Dropping it early frees the receiver's buffer.
struct Transfer<'a> {
    outbox: &'a Outbox,
    request_id: u64,
    remaining: Bytes,
}

impl Outbox {
    pub fn new(frames: mpsc::Sender<Frame>, tasks: Tasks, has_pieces: bool) -> Arc<Self> {
        Arc::new(Outbox { frames, tasks, has_pieces, window: Window::default(), sending: Mutex::default() })
    }

    /// Queues a message. Returns false if the peer will not receive it.
    pub async fn send(&self, request_id: u64, timestamp: Timestamp, content: Content) -> bool {
        let frame = match content {
            Content::Request(body) | Content::Answer(body) if self.has_pieces && is_large(body.len()) => {
                return Box::pin(self.send_pieces(request_id, timestamp, body)).await;
            }
            content => Frame { request_id, timestamp, content: Some(content) },
        };

        // Without a wait where there is room, so that calls begun in an order are sent in it.
        match self.frames.try_send(frame) {
            Err(TrySendError::Full(frame)) => self.frames.send(frame).await.is_ok(),
            sent => sent.is_ok(),
        }
    }

    /// Queues a frame without a body. Never waits: two readers that wait to write would deadlock.
    pub fn signal(&self, request_id: u64, content: Content) {
        if !self.has_pieces {
            return;
        }

        let frame = Frame { request_id, timestamp: Timestamp::MIN, content: Some(content) };
        if let Err(TrySendError::Full(frame)) = self.frames.try_send(frame) {
            let frames = self.frames.clone();
            drop(self.tasks.spawn("stream signal", async move { drop(frames.send(frame).await) }));
        }
    }

    async fn send_pieces(&self, request_id: u64, timestamp: Timestamp, body: Bytes) -> bool {
        let total_bytes = body.len() as u64;
        let mut transfer = Transfer { outbox: self, request_id, remaining: body };
        self.sending.lock().insert(request_id);

        while !transfer.remaining.is_empty() {
            let Some(turn) = self.window.turn().await else { return false };
            let Ok(slot) = self.frames.reserve().await else { return false };
            if !self.sending.lock().contains(&request_id) {
                return false;
            }

            let bytes = turn.take(transfer.remaining.len());
            let piece = Piece { total_bytes, data: transfer.remaining.split_to(bytes) };
            slot.send(Frame { request_id, timestamp, content: Some(Content::Piece(piece)) });
        }
        true
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.outbox.sending.lock().remove(&self.request_id);
        if !self.remaining.is_empty() {
            self.outbox.signal(self.request_id, Content::Cancel(()));
        }
    }
}

impl Inbox {
    pub fn new(outbox: Arc<Outbox>, wrap: Wrap) -> Self {
        Inbox { outbox, wrap, partial: BTreeMap::new() }
    }

    /// Takes in a frame. After an error the stream must be closed.
    pub fn accept(&mut self, frame: Frame) -> Result<Arrival, String> {
        let Frame { request_id, timestamp, content } = frame;
        let message = |content| Arrival::Message(Frame { request_id, timestamp, content });

        match content {
            Some(Content::Piece(piece)) => {
                self.outbox.signal(request_id, Content::PieceReceived(()));
                let body = self.append(request_id, &piece)?;
                return Ok(body.map_or(Arrival::Piece, |body| message(Some((self.wrap)(body)))));
            }
            Some(Content::PieceReceived(())) => self.outbox.window.acknowledge(),
            Some(Content::Progress(())) => {}
            Some(Content::Cancel(())) => {
                self.partial.remove(&request_id);
                self.outbox.sending.lock().remove(&request_id);
            }
            content => return Ok(message(content)),
        }
        Ok(Arrival::Signal)
    }

    /// Returns the body once it is complete.
    fn append(&mut self, request_id: u64, piece: &Piece) -> Result<Option<Bytes>, String> {
        let total_bytes = usize::try_from(piece.total_bytes).unwrap_or(usize::MAX);
        let body = self.partial.entry(request_id).or_default();
        if total_bytes > MESSAGE_BYTES_MAX || body.len() + piece.data.len() > total_bytes {
            return Err(format!("received an invalid piece of a message of {total_bytes} bytes"));
        }

        body.reserve(total_bytes - body.len());
        body.extend_from_slice(&piece.data);
        if body.len() < total_bytes {
            return Ok(None);
        }
        Ok(self.partial.remove(&request_id).map(BytesMut::freeze))
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.outbox.window.close();
    }
}

#[cfg(test)]
mod tests;

//! Replication commands, and the two-way COPY that carries a slot's changes.
//!
//! ```text
//!   server  ─ XLogData 'w', keepalive 'k' ─▶  consumer
//!           ◀─ status update 'r', CopyDone ─
//! ```
//!
//! Status updates are read even while the consumer takes no data, so that a slow one does not time out.

use std::convert::Infallible;
use std::io;
use std::pin::pin;

use bytes::{Buf, BufMut, Bytes};
use pgwire::messages::copy::{CopyBothResponse, CopyDone};
use pgwire::messages::response::CommandComplete;
use sql::types::datetime::POSTGRES_EPOCH_MICROS;
use sql::{
    CancelToken, ChangeBatch, ChangeStream, Disconnect, Feedback, ReplicationCommand, ReplicationReply, SqlError,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::{Connection, Failure, PROTOCOL_VIOLATION, watched};
use crate::wire::{Framed, Frontend, Traffic, WireError, backend};

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    pub(super) async fn replication_command(&mut self, command: ReplicationCommand) -> Result<(), Failure> {
        let cancel = self.begin_cancellable();
        let result = self.run_replication_command(command, &cancel).await;
        self.end_cancellable();
        result?;

        self.session.sync().await?;
        Ok(self.ready().await?)
    }

    async fn run_replication_command(
        &mut self,
        command: ReplicationCommand,
        cancel: &CancelToken,
    ) -> Result<(), Failure> {
        let reply =
            watched(&mut self.framed, cancel, pin!(self.session.run_replication_command(command, cancel))).await?;
        let mut stream = match reply {
            ReplicationReply::Outcome(outcome) => return self.send_outcome(outcome, false, false, cancel).await,
            ReplicationReply::Stream(stream) => *stream,
        };

        self.session.end_trace(None);
        self.send_notices();
        self.framed.send(&CopyBothResponse::new(0, 0, Vec::new()));
        let streamed = self.stream_changes(&mut stream, cancel).await;

        // The consumer may claim or drop the slot as soon as it hears of the end.
        let finished = stream.finish().await;
        streamed?;
        finished?;
        self.framed.send(&CopyDone::new());
        self.framed.send(&CommandComplete::new("COPY 0".to_owned()));
        self.framed.send(&CommandComplete::new("START_REPLICATION".to_owned()));
        Ok(())
    }

    /// Returns when the consumer sends CopyDone.
    async fn stream_changes(&mut self, stream: &mut ChangeStream, cancel: &CancelToken) -> Result<(), Failure> {
        let mut shutdown = self.shared.shutdown.listen();
        let (mut heard_at, mut is_pinged) = (Instant::now(), false);
        loop {
            let has_room = !self.framed.is_full();
            let patience = stream.timeout().map(|timeout| if is_pinged { timeout } else { timeout / 2 });
            tokio::select! {
                biased;
                () = cancel.cancelled() => return Err(SqlError::cancelled().into()),
                // A stream never ends by itself, and its consumer can continue on another node.
                () = shutdown.announced() => {
                    self.session.termination().cancel();
                    return Err(SqlError::terminated().into());
                }
                traffic = self.framed.read_while_sending() => {
                    let Traffic::Received(message) = traffic? else { continue };
                    (heard_at, is_pinged) = (Instant::now(), false);
                    if !self.handle_reply(message, stream)? {
                        return Ok(());
                    }
                }
                () = tokio::time::sleep_until(heard_at + patience.unwrap_or_default()), if patience.is_some() => {
                    if std::mem::replace(&mut is_pinged, true) {
                        let (pid, _) = self.session.cancel_key();
                        tracing::warn!(pid, "closing a replication connection after wal_sender_timeout");
                        return Err(io::Error::from(io::ErrorKind::TimedOut).into());
                    }
                    send_keepalive(&mut self.framed, stream, true);
                }
                batch = stream.next(has_room) => {
                    // A consumer may stop at the keepalive that ends the batch.
                    self.send_notices();
                    send_batch(&mut self.framed, stream, &batch?);
                }
            }
        }
    }

    /// Returns whether the stream goes on.
    fn handle_reply(&mut self, message: Option<Frontend>, stream: &mut ChangeStream) -> Result<bool, Failure> {
        match message {
            Some(Frontend::CopyData(data)) => {
                if let Some((feedback, wants_reply)) = parse_status(data)? {
                    stream.receive(feedback);
                    // With a full buffer the consumer has enough to read, and replies must not pile up.
                    if wants_reply && !self.framed.is_full() {
                        send_keepalive(&mut self.framed, stream, false);
                    }
                }
                Ok(true)
            }
            Some(Frontend::Flush | Frontend::Sync) => Ok(true),
            Some(Frontend::CopyDone) => Ok(false),
            Some(Frontend::CopyFail(reason)) => {
                Err(SqlError::new(PROTOCOL_VIOLATION, format!("the consumer has ended replication: {reason}")).into())
            }
            Some(Frontend::Terminate) | None => {
                if message.is_some() {
                    self.disconnect = Disconnect::Requested;
                }
                Err(io::Error::from(io::ErrorKind::UnexpectedEof).into())
            }
            Some(_) => Err(WireError::Malformed("unexpected message type during replication").into()),
        }
    }
}

/// A status update, and whether it asks for a reply. `None` for hot standby feedback, which logical slots ignore.
fn parse_status(mut data: Bytes) -> Result<Option<(Feedback, bool)>, WireError> {
    const STATUS_BYTES: usize = 4 * 8 + 1;
    match data.try_get_u8() {
        Ok(b'r') if data.len() >= STATUS_BYTES => {
            let positions = [data.get_u64(), data.get_u64(), data.get_u64()];
            let sent_micros = data.get_i64().saturating_add(POSTGRES_EPOCH_MICROS);
            Ok(Some((Feedback { positions, sent_micros }, data.get_u8() != 0)))
        }
        Ok(b'r') => Err(WireError::Malformed("a standby status update is too short")),
        Ok(b'h') => Ok(None),
        _ => Err(WireError::Malformed("unexpected standby message type")),
    }
}

fn send_batch<S: AsyncRead + AsyncWrite + Unpin>(framed: &mut Framed<S>, stream: &ChangeStream, batch: &ChangeBatch) {
    let now = stream.now_micros() - POSTGRES_EPOCH_MICROS;
    for output in &batch.outputs {
        let position = if output.is_preamble { 0 } else { output.lsn.0 };
        let Ok(()) = backend::in_place(framed.outgoing(), b'd', |out| {
            out.put_u8(b'w');
            out.put_u64(position);
            out.put_u64(position);
            out.put_i64(now);
            out.put_slice(&output.data);
            Ok::<_, Infallible>(())
        });
    }

    // Consumers confirm this position when they have nothing pending, which advances an idle slot.
    if batch.is_caught_up || batch.outputs.is_empty() {
        send_keepalive(framed, stream, false);
    }
}

fn send_keepalive<S: AsyncRead + AsyncWrite + Unpin>(framed: &mut Framed<S>, stream: &ChangeStream, wants_reply: bool) {
    let Ok(()) = backend::in_place(framed.outgoing(), b'd', |out| {
        out.put_u8(b'k');
        out.put_u64(stream.position());
        out.put_i64(stream.now_micros() - POSTGRES_EPOCH_MICROS);
        out.put_u8(wants_reply.into());
        Ok::<_, Infallible>(())
    });
}

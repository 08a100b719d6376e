//! COPY, both ways.

use std::time::Duration;

use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};
use sql::{CancelToken, CopyFormat, CopyIn, CopyStream, SqlError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::rows::canceled;
use super::{Connection, Failure, PROTOCOL_VIOLATION};
use crate::wire::Frontend;

/// How long COPY FROM works before it may pause for short statements.
const COPY_STEP: Duration = Duration::from_millis(10);

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Takes the client's data to its end; returns the command tag.
    pub(super) async fn copy_in(&mut self, mut copy: CopyIn, cancel: &CancelToken) -> Result<String, Failure> {
        let _span = traces::span!("receive rows");
        let binary = copy.format == CopyFormat::Binary;
        self.send_notices();
        self.framed.send(&CopyInResponse::new(binary.into(), copy.columns as i16, vec![binary.into(); copy.columns]));
        self.framed.flush().await?;

        let mut worked = Duration::ZERO;
        loop {
            if worked >= COPY_STEP {
                tokio::select! {
                    biased;
                    () = cancel.cancelled() => return Err(canceled().into()),
                    error = copy.timed_out() => return Err(error.into()),
                    () = self.shared.admission.load.yield_after(worked) => {}
                }
                worked = Duration::ZERO;
            }

            let message = tokio::select! {
                biased;
                () = cancel.cancelled() => return Err(canceled().into()),
                error = copy.timed_out() => return Err(error.into()),
                message = self.framed.read() => message?,
            };
            let Some(message) = message else {
                return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into());
            };
            match message {
                Frontend::CopyData(data) => {
                    let begun = Instant::now();
                    self.session.write_copy(&mut copy, data, cancel).await?;
                    worked += begun.elapsed();
                }
                Frontend::CopyDone => return Ok(self.session.finish_copy(copy, cancel).await?),
                Frontend::CopyFail(reason) => {
                    return Err(SqlError::new("57014", format!("COPY from stdin failed: {reason}")).into());
                }
                Frontend::PassedOver { error, .. } => return Err(error.into()),
                Frontend::Flush | Frontend::Sync => {}
                _ => {
                    return Err(
                        SqlError::new(PROTOCOL_VIOLATION, "unexpected message type during COPY from stdin").into()
                    );
                }
            }
        }
    }

    /// Whether Sync follows the end of the data. COPY ignores a Sync before its data, so a client that has sent one
    /// cannot get an answer without another message, which is waited for.
    pub(super) async fn is_sync_after_copy(&mut self, had_sync: bool, cancel: &CancelToken) -> Result<bool, Failure> {
        if !had_sync || !self.session.may_commit_before_sync() {
            return Ok(self.framed.peek_kind() == Some(b'S'));
        }
        let mut deadline = self.session.transaction_deadline();
        tokio::select! {
            biased;
            () = cancel.cancelled() => Err(canceled().into()),
            error = deadline.reached() => Err(error.into()),
            kind = self.framed.next_kind() => Ok(kind? == Some(b'S')),
        }
    }

    /// Sends data to its end; returns the command tag.
    pub(super) async fn copy_out(
        &mut self,
        columns: usize,
        mut data: CopyStream,
        precedes_sync: bool,
        cancel: &CancelToken,
    ) -> Result<String, Failure> {
        let _span = traces::span!("send rows");
        self.send_notices();
        let binary = data.format == CopyFormat::Binary;
        self.framed.send(&CopyOutResponse::new(binary.into(), columns as i16, vec![binary.into(); columns]));
        let mut rows = 0;
        loop {
            let chunk = tokio::select! {
                biased;
                chunk = data.next() => chunk?,
                () = cancel.cancelled() => return Err(canceled().into()),
                () = self.framed.closed() => return Err(canceled().into()),
            };
            let Some(chunk) = chunk else { break };
            rows += chunk.rows;
            for line in chunk.lines {
                self.framed.send(&CopyData::new(line));
                self.framed.flush_if_full().await?;
            }
        }
        drop(data);
        self.commit_if(precedes_sync).await?;
        self.framed.send(&CopyDone::new());
        Ok(format!("COPY {rows}"))
    }
}

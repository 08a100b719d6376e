//! Portals as cursors, and cursors as portals.
//!
//! The session decides how long a named portal lives. The connection keeps the portal's rows until another statement needs them, and
//! then [hands them over](sql::Session::adopt_portal).

use std::pin::pin;

use futures::FutureExt;
use pgwire::messages::extendedquery::PortalSuspended;
use sql::{CancelToken, Outcome, Prepared, RowsTag, SqlError, TransactionStatus};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Portal, Progress, Running};
use crate::connection::rows::canceled;
use crate::connection::{Connection, Failure, watched};

/// Rows fetched from a cursor at a time, so that an Execute without a row limit needs bounded memory.
const FETCHED_ROWS: u64 = 128;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Drops the portals that CLOSE, ROLLBACK TO or the end of a transaction has closed.
    pub(in crate::connection) fn drop_closed_portals(&mut self) {
        self.portals.retain_named(|name| self.session.cursor_columns(name).is_some());
    }

    /// Before a statement runs: gives the session the portal that it fetches from, and those that must not see its writes.
    pub(in crate::connection) async fn ready_portals_for(
        &mut self,
        statement: &Prepared,
        cancel: &CancelToken,
    ) -> Result<(), Failure> {
        if self.session.transaction_status() == TransactionStatus::Failed {
            return Ok(());
        }
        let fetched = statement.moved_cursor();
        let target = fetched.as_ref().and_then(|name| self.portals.get(name));
        let starts_write = target
            .is_some_and(|portal| matches!(portal.progress, Progress::Bound) && portal.prepared.may_change_rows());

        if starts_write || statement.may_change_rows() {
            self.shield_portals(cancel).await?;
        }
        let Some(name) = fetched else { return Ok(()) };
        self.hand_over(name.clone(), cancel).await?;
        self.shield_portals_from(&name, cancel).await
    }

    /// Before a fetch from a cursor, whose routines may write.
    async fn shield_portals_from(&mut self, cursor: &str, cancel: &CancelToken) -> Result<(), Failure> {
        if self.session.is_cursor_suspended(cursor) { self.shield_portals(cancel).await } else { Ok(()) }
    }

    /// Hides the writes that follow from open portals. The session does that for its cursors.
    pub(super) async fn shield_portals(&mut self, cancel: &CancelToken) -> Result<(), Failure> {
        let will_read = |portal: &Portal| match &portal.progress {
            Progress::Bound => portal.prepared.is_pure_query(),
            Progress::Running(running) => !running.rows.is_ready(),
            Progress::Adopted(_) | Progress::Done => false,
        };
        for name in self.portals.names_where(will_read) {
            self.hand_over(name, cancel).await?;
        }

        let options = self.options(false, cancel);
        let Some(Portal { progress: Progress::Running(running), .. }) = self.portals.unnamed_mut() else {
            return Ok(());
        };
        self.session.renew_deadline(&mut running.rows, &options);
        tokio::select! {
            biased;
            materialized = running.rows.materialize(self.session.memory()) => Ok(materialized?),
            () = cancel.cancelled() => Err(canceled().into()),
            () = self.framed.closed() => Err(canceled().into()),
        }
    }

    /// Gives the rows of a portal to the session, after starting it if necessary. After an error the portal cannot be run.
    async fn hand_over(&mut self, name: String, cancel: &CancelToken) -> Result<(), Failure> {
        let Some(mut portal) = self.portals.remove(&name) else { return Ok(()) };

        if matches!(portal.progress, Progress::Bound) && self.session.columns_of(&portal.prepared).is_some() {
            let options = sql::ExecuteOptions { row_limit: Some(0), ..self.options(false, cancel) };
            // Boxed to erase its type, which would exceed the compiler's recursion limit here.
            let execute = self.session.execute(&portal.prepared, std::mem::take(&mut portal.params), options).boxed();
            let outcome = watched(&mut self.framed, cancel, pin!(execute)).await?;
            drop(self.session.suspend_statement(0));
            portal.progress = Progress::Running(rows_of(outcome, &portal.formats)?);
        }

        portal.progress = match portal.progress {
            Progress::Running(Running { columns, rows, held, sent, returned, is_exhausted, tag, .. }) => {
                let unsent = held.into_values()?.into_iter().skip(sent).collect();
                self.session.adopt_portal(&name, columns, returned, (!is_exhausted).then_some((unsent, rows)))?;
                Progress::Adopted(tag)
            }
            other => other,
        };
        self.portals.insert(name, portal);
        Ok(())
    }

    /// Execute for a cursor: sends up to `max_rows` rows (0: all).
    pub(super) async fn run_cursor(
        &mut self,
        name: &str,
        formats: &[i16],
        tag: &RowsTag,
        max_rows: u32,
        cancel: &CancelToken,
    ) -> Result<(), Failure> {
        let options = self.options(false, cancel);
        let limit = if max_rows == 0 { u64::MAX } else { u64::from(max_rows) };

        self.shield_portals_from(name, cancel).await?;
        let mut count = 0;
        while count < limit {
            let wanted = FETCHED_ROWS.min(limit - count);
            let outcome =
                watched(&mut self.framed, cancel, pin!(self.session.fetch_forward(name, wanted, &options))).await?;
            let Running { columns, formats, mut rows, .. } = rows_of(outcome, formats)?;
            let sent = self.send_rows(&columns, &formats, &mut rows, cancel).await?;
            count += sent;
            if sent < wanted {
                self.complete(tag.render(count));
                return Ok(());
            }
        }
        self.framed.send(&PortalSuspended::new());
        Ok(())
    }
}

fn rows_of(outcome: Outcome, formats: &[i16]) -> Result<Running, SqlError> {
    match outcome {
        Outcome::Rows { columns, rows, tag } => Running::new(columns, formats, rows, tag),
        _ => Err(SqlError::internal("a statement with result columns returned no result")),
    }
}

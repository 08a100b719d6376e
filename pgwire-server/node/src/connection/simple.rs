//! The simple query protocol: a string of statements, run one after the other.

use std::pin::pin;

use pgwire::messages::response::EmptyQueryResponse;
use sql::cpu::TimeSlice;
use sql::{ExecuteOptions, Outcome, ReplicationCommand, SqlError, Statement};
use tokio::io::{AsyncRead, AsyncWrite};
use traces::Instrument;

use super::rows::Formats;
use super::{Connection, Failure, watched};

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs all statements of a string, in one implicit transaction unless they say otherwise.
    pub(super) async fn simple_query(&mut self, text: String) -> Result<(), Failure> {
        // The unnamed statement and portal do not outlive a simple query.
        self.session.close_prepared("");
        self.portals.remove("");
        if self.is_wal_sender {
            self.session.release_exported_snapshot();
            if let Some(command) = ReplicationCommand::parse(&text)? {
                return Box::pin(self.replication_command(command)).await;
            }
        }

        let statements = self.parse_text(text).await?;
        if statements.is_empty() {
            self.framed.send(&EmptyQueryResponse::new());
        }
        let last = statements.len().saturating_sub(1);
        let mut slice = TimeSlice::begin();
        for (index, statement) in statements.into_iter().enumerate() {
            slice.give_way().await;
            let span = self.session.trace_span();
            self.session.trace_statement(&statement);
            pin!(self.simple_statement(statement, index == last, last > 0)).instrument(span).await?;
        }
        self.session.sync().await?;
        Ok(self.ready().await?)
    }

    async fn simple_statement(
        &mut self,
        statement: Statement,
        is_last: bool,
        is_in_implicit_block: bool,
    ) -> Result<(), Failure> {
        let cancel = self.begin_cancellable();
        let result = self.run_statement(statement, is_last, is_in_implicit_block, &cancel).await;
        self.end_cancellable();
        self.drop_closed_portals();
        result
    }

    async fn run_statement(
        &mut self,
        statement: Statement,
        is_last: bool,
        is_in_implicit_block: bool,
        cancel: &sql::CancelToken,
    ) -> Result<(), Failure> {
        if self.needs_admission(&statement) {
            Box::pin(self.wait_for_admission(cancel)).await?;
        }

        let options = ExecuteOptions { is_in_implicit_block, ..self.options(is_last, cancel) };
        let prepared = watched(&mut self.framed, cancel, pin!(self.session.prepare(&statement, &[], &options))).await?;
        prepared.allow_other_columns();
        if let Some(index) = prepared.params.len().checked_sub(1) {
            return Err(SqlError::new("42P02", format!("there is no parameter ${}", index + 1)).into());
        }
        if !self.portals.is_empty() {
            Box::pin(self.ready_portals_for(&prepared, cancel)).await?;
        }
        let outcome =
            watched(&mut self.framed, cancel, pin!(self.session.execute(&prepared, Vec::new(), options))).await?;
        self.send_outcome(outcome, self.session.fetches_binary(&prepared), is_last, cancel).await
    }

    /// Cuts a text into statements.
    pub(super) async fn parse_text(&mut self, text: String) -> Result<Vec<Statement>, Failure> {
        let cancel = self.begin_cancellable();
        let options = self.options(false, &cancel);
        let parsed = watched(&mut self.framed, &cancel, pin!(self.session.parse_in_time(text, &options))).await;
        self.end_cancellable();
        Ok(parsed?)
    }

    /// How the statement at hand is executed.
    pub(super) fn options(&self, end_of_implicit: bool, cancel: &sql::CancelToken) -> ExecuteOptions {
        ExecuteOptions {
            end_of_implicit,
            precedes_sync: false,
            is_in_implicit_block: false,
            cancel: cancel.clone(),
            begun: Some(self.begun),
            row_limit: None,
        }
    }

    pub(super) async fn send_outcome(
        &mut self,
        outcome: Outcome,
        is_binary: bool,
        is_last: bool,
        cancel: &sql::CancelToken,
    ) -> Result<(), Failure> {
        let tag = match outcome {
            Outcome::Empty => {
                self.framed.send(&EmptyQueryResponse::new());
                return Ok(());
            }
            Outcome::Command { tag } => tag,
            Outcome::Rows { columns, mut rows, tag } => {
                let formats = Formats::of(&[i16::from(is_binary)], columns.len())?;
                self.send_row_description(&columns, &formats);
                tag.render(self.send_rows(&columns, &formats, &mut rows, cancel).await?)
            }
            Outcome::CopyIn(copy) => Box::pin(self.copy_in(*copy, cancel)).await?,
            Outcome::CopyOut { columns, data } => Box::pin(self.copy_out(columns, data, false, cancel)).await?,
        };
        if is_last {
            // A client that has heard the last tag may take the transaction for committed.
            self.session.sync().await?;
        }
        self.complete(tag);
        Ok(self.framed.flush_if_full().await?)
    }

    /// Makes the statement that is about to run one that can be cancelled.
    pub(super) fn begin_cancellable(&mut self) -> sql::CancelToken {
        self.begun = tokio::time::Instant::now();
        let token = self.session.begin_cancellable();
        if self.shutdown_listener.is_grace_over() {
            token.cancel();
        }
        token
    }

    /// The statement has ended.
    pub(super) fn end_cancellable(&mut self) {
        self.session.end_cancellable();
        self.follow_tcp_settings();
    }
}

//! COMMIT and ROLLBACK within CALL and DO.
//!
//! Invariant (`procedure_commits_once`): a statement that has ended a transaction is never retried, because that would
//! repeat committed work.
//!
//! As for a client's COMMIT, a cancellation or a timeout stops the commit only while it waits for a lock.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use sql_context::Deadline;
use sql_error::stack::contained_async;
use sql_error::{RetryScope, SqlError};
use sql_parser::Statement;
use sql_routine::TransactionEnd;
use sql_types::Datum;

use super::conflict::of_whole_transaction;
use super::plan::Planned;
use super::{ExecuteOptions, Outcome, Prepared, Session};

/// The transactions that a session's procedures end.
#[derive(Default)]
pub(super) struct ProcedureState {
    /// How many they have ended.
    pub ended: u64,
    shield: CommitShield,
}

/// Raised while a procedure ends a transaction.
#[derive(Clone, Default)]
struct CommitShield(Arc<AtomicBool>);

/// Lowers the shield when it is dropped.
struct Raised(CommitShield);

impl CommitShield {
    fn raise(&self) -> Raised {
        self.0.store(true, Ordering::Relaxed);
        Raised(self.clone())
    }

    /// Polls an interrupted statement for as long as it is ending a transaction. Returns its error, if that fails.
    async fn finish<T>(
        &self,
        mut statement: impl Future<Output = Result<T, SqlError>> + Unpin,
    ) -> Result<(), SqlError> {
        let is_raised = || self.0.load(Ordering::Relaxed);
        std::future::poll_fn(|context| {
            if is_raised()
                && let Poll::Ready(result) = Pin::new(&mut statement).poll(context)
            {
                return Poll::Ready(result.map(drop));
            }
            if is_raised() { Poll::Pending } else { Poll::Ready(Ok(())) }
        })
        .await
    }
}

impl Drop for Raised {
    fn drop(&mut self) {
        self.0.0.store(false, Ordering::Relaxed);
    }
}

/// Whether a statement is a CALL or DO outside a transaction block. The statements of one Query message form a block,
/// but those of a pipeline do not.
pub(super) fn may_commit(session: &Session, prepared: &Prepared, is_alone: bool) -> bool {
    prepared.statement.properties().runs_procedure
        && !session.open.explicit
        && session.open.as_of.is_none()
        && (is_alone || prepared.is_extended())
}

/// Runs a statement that [may commit](may_commit).
pub(super) async fn run(
    session: &mut Session,
    planned: &Planned,
    statement: &Statement,
    params: &Arc<[Datum]>,
    options: &ExecuteOptions,
    deadline: &mut Deadline,
) -> Result<Outcome, SqlError> {
    let shield = session.procedure.shield.clone();
    session.calls.non_atomic_depth = 1;
    let result = {
        let mut run = contained_async(planned.levels, Box::pin(session.run(planned, statement, params)));
        let result = deadline.hold(&options.cancel, &mut run).await;
        shield.finish(run).await.and(result)
    };
    session.calls.non_atomic_depth = 0;
    session.open.is_unused = false;
    result
}

/// Ends the transaction of a procedure, and begins the next one.
pub(super) async fn end_transaction(session: &mut Session, end: TransactionEnd) -> Result<(), SqlError> {
    session.take_asked_settings()?;
    let mut cursors = session.detach_cursors(&end.loop_cursors).await?;
    session.deferred.postponed.verify().await?;
    session.hold_writes().await?;

    // Ends the statements of the enclosing CALLs.
    session.open_handle().transaction.statement();
    session.open.is_unused = false;
    let modes = session.modes();
    let attempts = session.open.attempts;
    let raised = session.procedure.shield.raise();
    let ended = if end.commits {
        Box::pin(session.commit()).await.map(drop)
    } else {
        Box::pin(session.roll_back()).await;
        Ok(())
    };
    if ended.is_ok() && session.slot_moves.mark() > 0 {
        Box::pin(super::slots::end_moves(session, true)).await;
    }
    drop(raised);
    session.open.cursors.append(&mut cursors);
    if let Err(error) = ended {
        session.open.attempts = attempts;
        return Err(of_whole_transaction(error));
    }
    session.procedure.ended += 1;
    // A statement that was interrupted meanwhile stops here.
    tokio::task::yield_now().await;

    session.open.modes = end.chains.then_some(modes);
    session.settings.show_modes(session.modes());
    session.tracker.is_in_transaction = true;
    session.handle().await?.transaction.statement();
    session.open.is_unused = true;
    Ok(())
}

/// The error of a statement that has ended a transaction, and so must not be retried.
pub(super) fn without_retry(error: SqlError) -> SqlError {
    if error.retry == RetryScope::None {
        return error;
    }
    error.retrying(RetryScope::None).context("after COMMIT or ROLLBACK in a procedure; its earlier commits remain")
}

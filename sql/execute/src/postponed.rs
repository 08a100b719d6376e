//! Uniqueness and foreign key checks that are postponed while routines write row by row, so that they share requests.
//!
//! ```text
//!   scope opens ─▶ first check: at once ─▶ later checks: assumed to pass ─▶ scope closes: verified in one request
//!                                          each with the error that it would raise
//! ```
//!
//! The first check that fails replaces the outcome of its scope, be that a result or a later error. The work that followed
//! it must therefore leave no trace:
//!
//! - A notice, a utility statement or an effect that no rollback undoes first [verifies](PostponedChecks::verify) the checks.
//!   Only `nextval` does not, so a failed statement may leave a wider gap in a sequence.
//! - That gap must reveal nothing. So the checks are also verified before a statement reads a table that was written
//!   meanwhile, and before a routine with its owner's privileges hands anything to its caller.
//! - A block with exception handlers [pauses](PostponedChecks::pause) the scope. No handler catches the error by which an
//!   earlier check travels to the end of its scope.
//! - Code that would have changed the error on its way out [amends](PostponedChecks::amend) it in advance.
//!
//! A transaction's only statement [postpones](PostponedChecks::open_until_commit) even its first uniqueness check. If the
//! statement succeeds, its scope is dropped instead of closed, and the commit runs the checks.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use sql_error::{RetryScope, SqlError};
use txn::{AssumptionId, Transaction};

/// A session's postponed checks.
#[derive(Default)]
pub struct PostponedChecks {
    state: Mutex<State>,
    /// How many there have ever been.
    count: AtomicU64,
}

#[derive(Default)]
struct State {
    mode: Mode,
    transaction: Weak<Transaction>,
    checks: VecDeque<Check>,
    /// The tables with writes that would not have happened if one of the checks fails.
    written: BTreeSet<u32>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Mode {
    #[default]
    Immediate,
    /// The next check is still immediate. Most scopes have only one, and postponing that would gain nothing.
    Opened,
    Postponing,
    /// Only the checks that a commit can run are postponed.
    UntilCommit,
}

struct Check {
    number: u64,
    assumption: AssumptionId,
    /// Builds the error for the key at fault.
    error: Box<dyn FnOnce(&Bytes) -> SqlError + Send>,
    amendments: Vec<Arc<dyn Fn(SqlError) -> SqlError + Send + Sync>>,
}

/// The checks that a commit runs.
pub struct UnverifiedChecks(VecDeque<Check>);

/// A position among a session's postponed checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckMark(u64);

/// Restores the previous mode when it is dropped.
#[must_use = "it ends when it is dropped"]
pub struct CheckScope {
    checks: Arc<PostponedChecks>,
    previous: Mode,
    start: CheckMark,
}

impl PostponedChecks {
    /// Allows checks to be postponed until [`CheckScope::close`]. `None` if an enclosing scope already does.
    pub fn open(self: &Arc<Self>) -> Option<CheckScope> {
        let is_outermost = matches!(self.state.lock().mode, Mode::Immediate | Mode::UntilCommit);
        is_outermost.then(|| self.switch_to(Mode::Opened))
    }

    /// Allows uniqueness checks to be postponed until the commit. The caller either closes the scope, or drops it and
    /// explains the commit's error with [`PostponedChecks::take_for_commit`].
    pub fn open_until_commit(self: &Arc<Self>) -> CheckScope {
        self.switch_to(Mode::UntilCommit)
    }

    /// Takes the checks that are left to the commit.
    pub fn take_for_commit(&self) -> UnverifiedChecks {
        UnverifiedChecks(std::mem::take(&mut self.state.lock().checks))
    }

    /// Makes checks immediate, except in scopes that open meanwhile.
    pub fn pause(self: &Arc<Self>) -> CheckScope {
        self.switch_to(Mode::Immediate)
    }

    fn switch_to(self: &Arc<Self>, mode: Mode) -> CheckScope {
        let previous = std::mem::replace(&mut self.state.lock().mode, mode);
        CheckScope { checks: self.clone(), previous, start: self.mark() }
    }

    /// The position after the latest check.
    pub fn mark(&self) -> CheckMark {
        CheckMark(self.count.load(Ordering::Relaxed))
    }

    /// Has the errors of the checks since a mark pass through a function, which is built only if there are any.
    pub fn amend<F>(&self, since: CheckMark, amendment: impl FnOnce() -> F)
    where
        F: Fn(SqlError) -> SqlError + Send + Sync + 'static,
    {
        if self.mark() == since {
            return;
        }
        let amendment = Arc::new(amendment());
        for check in self.state.lock().checks.iter_mut().rev().take_while(|check| check.number >= since.0) {
            check.amendments.push(amendment.clone());
        }
    }

    /// Adds a line of CONTEXT to those errors.
    pub fn add_context(&self, since: CheckMark, context: impl FnOnce() -> String) {
        self.amend(since, || {
            let context = context();
            move |error: SqlError| error.context(&context)
        });
    }

    /// Runs the checks that have been postponed so far.
    ///
    /// # Errors
    /// If one fails, an internal error that the end of its scope replaces. As any read.
    pub async fn verify(&self) -> Result<(), SqlError> {
        let Some(transaction) = self.transaction() else { return Ok(()) };
        transaction.verify_assumptions().await?;
        self.clear();
        Ok(())
    }

    /// Whether one of these tables has writes that depend on a postponed check.
    pub fn affects_any(&self, tables: &[u32]) -> bool {
        let state = self.state.lock();
        tables.iter().any(|table| state.written.contains(table))
    }

    /// Notes a write to a table, after its own checks were postponed.
    pub(crate) fn note_write(&self, table: u32) {
        let mut state = self.state.lock();
        if !state.checks.is_empty() {
            state.written.insert(table);
        }
    }

    /// Whether the next check may be postponed.
    pub(crate) fn admits_next(&self) -> bool {
        let mode = &mut self.state.lock().mode;
        matches!(*mode, Mode::Opened | Mode::Postponing)
            && std::mem::replace(mode, Mode::Postponing) == Mode::Postponing
    }

    /// Whether a check that a commit can run may be postponed until then.
    pub fn lasts_until_commit(&self) -> bool {
        self.state.lock().mode == Mode::UntilCommit
    }

    /// Records the error to raise if an assumption is false.
    pub(crate) fn add(
        &self,
        transaction: &Arc<Transaction>,
        assumption: AssumptionId,
        error: impl FnOnce(&Bytes) -> SqlError + Send + 'static,
    ) {
        let oldest = transaction.oldest_assumption();
        let number = self.count.fetch_add(1, Ordering::Relaxed);

        let mut state = self.state.lock();
        while state.checks.pop_front_if(|verified| Some(verified.assumption) < oldest).is_some() {}
        state.transaction = Arc::downgrade(transaction);
        state.checks.push_back(Check { number, assumption, error: Box::new(error), amendments: Vec::new() });
    }

    /// Forgets all checks: they have passed, or their transaction has ended.
    pub(crate) fn clear(&self) {
        let mut state = self.state.lock();
        state.transaction = Weak::new();
        state.checks = VecDeque::new();
        state.written.clear();
    }

    fn transaction(&self) -> Option<Arc<Transaction>> {
        self.state.lock().transaction.upgrade()
    }

    /// The error of the check that has failed, if that was postponed since a mark.
    fn take_violation(&self, since: CheckMark) -> Option<SqlError> {
        let refuted = self.transaction()?.refuted()?;
        let check = {
            let checks = &mut self.state.lock().checks;
            let at = checks.iter().rposition(|check| check.assumption == refuted.id && check.number >= since.0)?;
            checks.remove(at)?
        };
        Some(check.into_error(&refuted.key))
    }
}

impl Check {
    fn into_error(self, key: &Bytes) -> SqlError {
        self.amendments.iter().fold((self.error)(key), |error, amend| amend(error))
    }
}

impl UnverifiedChecks {
    /// The error for the client of a transaction whose commit has failed.
    pub fn explain(self, transaction: &Transaction, error: txn::Error) -> SqlError {
        if matches!(error, txn::Error::Refuted)
            && let Some(refuted) = transaction.refuted()
            && let Some(check) = self.0.into_iter().find(|check| check.assumption == refuted.id)
        {
            return check.into_error(&refuted.key);
        }
        error.into()
    }
}

impl CheckScope {
    /// Runs the scope's checks, and returns the outcome of its work if they pass.
    ///
    /// # Errors
    /// That of the first check that fails, otherwise that of the work.
    pub async fn close<T>(self, outcome: Result<T, SqlError>) -> Result<T, SqlError> {
        let is_retried = outcome.as_ref().is_err_and(|error| error.retry != RetryScope::None);
        if is_retried || self.checks.mark() == self.start {
            return outcome;
        }

        let Err(failure) = self.checks.verify().await else { return outcome };
        Err(self
            .checks
            .take_violation(self.start)
            .or_else(|| outcome.err().filter(|_| self.is_reported()))
            .unwrap_or(failure))
    }

    /// Whether a check has failed whose error a scope within this one has raised already.
    fn is_reported(&self) -> bool {
        let refuted = self.checks.transaction().and_then(|transaction| transaction.refuted());
        refuted
            .is_some_and(|refuted| self.checks.state.lock().checks.iter().all(|check| check.assumption != refuted.id))
    }
}

impl Drop for CheckScope {
    fn drop(&mut self) {
        self.checks.state.lock().mode = self.previous;
    }
}

impl std::fmt::Debug for PostponedChecks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PostponedChecks").field("count", &self.count).finish_non_exhaustive()
    }
}

//! How long a session lets things take: a statement, a wait for a lock, a transaction, and its client's silence.
//!
//! A statement's time runs from its start until its last row is fetched. Like a cancellation, its end never cuts a commit, nor does
//! it in PostgreSQL, which disarms the timer before it commits: a commit that is not answered ends by its own bound, as 40003.
//! A rollback does not wait.

use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::{Stream, StreamExt};
use sql_error::{SqlError, code};
use tokio::time::{Instant, Sleep};

use crate::CancelToken;
use crate::interrupt::{self, SessionLimits, StatementLimits};
use crate::share::Share;

/// The limits in force; `None` for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// `statement_timeout`.
    pub statement: Option<Duration>,
    /// `lock_timeout`: for each wait.
    pub lock: Option<Duration>,
    /// `deadlock_timeout`, which cannot be turned off.
    pub deadlock: Option<Duration>,
    /// `idle_in_transaction_session_timeout`.
    pub idle_in_transaction: Option<Duration>,
    /// `idle_session_timeout`.
    pub idle_session: Option<Duration>,
    /// `transaction_timeout`, as PostgreSQL 17 has it.
    pub transaction: Option<Duration>,
    /// `admission.max_wait`. Older releases accept a dotted name as a custom setting, so storing it needs no version gate.
    pub admission: Option<Duration>,
    /// `admission.max_bypass`.
    pub admission_bypass: Option<Duration>,
}

impl Default for Timeouts {
    fn default() -> Self {
        let deadlock = Some(Duration::from_secs(1));
        Timeouts {
            statement: None,
            lock: None,
            deadlock,
            idle_in_transaction: None,
            idle_session: None,
            transaction: None,
            admission: None,
            admission_bypass: Some(Duration::from_secs(10)),
        }
    }
}

impl Timeouts {
    /// The limit a setting stands for, if it is one.
    pub(crate) fn by_name(&mut self, name: &str) -> Option<&mut Option<Duration>> {
        match name {
            "statement_timeout" => Some(&mut self.statement),
            "lock_timeout" => Some(&mut self.lock),
            "deadlock_timeout" => Some(&mut self.deadlock),
            "idle_in_transaction_session_timeout" => Some(&mut self.idle_in_transaction),
            "idle_session_timeout" => Some(&mut self.idle_session),
            "transaction_timeout" => Some(&mut self.transaction),
            "admission.max_bypass" => Some(&mut self.admission_bypass),
            "admission.max_wait" => Some(&mut self.admission),
            _ => None,
        }
    }
}

/// When a statement has to be over.
#[derive(Debug)]
pub struct Deadline {
    end: Option<Pin<Box<Sleep>>>,
    /// The error for passing it.
    error: fn() -> SqlError,
    /// Without these, the deadline takes effect only where the statement waits.
    session: Option<Arc<SessionLimits>>,
}

impl Deadline {
    /// That long from now, or never.
    pub fn after(limit: Option<Duration>) -> Self {
        Deadline {
            end: limit.map(|limit| Box::pin(tokio::time::sleep(limit))),
            error: statement_timeout,
            session: None,
        }
    }

    /// That long from a moment, which is now if it is not given; or never.
    pub fn since(begun: Option<Instant>, limit: Option<Duration>) -> Self {
        match (begun, limit) {
            // A limit beyond all time is none.
            (Some(begun), Some(limit)) => Deadline::at(begun.checked_add(limit), statement_timeout),
            (_, limit) => Deadline::after(limit),
        }
    }

    fn at(end: Option<Instant>, error: fn() -> SqlError) -> Self {
        Deadline { end: end.map(|end| Box::pin(tokio::time::sleep_until(end))), error, session: None }
    }

    /// Also interrupts long computations on the session's thread, and applies the session's limits to them.
    #[must_use]
    pub fn with_limits(self, session: Option<Arc<SessionLimits>>) -> Self {
        Deadline { session, ..self }
    }

    /// Another one at the same time.
    #[must_use]
    pub fn again(&self) -> Self {
        Deadline::at(self.end.as_ref().map(|end| end.deadline()), self.error).with_limits(self.session.clone())
    }

    /// The same, or when its transaction has to be over if that is no later.
    #[must_use]
    pub fn within(self, transaction_end: Option<Instant>) -> Self {
        self.or_earlier(transaction_end, || {
            SqlError::new(code::TRANSACTION_TIMEOUT, "terminating connection due to transaction timeout")
        })
    }

    /// The same, or the end of the role's statement time if that is no later. It counts from `begun`, or from now.
    #[must_use]
    pub fn within_share(self, share: &Share, begun: Option<Instant>) -> Self {
        let end = share.statement_time().and_then(|limit| begun.unwrap_or_else(Instant::now).checked_add(limit));
        self.or_earlier(end, || {
            SqlError::new(code::QUERY_CANCELED, "canceling statement due to role_limit.statement_time")
        })
    }

    fn or_earlier(self, end: Option<Instant>, error: fn() -> SqlError) -> Self {
        let comes_first = |end: &Instant| self.end.as_ref().is_none_or(|own| *end <= own.deadline());
        if end.as_ref().is_some_and(comes_first) { Deadline::at(end, error).with_limits(self.session) } else { self }
    }

    /// Returns when the time is up, with the error for that: 57014, or 25P04, which ends the session.
    pub async fn reached(&mut self) -> SqlError {
        match &mut self.end {
            Some(sleep) => sleep.await,
            None => std::future::pending().await,
        }
        (self.error)()
    }

    fn limited<T>(&self, cancel: &CancelToken, work: impl FnOnce() -> T) -> T {
        let Some(session) = self.session.clone() else { return work() };
        let deadline = self.end.as_ref().map(|end| (end.deadline(), self.error));
        StatementLimits { session, cancel: cancel.clone(), deadline }.apply(work)
    }

    /// Runs an [`interrupt::guarded`] computation outside [`Deadline::hold`].
    ///
    /// # Errors
    /// Those of the computation; 57014, 25P04, 53200.
    pub fn compute<T>(
        &self,
        cancel: &CancelToken,
        compute: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.limited(cancel, || interrupt::guarded(compute))
    }

    /// What some work comes to, unless it is cancelled or the time is up first. Its caller pins it: else it would be kept twice.
    ///
    /// # Errors
    /// Those of the work; 57014, 25P04.
    pub async fn hold<T>(
        &mut self,
        cancel: &CancelToken,
        mut work: impl Future<Output = Result<T, SqlError>> + Unpin,
    ) -> Result<T, SqlError> {
        // Looked at before the work, and waited for after it: most is done at once, and then nobody was asked to wake it.
        let unless_cancelled = std::future::poll_fn(|context| {
            if self.end.as_mut().is_some_and(|end| end.as_mut().poll(context).is_ready()) {
                return Poll::Ready(Err((self.error)()));
            }
            if cancel.is_cancelled() {
                return Poll::Ready(Err(SqlError::cancelled()));
            }
            self.limited(cancel, || Pin::new(&mut work).poll(context))
        });
        tokio::select! {
            biased;
            result = unless_cancelled => result,
            () = cancel.cancelled() => Err(SqlError::cancelled()),
        }
    }

    /// Whether the time is ever up.
    pub fn is_set(&self) -> bool {
        self.end.is_some()
    }

    /// The stream, ended by an error when the time is up.
    pub fn cut<T: Send + 'static>(
        self,
        stream: Pin<Box<dyn Stream<Item = Result<T, SqlError>> + Send>>,
    ) -> impl Stream<Item = Result<T, SqlError>> + Send {
        futures::stream::unfold(Some((self, stream)), |state| async move {
            let (mut deadline, mut stream) = state?;
            let next = async { stream.next().await.transpose() };
            let item = deadline.hold(&CancelToken::new(), std::pin::pin!(next)).await.transpose()?;
            let rest = item.is_ok().then_some((deadline, stream));
            Some((item, rest))
        })
    }
}

fn statement_timeout() -> SqlError {
    SqlError::new(code::QUERY_CANCELED, "canceling statement due to statement timeout")
}

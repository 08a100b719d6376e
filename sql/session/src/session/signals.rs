//! How a session is stopped from outside: the statement that it runs is cancelled, or it is told to end.
//!
//! A session cannot end itself, since it is its connection that waits for the client. The connection watches [`Session::termination`],
//! tells the client why, and closes the session, which rolls its transaction back.

use sql_context::CancelToken;
use sql_error::SqlError;

use super::Session;

impl Session {
    /// `pg_backend_pid()`, and the secret that must be shown with it to cancel a statement from another connection.
    pub fn cancel_key(&self) -> (u32, i32) {
        (self.activity.backend_pid, self.activity.secret)
    }

    /// The token for the work that begins now, which others can set until [`Session::end_cancellable`].
    pub fn begin_cancellable(&self) -> CancelToken {
        self.activity.begin_cancellable()
    }

    /// The work is over: whoever cancels now comes too late.
    pub fn end_cancellable(&mut self) {
        self.timed_statement = None;
        self.activity.state.lock().running = None;
    }

    /// Set once the session is to end.
    pub fn termination(&self) -> &CancelToken {
        &self.activity.termination
    }

    /// Why it is to end, if it is.
    pub fn termination_reason(&self) -> Option<SqlError> {
        self.termination().is_cancelled().then(|| self.activity.state.lock().termination_reason.clone())?
    }
}

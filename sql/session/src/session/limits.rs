//! The statement's limits for work that the connection does itself: decoding parameters and formatting results.

use sql_context::{CancelToken, Deadline};
use sql_error::{SqlError, code};

use super::{ExecuteOptions, Session};

impl Session {
    /// Sets the function that tells, without blocking, whether the client has disconnected. Long computations call it.
    pub fn watch_client(&self, is_disconnected: impl Fn() -> bool + Send + Sync + 'static) {
        if let Some(limits) = &self.limits {
            limits.watch_client(is_disconnected);
        }
    }

    /// Runs a computation on values under the memory budget, the timeouts and the cancel token.
    ///
    /// # Errors
    /// Those of the computation; 53200, 57014, 25P04.
    pub fn compute<T>(
        &self,
        options: &ExecuteOptions,
        compute: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.deadline(options).compute(&options.cancel, compute)
    }

    /// Like [`Session::compute`], for formatting a result. A statement that has committed can no longer be cancelled.
    ///
    /// # Errors
    /// As [`Session::compute`], but 40003 once changes are committed.
    pub fn format_result(
        &self,
        options: &ExecuteOptions,
        format: impl FnOnce() -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        if self.open.explicit || self.open.handle.is_some() {
            return self.compute(options, format);
        }
        let formatted = self.untimed().compute(&CancelToken::new(), format);
        formatted.map_err(|error| {
            if !self.has_committed_writes {
                return error;
            }
            let message = format!("the statement was committed, but its result cannot be sent: {}", error.message);
            SqlError::new(code::STATEMENT_COMPLETION_UNKNOWN, message)
        })
    }

    /// The session's limits without a timeout.
    pub(super) fn untimed(&self) -> Deadline {
        Deadline::after(None).with_limits(self.limits.clone())
    }
}

//! The limits of the session's role, and those of its statement for work that the connection does itself: decoding parameters
//! and formatting results.

use sql_context::cpu::SessionMeter;
use sql_context::share::{Limit, Share};
use sql_context::{CancelToken, Deadline};
use sql_error::{SqlError, code};

use super::{ExecuteOptions, Session};

impl Session {
    /// The share of the role that logged in.
    pub fn share(&self) -> &Share {
        &self.share
    }

    /// A meter that charges a task's CPU time to that share.
    pub fn cpu_meter(&self) -> Box<SessionMeter> {
        SessionMeter::new(&self.share, &self.activity)
    }

    /// Adopts limits that have changed.
    pub(super) fn update_share(&self) {
        if self.share.catalog_version() < self.shared.manager.version() {
            self.shared.manager.current().update_share(&self.share, &self.shared.resources.shares);
        }
    }

    /// Between transactions, only private definitions are missing from the stored catalog.
    pub(super) fn settle_pending_definitions(&self) {
        if self.share.used(Limit::Definitions) > 0 && self.open.handle.is_none() {
            let stored = self.shared.manager.current();
            let own_bytes = self.with_private(stored.clone()).definition_bytes();
            self.memory.set_pending_definitions(own_bytes.saturating_sub(stored.definition_bytes()));
        }
    }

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

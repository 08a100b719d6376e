//! What a session does for its advisory locks around statements and transactions. For the locks, see [`sql_coordination::AdvisoryLocks`].

use sql_coordination::AdvisoryMark;
use sql_error::SqlError;

use super::Session;

impl Session {
    /// Gives up those that were taken for the transaction, which has ended.
    pub(super) async fn release_advisory_locks(&mut self) {
        if !self.advisory_locks.is_empty() {
            Box::pin(self.advisory_locks.roll_back_to(AdvisoryMark::default())).await;
        }
    }

    /// After a statement that began at this mark.
    ///
    /// A transaction that begins by waiting for one is to see what its last holder has done, to rows and to definitions: that is how
    /// migration tools take turns. So one that has done nothing else so far is moved to the present, at any level.
    pub(super) async fn after_advisory_locks(&mut self, before: AdvisoryMark) -> Result<(), SqlError> {
        self.advisory_locks.take_warnings().into_iter().for_each(|warning| self.warning(warning));
        if !self.open.explicit || self.advisory_locks.mark() == before {
            return Ok(());
        }

        self.shared.manager.refresh().await?;
        if let Some(handle) = self.open.handle.as_ref().filter(|handle| handle.pin.noted().is_empty()) {
            handle.transaction.renew_unused_snapshot();
        }
        Ok(())
    }
}

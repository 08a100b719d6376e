//! What a session does for its advisory locks around statements and transactions. For the locks, see [`sql_execute::AdvisoryLocks`].

use std::sync::Arc;

use sql_error::SqlError;
use sql_execute::AdvisoryMark;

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
        self.move_to_present().await
    }

    /// Gives a transaction that has used no table yet a new snapshot, and the newest catalog.
    pub(super) async fn move_to_present(&mut self) -> Result<(), SqlError> {
        let is_fresh = self.open.handle.as_ref().is_some_and(|handle| handle.ddl.is_none() && handle.pin.is_unused());
        if !is_fresh || self.open.as_of.is_some() {
            return Ok(());
        }
        self.shared.manager.refresh().await?;
        let Some(handle) = self.open.handle.as_mut() else { return Ok(()) };
        let (catalog, pin) = self.shared.manager.pin(&self.activity);
        if handle.transaction.renew_unused_snapshot() {
            pin.reads_from(handle.transaction.read_timestamp());
            handle.view = Arc::new(self.settings.view(handle.view.types.transaction_micros, &catalog));
            (handle.catalog, handle.pin) = (catalog, pin);
        }
        Ok(())
    }
}

//! Cleans up after an error, and at the end of a session.

use super::transaction::Open;
use super::{Session, tracking};

impl Session {
    /// Something of the conversation failed: ends the implicit transaction, or marks the explicit one as failed.
    pub async fn fail(&mut self) {
        tracking::statement_failed(self);
        self.abandon_routines();
        self.open.executed_ahead.clear();
        self.commit_error = None;
        self.sequences.release_uncached();
        if self.open.explicit {
            if self.open.savepoints.is_empty() {
                // A transaction that cannot go on holds nothing while its client makes up its mind.
                let Open { handle, locked, abandoned, modes, began_read_only, .. } = std::mem::take(&mut self.open);
                self.discard(handle).await;
                self.release_advisory_locks().await;
                locked.release().await;
                self.clear(abandoned);
                self.open.explicit = true;
                self.open.modes = modes;
                self.open.began_read_only = began_read_only;
                // PostgreSQL also resets the isolation level here, which would weaken a retry after ROLLBACK AND CHAIN.
                self.force_read_only(began_read_only);
            } else if !self.open.failed {
                Box::pin(super::savepoint::release_failed_locks(self)).await;
            }
            self.open.failed = true;
        } else {
            self.roll_back().await;
        }
        self.temporary_slots.clear().await;
        self.rest();
    }

    /// Forgets the routines that were running when their statement was stopped.
    pub(super) fn abandon_routines(&mut self) {
        self.calls.abandon();
        self.activity.state.lock().trigger_depth = 0;
        self.activity.state.lock().trigger_event = None;
        self.settings.base().asked_settings.take();
    }

    /// The client is gone: rolls back whatever is open. Its temporary tables go in the background.
    pub async fn close(mut self) {
        drop(self.connection_slot.take());
        self.roll_back().await;
        self.temporary_slots.clear().await;
        if let Some(origin) = self.origin.take() {
            Box::pin(origin.end()).await;
        }
        if self.temporary.is_some() {
            let tasks = self.shared.tasks.clone();
            let schema = self.view().temporary_schema.clone();
            tasks.spawn("drop temporary tables", async move { self.drop_temporary_schema_alone(&schema).await });
        }
    }
}

//! Creates, claims and drops replication slots for a session, whether SQL or the replication protocol asks.
//!
//! A session holds the claims of its temporary slots until it ends or, as in PostgreSQL, until its next error.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{CaptureScope, LockMode};
use sql_error::{SqlError, code};
use sql_slots::{Claim, NewSlot};
use txn::Timestamp;

use crate::session::Session;

/// How long an error waits for the removal of a temporary slot, which then goes on in the background.
const REMOVAL_WAIT: Duration = Duration::from_secs(2);

/// The claims of a session's temporary slots, by name.
#[derive(Default)]
pub(in crate::session) struct TemporarySlots(BTreeMap<String, Arc<Claim>>);

impl TemporarySlots {
    /// Drops the slots. One whose removal fails is removed when its claim expires.
    pub async fn clear(&mut self) {
        for claim in std::mem::take(&mut self.0).into_values().filter_map(Arc::into_inner) {
            if let Ok(Err(error)) = Box::pin(tokio::time::timeout(REMOVAL_WAIT, claim.remove())).await {
                tracing::info!(%error, "failed to drop a temporary replication slot");
            }
        }
    }
}

/// Ends a use of a slot. A temporary slot stays claimed by its session.
pub(in crate::session) async fn release_slot(claim: Arc<Claim>) {
    if let Some(claim) = Arc::into_inner(claim) {
        claim.release().await;
    }
}

impl Session {
    /// Creates a slot, and returns its claim and the snapshot after which it starts. Callers check privileges.
    ///
    /// # Errors
    /// 25001 in a transaction that has written, because creation waits for such transactions.
    pub(in crate::session) async fn create_slot(
        &mut self,
        name: &str,
        plugin: &str,
        scope: CaptureScope,
        is_temporary: bool,
    ) -> Result<(Arc<Claim>, Timestamp), SqlError> {
        // Creation would also wait for this transaction's lock on a sequence, or on a table that it has analyzed.
        let locks = self.open.handle.as_ref().map(|handle| handle.pin.locks()).unwrap_or_default();
        if self.has_written() || locks.iter().any(|(_, mode)| mode.conflicts_with(LockMode::Share)) {
            let message = "cannot create logical replication slot in transaction that has performed writes";
            return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
        }

        let (database, pid) = (self.activity.database_id, self.activity.backend_pid.cast_signed());
        let slot = NewSlot { name: name.to_owned(), database, plugin: plugin.to_owned(), scope, is_temporary, pid };
        let (claim, snapshot) = self.shared.slots.create(slot).await?;

        let claim = Arc::new(claim);
        if is_temporary {
            self.temporary_slots.0.insert(name.to_owned(), claim.clone());
        }
        Ok((claim, snapshot))
    }

    /// Claims a slot of the session's database, until [`release_slot`].
    ///
    /// # Errors
    /// See [`sql_slots::Slots::claim`].
    pub(in crate::session) async fn claim_slot(&mut self, name: &str) -> Result<Arc<Claim>, SqlError> {
        if let Some(claim) = self.temporary_slots.0.get(name) {
            return claim.check().map(|()| claim.clone());
        }

        let pid = self.activity.backend_pid.cast_signed();
        self.shared.slots.claim(name, self.activity.database_id, pid).await.map(Arc::new)
    }

    /// Drops a slot. REQUIRES: the session has released it.
    ///
    /// # Errors
    /// 42704; 55006 if another session uses it and `waits` is unset.
    pub(in crate::session) async fn drop_slot(&mut self, name: &str, waits: bool) -> Result<(), SqlError> {
        match self.temporary_slots.0.remove(name).and_then(Arc::into_inner) {
            Some(claim) => claim.remove().await,
            None => self.shared.slots.remove(name, waits).await,
        }
    }
}

//! DDL beside nodes of release 0.2, which lock a whole database and read definitions only as text.
//!
//! This can be deleted when the oldest supported cluster version is 5.

use sql_error::{RetryScope, SqlError};
use txn::{LockStrength, Transaction};

use super::{CatalogWriter, concurrent_change};
use crate::peer_message::CatalogUpdate;
use crate::{Catalog, CatalogPart, Descriptor, keys, store};

impl CatalogWriter {
    /// Before cluster version 5, takes the guard by which the previous release serializes DDL on a part of the catalog.
    ///
    /// # Errors
    /// As [`CatalogWriter::put`].
    pub async fn enter(&mut self, transaction: &Transaction, part: CatalogPart) -> Result<(), SqlError> {
        if self.guards.contains(&part) || self.manager.has_object_locks() {
            return Ok(());
        }

        let changed_in = store::read_counter(transaction, keys::guard_key(part), LockStrength::Exclusive).await?;
        if changed_in > Some(self.base.version) {
            self.manager.refresh().await?;
            return Err(concurrent_change("the catalog").retrying(RetryScope::Statement));
        }
        self.guards.insert(part);
        Ok(())
    }
}

/// Checks `old_until_finalized` for a commit at cluster version 4.
pub(super) fn refuse_new_trees(update: &CatalogUpdate, newest: &Catalog) -> Result<(), SqlError> {
    // A tree that is already stored comes from a node whose gate opened earlier.
    let has_trees = |object: &Option<Descriptor>| object.as_ref().is_some_and(Descriptor::has_trees);
    if update.objects.iter().any(|(id, new)| has_trees(new) && !has_trees(&newest.descriptor(*id))) {
        return Err(SqlError::internal("old_until_finalized: a resolved definition at cluster version 4"));
    }
    Ok(())
}

//! The privileges that the owners of a foreign key's tables need under `strict_privileges`.
//!
//! PostgreSQL enforces a key by queries that run as those owners, and so fails if they have revoked their own privileges.

use sql_catalog::{Privileges, ReferentialAction, Table};
use sql_error::SqlError;

use super::{ForeignKey, action_of};
use crate::Running;

impl ForeignKey<'_> {
    /// For validating existing rows. The owner needs nothing if the current user can read both sides.
    pub(super) fn require_for_validation(&self, running: &Running) -> Result<(), SqlError> {
        let user = running.catalog.enabled_in(&running.view);
        let may_read = user.require_on_columns(self.table, &self.positions, Privileges::SELECT).is_ok()
            && user.require_on_columns(self.referenced, &self.referenced_positions, Privileges::SELECT).is_ok();

        if may_read { Ok(()) } else { self.require_for_reference(running) }
    }

    /// For finding and locking a referenced row.
    pub(super) fn require_for_reference(&self, running: &Running) -> Result<(), SqlError> {
        require_of_owner(running, self.referenced, &self.referenced_positions, Privileges::UPDATE)
    }

    /// For the action on the rows that refer to a deleted or changed key.
    pub(super) fn require_for_removal(&self, running: &Running, is_update: bool) -> Result<(), SqlError> {
        let action = action_of(self.descriptor, is_update);
        if matches!(action, ReferentialAction::NoAction | ReferentialAction::SetDefault) {
            self.require_for_reference(running)?;
        }

        let deletes = action == ReferentialAction::Cascade && !is_update;
        let write = if deletes { Privileges::DELETE } else { Privileges::UPDATE };
        require_of_owner(running, self.table, &self.positions, write)
    }
}

fn require_of_owner(running: &Running, table: &Table, read: &[usize], write: Privileges) -> Result<(), SqlError> {
    if !running.view.settings.has_strict_privileges() {
        return Ok(());
    }

    let owner = running.catalog.enabled_roles(table.owner, running.view.database_id);
    running.catalog.require_schema_usage(&owner, table.schema_id)?;
    owner.require_on_columns(table, read, Privileges::SELECT)?;
    owner.require_on_columns(table, &[], write)
}

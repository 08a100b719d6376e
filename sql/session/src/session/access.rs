//! Keeps an open transaction subject to the current roles and privileges.
//!
//! Each statement compares the node's catalog version with the one that its transaction last saw. A change of privileges
//! is acknowledged only when every node has it or has lost its lease, so this needs no message.

mod guards;
mod historical;

use std::sync::Arc;

use sql_catalog::Catalog;
use sql_context::SessionBase;

use super::Session;
pub(super) use historical::HistoricalAccess;

/// The catalog whose privileges a transaction uses.
pub(crate) struct Access {
    /// Its version.
    version: u64,
    /// Present under `AS OF SYSTEM TIME`.
    pub(super) historical: Option<Box<HistoricalAccess>>,
}

impl Access {
    /// For a transaction that has pinned this catalog.
    pub(super) fn new(pinned: &Catalog) -> Self {
        Access { version: pinned.version, historical: None }
    }
}

/// The role that receives the results, even while a SECURITY DEFINER routine runs.
fn reader_id(session: &SessionBase) -> u32 {
    session.users.role.as_ref().unwrap_or(&session.users.session).id
}

impl Session {
    /// Applies the newest roles and privileges to the open transaction, if there is one. Called before a statement is
    /// planned, never between planning and execution.
    pub(super) fn follow_access(&mut self) {
        let Some(handle) = &mut self.open.handle else { return };
        let manager = &self.shared.manager;
        if let Some(ddl) = &mut handle.ddl {
            ddl.writer.follow_access(&manager.current());
        }

        let changed = if let Some(historical) = &mut handle.access.historical {
            historical.follow(manager.current(), self.settings.base(), !self.calls.is_within())
        } else if handle.access.version != manager.version() {
            let current = manager.current();
            handle.access.version = current.version;
            handle.catalog.with_current_access(&current, |_| false)
        } else {
            None
        };

        if let Some(mut catalog) = changed {
            // No cached plan fits it.
            catalog.version = 0;
            handle.catalog = Arc::new(catalog);
            handle.view = Arc::new(self.settings.view(handle.view.types.transaction_micros, &handle.catalog));
        }
    }
}

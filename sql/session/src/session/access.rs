//! Keeps an open transaction's catalog current: definitions, roles and privileges.
//!
//! Each statement compares the node's catalog version with the one that its transaction last saw. A change is sent to
//! all nodes before it is acknowledged, so this needs no message.

mod gained;
mod guards;
mod historical;
mod present;
mod recheck;

use std::sync::Arc;

use sql_context::SessionBase;
use sql_error::SqlError;

use super::Session;
pub(super) use historical::HistoricalAccess;

/// The role that receives the results, even while a SECURITY DEFINER routine runs.
fn reader_id(session: &SessionBase) -> u32 {
    session.users.role.as_ref().unwrap_or(&session.users.session).id
}

impl Session {
    /// Derives the open transaction's catalog from the node's newest one and its own changes. A historical transaction
    /// adopts only roles and privileges. Called before a statement is planned, never between planning and execution.
    ///
    /// # Errors
    /// As [`sql_catalog::CatalogWriter::rebase`].
    pub(super) fn adopt_catalog(&mut self) -> Result<(), SqlError> {
        let Some(handle) = &mut self.open.handle else { return Ok(()) };
        let adopted = match &mut handle.access {
            Some(historical) => {
                let current = self.shared.manager.current();
                historical.follow(current, self.settings.base(), !self.calls.is_within()).map(|mut catalog| {
                    // No cached plan fits it.
                    catalog.version = 0;
                    Arc::new(catalog)
                })
            }
            None => handle.pin.adopt(&handle.transaction),
        };

        if let Some(mut catalog) = adopted {
            if let Some(store) = &self.temporary {
                catalog = store.over(catalog);
            }
            handle.view = Arc::new(self.settings.view(handle.view.types.transaction_micros, &catalog));
            handle.catalog = catalog;
        }
        handle.ddl.as_mut().map_or(Ok(()), |ddl| ddl.writer.rebase(handle.pin.committed()))
    }
}

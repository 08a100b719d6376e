//! What a session may do while regions are unreachable, and the errors for the rest.
//!
//! A [cut-off](sql_catalog::CutOff) node runs historical reads, and statements that use no table or routine.

use sql_catalog::CatalogManager;
use sql_error::SqlError;

use super::Session;

impl Session {
    /// Waits for the catalog lease, unless the node is cut off and may still serve without it.
    pub(super) async fn lease_or_cut_off(&mut self) -> Result<(), SqlError> {
        self.open.cut_off = match self.shared.manager.ensure_lease().await {
            Ok(()) => None,
            Err(error) => {
                Some(Box::new(self.shared.manager.cut_off().filter(|cut_off| cut_off.is_serving).ok_or(error)?))
            }
        };
        Ok(())
    }

    /// Refuses a current statement that has begun without the catalog lease.
    pub(super) fn require_lease(&self) -> Result<(), SqlError> {
        let cut_off = self.open.cut_off.as_ref().filter(|_| self.open.as_of.is_none());
        cut_off.map_or(Ok(()), |cut_off| Err(cut_off.error()))
    }
}

/// Names the table and index of an error about an unreachable region. Other errors pass unchanged.
pub(super) fn name_unavailable(manager: &CatalogManager, error: SqlError) -> SqlError {
    let Some(key) = &error.unavailable_key else { return error };
    let catalog = manager.current();
    let cut_off = manager.cut_off().map(|cut_off| cut_off.error());
    let Some((table, index)) = sql_catalog::index_of_key(&catalog, key) else { return cut_off.unwrap_or(error) };

    let message = format!("cannot reach index \"{}\" of table \"{}\": {}", index.name, table.name, error.message);
    let named = SqlError::new(error.code, message).table_in(table.schema_id, &table.name);
    let cause = cut_off.as_ref().unwrap_or(&error);
    let hint = cause.hint.as_deref().unwrap_or(
        "SHOW UNAVAILABLE RANGES lists the affected data. Replicas in other regions serve reads from before the \
         outage: use AS OF SYSTEM TIME with_max_staleness(...).",
    );
    cause.detail.iter().fold(named.hint(hint), |named, detail| named.detail(detail.clone()))
}

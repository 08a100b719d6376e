//! Keeps a transaction's DDL within the limits of its role.

use std::sync::Arc;

use imbl::OrdMap;
use sql_context::memory::ClientMemory;
use sql_context::share::{Charge, Limit, Shares};
use sql_error::SqlError;

use crate::Catalog;

/// An ordinary role that writes descriptors.
#[derive(Clone, Debug)]
pub struct Author {
    /// Its OID.
    pub role: u32,
    /// The node's shares.
    pub shares: Arc<Shares>,
    /// Its session's memory.
    pub memory: ClientMemory,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Budget {
    /// `None` while a superuser or the system writes.
    pub author: Option<Author>,
    /// The objects that ordinary roles have written. A savepoint keeps old versions in memory, and with them their charges.
    written: OrdMap<u32, Arc<(Author, Charge)>>,
}

impl Budget {
    /// Admits the write of an object, which turns the transaction's catalog `before` into `after`.
    pub fn admit(&mut self, committed: &Catalog, before: &Catalog, after: &Catalog, id: u32) -> Result<(), SqlError> {
        self.written.remove(&id);
        let (Some(author), Some((payer, bytes))) = (&self.author, after.charge_for(id)) else { return Ok(()) };
        after.check_old_versions(payer, &author.shares)?;

        let mut memory = Charge::new(author.memory.pool().share(), Limit::Memory);
        memory.try_resize(bytes)?;

        // It is announced first, so that of two concurrent writes at least one sees the other.
        let pending = |catalog: &Catalog| catalog.definition_bytes().saturating_sub(committed.definition_bytes());
        let of_others = author.memory.set_pending_definitions(pending(after));
        if let Err(error) = after.check_definition_limits(before, [id], author.role, of_others, &author.shares) {
            author.memory.set_pending_definitions(pending(before));
            return Err(error);
        }

        self.written.insert(id, Arc::new((author.clone(), memory)));
        Ok(())
    }

    /// Checks again at the commit, because other nodes may have committed definitions meanwhile.
    pub fn check_commit(&self, newest: &Catalog, after: &Catalog) -> Result<(), SqlError> {
        let Some(written) = self.written.values().next() else { return Ok(()) };
        let (author, _) = &**written;
        let stored = self.written.keys().copied().filter(|id| !after.is_private(*id));
        after.check_definition_limits(newest, stored, author.role, 0, &author.shares)
    }
}

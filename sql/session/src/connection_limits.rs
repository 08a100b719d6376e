//! Limits on a node's client sessions: in total, per role and per database.
//!
//! Superusers count towards every limit, but only `max_connections` refuses them. Internal sessions take no slot.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_catalog::{DatabaseDescriptor, RoleDescriptor};
use sql_error::{SqlError, code};

/// How many client sessions a node accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// `max_connections`.
    pub max: usize,
    /// `superuser_reserved_connections`; less than `max`.
    pub reserved: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        ConnectionLimits { max: 10_000, reserved: 3 }
    }
}

/// Counts the open client sessions.
pub(crate) struct ConnectionSlots {
    pub limits: ConnectionLimits,
    counts: Mutex<BTreeMap<Scope, usize>>,
}

/// A session's place in the counts, released when dropped.
pub(crate) struct ConnectionSlot {
    slots: Arc<ConnectionSlots>,
    scopes: [Scope; 3],
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Node,
    Role(u32),
    Database(u32),
}

impl ConnectionSlots {
    pub fn new(limits: ConnectionLimits) -> Arc<Self> {
        Arc::new(ConnectionSlots { limits, counts: Mutex::default() })
    }

    /// Takes a slot, or fails with 53300.
    pub fn acquire(
        self: &Arc<Self>,
        role: &RoleDescriptor,
        database: &DatabaseDescriptor,
    ) -> Result<ConnectionSlot, SqlError> {
        let scopes = [Scope::Node, Scope::Role(role.id), Scope::Database(database.id)];
        let mut counts = self.counts.lock();
        let [total, of_role, of_database] = scopes.map(|scope| counts.get(&scope).copied().unwrap_or(0));

        let refused = |message: &str| SqlError::new(code::TOO_MANY_CONNECTIONS, message);
        if total >= self.limits.max {
            return Err(refused("sorry, too many clients already"));
        }
        if !role.is_superuser {
            if role.connection_limit.is_some_and(|limit| of_role >= limit as usize) {
                return Err(refused(&format!("too many connections for role \"{}\"", role.name)));
            }
            if total + self.limits.reserved >= self.limits.max {
                return Err(refused(
                    "remaining connection slots are reserved for non-replication superuser connections",
                ));
            }
            if database.connection_limit.is_some_and(|limit| of_database >= limit as usize) {
                return Err(refused(&format!("too many connections for database \"{}\"", database.name)));
            }
        }

        for scope in scopes {
            *counts.entry(scope).or_default() += 1;
        }
        Ok(ConnectionSlot { slots: Arc::clone(self), scopes })
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut counts = self.slots.counts.lock();
        for scope in self.scopes {
            if let Some(count) = counts.remove(&scope).filter(|count| *count > 1) {
                counts.insert(scope, count - 1);
            }
        }
    }
}

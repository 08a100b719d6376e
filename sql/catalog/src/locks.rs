//! The locks on keys as users see them: who holds what, and who waits for whom.
//!
//! Knows nothing of the locks on tables that definitions take, which stand in their descriptors.

use serde::{Deserialize, Serialize};
use txn::{LockStrength, TxnId};

/// A lock that is held or waited for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockReport {
    /// On what.
    pub key: Vec<u8>,
    /// By which transaction, as [`TxnId::to_bytes`] gives it.
    pub transaction: [u8; 16],
    /// A [`LockStrength`].
    pub strength: i32,
    /// It is held, not waited for.
    pub is_granted: bool,
    /// For how long its leaseholder has known of it.
    pub age_micros: i64,
    /// The session of the transaction, once that is looked for, and if it is found.
    pub backend_pid: Option<u32>,
}

/// The locks at the leaseholders of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLocks {
    /// Those of one key together: its holders, then those who wait, in the order of their turns.
    pub locks: Vec<LockReport>,
    /// There may be more, for which nobody waits.
    pub is_cut: bool,
}

impl LockReport {
    /// How strongly; `None` for a read that waits for a write to be decided.
    pub fn strength(&self) -> LockStrength {
        LockStrength::try_from(self.strength).unwrap_or(LockStrength::Exclusive)
    }

    /// The transaction, as `SHOW TRANSACTIONS` names it.
    pub fn transaction_id(&self) -> String {
        TxnId::from_bytes(self.transaction).to_string()
    }

    /// Whether it is in the way of a later one on the same key.
    fn blocks(&self, later: &LockReport) -> bool {
        let conflicts = match later.strength() {
            LockStrength::None => self.is_granted && self.strength() == LockStrength::Exclusive,
            wanted => wanted.conflicts_with(self.strength()),
        };
        conflicts && !later.is_granted && later.transaction != self.transaction
    }
}

/// The locks of each key, of a list in the order of [`NodeLocks::locks`].
pub fn by_key(locks: &[LockReport]) -> impl Iterator<Item = &[LockReport]> {
    locks.chunk_by(|left, right| left.key == right.key)
}

/// The sessions that wait for the lock at a place among those of one key, in the order of their turns. As in PostgreSQL, 0 stands for a
/// transaction without a session.
pub fn waiting_pids(of_key: &[LockReport], place: usize) -> impl Iterator<Item = u32> {
    let waiting = of_key[place + 1..].iter().filter(move |later| of_key[place].blocks(later));
    waiting.map(|later| later.backend_pid.unwrap_or(0))
}

/// `pg_blocking_pids`: the sessions that hold what a session waits for, or wait for it with an earlier turn. 0 as in [`waiting_pids`].
pub fn blocking_pids(locks: &[LockReport], backend_pid: u32) -> Vec<u32> {
    let mut blocking = Vec::new();
    for of_key in by_key(locks) {
        for (place, own) in of_key.iter().enumerate().filter(|(_, lock)| lock.backend_pid == Some(backend_pid)) {
            let earlier = of_key[..place].iter().filter(|earlier| earlier.blocks(own));
            blocking.extend(earlier.map(|earlier| earlier.backend_pid.unwrap_or(0)));
        }
    }
    blocking.sort_unstable();
    blocking.dedup();
    blocking
}

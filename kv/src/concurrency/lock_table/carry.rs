//! Exports and imports unreplicated locks, so that planned moves of a range keep them.
//!
//! | move | the locks travel in | and are imported by |
//! |---|---|---|
//! | lease transfer | the lease command | every replica; the next to acquire the lease keeps them |
//! | split | the split trigger | every replica of the right side, likewise |
//! | merge | the merge trigger | the left leaseholder |
//!
//! Safety does not depend on this: a write whose lock was dropped fails (`locks_hold`). It does depend on a replica never
//! keeping locks while another replica serves their keys, because a rival's lock would go unnoticed.

use std::ops::Bound;

use clock::Timestamp;

use super::{Holding, LockTable};
use crate::api::{CarriedLock, CarriedLocks, LockStrength};
use crate::mutation::{self, Mutant};

/// The most bytes of locks in one command. Transactions whose locks do not fit lose them.
const CARRIED_BYTES_MAX: usize = 16 << 20;

impl LockTable {
    /// The unreplicated locks at or above `start`. REQUIRES: none is granted or released until the move applies.
    pub fn export(&self, start: &[u8]) -> Vec<CarriedLocks> {
        // The second mutant shows only where a lock is lost.
        if mutation::is(Mutant::LocksNotCarried) || mutation::is(Mutant::OverwriteUnchecked) {
            return Vec::new();
        }

        let (mut inner, mut exported, mut room) = (self.inner.lock(), Vec::new(), CARRIED_BYTES_MAX);
        inner.expand(start, &[], |_| true);
        for (id, keys) in inner.held.iter() {
            let mut held = keys
                .range::<[u8], _>((Bound::Included(start), Bound::Unbounded))
                .filter_map(|key| Some((key, inner.locks.get(key)?.holder(*id)?)))
                .filter(|(_, holder)| holder.holding.unreplicated != LockStrength::None)
                .peekable();
            let Some(txn) = held.peek().map(|(_, holder)| holder.txn.clone()) else { continue };

            let locks = held.map(|(key, holder)| CarriedLock {
                key: key.clone(),
                strength: holder.holding.unreplicated.into(),
                locked_at: holder.locked_at,
            });
            let carried = CarriedLocks { txn, locks: locks.collect() };
            if let Some(left) = room.checked_sub(prost::Message::encoded_len(&carried)) {
                room = left;
                exported.push(carried);
            }
        }
        exported
    }

    /// Takes over exported locks. REQUIRES: this replica has not served their keys since they were exported.
    pub fn import(&self, carried: &[CarriedLocks], now: Timestamp) {
        let mut inner = self.inner.lock();
        for CarriedLocks { txn, locks } in carried {
            let mut txn = txn.clone();
            for lock in locks {
                let holding = Holding { unreplicated: lock.strength(), ..Holding::default() };
                let mut rivals = inner.rivals(&lock.key, txn.id, holding);
                // A reader may already have met the committed intent that the lock was granted over.
                rivals.retain(|rival| inner.locks[&lock.key].holder(*rival).is_some_and(|rival| !rival.holding.intent));
                debug_assert!(
                    rivals.is_empty(),
                    "locks_hold: {rivals:?} took a lock that was on its way for {}",
                    txn.id
                );

                txn.sequence = lock.locked_at;
                inner.hold(&lock.key, &txn, holding, now);
            }
        }
    }
}

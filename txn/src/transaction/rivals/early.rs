//! Lets a serializable statement lock rivals while it reads them ahead, so that their check costs no further round trip.
//!
//! The statement does not yet know whether it will insert, so it holds none of these locks while it waits for another.
//! If it does not get them all, the check asks again.

use bytes::Bytes;
use kv_types::api::LockStrength;
use shortcuts::Shortcut;

use crate::{Error, GetOptions, ReadKind, Transaction};

const ATTEMPTS_MAX: u32 = 3;

impl Transaction {
    /// Like an unlocked [`Transaction::prefetch`], of keys that include the `preceding` rivals of possible inserts. Also
    /// returns the keys that it may have locked. [Release](Transaction::release_unwritten) those that no insert needs.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn prefetch_rivals(
        &self,
        keys: &[Bytes],
        preceding: &[Bytes],
    ) -> Result<(Vec<Option<Bytes>>, Vec<Bytes>), Error> {
        let is_serializable = self.state.lock().is_serializable();
        if !is_serializable || preceding.is_empty() || !Shortcut::EarlyRivalLocks.is_taken() {
            return Ok((self.prefetch(keys, LockStrength::None).await?, Vec::new()));
        }

        let (wanted, unheld) = {
            let mut state = self.state.lock();
            let takes_turns = state.has_claims() && state.begin_probe(preceding.len());
            let wanted = if takes_turns { preceding } else { &[][..] };

            // An earlier statement may rely on its own lock.
            let mut unheld = wanted.to_vec();
            unheld.retain(|key| !state.vacant_locks.contains(key) && !state.granted.has(key, LockStrength::KeyShare));
            (wanted, unheld)
        };

        let mut attempts = 1;
        let (values, has_turn) = loop {
            let (values, has_turn) = futures::try_join!(
                Box::pin(self.prefetch(keys, LockStrength::None)),
                Box::pin(self.try_lock(wanted, GetOptions::claim(LockStrength::Share))),
            )?;
            if has_turn || attempts == ATTEMPTS_MAX || values.iter().any(Option::is_some) {
                break (values, has_turn);
            }

            // The holder of one key may need the others for its commit.
            Box::pin(self.release_unwritten(unheld.clone())).await;
            Box::pin(self.wait_for_writers(wanted, ReadKind::Snapshot)).await?;
            attempts += 1;
        };

        let mut state = self.state.lock();
        let is_absent = |key: &Bytes| state.cache.get(key).is_some_and(|read| read.value.is_none());
        let locked = Vec::from_iter(unheld.iter().filter(|key| is_absent(key)).cloned());
        unheld.iter().for_each(|key| state.note_vacant_lock(key));
        if has_turn {
            preceding.iter().for_each(|key| state.note_probed(key));
        }
        Ok((values, locked))
    }
}

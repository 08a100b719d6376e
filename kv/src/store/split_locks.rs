//! Keeps the unreplicated locks of a split's right side until its replica is opened.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::api::CarriedLocks;
use crate::command::Split;
use crate::replica::Replica;

/// By range ID: the lease sequence that the range inherited, and its locks.
#[derive(Default)]
pub(super) struct SplitLocks(Mutex<BTreeMap<u64, (u64, Vec<CarriedLocks>)>>);

impl SplitLocks {
    /// Keeps the locks of a split that `left` has just applied.
    pub fn keep(&self, left: &Replica, split: &Split) {
        if !split.right_locks.is_empty() {
            let sequence = left.lease().sequence;
            self.0.lock().insert(split.right.range_id, (sequence, split.right_locks.clone()));
        }
    }

    /// Gives a replica its locks, unless its range has had a leaseholder since. REQUIRES: its group has not started.
    pub fn hand_to(&self, replica: &Replica) {
        let kept = self.0.lock().remove(&replica.range_id());
        if let Some((_, locks)) = kept.filter(|(sequence, _)| *sequence == replica.lease().sequence) {
            replica.import_locks(&locks);
        }
    }
}

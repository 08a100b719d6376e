//! Golden bytes of replicated locks.

use golden::samples::*;

use super::*;

#[test]
fn replicated_locks() {
    let mut golden = golden::open!("replicated_locks");

    golden::fields! { golden:
        ReplicatedLock {
            txn: TxnMeta { anchor: blob(), ..Default::default() }, strength: LockStrength::KeyShare.into(),
        }
        StoredLocks { locks: vec![ReplicatedLock::default()] }
    }
}

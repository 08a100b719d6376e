//! Golden bytes of replica-local records.

use golden::samples::*;

use super::*;

#[test]
fn replica_state() {
    let mut golden = golden::open!("replica_state");

    golden::fields! { golden:
        ReplicaRecord { replica_id: U64, descriptor: RangeDescriptor { range_id: U64, ..Default::default() } }
        AppliedRecord {
            any: true, term: U64, leader: U64, index: U64, membership: blob(), newest_write: Some(NewestWrite::default()),
        }
    }
}

//! Golden bytes of range snapshots.

use golden::samples::*;

use super::*;
use crate::engine::WriteOp;

#[test]
fn snapshots() {
    let mut golden = golden::open!("snapshots");

    golden::fields! { golden:
        Chunk { descriptor: Some(RangeDescriptor::default()), entries: WriteBatch { ops: vec![WriteOp::default()] } }
        InstallMark {
            install_id: U64, replica_id: U64, descriptor: RangeDescriptor { range_id: U64, ..Default::default() },
            former: RangeDescriptor { range_id: U64, ..Default::default() },
        }
    }

    golden.bytes("key of the install mark", mark_key(U64));
}

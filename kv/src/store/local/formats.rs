//! Golden bytes of store-local records.

use golden::samples::*;

use super::*;
use crate::liveness::NodeDescriptor;
use crate::settings::SettingRow;

#[test]
fn store_records() {
    let mut golden = golden::open!("store_records");

    golden::fields! { golden:
        StoreIdentity {
            format_version: U32, cluster_id_high: U64, cluster_id_low: U64, node_id: U64, max_clock_error_ns: U64,
            active_version: U32,
        }
        Hints {
            first_range: Some(RangeDescriptor::default()), nodes: vec![NodeDescriptor::default()],
            settings: vec![SettingRow::default()],
        }
        Fencings { in_a_row: U32, last_ns: U64 }
        Condemned { range_id: U64, words: text() }
        Tombstone { next_replica_id: U64, uncleared: Some(RangeDescriptor::default()) }
        Leftover { descriptor: RangeDescriptor { range_id: U64, ..Default::default() } }
    }
}

#[test]
fn store_keys() {
    let mut golden = golden::open!("store_keys");

    golden.bytes("identity", IDENTITY_KEY);
    golden.bytes("hints", HINTS_KEY);
    golden.bytes("fencings", FENCINGS_KEY);
    golden.bytes("condemned", CONDEMNED_KEY);
    golden.bytes("recovering", RECOVERING_KEY);
}

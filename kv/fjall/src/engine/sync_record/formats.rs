//! Golden bytes of the sync record.

use golden::samples::*;

use super::*;

#[test]
fn engine_sync_record() {
    let mut golden = golden::open!("engine_sync_record");

    golden::fields! { golden:
        SyncRecord { journals: vec![SyncedJournal::default()], trees: vec![U64] }
        SyncedJournal { id: U64, bytes: U64, digest: U32, needed_until: BTreeMap::from([(1, U64)]) }
    }

    let batch = Batch { seqno: u64::MAX, checksum: U64, trees: vec![1, 2], end: u64::MAX };
    let largest = SyncRecord { journals: vec![SyncedJournal::of(u64::MAX, &[batch]); JOURNALS_MAX], trees: vec![1, 2] };
    let sector = golden.bytes("sector", largest.to_sector());
    assert_eq!(SyncRecord::from_sector(&sector), Some(largest));
}

//! Local, system and MVCC keys, and the checksum by which replicas compare them.

use golden::samples::*;
use kv::api::TxnId;
use kv::consistency::Digest;
use kv::keys::{self, RangeLocal};
use kv::mvcc;

/// Contains the bytes that need escaping.
const KEY: &[u8] = b"\x04a\x00\xff";
const TXN: TxnId = TxnId { high: 1, low: 2 };

#[test]
fn local_keys() {
    let mut golden = golden::open!("local_keys");

    let suffixes = golden::variants! { RangeLocal:
        AppliedState, ClosedTimestamp, Replica, GcThreshold, Hibernated, Lease, Stats, Removed, Leftover, AbortSpan,
        Staging,
    };
    for (label, suffix) in suffixes {
        let key = golden.bytes(label, keys::range_local(U64, suffix));
        assert_eq!(keys::decode_range_local(&key), Some((U64, &[suffix as u8][..])));
    }

    let record = golden.bytes("transaction record", keys::txn_record(KEY, TXN));
    assert_eq!(keys::decode_txn_record(&record), Some((KEY.to_vec(), TXN)));
    let locks = golden.bytes("replicated locks", keys::replicated_locks(KEY));
    assert_eq!(keys::decode_replicated_locks(&locks), Some(KEY.to_vec()));

    for (label, key) in [
        ("range descriptor", keys::range_descriptor(KEY)),
        ("merge record", keys::merge_record(KEY, U64)),
        ("write receipt", keys::write_receipt(KEY, TXN)),
    ] {
        assert_eq!(keys::addressing(&golden.bytes(label, key)).as_deref(), Some(KEY));
    }
}

#[test]
fn global_keys() {
    let mut golden = golden::open!("global_keys");

    golden.bytes("directory entry", keys::meta(KEY));
    golden.bytes("directory entry of the last range", keys::meta(b""));
    golden.bytes("range by ID", keys::range_entry(U64));
    golden.bytes("node liveness", keys::node_liveness(3));
    golden.bytes("node status", keys::node_status(3));
    golden.bytes("node membership", keys::node_membership(3));
    golden.bytes("counter", keys::counter("name"));
    golden.bytes("setting", keys::setting("name"));
    golden.bytes("zones", keys::zones(U64));
    golden.bytes("cluster version", keys::cluster_version());
    golden.bytes("cluster defaults", keys::cluster_defaults());

    for id in [0, 1, 127, 255, 256, 16_384, U64, u64::MAX] {
        let prefix = golden.bytes(&format!("index 2 of table {id}"), keys::index_prefix(id, 2));
        assert_eq!(keys::decode_index_prefix(&prefix), Some((id, 2, &[][..])));
    }
}

#[test]
fn mvcc_keys() {
    let mut golden = golden::open!("mvcc_keys");

    let intent = golden.bytes("intent", mvcc::key::prefix(KEY));
    assert_eq!(mvcc::key::decode(&intent).unwrap(), (KEY.into(), None));
    let version = golden.bytes("version", mvcc::key::version(KEY, TIMESTAMP));
    assert_eq!(mvcc::key::decode(&version).unwrap(), (KEY.into(), Some(TIMESTAMP)));

    let mut digest = Digest::default();
    digest.add(&intent, b"one");
    digest.add(&version, b"two");
    golden.message("consistency checksum of both", &digest);
}

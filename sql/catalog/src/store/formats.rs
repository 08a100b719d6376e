//! Golden bytes of the catalog's keys, leases and table locks. Descriptors are pinned in `tests/formats`.

use super::*;
use crate::backup_proofs::{self, BackupProof};
use crate::keys::Namespace;
use crate::lease::{Lease, OlderPin};
use crate::prepared::{Entry, RecordRef};
use crate::{AdvisoryKey, CatalogPart, LockMode, NamedZone, TableLock};

const ID: u32 = 0x0102_0304;

#[test]
fn catalog_keys() {
    let mut golden = golden::open!("catalog_keys");

    golden.bytes("version", keys::version_key());
    golden.bytes("explicit locks", keys::explicit_locks_key());
    golden.bytes("changes of version 255", keys::changes_key(255));
    golden.bytes("change log of version 1279", keys::change_log_key(1_279));
    golden.bytes("ID counter", keys::id_counter_key());
    golden.bytes("descriptor", keys::descriptor_key(ID));
    golden.bytes("lease", keys::lease_key(3));
    golden.bytes("transaction numbers", keys::transaction_number_key());
    golden.bytes("transaction checkpoint", keys::transaction_checkpoint_key());
    golden.bytes("transaction outcome", keys::transaction_outcome_key(5));
    golden.bytes("prepared transaction", keys::prepared_key("g"));
    golden.bytes("sequence", keys::sequence_key(ID));
    golden.bytes("sequence offset", keys::sequence_offset_key(ID));
    golden.bytes("sequence setval", keys::sequence_set_key(ID));
    golden.bytes("sequence epoch", keys::sequence_epoch_key());
    golden.bytes("loader lock", keys::loader_key(ID, 2));
    golden.bytes("time of ANALYZE", keys::analyzed_key(ID));
    golden.bytes("statistics", keys::statistics_key(ID));
    golden.bytes("changed rows", keys::changed_rows_key(ID));
    golden.bytes("analysis claim", keys::analysis_claim_key(ID));
    golden.bytes("last analysis", keys::last_analysis_key());

    for (label, part) in golden::variants!(CatalogPart: Databases, Database(ID)) {
        golden.bytes(label, keys::guard_key(part));
    }
    for (label, zone) in golden::variants!(NamedZone: Default, System) {
        golden.bytes(label, kv_types::keys::zones(zone as u64));
    }
    for (label, key) in [("dropped index", keys::dropped_key(ID, 2)), ("staged index", keys::staged_key(ID, 2))] {
        assert_eq!(keys::decode_index(&golden.bytes(label, key)), Some((ID, 2)));
    }

    golden.bytes("object lock", keys::object_lock_key(ID));
    for (label, namespace) in
        golden::variants!(Namespace: Database, Extension, Routine, Relation, Schema, Role, Statistics, Object, Entry)
    {
        golden.bytes(label, keys::name_lock_key(namespace, ID, "t"));
    }

    let advisory = AdvisoryKey { database: 5, class: 6, object: 7, parts: 2 };
    assert_eq!(AdvisoryKey::decode(&golden.bytes("advisory lock", advisory.encode())), Some(advisory));
}

#[test]
fn leases_and_locks() {
    let mut golden = golden::open!("leases_and_locks");

    golden.json_variants(golden::variants! { LockMode:
        AccessShare, RowShare, RowExclusive, ShareUpdateExclusive, Share, ShareRowExclusive, Exclusive, AccessExclusive,
    });
    let holder = golden.json("TableLock", TableLock { node: 1, incarnation: 2, number: 3 });
    let lock = golden.json(
        "ExplicitLock",
        ExplicitLock { table: 16_384, mode: LockMode::Share, holder, is_fair: false, upgrades_share: false },
    );
    golden.json("ExplicitLock, upgrade", ExplicitLock { upgrades_share: true, ..lock.clone() });
    golden.json("ExplicitLock, fair", ExplicitLock { is_fair: true, ..lock });

    let pin = golden.json("OlderPin", OlderPin(16_384, 4, LockMode::RowExclusive));
    golden.json("Lease", Lease { incarnation: 2, version: 5, expiration_ns: 6, pins: vec![pin] });

    golden.bytes("origin names", crate::origins::names_key());
    golden.json("origin names, value", std::collections::BTreeMap::from([(1_u16, "upstream".to_owned())]));
    golden.bytes("origin progress", crate::origins::progress_key(258));
    golden.bytes("origin in use", crate::origins::session_key(258));
    golden.bytes("backup proof", backup_proofs::key(258));
    golden.json("BackupProof", BackupProof { database_id: 1, backup_ns: 2, subdirectory: "/d".into(), job: 3 });
    let record = golden.json("RecordRef", RecordRef { id: [7; 16], anchor: vec![4, 255], since_ns: 8 });
    let (tables, advisory_record) = (vec![(16_384, LockMode::RowExclusive)], Some(record.clone()));
    let row_changes = Vec::new();
    let entry =
        Entry { gid: "g".into(), xid: 3, owner: 10, database_id: 5, tables, record, advisory_record, row_changes };
    let entry = golden.json("Entry", entry);
    let changes = sql_stats::TableChanges { table: 16_384, index_id: 1, inserted: 4, updated: 3, deleted: 2 };
    golden.json("Entry, with row counts", Entry { row_changes: vec![changes], ..entry });

    // Earlier releases wrote pins without a mode.
    assert_eq!(decode::<OlderPin>(b"[16384,4]").unwrap(), OlderPin(16_384, 4, LockMode::AccessShare));
}

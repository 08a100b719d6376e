//! Golden bytes of backup files, manifests, tasks and job records.

use bytes::Bytes;
use golden::samples::*;
use txn::{Export, ExportPosition, Span, Timestamp};

use crate::export::{ExportTask, WrittenFiles};
use crate::file::{self, Defect};
use crate::job::state::{BackupPayload, BackupState};
use crate::manifest::{CounterValue, Revision};
use crate::pager::Pager;
use crate::rows::LayerFiles;
use crate::scope::Target;
use crate::{Access, DataFile, IndexSpan, Manifest, Piece, Scope, collection, prepare};

fn position() -> ExportPosition {
    ExportPosition::before(blob())
}

fn scope() -> Scope {
    Scope { targets: vec![Target { path: vec!["d".into(), "s".into()] }] }
}

fn access() -> Access {
    Access { collection: "secret".into(), subdirectory: "/s".into(), key: Some(vec![1]) }
}

#[test]
fn files() {
    let mut golden = golden::open!("files");
    let end = Timestamp::new(1_800_000_000_123_456_789, 1);
    golden.text("read lease", &crate::leases::lease_name(collection::READING, 12, 0xabc));
    golden.text("delete lease", &crate::leases::lease_name(collection::DELETING, 12, 0xabc));
    golden.text("full backup", &collection::full_name(end, 0xabc));
    golden.text("incremental backup", &collection::incremental_name(end, 0xabc));

    let stored = golden.bytes("file", file::wrap(&file::append_block(Vec::new(), b"content").unwrap()));
    assert_eq!(file::split_block(file::body_of(&stored).unwrap()), Some(("content".into(), Bytes::new())));

    for at in 0..stored.len() {
        let mut flipped = stored.to_vec();
        flipped[at] ^= 1;
        for damaged in [flipped.into(), stored.slice(..at)] {
            assert!(matches!(file::body_of(&damaged), Err(Defect::Damaged(_))), "damage at byte {at} passes");
        }
    }
}

#[test]
fn manifests() {
    let mut golden = golden::open!("manifests");
    golden::fields! { golden:
        Manifest {
            directory: "d".into(), parent: Some("p".into()), cluster_id: blob(), cluster_version: U32, start: TIMESTAMP,
            end: TIMESTAMP, history_start: Some(TIMESTAMP), scope: scope(), whole_databases: vec![U32],
            revisions: vec![Revision::default()], counters: vec![CounterValue::default()],
            spans: vec![IndexSpan::default()], lacks_large_objects: true,
        }
        Scope { targets: vec![Target::default()] }
        Target { path: vec!["d".into()] }
        Revision { key: blob(), timestamp: TIMESTAMP, value: Some(blob()) }
        CounterValue {
            counter_id: U32, since: TIMESTAMP, last_value: I64, is_called: true, before_jump: Some(I64),
            was_called: true, after_jump: I64,
        }
        IndexSpan {
            table_id: U32, index_id: U32, is_primary: true, is_whole: true, since: TIMESTAMP, until: TIMESTAMP,
            files: vec![DataFile::default()],
        }
        DataFile {
            name: "n".into(), start: position(), end: position(), bytes: U64, raw_bytes: U64, entries: U64,
            checksum: U64,
        }
    }
}

#[test]
fn tasks() {
    let mut golden = golden::open!("tasks");
    golden::fields! { golden:
        Access { collection: "c".into(), subdirectory: "s".into(), key: Some(vec![1]) }
        ExportTask { access: access(), directory: "d".into(), pager: Pager { end: blob(), ..Pager::default() } }
        Pager {
            position: position(), end: blob(), export: Export { all_versions: true, ..Export::default() },
            read_timestamp: TIMESTAMP, since_max: TIMESTAMP,
        }
        WrittenFiles { files: vec![DataFile::default()], history_start: TIMESTAMP }
        Piece {
            span: Span { start: blob(), end: blob() }, raw_bytes: U64, entries: U64, timestamp: TIMESTAMP,
            layers: vec![LayerFiles::default()],
        }
        LayerFiles { files: vec![DataFile::default()] }
    }
    assert!(!format!("{:?}", access()).contains("secret"));
}

#[test]
fn jobs() {
    let mut golden = golden::open!("jobs");
    golden.bytes("cluster ID", prepare::CLUSTER_ID_KEY);
    golden.bytes("last successful backup", crate::last_success::KEY);
    golden.json("Target", Target { path: vec!["d".into()] });
    golden.json(
        "BackupState",
        BackupState { lists: vec![(1, 2)], chosen_draft: Some(3), is_published: true, trials: Vec::new() },
    );
    golden.json("BackupState, verifying", BackupState { trials: vec![sql_jobs::JobId(4)], ..BackupState::default() });

    let payload = BackupPayload {
        access: golden.json("Access", access()),
        directory: "d/".into(),
        parent: Some("p/".into()),
        cluster_id: vec![1],
        cluster_version: 5,
        scope: golden.json("Scope", scope()),
        end: (3, 4),
        history_start: Some((1, 2)),
        verifies_restore: false,
        lacks_large_objects: false,
    };
    golden.text("list of files", &payload.list_name(1, 2));
    golden.text("draft manifest", &payload.draft_name(1));
    let payload = golden.json("BackupPayload", payload);
    let payload = golden.json("BackupPayload, verifying", BackupPayload { verifies_restore: true, ..payload });
    golden.json("BackupPayload, lacking large objects", BackupPayload { lacks_large_objects: true, ..payload });
}

#[test]
fn only_sealed_and_empty_files_have_no_plaintext() {
    let blocks = file::append_block(Vec::new(), b"content").unwrap();
    let sealed = sql_destination::Key::from_bytes(&[7; 48]).unwrap().seal("name", &blocks).unwrap();

    let files = [file::wrap(&blocks), "x".into(), file::wrap(&sealed), file::wrap(&[]), Bytes::new()];
    assert_eq!(files.map(|file| file::has_plaintext(&file)), [true, true, false, false, false]);
}

//! Golden bytes of a schema change job's payload and checkpoint.

use sql_catalog::TableDescriptor;

use super::messages::{Checksum, Chunk, Reply, ScanProgress, Task, Verification, Work};
use super::payload::{Checkpoint, Environment, ObjectChange, Payload, Stage};
use crate::change::plan::{ChangePlan, Conversion, RowMapping};

#[test]
fn schema_change_job() {
    let mut golden = golden::open!("schema_change_job");

    let conversion = Conversion { column_id: 1, using: None, preserves_values: false, needs_rewrite: true };
    let mapping = RowMapping { conversions: vec![golden.json("Conversion", conversion)], computed: Vec::new() };
    let [source, target] = [1, 2].map(|version| TableDescriptor { version, ..TableDescriptor::default() });
    let plan = ChangePlan { source, target, mapping: golden.json("RowMapping", mapping) };

    let other = ObjectChange { id: 3, before: None, after: None, continues_sequence: true };
    let settings = vec![("TimeZone".into(), "Asia/Tokyo".into())];
    let environment =
        Environment { database_id: 4, settings, transaction_micros: 5, chunk_rows: 6, is_parallel: false };
    let payload = Payload {
        plan: golden.json("ChangePlan", plan),
        others: vec![golden.json("ObjectChange", other)],
        tables: [7].into(),
        foreign_keys: Vec::new(),
        dropped_indexes: [(7, 8)].into(),
        row_index_id: 9,
        environment: golden.json("Environment", environment.clone()),
    };
    golden.json("Payload", payload);

    golden.json_variants(golden::variants! { Stage:
        Reserved, DeleteOnly, Copying, Backfilling, Validating, Validated, Published,
    });
    let checkpoint = Checkpoint {
        stage: Stage::Copying,
        backfill_timestamp: Some((1, 2)),
        change_logs: vec![3],
        base_timestamp: Some((4, 5)),
        verification: None,
    };
    let checkpoint = golden.json("Checkpoint", checkpoint);

    golden.json("Environment, parallel", Environment { is_parallel: true, ..environment });
    let mut spans = sql_jobs::SpanSet::default();
    spans.insert(&txn::Span { start: "a".into(), end: "b".into() });
    let scan = ScanProgress { work: Work::SumRows, index_id: 1, spans, entries: 2, checksums: vec![checksum()] };
    let verification = Verification { timestamp: (6, 7), scans: vec![golden.json("ScanProgress", scan)] };
    let verification = Some(golden.json("Verification", verification));
    golden.json("Checkpoint, verifying", Checkpoint { verification, ..checkpoint });
}

#[test]
fn schema_change_tasks() {
    let mut golden = golden::open!("schema_change_tasks");
    golden.json_variants(golden::variants! { Work:
        CopyRows, RekeyRows, BuildIndexes, CheckRows, CheckExclusions, LookUpParents(1), JoinParents(2), SumRows,
        SumEntries, SumKeys,
    });
    let (work, start, end) = (Work::SumKeys, vec![1], vec![2]);
    golden.json("Task", Task { job: 3, epoch: 4, work, read_timestamp: (5, 6), start, end, entries_max: 7 });

    let chunk = Chunk { end: vec![1], entries: 2, checksums: vec![golden.json("Checksum", checksum())] };
    let chunk = golden.json("Chunk", chunk);
    let error = Box::new((&sql_error::SqlError::internal("m")).into());
    golden.json_variants(golden::variants! { Reply: Done(chunk), Failed(error, true) });
}

/// Sums are stored, so their function must not change.
fn checksum() -> Checksum {
    let mut checksum = Checksum::default();
    checksum.add(b"key", b"value");
    checksum
}

//! Golden bytes of a schema change job's payload and checkpoint.

use sql_catalog::TableDescriptor;

use super::payload::{Checkpoint, Environment, ObjectChange, Payload, Stage};
use crate::plan::{ChangePlan, Conversion, RowMapping};

#[test]
fn schema_change_job() {
    let mut golden = golden::open!("schema_change_job");

    let conversion = Conversion { column_id: 1, using: None, preserves_values: false, needs_rewrite: true };
    let mapping = RowMapping { conversions: vec![golden.json("Conversion", conversion)], computed: Vec::new() };
    let [source, target] = [1, 2].map(|version| TableDescriptor { version, ..TableDescriptor::default() });
    let plan = ChangePlan { source, target, mapping: golden.json("RowMapping", mapping) };

    let other = ObjectChange { id: 3, before: None, after: None, continues_sequence: true };
    let settings = vec![("TimeZone".into(), "Asia/Tokyo".into())];
    let environment = Environment { database_id: 4, settings, transaction_micros: 5, chunk_rows: 6 };
    let payload = Payload {
        plan: golden.json("ChangePlan", plan),
        others: vec![golden.json("ObjectChange", other)],
        tables: [7].into(),
        foreign_keys: Vec::new(),
        dropped_indexes: [(7, 8)].into(),
        row_index_id: 9,
        environment: golden.json("Environment", environment),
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
    };
    golden.json("Checkpoint", checkpoint);
}

//! Golden bytes of the payloads and checkpoints of the jobs.

use sql_types::{Datum, PgType};

use crate::key::StoredValue;
use crate::walk::Position;
use crate::{batched, cron, expiry};

#[test]
fn housekeeping() {
    let mut golden = golden::open!("housekeeping");
    let value = golden.json("StoredValue", StoredValue::new(PgType::Int4, &Datum::Int4(258)).unwrap());
    let key = serde_json::json!([[1, 23, null, false]]);
    let (reached, last) = (Some(vec![value.clone()]), vec![value.clone()]);
    golden.json("Position", Position { key, reached, last, rows: 1, examined: 2, skipped: 3 });

    let statement = batched::Payload {
        database: 1,
        table: 2,
        name: vec!["t".into()],
        qualifier: "q".into(),
        is_only: true,
        head: "h".into(),
        condition: Some("c".into()),
        is_update: true,
        parameters: vec![value],
        batch_rows: 3,
        settings: vec![("n".into(), "v".into())],
    };
    golden.json("Payload, batched DML", statement);
    golden.json("Payload, row TTL", expiry::Payload { table: 1 });

    let run = cron::Payload { extension: 1, jobid: 2, command: "c".into(), database: "d".into(), username: "u".into() };
    golden.json("Payload, a cron run", run);
}

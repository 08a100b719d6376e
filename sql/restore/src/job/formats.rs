//! Golden bytes of a RESTORE job's payload, checkpoint and tasks.

use sql_backup::Access;
use txn::Timestamp;

use super::copy::CopyTask;
use super::state::{RestorePayload, RestoreState};
use crate::request::{Connections, FLAGS, RestoreRequest, Selection};

#[test]
fn restore_job() {
    let mut golden = golden::open!("restore_job");

    golden.json_variants(golden::variants!(Selection: Cluster, Databases([1].into()), Relations([2].into())));
    let request = RestoreRequest {
        selection: Selection::Cluster,
        new_name: Some("copy".into()),
        into_database: Some("shop".into()),
        flags: FLAGS.map(str::to_owned).into(),
        role: 3,
        connections: None,
        roles: [].into(),
    };
    let connections = Connections {
        is_same_cluster: true,
        named_by_values: vec![1],
        unsaved_configurations: vec![4],
        unsaved_sequences: vec![2],
        stale_checksum: 3,
        left_out: 5,
    };
    let connected = RestoreRequest {
        flags: [].into(),
        connections: Some(golden.json("Connections", connections)),
        roles: [(1, 2)].into(),
        ..request.clone()
    };
    let payload = RestorePayload {
        access: Access::default(),
        timestamp: (4, 5),
        request: golden.json("RestoreRequest", request),
        first_id: 6,
        indexes: vec![(7, 8)],
        settings: vec![("name".into(), "value".into())],
    };
    golden.json("RestorePayload", payload);
    golden.json(
        "RestoreState",
        RestoreState { pieces: 1, layout: 5, copied: 2, rebuilt: 3, rows: 4, is_published: true, ..Default::default() },
    );
    golden.json("RestoreState, invalid", RestoreState { invalid: vec![(1, "w".into())], ..Default::default() });
    golden.json("RestoreState, unvalidated", RestoreState { unvalidated: vec![(1, 2)], ..Default::default() });
    golden.json("RestoreRequest, connected", connected);

    golden.field::<CopyTask>("CopyTask.job", |task| task.job = 1);
    golden.field::<CopyTask>("CopyTask.access", |task| task.access.subdirectory = "d".into());
    golden.field::<CopyTask>("CopyTask.piece", |task| task.piece.raw_bytes = 1);
    golden.field::<CopyTask>("CopyTask.old_prefix", |task| task.old_prefix = "old".into());
    golden.field::<CopyTask>("CopyTask.new_prefix", |task| task.new_prefix = "new".into());
    golden.field::<CopyTask>("CopyTask.write_timestamp", |task| task.write_timestamp = Timestamp::new(2, 3));
    golden.field::<CopyTask>("CopyTask.is_primary", |task| task.is_primary = true);
}

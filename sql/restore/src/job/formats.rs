//! Golden bytes of a RESTORE job's payload, checkpoint and tasks.

use sql_backup::{Access, Piece};
use txn::Timestamp;

use super::copy::CopyTask;
use super::state::{RestorePayload, RestoreState};
use crate::request::{FLAGS, RestoreRequest, Selection};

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
        RestoreState { pieces: 1, layout: 5, copied: 2, rebuilt: 3, rows: 4, is_published: true },
    );

    let task = CopyTask {
        job: 1,
        access: Access::default(),
        piece: Piece::default(),
        old_prefix: "old".into(),
        new_prefix: "new".into(),
        write_timestamp: Timestamp::new(2, 3),
        is_primary: true,
    };
    golden.message("CopyTask", &task);
}

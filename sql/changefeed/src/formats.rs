//! Golden bytes of the payload and the checkpoint of a changefeed's job.

use crate::definition::{Definition, WebhookOptions};
use crate::state::{Position, Start, State};

#[test]
fn changefeeds() {
    let mut golden = golden::open!("changefeeds");

    let webhook = golden.json("WebhookOptions", WebhookOptions { auth_header: Some("a".into()), timeout_ms: 1 });
    let definition = Definition {
        database: 2,
        database_name: "d".into(),
        tables: vec![(3, "t".into())],
        sink: "u".into(),
        webhook: Some(webhook),
        has_initial_scan: true,
        batch_messages: 4,
        batch_bytes: 5,
        batch_interval_ms: 6,
    };
    golden.json("Definition", definition);

    let start = golden.json("Start", Start { slot: "s".into(), wall_ns: 1, logical: 2, lsn: 3 });
    let position =
        Position { scan_key: Some(vec![4]), change_lsn: 5, resume_lsn: 6, high_water_ns: Some(7), messages: 8 };
    let position = golden.json("Position", position);
    golden.json("State", State { start, position, error: Some("e".into()) });
}

//! Transaction IDs while an upgrade is being finalized.

use crate::support::{CLOSED_GATE, in_runtime, run, session, two_nodes};

#[test]
fn a_node_whose_gate_opens_late_records_its_commits() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut early, mut late) = (session(&one).await, session(&two).await);
        CLOSED_GATE.set(Some((2, "a snapshot or status of transaction IDs")));
        run(&mut early, "CREATE TABLE t (id bigint)").await.expect("created");
        run(&mut early, "SELECT txid_current()").await.expect("drawn");

        run(&mut late, "INSERT INTO t VALUES (txid_current())").await.expect("inserted");
        let rows = run(&mut early, "SELECT txid_status(id) FROM t").await.expect("read");
        assert_eq!(rows[0][0].as_str(), Some("committed"));
        CLOSED_GATE.set(None);
    });
}

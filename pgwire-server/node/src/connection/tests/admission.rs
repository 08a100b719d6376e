//! What clients see of an overloaded node.

use std::sync::Arc;
use std::time::Duration;

use clock::{Gate, Tasks};
use kv::admission::NodeLoad;

use super::{Client, in_runtime, node};
use crate::admission::Admission;

#[test]
fn only_transactions_that_hold_nothing_are_refused() {
    in_runtime(async {
        let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
        // While the probes are stopped, reported congestion does not fade.
        let probes = Gate::default();
        probes.close();
        let gated = tasks.behind(probes);
        let load = Arc::new(NodeLoad::new(&gated, &gated));
        let mut shared = node(64 << 20).await;
        let admission = Admission::with_slots(0, load.clone(), tasks, shared.metrics.clone());
        Arc::get_mut(&mut shared).unwrap().admission = admission;

        let mut writer = Client::connect(&shared).await;
        writer.ask("CREATE TABLE t (id int PRIMARY KEY)").await;
        writer.ask("BEGIN; INSERT INTO t VALUES (1)").await;
        let mut locker = Client::connect(&shared).await;
        locker.ask("SELECT pg_advisory_lock(1)").await;
        load.note_peer_delay(Duration::from_secs(1));

        let mut late = Client::connect(&shared).await;
        assert_eq!(late.ask("SET admission.max_wait = 1").await, ["SET", "Z"]);
        assert_eq!(late.ask("INSERT INTO t VALUES (2)").await, ["ERROR 53000", "Z"]);
        assert_eq!(late.ask("BEGIN; INSERT INTO t VALUES (3)").await, ["BEGIN", "ERROR 53000", "Z"]);
        assert_eq!(late.ask("INSERT INTO t VALUES (4)").await, ["ERROR 25P02", "Z"]);
        assert_eq!(late.ask("COMMIT").await, ["ROLLBACK", "Z"]);

        late.ask("RESET admission.max_wait; SET statement_timeout = 200").await;
        assert_eq!(late.ask("INSERT INTO t VALUES (2)").await, ["ERROR 57014", "Z"]);

        assert_eq!(writer.ask("INSERT INTO t VALUES (5); COMMIT").await, ["INSERT 0 1", "COMMIT", "Z"]);
        locker.query("SELECT id FROM t ORDER BY id").await;
        assert_eq!(locker.values().await, ["1", "5"]);
    });
}

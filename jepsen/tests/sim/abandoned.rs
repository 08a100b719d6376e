//! The locks and intents of a dead node's transactions are removed in bulk. All times are virtual.

use std::time::Duration;

use jepsen_sim::strike::Death;
use jepsen_workloads::availability::RECOVERY_BOUND;
use tokio::time::{Instant, sleep};

use super::costs::in_three_regions;

/// Kills a node that has one open transaction for each of `abandoned`, then runs `next` on the leaseholder.
fn after_death_of(abandoned: &[&str], next: &str, expected_rows: &str) {
    in_three_regions(Duration::from_millis(1), async |cluster, near, _| {
        near.run("INSERT INTO t SELECT x, x FROM generate_series(1001, 4000) x").await.expect("loaded");
        let mut doomed = Vec::new();
        for statement in abandoned {
            let mut client = cluster.database().connect(2).await.expect("up");
            client.run(&format!("BEGIN; {statement}")).await.expect(statement);
            doomed.push(client);
        }
        sleep(Duration::from_secs(2)).await;
        cluster.crash(2, Death::Kill);

        let begun = Instant::now();
        near.run(next).await.expect(next);
        assert!(begun.elapsed() < RECOVERY_BOUND, "{next} took {:?}", begun.elapsed());
        let rows = near.run("SELECT count(*) FROM t WHERE id > 1000").await.expect("counted");
        assert_eq!(rows[0][0].as_deref(), Some(expected_rows));
    });
}

#[test]
fn a_load_is_repeated_over_dead_intents() {
    let load = "INSERT INTO t SELECT x, x FROM generate_series(10001, 50000) x";
    after_death_of(&[load], load, "43000");
}

#[test]
fn a_delete_is_repeated_after_its_gateway_died() {
    let delete = "DELETE FROM t WHERE id > 1000";
    after_death_of(&[delete], delete, "0");
}

#[test]
fn the_waits_for_many_dead_holders_of_replicated_locks_overlap() {
    let lock = |first| format!("SELECT id FROM t WHERE id >= {first} AND id < {first} + 300 FOR UPDATE");
    let locks: Vec<String> = (1001..3400).step_by(300).map(lock).collect();
    after_death_of(&Vec::from_iter(locks.iter().map(String::as_str)), "DELETE FROM t WHERE id > 1000", "0");
}

#[test]
fn rows_are_inserted_over_the_unresolved_intents_of_a_committed_delete() {
    in_three_regions(Duration::from_millis(1), async |cluster, near, far| {
        let load = "INSERT INTO t SELECT x, x FROM generate_series(1001, 10000) x";
        near.run(load).await.expect("loaded");
        far.run("DELETE FROM t").await.expect("deleted");
        cluster.crash(1, Death::Kill);

        let begun = Instant::now();
        near.run(load).await.expect("loaded again");
        assert!(begun.elapsed() < RECOVERY_BOUND, "the load took {:?}", begun.elapsed());
    });
}

//! `store_remembers`: older images, copies and mismatched parts are refused, and sound stores are not.

use std::time::Duration;

use clock::Random;
use raft_groups::NodeId;
use raft_groups::disk::{Dir, SimDir};

use super::cluster::{Cluster, pass, simulate};
use crate::NodeError;
use crate::engine::MemoryEngine;
use crate::lineage::LineageError;
use crate::recovery::{self, Plan};

async fn three_nodes(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    cluster.settings.hibernate_after_ms = 500;
    for _ in 0..3 {
        cluster.add("").await;
    }
    cluster.replicated(3).await;
    write(&cluster, "old").await;
    cluster
}

/// Writes, and waits until all witnesses have synced their marks.
async fn write(cluster: &Cluster, value: &str) {
    cluster.put(1, "k", value).await.unwrap();
    pass(4).await;
}

async fn read(cluster: &Cluster, id: u64) -> String {
    cluster.get(id, "k").await.unwrap().unwrap()
}

async fn refusal(cluster: &mut Cluster, id: u64) -> LineageError {
    match cluster.try_to_start(id).await {
        Err(NodeError::Lineage(error)) => error,
        other => panic!("store_remembers: the start ended with {other:?}"),
    }
}

async fn accept_data_loss(cluster: &mut Cluster, id: u64) -> bool {
    cluster.offline(id, async |engine, wal| recovery::accept_data_loss(engine, wal).await).await.unwrap()
}

fn empty_log() -> SimDir {
    SimDir::new(Random::from_seed(0))
}

#[test]
fn an_image_that_lacks_one_acknowledged_write_is_refused_and_the_current_store_still_starts() {
    simulate(1, async {
        let mut cluster = three_nodes(1).await;
        cluster.stop(2).await;
        write(&cluster, "without n2").await;
        let old = cluster.image(3);
        cluster.put(1, "k", "new").await.unwrap();
        cluster.kill(3).await;
        let current = cluster.image(3);

        // n2 has no objection, but must not take the image for the node from now on.
        cluster.start(2).await;
        cluster.restore(3, &old.0, &old.1);
        assert!(matches!(refusal(&mut cluster, 3).await, LineageError::Stale { node: 3, witness: 1 }));

        cluster.restore(3, &current.0, &current.1);
        cluster.start(3).await;
        cluster.kill(1).await;
        assert_eq!(read(&cluster, 3).await, "new");
    });
}

#[test]
fn an_image_that_starts_alone_stops_at_its_first_witness_and_can_be_recovered_from() {
    simulate(2, async {
        let mut cluster = three_nodes(2).await;
        let old = cluster.image(3);
        write(&cluster, "new").await;
        for id in 1..=3 {
            cluster.crash(id).await;
        }

        // Restarts do not make up for the missing writes.
        cluster.restore(3, &old.0, &old.1);
        for _ in 0..3 {
            cluster.start(3).await;
            cluster.kill(3).await;
        }
        cluster.start(3).await;
        cluster.start(2).await;
        let failure = tokio::time::timeout(Duration::from_secs(5), cluster.node(3).failed()).await.unwrap();
        assert!(failure.contains("older image"), "{failure}");
        assert!(cluster.get(2, "k").await.is_err(), "store_remembers: the stale store completed a quorum");

        cluster.kill(2).await;
        cluster.crash(3).await;
        assert!(matches!(refusal(&mut cluster, 3).await, LineageError::Stale { witness: 2, .. }));

        pass(1).await;
        let survey = cluster.offline(3, async |engine, wal| recovery::survey(engine, wal)).await.unwrap();
        let (plan, now) = (Plan::make(&[survey], 77).unwrap(), cluster.now(3));
        cluster.offline(3, async |engine, wal| recovery::apply(&plan, engine, wal, &[], now).await).await.unwrap();
        cluster.start(3).await;
        assert_eq!(read(&cluster, 3).await, "old");
    });
}

#[test]
fn all_nodes_can_be_restored_from_cold_copies() {
    simulate(3, async {
        let mut cluster = three_nodes(3).await;
        for id in 1..=3 {
            cluster.stop(id).await;
        }
        let images = [1, 2, 3].map(|id| (id, cluster.image(id)));
        for id in 1..=3 {
            cluster.start(id).await;
        }
        write(&cluster, "new").await;

        for (id, (log, engine)) in &images {
            cluster.stop(*id).await;
            cluster.restore(*id, log, engine);
            if *id == 1 {
                // Started too early. The refusal lapses once its witness is restored too.
                refusal(&mut cluster, 1).await;
            }
        }
        cluster.start(2).await;
        cluster.start(3).await;
        assert_eq!(read(&cluster, 2).await, "old");
        cluster.start(1).await;
        assert_eq!(read(&cluster, 1).await, "old");
    });
}

#[test]
fn a_copy_is_refused_beside_the_original_but_a_store_may_move() {
    simulate(4, async {
        let mut cluster = three_nodes(4).await;
        let elsewhere = cluster.add_machine("");
        let (log, engine) = cluster.image(3);
        cluster.restore(elsewhere, &log, &engine);
        assert!(matches!(refusal(&mut cluster, elsewhere).await, LineageError::Duplicate { node: 3, .. }));

        // The simulated network routes an ID to the endpoint that has claimed it last.
        cluster.node(3).shared.transport.set_identity(cluster.node(3).cluster_id(), NodeId(3));
        cluster.stop(2).await;
        write(&cluster, "new").await;

        cluster.stop(3).await;
        let (log, engine) = cluster.image(3);
        cluster.restore(elsewhere, &log, &engine);
        cluster.start(elsewhere).await;
        assert_eq!(read(&cluster, elsewhere).await, "new");
    });
}

#[test]
fn a_log_and_an_engine_that_do_not_match_are_refused_without_any_peer() {
    simulate(5, async {
        let foreign = three_nodes(50).await.image(1);
        let mut cluster = Cluster::new(5);
        (cluster.groups.compact_after_entries, cluster.groups.keep_entries) = (10, 0);
        cluster.add("").await;
        write(&cluster, "old").await;
        let old = cluster.image(1);
        for _ in 0..30 {
            write(&cluster, "new").await;
        }
        cluster.stop(1).await;
        let (log, engine) = cluster.image(1);

        // Earlier releases write no mark to the engine.
        cluster.change_beneath(1, |batch, _| batch.delete(&b"\x01sl"[..]));
        let unmarked = cluster.image(1).1;
        for engine in [&engine, &unmarked] {
            for log in [&empty_log(), &old.0, &foreign.0] {
                cluster.restore(1, log, engine);
                assert!(matches!(refusal(&mut cluster, 1).await, LineageError::LogMismatch));
            }
        }
        cluster.restore(1, &log, &MemoryEngine::new());
        assert!(matches!(refusal(&mut cluster, 1).await, LineageError::EngineMissing));
        cluster.restore(1, &log, &old.1);
        assert!(matches!(refusal(&mut cluster, 1).await, LineageError::EngineBehind { .. }));

        for (log, engine, value) in
            [(&log, &old.1, "old"), (&empty_log(), &engine, "new"), (&foreign.0, &engine, "new")]
        {
            cluster.restore(1, log, engine);
            assert!(accept_data_loss(&mut cluster, 1).await);
            assert!(!accept_data_loss(&mut cluster, 1).await);
            cluster.start(1).await;
            assert_eq!(read(&cluster, 1).await, value);
            cluster.stop(1).await;
        }
    });
}

#[test]
fn the_loss_of_the_newest_log_segment_is_noticed_after_a_power_loss() {
    simulate(6, async {
        let mut cluster = Cluster::of(6, 1).await;
        for _ in 0..3 {
            write(&cluster, &"x".repeat(100 << 10)).await;
        }
        cluster.crash_sparing(1, 0).await;

        let (log, engine) = cluster.image(1);
        log.remove(log.list().unwrap().last().unwrap()).unwrap();
        cluster.restore(1, &log, &engine);
        assert!(matches!(refusal(&mut cluster, 1).await, LineageError::LogMismatch));
    });
}

#[test]
fn accepting_the_loss_of_a_log_does_not_overrule_the_peers() {
    simulate(7, async {
        let mut cluster = three_nodes(7).await;
        cluster.stop(3).await;
        let (_, engine) = cluster.image(3);
        cluster.restore(3, &empty_log(), &engine);

        assert!(accept_data_loss(&mut cluster, 3).await);
        assert!(matches!(refusal(&mut cluster, 3).await, LineageError::Stale { .. }));
    });
}

#[test]
fn a_witness_that_missed_more_runs_than_a_history_keeps_accepts_the_store() {
    simulate(8, async {
        let mut cluster = three_nodes(8).await;
        cluster.stop(1).await;
        cluster.stop(2).await;
        for _ in 0..260 {
            cluster.crash(3).await;
            cluster.start(3).await;
        }

        cluster.start(1).await;
        assert_eq!(read(&cluster, 3).await, "old");
    });
}

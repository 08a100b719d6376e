//! What statements cost, in three regions 60 ms apart: by what EXPLAIN ANALYZE counts, and by the virtual time that they take, which
//! no count can fake.

use std::time::Duration;

use jepsen_sim::links::LinkFault;
use jepsen_sim::strike::Death;
use jepsen_sim::{Monitor, SimCluster, SimSettings};
use jepsen_workloads::client::{Client, run_anywhere};
use kv::api::Span;
use tokio::time::{Instant, sleep};

const ROUND_TRIP: Duration = Duration::from_millis(60);

/// What EXPLAIN ANALYZE says of a statement, and how long it took.
struct Measured {
    report: serde_json::Value,
    took: Duration,
}

impl Measured {
    async fn of(client: &mut dyn Client, statement: &str) -> Measured {
        let begun = Instant::now();
        let rows = client.run(&format!("EXPLAIN (ANALYZE, FORMAT JSON) {statement}")).await.expect(statement);
        let report: serde_json::Value = serde_json::from_str(rows[0][0].as_deref().expect("a report")).expect("JSON");
        Measured { report: report[0].clone(), took: begun.elapsed() }
    }

    fn count(&self, label: &str) -> u64 {
        self.report[label].as_u64().unwrap_or(0)
    }

    /// Rounds of the network and of consensus, and syncs. Panics unless it took as many round trips, and less than one more.
    fn rounds(&self) -> [u64; 3] {
        let counts = ["Network Rounds", "Consensus Rounds", "Log Syncs"].map(|label| self.count(label));
        let round_trips = self.took.as_millis() / ROUND_TRIP.as_millis();
        assert_eq!(round_trips, u128::from(counts[0] + counts[1]), "it took {:?}: {}", self.took, self.report);
        counts
    }

    fn commit_wait_ms(&self) -> f64 {
        self.report["Commit Wait"].as_f64().expect("it has committed")
    }
}

fn tables() -> Span {
    Span { start: vec![kv::keys::TABLE].into(), end: vec![kv::keys::TABLE + 1].into() }
}

/// Runs a test with sessions on the node that holds all leases of a table of four ranges, and on another.
pub(super) fn in_three_regions(
    clock_error: Duration,
    test: impl AsyncFnOnce(&SimCluster, &mut dyn Client, &mut dyn Client),
) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(tokio::runtime::RngSeed::from_bytes(b"costs"))
        .build();
    runtime.expect("a runtime is to be had").block_on(async {
        let usual = SimSettings::default();
        let kv = kv::Settings {
            lease_rebalancing: false,
            lease_duration_ms: 60_000,
            disk_floor_bytes: 0,
            disk_ballast_bytes: 0,
            ..usual.kv.clone()
        };
        let cluster = SimCluster::new(1, SimSettings { clock_error, kv, rate: None, ..usual }, Monitor::new(None));
        for index in 0..3 {
            cluster.start_node(index).await.expect("it starts");
        }
        let database = cluster.database();
        for statement in [
            "CREATE TABLE t (id int PRIMARY KEY, n int)",
            "INSERT INTO t VALUES (1, 0), (2, 0), (101, 0), (201, 0), (301, 0)",
            "ALTER TABLE t SPLIT AT VALUES (100), (200), (300)",
        ] {
            run_anywhere(&*database, statement).await.expect(statement);
        }
        sleep(Duration::from_secs(10)).await;
        let first = cluster.node(0).expect("it runs");
        for range in first.admin().ranges(tables()).await.expect("the directory answers") {
            first.admin().transfer_lease(range.descriptor.start, first.node_id()).await.expect("it has a replica");
        }
        cluster.change_links(|links| links.fix_delay(3, ROUND_TRIP / 2));
        let (mut near, mut far) = (database.connect(0).await.expect("up"), database.connect(1).await.expect("up"));
        for client in [&mut near, &mut far] {
            // So that it knows where the ranges are.
            client.run("SELECT count(*) FROM t").await.expect("it reads");
        }
        test(&cluster, &mut *near, &mut *far).await;
    });
}

#[test]
fn a_commit_takes_one_round_of_consensus_over_any_ranges_and_a_read_none() {
    in_three_regions(Duration::from_millis(1), async |_, near, far| {
        let read = "SELECT n FROM t WHERE id = 1";
        assert_eq!(Measured::of(near, read).await.rounds(), [0, 0, 0]);
        assert_eq!(Measured::of(far, read).await.rounds(), [1, 0, 0]);
        let in_one_range = Measured::of(near, "UPDATE t SET n = n + 1 WHERE id IN (1, 2)").await;
        assert_eq!((in_one_range.rounds(), in_one_range.commit_wait_ms()), ([0, 1, 2], 0.0));
        let in_four = "UPDATE t SET n = n + 1 WHERE id IN (1, 101, 201, 301)";
        assert_eq!(Measured::of(near, in_four).await.rounds(), [0, 1, 8]);
        sleep(Duration::from_secs(1)).await;
        // It reads and locks, and then commits.
        assert_eq!(Measured::of(far, in_four).await.rounds(), [2, 1, 8]);
    });
}

#[test]
fn rows_are_free_once_their_far_writer_was_answered() {
    in_three_regions(Duration::from_millis(1), async |_, near, far| {
        for end in ["ROLLBACK", "COMMIT"] {
            for statement in ["BEGIN", "UPDATE t SET n = n + 1 WHERE id IN (1, 101, 201)", end] {
                far.run(statement).await.expect(statement);
            }
            near.run("SELECT n FROM t WHERE id = 201 FOR UPDATE NOWAIT").await.expect(end);
            sleep(Duration::from_secs(1)).await;
        }
    });
}

#[test]
fn commit_wait_adds_only_what_the_clock_bound_exceeds_replication_by() {
    in_three_regions(Duration::from_millis(50), async |_, near, _| {
        let write = Measured::of(near, "UPDATE t SET n = n + 1 WHERE id = 1").await;
        assert!((100..105).contains(&write.took.as_millis()), "twice the bound, in all: {:?}", write.took);
        assert!((20.0..=40.0).contains(&write.commit_wait_ms()), "{}", write.report);
    });
}

#[test]
fn ranges_that_span_regions_close_timestamps_without_being_asked() {
    // The leases have just moved, which interrupts a round of closing. Later, any moment within a round must do.
    for pause_ms in [1_000, 1_125, 1_250, 1_375] {
        in_three_regions(Duration::from_millis(1), async |_, _, far| {
            sleep(Duration::from_millis(pause_ms)).await;
            let first = Measured::of(far, "SELECT sum(n) FROM t AS OF SYSTEM TIME follower_read_timestamp()").await;
            assert_eq!(first.count("Follower Reads"), 4, "after {pause_ms} ms");
        });
    }
}

#[test]
fn a_follower_read_sends_no_message() {
    in_three_regions(Duration::from_millis(1), async |cluster, near, far| {
        let sum = |time: &str| format!("SELECT sum(n) FROM t AS OF SYSTEM TIME {time}");
        let (exact, bounded) = (sum("follower_read_timestamp()"), sum("with_max_staleness('10s')"));
        far.run(&exact).await.expect("it reads");
        sleep(Duration::from_secs(1)).await;
        for statement in [&exact, &bounded] {
            let read = Measured::of(far, statement).await;
            assert_eq!((read.rounds(), read.count("Follower Reads"), read.took), ([0, 0, 0], 4, Duration::ZERO));
        }
        near.run("UPDATE t SET n = 1").await.expect("it writes");
        let answer = async |client: &mut dyn Client, statement: &str| {
            client.run(statement).await.expect(statement).remove(0).remove(0).expect("a sum")
        };
        assert_eq!(answer(far, &bounded).await, "0");
        assert_eq!(answer(near, &bounded).await, "5", "the leaseholder has the present");
        assert_eq!(answer(far, &sum("with_max_staleness('1s')")).await, "5", "no follower has so new a snapshot");
        sleep(Duration::from_secs(4)).await;
        assert_eq!([answer(far, &exact).await, answer(far, &bounded).await], ["5", "5"]);
        // Cut off, it falls behind, and serves on within the bound.
        let cuts = [0, 2].into_iter().flat_map(|other| [(1, other), (other, 1)]);
        cluster.change_links(|links| links.begin(1, cuts.map(|(from, to)| LinkFault::Cut { from, to }).collect()));
        sleep(Duration::from_millis(700)).await;
        assert_eq!(answer(far, &bounded).await, "5");
    });
}

#[test]
fn a_distributed_aggregate_asks_all_leaseholders_at_once_and_follows_their_leases() {
    in_three_regions(Duration::from_millis(1), async |cluster, _, far| {
        let count = "SELECT count(*) FROM t";
        let fragments = |read: &Measured| read.report["Plan"]["Plans"][0]["Remote Fragments"].as_u64();
        far.run("SET vectorize = always; SET distsql = always").await.expect("it is set");
        let read = Measured::of(far, count).await;
        assert_eq!((read.rounds(), fragments(&read)), ([1, 0, 0], Some(1)));
        let (first, third) = (cluster.node(0).expect("it runs").admin(), cluster.node(2).expect("it runs").node_id());
        let last = first.ranges(tables()).await.expect("the directory answers").pop().expect("there are four");
        first.transfer_lease(last.descriptor.start, third).await.expect("it has a replica");
        sleep(Duration::from_secs(2)).await;
        for _ in 0..2 {
            assert_eq!(far.run(count).await.expect(count)[0][0].as_deref(), Some("5"));
        }
        let read = Measured::of(far, count).await;
        assert_eq!((read.rounds(), fragments(&read)), ([1, 0, 0], Some(2)));
    });
}

const JOIN: &str = "SELECT count(*), sum(b.id) FROM t a JOIN t b ON a.id + 0 = b.id + 0";

#[test]
fn a_join_runs_on_the_nodes_that_hold_its_leases_and_follows_them() {
    in_three_regions(Duration::from_millis(1), async |cluster, _, far| {
        far.run("SET vectorize = always; SET distsql = always").await.expect("it is set");
        let read = Measured::of(far, JOIN).await;
        assert_eq!((read.report["Plan"]["Nodes"].as_u64(), read.count("Network Rounds")), (Some(2), 3));
        assert!((3 * ROUND_TRIP..8 * ROUND_TRIP).contains(&read.took), "it took {:?}", read.took);
        let (first, third) = (cluster.node(0).expect("it runs").admin(), cluster.node(2).expect("it runs").node_id());
        let last = first.ranges(tables()).await.expect("the directory answers").pop().expect("there are four");
        first.transfer_lease(last.descriptor.start, third).await.expect("it has a replica");
        sleep(Duration::from_secs(2)).await;
        for _ in 0..3 {
            assert_eq!(far.run(JOIN).await.expect(JOIN), [[Some("5".to_owned()), Some("606".to_owned())]]);
        }
        assert_eq!(Measured::of(far, JOIN).await.report["Plan"]["Nodes"], 3);
    });
}

#[test]
fn flows_that_hear_no_more_of_their_gateway_give_their_workers_back() {
    in_three_regions(Duration::from_millis(1), async |cluster, _, far| {
        // One flow takes all workers of a node.
        let greedy = "SET vectorize = always; SET distsql = always; SET max_parallel_workers_per_gather = 64";
        let mut third = cluster.database().connect(2).await.expect("up");
        for client in [&mut *far, &mut *third] {
            client.run(&format!("SELECT count(*) FROM t; {greedy}")).await.expect("it is set");
        }
        let killed = async {
            sleep(ROUND_TRIP).await;
            cluster.crash(1, Death::Kill);
        };
        tokio::join!(far.run(JOIN), killed).0.expect_err("its node is killed");
        let refused = Measured::of(&mut *third, JOIN).await;
        let why = refused.report["Plan"]["Run Again Locally"].as_str().unwrap_or_default();
        assert!(why.ends_with("it has no workers to spare"), "{}", refused.report);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(Measured::of(&mut *third, JOIN).await.report["Plan"]["Nodes"], 2);
    });
}

#[test]
fn the_rows_of_an_upsert_share_their_requests() {
    in_three_regions(Duration::from_millis(1), async |_, _, far| {
        let upsert =
            "INSERT INTO t SELECT g, 0 FROM generate_series(1, 90) g ON CONFLICT (id) DO UPDATE SET n = t.n + 1";
        assert_eq!(Measured::of(far, upsert).await.rounds(), [2, 1, 2]);
    });
}

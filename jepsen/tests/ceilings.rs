//! Ceilings on the allocations and messages of pgbench's transactions, so that no feature taxes them unnoticed.
//!
//! Three simulated nodes run on the test's thread, so the counts cover all of them, from the statement's text to the replicas'
//! logs. They include the simulator's checks, and exclude the wire protocol and a real engine. Lower a ceiling after a gain.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::time::Duration;

use jepsen_sim::{Monitor, SimCluster, SimSettings};
use jepsen_workloads::client::{Client, run_anywhere};
use tokio::time::sleep;

const TRANSACTIONS: u64 = 100;

const SCHEMA: [&str; 7] = [
    "CREATE TABLE branches (bid int PRIMARY KEY, bbalance int, filler char(88))",
    "CREATE TABLE tellers (tid int PRIMARY KEY, bid int, tbalance int, filler char(84))",
    "CREATE TABLE accounts (aid int PRIMARY KEY, bid int, abalance int, filler char(84))",
    "CREATE TABLE history (tid int, bid int, aid int, delta int, mtime timestamp, filler char(22))",
    "INSERT INTO branches VALUES (1, 0)",
    "INSERT INTO tellers VALUES (1, 1, 0)",
    "INSERT INTO accounts SELECT i, 1, 0, '' FROM generate_series(1, 200) i",
];

const SESSION: [&str; 6] = [
    "SET default_transaction_isolation = 'read committed'",
    "PREPARE balance AS SELECT abalance FROM accounts WHERE aid = $1",
    "PREPARE account AS UPDATE accounts SET abalance = abalance + 1 WHERE aid = $1",
    "PREPARE teller AS UPDATE tellers SET tbalance = tbalance + 1 WHERE tid = $1",
    "PREPARE branch AS UPDATE branches SET bbalance = bbalance + 1 WHERE bid = $1",
    "PREPARE log AS INSERT INTO history VALUES (1, 1, $1, 1, current_timestamp)",
];

/// Each script, with `@` for the account. Its ceilings on allocations and messages are for a client at the leaseholder, and for
/// one at another node.
const SCRIPTS: [(&str, &str, [(u64, f64); 2]); 3] = [
    ("key read", "EXECUTE balance(@)", [(165, 0.1), (187, 2.1)]),
    ("update", "BEGIN; EXECUTE account(@); EXECUTE balance(@); EXECUTE log(@); END", [(920, 5.2), (985, 9.5)]),
    (
        "TPC-B",
        "BEGIN; EXECUTE account(@); EXECUTE balance(@); EXECUTE teller(1); EXECUTE branch(1); EXECUTE log(@); END",
        [(1_500, 5.5), (1_580, 13.5)],
    ),
];

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: both calls are passed on unchanged, and the counter does not allocate.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: the caller upholds the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: `System` has allocated it with this layout.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[test]
fn short_transactions_stay_below_their_ceilings() {
    let seed = tokio::runtime::RngSeed::from_bytes(b"ceilings");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build();
    runtime.expect("a runtime can be built").block_on(async {
        let cluster = start().await;
        let mut excesses = Vec::new();
        for node in 0..2 {
            let mut client = cluster.database().connect(node).await.expect("the node is up");
            for statement in SESSION {
                client.run(statement).await.expect(statement);
            }
            for (name, script, ceilings) in SCRIPTS {
                // The first run fills the caches.
                repeat(&mut *client, script).await;
                let before = (ALLOCATIONS.get(), cluster.delivered());
                repeat(&mut *client, script).await;
                let allocations = (ALLOCATIONS.get() - before.0) / TRANSACTIONS;
                let sent = (cluster.delivered() - before.1) as f64 / TRANSACTIONS as f64;

                let line = format!("{name} at node {node}: {allocations} allocations, {sent} messages");
                println!("{line}");
                if allocations > ceilings[node].0 || sent > ceilings[node].1 {
                    excesses.push(format!("{line}, above {:?}", ceilings[node]));
                }
            }
        }
        assert!(excesses.is_empty(), "{excesses:#?}");
    });
}

/// A cluster whose first node holds all leases.
async fn start() -> SimCluster {
    let usual = SimSettings::default();
    let kv = kv::Settings {
        lease_rebalancing: false,
        disk_floor_bytes: 0,
        disk_ballast_bytes: 0,
        ..kv::Settings::default()
    };
    let settings = SimSettings { kv, tier: "zone", rate: None, samples_stores: false, ..usual };
    let cluster = SimCluster::new(1, settings, Monitor::new(None));
    for index in 0..3 {
        cluster.start_node(index).await.expect("it starts");
    }
    for statement in SCHEMA {
        run_anywhere(&*cluster.database(), statement).await.expect(statement);
    }

    sleep(Duration::from_secs(20)).await;
    let first = cluster.node(0).expect("it runs");
    let all = kv::api::Span { start: kv::keys::MIN.into(), end: kv::keys::MAX.into() };
    for range in first.admin().ranges(all).await.expect("the directory answers") {
        first.admin().transfer_lease(range.descriptor.start, first.node_id()).await.expect("it has a replica");
    }

    // Transactions then take so little simulated time that periodic work hardly counts.
    cluster.change_links(|links| links.fix_delay(3, Duration::ZERO));
    cluster
}

async fn repeat(client: &mut dyn Client, script: &str) {
    for account in 1..=TRANSACTIONS {
        for statement in script.replace('@', &account.to_string()).split("; ") {
            client.run(statement).await.expect(statement);
        }
    }
}

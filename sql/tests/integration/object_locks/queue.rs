//! The order in which waiters get tables and sequences, and the ends of their waits.

use std::cell::{Cell, RefCell};

use futures::future::join_all;

use super::*;
use crate::support::{CLOSED_GATE, node_configs};

/// Runs a statement so many virtual seconds from now.
async fn after(seconds: u64, session: &mut Session, sql: &str) -> &'static str {
    sleep(Duration::from_secs(seconds)).await;
    outcome(session, sql).await
}

#[tokio::test(start_paused = true)]
async fn waiters_are_served_in_arrival_order() {
    let statements = [
        "DELETE FROM t",
        "LOCK t IN SHARE MODE",
        "TRUNCATE t",
        "TABLE t",
        "LOCK t",
        "COMMENT ON TABLE t IS ''",
        "LOCK t",
        "GRANT SELECT ON t TO ann",
        "LOCK t",
    ];

    // The holder passes them all.
    for rest in ["SELECT 1", "DELETE FROM t", "LOCK t IN SHARE ROW EXCLUSIVE MODE; DELETE FROM t"] {
        Box::pin(assert_arrival_order("LOCK t IN SHARE MODE", &statements, rest)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_passes_those_that_wait_for_it_through_others() {
    Box::pin(assert_arrival_order("TABLE t", &["LOCK t", "CREATE INDEX ON t (a)", "LOCK t"], "DELETE FROM t")).await;
}

#[tokio::test(start_paused = true)]
async fn ddl_that_blocks_only_ddl_keeps_its_place() {
    let comment = "COMMENT ON TABLE t IS 'x'";
    for first in [comment, "TRUNCATE t"] {
        Box::pin(assert_arrival_order(first, &[comment, comment, "LOCK t", comment], "LOCK t")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn two_share_holders_cannot_both_write() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "BEGIN; LOCK t IN SHARE MODE").await;
    ok(&mut b, "BEGIN; LOCK t IN SHARE MODE").await;
    assert_eq!(tokio::join!(outcome(&mut a, "DELETE FROM t"), after(3, &mut b, "DELETE FROM t")), ("ok", "40P01"));
}

/// Queues statements behind a transaction that has run `first`, and that runs `rest` once they all wait.
async fn assert_arrival_order(first: &str, statements: &[&str], rest: &str) {
    let (nodes, mut a, ..) = cluster().await;
    ok(&mut a, &format!("BEGIN; {first}")).await;

    let order = RefCell::new(Vec::new());
    let wait = async |(place, sql): (usize, &str)| {
        let mut waiter = Box::new(Box::pin(session(&nodes[place % 2])).await);
        assert_eq!(after(place as u64, &mut waiter, &format!("BEGIN; {sql}")).await, "ok");
        order.borrow_mut().push(place);
        assert_eq!(after(1, &mut waiter, "COMMIT").await, "ok");
    };

    let ending = format!("{rest}; COMMIT");
    let holder = after(10, &mut a, &ending);
    assert_eq!(tokio::join!(holder, join_all(statements.iter().copied().enumerate().map(wait))).0, "ok");
    assert_eq!(order.take(), Vec::from_iter(0..statements.len()), "{first}; {rest}");
}

#[tokio::test(start_paused = true)]
async fn a_holder_passes_a_request_for_several_tables() {
    for gate in [None, Some((2, "a queue for table locks"))] {
        CLOSED_GATE.set(gate);
        for second in ["TABLE other", "LOCK other", "COMMENT ON TABLE other IS ''"] {
            let (_nodes, mut a, mut b, _) = cluster().await;
            ok(&mut a, "BEGIN; TABLE t").await;
            let rest = format!("SET lock_timeout = 1; {second}; COMMIT");
            assert_eq!(tokio::join!(outcome(&mut b, "TRUNCATE t, other"), after(2, &mut a, &rest)), ("ok", "ok"));
        }
    }
    CLOSED_GATE.set(None);
}

#[tokio::test(start_paused = true)]
async fn a_request_for_several_tables_yields_to_end_a_deadlock() {
    let (_nodes, mut a, mut b, mut c) = cluster().await;
    ok(&mut a, "CREATE TABLE third ()").await;
    ok(&mut a, "BEGIN; TABLE t").await;
    ok(&mut c, "BEGIN; LOCK third").await;

    let outcomes = tokio::join!(
        outcome(&mut b, "DROP TABLE t, other"),
        after(2, &mut a, "TABLE third; COMMIT"),
        after(4, &mut c, "TABLE other; COMMIT"),
    );
    assert_eq!(outcomes, ("ok", "ok", "ok"));
}

#[tokio::test(start_paused = true)]
async fn a_job_queues_ahead_of_overlapping_readers() {
    for change in ["ALTER TABLE t ADD c int", "ALTER TABLE t ALTER b TYPE text"] {
        let (_nodes, mut a, mut b, mut c) = cluster().await;
        ok(&mut b, "SET online_ddl_min_rows = 1").await;

        let is_done = Cell::new(false);
        let read = async |reader: &mut Session, start: u64| {
            sleep(Duration::from_secs(start)).await;
            while !is_done.get() {
                ok(reader, "BEGIN; SELECT id FROM t").await;
                assert_eq!(after(4, reader, "COMMIT").await, "ok");
            }
        };
        tokio::join!(read(&mut a, 0), read(&mut c, 2), async {
            assert_eq!(after(3, &mut b, change).await, "ok");
            is_done.set(true);
        });
    }
}

#[tokio::test(start_paused = true)]
async fn lock_timeout_reverts_a_job_that_a_later_reader_blocks() {
    let (_nodes, mut a, mut b, mut c) = cluster().await;
    ok(&mut b, "SET online_ddl_min_rows = 1; SET lock_timeout = '5s'").await;
    ok(&mut a, "BEGIN; TABLE t").await;

    let outcomes = tokio::join!(
        outcome(&mut b, "ALTER TABLE t ADD c int"),
        after(1, &mut c, "BEGIN; TABLE t"),
        after(2, &mut a, "COMMIT"),
    );
    assert_eq!(outcomes, ("55P03", "ok", "ok"));
    ok(&mut c, "COMMIT").await;
    ok(&mut b, "ALTER TABLE t ADD c int").await;
}

#[tokio::test(start_paused = true)]
async fn sequences_are_locked_like_tables() {
    let changes = [
        ("ALTER SEQUENCE n_id_seq RESTART 7", "ok"),
        ("ALTER SEQUENCE n_id_seq INCREMENT 2", "ok"),
        ("TRUNCATE n RESTART IDENTITY", "ok"),
        ("DROP SEQUENCE n_id_seq CASCADE", "42P01"),
        ("DROP TABLE n", "42P01"),
    ];
    for (change, afterwards) in changes {
        for call in ["SELECT nextval('n_id_seq')", "SELECT setval('n_id_seq', 3)"] {
            let (_nodes, mut a, mut b, _) = cluster().await;
            ok(&mut a, "CREATE TABLE n (id serial)").await;

            ok(&mut a, &format!("BEGIN; SAVEPOINT s; {call}; ROLLBACK TO s")).await;
            assert_eq!(behind(&mut a, &mut b, &format!("BEGIN; {change}")).await, "ok");
            assert_eq!(behind(&mut b, &mut a, call).await, afterwards, "{call} after {change}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_deadlock_over_a_sequence_ends_the_last_to_wait() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "CREATE SEQUENCE q").await;
    ok(&mut a, "BEGIN; TABLE t").await;
    ok(&mut b, "BEGIN; ALTER SEQUENCE q RESTART").await;
    assert_eq!(tokio::join!(outcome(&mut b, "LOCK t"), after(3, &mut a, "SELECT nextval('q')")), ("ok", "40P01"));
}

#[tokio::test(start_paused = true)]
async fn subtransactions_release_their_table_locks() {
    let work = "LOCK t; DELETE FROM other";
    let savepoint = format!("SAVEPOINT s; {work}; ROLLBACK TO s");
    let handler = format!("DO 'BEGIN {work}; RAISE division_by_zero; EXCEPTION WHEN OTHERS THEN END'");

    for (level, exclusive) in LEVELS.into_iter().zip(["ok", "ok", "55P03"]) {
        for undone in [&savepoint, &handler] {
            let (_nodes, mut a, mut b, _) = cluster().await;
            ok(&mut a, &format!("BEGIN ISOLATION LEVEL {level}; {undone}")).await;
            ok(&mut b, "BEGIN; LOCK t, other IN EXCLUSIVE MODE NOWAIT").await;
            assert_eq!(outcome(&mut b, "LOCK t, other NOWAIT").await, exclusive, "{undone} at {level}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_prepared_transaction_is_shown_as_a_blocker() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "CREATE SEQUENCE q").await;
    ok(&mut a, "BEGIN; INSERT INTO other VALUES (1 + nextval('q')); PREPARE TRANSACTION 'p'").await;

    tokio::join!(ok(&mut b, "DROP SEQUENCE q"), async {
        sleep(Duration::from_secs(5)).await;
        assert_eq!(count(&mut a, "pg_locks WHERE NOT granted AND pg_blocking_pids(pid) = '{0}'").await, 1);
        ok(&mut a, "COMMIT PREPARED 'p'").await;
    });
}

#[tokio::test(start_paused = true)]
async fn a_reader_passes_a_job_to_lock_its_table_but_not_to_change_it() {
    for (rest, expected) in [("LOCK t; DELETE FROM t; COMMIT", "ok"), ("LOCK t; TRUNCATE t", "40P01")] {
        let (_nodes, mut a, mut b, _) = cluster().await;
        ok(&mut b, "SET online_ddl_min_rows = 1").await;
        ok(&mut a, "BEGIN; TABLE t").await;
        let outcomes = tokio::join!(outcome(&mut b, "ALTER TABLE t ALTER b TYPE text"), after(3, &mut a, rest));
        assert_eq!(outcomes, ("ok", expected));
    }
}

#[tokio::test(start_paused = true)]
async fn lock_timeout_ends_a_wait_for_the_catalog_version() {
    let tasks = clock::Tasks::deterministic(tokio::runtime::Handle::current());
    let config = node_configs(1, 5, SqlSettings::default(), tasks.clone(), tasks, |_, range| range).remove(0);
    let database = config.database.clone();
    let node = Box::pin(SqlNode::start(config)).await.expect("the node starts");
    let mut a = Box::new(Box::pin(session(&node)).await);
    ok(&mut a, "CREATE TABLE t (); SET lock_timeout = 1").await;

    let stalled = database.begin(txn::TxnOptions::default()).expect("it begins");
    stalled.get(sql::catalog::version_key(), txn::LockStrength::Exclusive).await.expect("it is free");
    assert_eq!(outcome(&mut a, "CREATE TABLE u ()").await, "55P03");
    assert_eq!(outcome(&mut a, "DROP TABLE t").await, "55P03");

    // An ordinary commit of unrelated DDL is too short to count.
    tokio::join!(ok(&mut a, "CREATE TABLE u (LIKE t)"), async {
        sleep(Duration::from_millis(500)).await;
        stalled.rollback().await;
    });
}

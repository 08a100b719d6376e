//! `nested_snapshot_is_fresh`: the snapshots of routines and of their callers at READ COMMITTED.

use sql::types::Datum;
use sql::{Session, SqlNode};

use crate::support::{in_runtime, remote_node, run, session, two_nodes};

const SCHEMA: &str = "
    CREATE TABLE shop (id int PRIMARY KEY, sales int);
    INSERT INTO shop VALUES (1, 0), (2, 0);
    CREATE TABLE invoice (number int);
    CREATE SEQUENCE calls;
    CREATE FUNCTION fresh() RETURNS bigint VOLATILE LANGUAGE sql AS 'SELECT count(*) FROM invoice';
    CREATE FUNCTION fixed() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM invoice'";

async fn read_committed(node: &SqlNode) -> Session {
    let mut session = session(node).await;
    run(&mut session, "SET default_transaction_isolation = 'read committed'").await.expect("set");
    session
}

async fn numbers(session: &mut Session, text: &str) -> Vec<i64> {
    run(session, text).await.expect(text).concat().iter().filter_map(Datum::as_i64).collect()
}

async fn repeat(session: &mut Session, text: &str) {
    for _ in 0..5 {
        run(session, text).await.expect(text);
    }
}

#[test]
fn a_routine_sees_what_the_previous_holder_of_its_lock_committed() {
    in_runtime(async {
        let [one, other] = two_nodes().await;
        let (mut a, mut b) = (read_committed(&one).await, read_committed(&other).await);
        run(&mut a, SCHEMA).await.expect("created");

        for lock in [
            "PERFORM pg_advisory_xact_lock(1)",
            "PERFORM FROM shop WHERE id = 1 FOR UPDATE",
            "UPDATE shop SET sales = sales + 1 WHERE id = 1",
            "LOCK shop IN EXCLUSIVE MODE",
        ] {
            let bill =
                format!("DO 'BEGIN {lock}; INSERT INTO invoice SELECT coalesce(max(number), 0) + 1 FROM invoice; END'");
            run(&mut a, "DELETE FROM invoice").await.expect("emptied");
            tokio::join!(Box::pin(repeat(&mut a, &bill)), Box::pin(repeat(&mut b, &bill)));
            assert_eq!(numbers(&mut a, "SELECT count(DISTINCT number) FROM invoice").await, [10], "{lock}");
        }
    });
}

#[test]
fn a_conflict_retries_only_the_statement_that_met_it() {
    in_runtime(async {
        let node = remote_node(3).await;
        let (mut a, mut b) = (read_committed(&node).await, read_committed(&node).await);
        run(&mut a, SCHEMA).await.expect("created");

        let sell = "DO $$BEGIN PERFORM nextval('calls'); UPDATE shop SET sales = sales + 1 WHERE sales >= 0; END$$";
        tokio::join!(Box::pin(repeat(&mut a, sell)), Box::pin(repeat(&mut b, sell)));
        assert_eq!(numbers(&mut a, "SELECT sales, nextval('calls') FROM shop WHERE id = 1").await, [10, 11]);
    });
}

#[test]
fn the_caller_and_its_stable_routines_keep_their_snapshot() {
    in_runtime(async {
        let node = remote_node(3).await;
        let (mut a, mut b) = (read_committed(&node).await, read_committed(&node).await);
        run(&mut a, SCHEMA).await.expect("created");

        for (level, expected) in [("READ COMMITTED", [0, 1, 0, 0]), ("REPEATABLE READ", [1, 1, 1, 1])] {
            run(&mut a, &format!("BEGIN ISOLATION LEVEL {level}")).await.expect("begun");
            let declare = "DECLARE c CURSOR FOR SELECT fixed(), fresh(), fixed(), (SELECT count(*) FROM invoice)";
            run(&mut a, declare).await.expect("declared");
            // The pause takes the commit out of the snapshot's uncertainty interval.
            run(&mut b, "SELECT pg_sleep(0.6)").await.expect("paused");
            run(&mut b, "INSERT INTO invoice VALUES (1)").await.expect("inserted");

            assert_eq!(numbers(&mut a, "FETCH c").await, expected, "{level}");
            run(&mut a, "COMMIT").await.expect("committed");
        }
    });
}

#[test]
fn select_into_locks_only_its_row() {
    in_runtime(async {
        let node = remote_node(3).await;
        let (mut a, mut b) = (read_committed(&node).await, read_committed(&node).await);
        run(&mut a, SCHEMA).await.expect("created");

        let take = "BEGIN; DO 'DECLARE n int; BEGIN SELECT id INTO n FROM shop ORDER BY id FOR UPDATE; END'";
        run(&mut a, take).await.expect("locked");
        assert_eq!(numbers(&mut b, "SELECT id FROM shop FOR UPDATE SKIP LOCKED").await, [2]);
    });
}

#[test]
fn all_writes_of_a_statement_see_the_same_rows_of_a_locking_with_query() {
    in_runtime(async {
        let node = remote_node(3).await;
        let (mut a, mut b) = (read_committed(&node).await, read_committed(&node).await);
        run(&mut a, SCHEMA).await.expect("created");
        run(&mut a, "BEGIN; SELECT FROM shop WHERE id = 1 FOR UPDATE").await.expect("locked");

        // Row 1 is released between the UPDATE and the INSERT.
        let claim = "WITH free AS (SELECT id FROM shop ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED),
                noted AS (INSERT INTO invoice SELECT id FROM free)
            UPDATE shop SET sales = 1 FROM free WHERE shop.id = free.id RETURNING pg_sleep(2)";
        let (claimed, released) = tokio::join!(run(&mut b, claim), run(&mut a, "SELECT pg_sleep(1); ROLLBACK"));
        claimed.and(released).expect("both end");
        assert_eq!(numbers(&mut a, "SELECT sales FROM shop JOIN invoice ON number = id").await, [1]);
    });
}

//! DETACH PARTITION CONCURRENTLY beside transactions that use the parent.

use std::time::Duration;

use sql::Session;
use tokio::time::timeout;

use super::{LEVELS, behind, cluster, count, ok, outcome};

const PARTITIONS: &str =
    "CREATE TABLE p (k int PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE) PARTITION BY RANGE (k);
    CREATE TABLE low PARTITION OF p FOR VALUES FROM (0) TO (10);
    CREATE TABLE high PARTITION OF p FOR VALUES FROM (10) TO (20);
    CREATE TABLE child (k int REFERENCES p);
    INSERT INTO p VALUES (1, 1), (11, 2)";

const DETACH: &str = "ALTER TABLE p DETACH PARTITION low CONCURRENTLY";

/// Leaves the detach pending, and `reader` in a transaction that has read the parent.
async fn interrupt_detach(reader: &mut Session, detacher: &mut Session) {
    ok(reader, PARTITIONS).await;
    ok(reader, "BEGIN; TABLE p").await;
    ok(detacher, "SET lock_timeout = '2s'").await;
    assert_eq!(outcome(detacher, DETACH).await, "55P03");
    ok(detacher, "RESET lock_timeout").await;
}

#[tokio::test(start_paused = true)]
async fn it_waits_for_older_transactions_and_blocks_no_new_ones() {
    for (level, visible) in LEVELS.into_iter().zip([1, 2, 2]) {
        let (_nodes, mut a, mut b, mut c) = cluster().await;
        ok(&mut a, PARTITIONS).await;
        ok(&mut a, &format!("BEGIN ISOLATION LEVEL {level}; TABLE p")).await;

        let mut detach = Box::pin(outcome(&mut b, DETACH));
        assert!(timeout(Duration::from_secs(5), &mut detach).await.is_err());
        assert_eq!(count(&mut a, "p").await, visible, "{level}");
        assert_eq!(count(&mut c, "p").await, 1);
        assert_eq!(outcome(&mut c, "INSERT INTO p VALUES (2)").await, "23514");
        ok(&mut c, "BEGIN; INSERT INTO p VALUES (12); UPDATE p SET t = 3").await;

        assert_eq!(outcome(&mut a, "INSERT INTO child VALUES (1)").await, "23503", "{level}");
        assert_eq!(detach.await, "ok");
        ok(&mut c, "COMMIT").await;
        assert_eq!(count(&mut c, "low WHERE t = 1").await, 1);
        assert_eq!(count(&mut c, "pg_inherits WHERE inhrelid = 'low'::regclass").await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_detach_can_be_completed() {
    for completion in [DETACH, "ALTER TABLE p DETACH PARTITION low FINALIZE"] {
        let (_nodes, mut a, mut b, _) = cluster().await;
        interrupt_detach(&mut a, &mut b).await;
        assert_eq!(count(&mut b, "pg_inherits WHERE inhdetachpending").await, 1);

        assert_eq!(behind(&mut a, &mut b, completion).await, "ok");
        ok(&mut b, "ALTER TABLE p ATTACH PARTITION low FOR VALUES FROM (0) TO (10)").await;
        assert_eq!(count(&mut a, "p").await, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pending_partition_keeps_its_bound_rows_and_foreign_keys() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    interrupt_detach(&mut a, &mut b).await;
    ok(&mut a, "COMMIT").await;

    assert_eq!(outcome(&mut a, "INSERT INTO low VALUES (15)").await, "23514");
    assert_eq!(outcome(&mut a, "CREATE TABLE x PARTITION OF p FOR VALUES FROM (0) TO (5)").await, "42P17");
    assert_eq!(outcome(&mut a, "CREATE TABLE x PARTITION OF p DEFAULT").await, "55000");

    ok(&mut a, "DELETE FROM p; TRUNCATE p, child").await;
    assert_eq!(count(&mut a, "low").await, 1);
    ok(&mut a, "DELETE FROM t WHERE id = 1").await;
    assert_eq!(count(&mut a, "low").await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_referenced_partition_stays_attached() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, PARTITIONS).await;
    ok(&mut a, "BEGIN; INSERT INTO child VALUES (1)").await;

    assert_eq!(behind(&mut a, &mut b, DETACH).await, "23503");
    assert_eq!(count(&mut a, "p").await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_read_fails_rather_than_lose_rows() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    interrupt_detach(&mut a, &mut b).await;

    ok(&mut a, "CREATE TABLE x ()").await;
    assert_eq!(outcome(&mut a, "TABLE p").await, "40001");
}

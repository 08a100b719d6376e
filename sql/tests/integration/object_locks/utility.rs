//! The table locks that utility statements take or wait for.

use super::{behind, cluster, count, ok};

#[tokio::test(start_paused = true)]
async fn maintenance_waits_for_table_locks() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    for statement in ["VACUUM t", "CLUSTER t USING t_pkey", "ANALYZE"] {
        ok(&mut a, "BEGIN; LOCK t IN SHARE MODE; DELETE FROM t WHERE id = (SELECT max(id) FROM t)").await;
        assert_eq!(behind(&mut a, &mut b, statement).await, "ok");
    }
    assert_eq!(count(&mut b, "pg_class WHERE relname = 't' AND reltuples = 47").await, 1);

    ok(&mut a, "BEGIN; DROP TABLE other").await;
    assert_eq!(behind(&mut a, &mut b, "ANALYZE other, t").await, "ok");
}

#[tokio::test(start_paused = true)]
async fn maintenance_does_not_wait_for_tables_that_it_skips_or_holds() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "BEGIN; LOCK t").await;
    ok(&mut b, "ANALYZE (SKIP_LOCKED) t, other; SET ROLE ann; ANALYZE t").await;
    assert_eq!(count(&mut b, "pg_stat_user_tables WHERE analyze_count = 1").await, 1);

    ok(&mut a, "ANALYZE t").await;
    assert_eq!(count(&mut b, "pg_stat_user_tables WHERE analyze_count = 1").await, 2);
}

#[tokio::test(start_paused = true)]
async fn prepare_locks_its_tables_until_the_block_ends() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "BEGIN; PREPARE q AS SELECT b FROM t").await;
    assert_eq!(behind(&mut a, &mut b, "ALTER TABLE t DROP b").await, "ok");
}

#[tokio::test(start_paused = true)]
async fn other_nodes_have_the_statistics_when_analyze_returns() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "ANALYZE other").await;
    assert_eq!(count(&mut b, "pg_class WHERE relname = 'other' AND reltuples = 1").await, 1);
}

#[tokio::test(start_paused = true)]
async fn vacuum_counts_the_rows() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "VACUUM other").await;
    assert_eq!(count(&mut b, "pg_class WHERE relname = 'other' AND reltuples = 1").await, 1);
    assert_eq!(count(&mut b, "pg_stat_user_tables WHERE vacuum_count = 1 AND analyze_count = 0").await, 1);
}

#[tokio::test(start_paused = true)]
async fn reindex_of_a_schema_waits_for_the_first_index_of_a_table() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "CREATE SCHEMA lone; CREATE TABLE lone.t (k int PRIMARY KEY, v int)").await;
    ok(&mut a, "BEGIN; CREATE INDEX ON lone.t (v)").await;
    assert_eq!(behind(&mut a, &mut b, "REINDEX SCHEMA lone").await, "ok");
}

#[tokio::test(start_paused = true)]
async fn merge_waits_for_a_row_that_matches_twice() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    let merge = "MERGE INTO t USING (VALUES (1), (1)) v (id) ON t.id = v.id WHEN MATCHED THEN DELETE";
    ok(&mut b, "SET default_transaction_isolation = 'read committed'").await;
    for (holder, outcome) in [("UPDATE t SET b = b", "21000"), ("DELETE FROM t", "ok")] {
        ok(&mut a, &format!("BEGIN; {holder} WHERE id = 1")).await;
        assert_eq!(behind(&mut a, &mut b, merge).await, outcome);
    }
}

#[tokio::test(start_paused = true)]
async fn an_exported_snapshot_stays() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut b, "SET consistency = linearizable").await;
    for level in ["REPEATABLE READ", "SERIALIZABLE"] {
        ok(&mut a, "UPDATE other SET n = 0").await;
        let export = format!("BEGIN ISOLATION LEVEL {level}; SELECT pg_export_snapshot()");

        ok(&mut a, &export).await;
        ok(&mut b, "UPDATE other SET n = 1; CREATE INDEX ON other (n)").await;
        ok(&mut a, "SELECT pg_advisory_xact_lock(1); LOCK other IN SHARE MODE").await;
        assert_eq!(count(&mut a, "other WHERE n = 0").await, 1, "{level}");
        ok(&mut a, "COMMIT").await;

        ok(&mut a, &export).await;
        ok(&mut b, "UPDATE other SET n = 2").await;
        ok(&mut a, "DELETE FROM t WHERE id = 1").await;
        assert_eq!(super::outcome(&mut a, "UPDATE other SET n = 3 WHERE id = 1").await, "40001", "{level}");
        ok(&mut a, "ROLLBACK").await;
    }
}

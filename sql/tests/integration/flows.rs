//! What several nodes join and aggregate is what the gateway would have computed, in the same transaction; and nothing is left of it.

use std::time::Duration;

use sql::{Session, SqlNode, SqlSettings};
use tokio::runtime::Handle;

use crate::support;

use crate::support::{in_runtime, run, session};

const TABLES: &str = "
    CREATE TABLE t (id int PRIMARY KEY, k int, n numeric, s char(4), at timestamptz);
    INSERT INTO t SELECT g, nullif(g % 50, 7), nullif(g % 9, 2) / 4.0, g % 3, '2026-01-01 23:00Z' FROM generate_series(1, 22000) g;
    CREATE TABLE u (id int PRIMARY KEY, t_id bigint, n numeric(6, 3), note text);
    INSERT INTO u SELECT g, nullif(g * 7 % 25000, 14), g % 5 / 2.0, 'note ' || g % 11 FROM generate_series(1, 12000) g;
    CREATE TABLE small (k int, name text);
    INSERT INTO small SELECT g, 'name ' || g % 4 FROM generate_series(0, 39) g";

const JOIN: &str = "SELECT count(*), sum(t.k) FROM t JOIN u ON t.id + 0 = u.t_id";

/// With both nodes, a session of the one without the lease, and one of the other. A node has four workers: as many as one flow takes.
fn with_sessions(test: impl AsyncFnOnce(Vec<SqlNode>, Session, Session)) {
    in_runtime(async {
        let (inline, threads) = (clock::Tasks::deterministic(Handle::current()), clock::Tasks::on(Handle::current()));
        let settings = SqlSettings { query_memory_bytes: 128 << 20, ..SqlSettings::default() };
        let nodes = support::nodes_on(2, 32, settings, inline, threads).await;
        let (mut near, mut far) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut near, TABLES).await.expect("loaded");
        run(&mut far, "ANALYZE; SET min_parallel_table_scan_size = '100kB'; SET vectorize = always")
            .await
            .expect("set");
        test(nodes, far, near).await;
    });
}

/// On how many nodes a query runs, or why it has run again on one; empty if only one has tried.
async fn spread(session: &mut Session, query: &str) -> String {
    for _ in 0..100 {
        let plan = run(session, &format!("EXPLAIN ANALYZE {query}")).await.expect(query);
        let detail = |label| plan.iter().find_map(|row| row[0].as_str()?.trim().strip_prefix(label));
        match detail("Run Again Locally: ").or(detail("Nodes: ")).unwrap_or_default() {
            // The flow before it is about to give them back.
            why if why.ends_with("no workers to spare") => tokio::time::sleep(Duration::from_millis(20)).await,
            found => return found.to_owned(),
        }
    }
    panic!("workers are not given back");
}

/// Holds the answer of two nodes to that of the gateway alone.
async fn agrees(session: &mut Session, mode: &str, query: &str) {
    let expected = run(session, &format!("SET distsql = off; {query}")).await.expect(query);
    assert_eq!(run(session, &format!("SET distsql = {mode}; {query}")).await.expect(query), expected, "{query}");
    assert_eq!(spread(session, query).await, "2", "{query}");
}

#[test]
#[ignore = "slow"]
fn joins_and_aggregates_over_two_nodes_give_what_one_does() {
    with_sessions(async |_nodes, mut far, _| {
        for query in [
            JOIN,
            "SELECT count(*) FROM t JOIN u ON t.id + 0 = u.t_id WHERE u.id < 0 OR u.note = 'none'",
            "SELECT s, note, avg(t.n), sum(t.n * u.n), min(at) FROM t JOIN u ON t.id + 0 = u.t_id GROUP BY 1, 2 ORDER BY 1, 2",
            // Keys that are equal but for their scale.
            "SELECT count(*), sum(u.id) FROM t JOIN u ON t.n = u.n AND t.k = u.t_id",
            "SELECT count(*), count(u.id) FROM t LEFT JOIN u ON t.id + 0 = u.t_id AND t.k > u.n",
            "SELECT count(*), count(t.id) FROM u LEFT JOIN t ON t.id + 0 = u.t_id AND t.k > u.n",
            "SELECT count(*), count(t.id) FROM small LEFT JOIN t ON t.k = small.k",
            "SELECT count(*) FROM t WHERE EXISTS (SELECT FROM u WHERE u.t_id = t.id + 0)",
            "SELECT count(*) FROM u WHERE EXISTS (SELECT FROM t WHERE u.t_id = t.id + 0)",
            "SELECT count(*) FROM t WHERE NOT EXISTS (SELECT FROM u WHERE u.t_id = t.id + 0)",
            "SELECT count(*) FROM u WHERE NOT EXISTS (SELECT FROM t WHERE u.t_id = t.id + 0)",
            "SELECT t.id FROM t JOIN u ON t.id + 0 = u.t_id AND t.id + u.id = 8",
            // Both sides repeat their keys.
            "SELECT count(*), sum(id) FROM t WHERE EXISTS (SELECT FROM u WHERE u.n = t.n AND u.t_id > t.k)",
            "SELECT count(*), sum(id) FROM u WHERE NOT EXISTS (SELECT FROM t WHERE u.n = t.n AND u.id > t.k)",
            "SELECT s, bool_and(k < 49), bool_or(k > 48) FROM t GROUP BY 1 ORDER BY 1",
            "SELECT name, count(*) FROM t JOIN u ON t.id + 0 = u.t_id JOIN small USING (k) GROUP BY 1 ORDER BY 1",
            "SELECT t.id, note FROM t JOIN u ON t.id + 0 = u.t_id ORDER BY t.n DESC, note, t.id LIMIT 9 OFFSET 2",
            "SELECT max(c), count(*) FROM (SELECT id / 1 AS g, count(*) AS c FROM t GROUP BY id, k) AS groups",
            "SELECT to_char(sum(t.k), '9G999G999') AS total FROM t JOIN u ON t.id + 0 = u.t_id GROUP BY s ORDER BY 1",
            // Only the join is DataFusion's.
            "SELECT t.n, count(DISTINCT note) FROM t JOIN u ON t.id + 0 = u.t_id GROUP BY 1 ORDER BY 1",
            "SELECT sum(k) FROM t JOIN generate_series(1, 30000, 3) g ON g = t.id + 0",
        ] {
            for workers in [2, 0] {
                run(&mut far, &format!("SET max_parallel_workers_per_gather = {workers}")).await.expect("set");
                agrees(&mut far, "always", query).await;
            }
        }
    });
}

#[test]
fn a_plan_stays_at_its_gateway_if_it_is_small_gives_much_or_depends_on_the_session() {
    with_sessions(async |_nodes, mut far, mut near| {
        agrees(&mut far, "auto", JOIN).await;
        agrees(&mut far, "auto", "SELECT name, sum(n) FROM t JOIN small USING (k) GROUP BY 1 ORDER BY 1").await;
        agrees(&mut far, "auto", "SELECT id, k FROM t GROUP BY id, k HAVING sum(id) = 77").await;
        run(&mut far, "CREATE SEQUENCE q").await.expect("created");
        for query in [
            "SELECT count(*) FROM small a JOIN small b USING (name)",
            "SELECT t.id FROM t JOIN u ON t.id + 0 = u.t_id ORDER BY t.n",
            "SELECT count(*) FROM t JOIN u ON t.id + 0 = u.t_id AND at::date::text > note",
            "SELECT count(*) FROM t JOIN (SELECT nextval('q') AS v FROM small) AS drawn ON v = k",
        ] {
            assert_eq!(spread(&mut far, query).await, "", "{query}");
        }
        run(&mut far, "SET distsql = always").await.expect("set");
        assert_eq!(spread(&mut far, "SELECT t.id FROM t JOIN u ON t.id + 0 = u.t_id LIMIT 1").await, "");
        let groups = "(SELECT k, count(*) AS c FROM t GROUP BY 1) AS groups";
        let own = "(SELECT g, 1 / (g - 30000) AS v FROM generate_series(1, 30000) g) AS own";
        let stops_early = format!("SELECT c, v FROM {own} LEFT JOIN {groups} ON k = g + v LIMIT 1");
        assert_eq!(run(&mut far, &stops_early).await.expect("it does not come to the last row").len(), 1);
        run(&mut near, "SET distsql = always").await.expect("set");
        assert_eq!(spread(&mut near, JOIN).await, "", "it holds all leases");
    });
}

#[test]
fn errors_are_those_of_the_gateway_alone() {
    with_sessions(async |_nodes, mut far, _| {
        run(&mut far, "SET distsql = always").await.expect("set");
        for query in [
            "SELECT count(*) FROM t JOIN u ON t.id + 0 = u.t_id WHERE 1 / (u.id - 11000) = 0",
            "SELECT sum(1 / (u.id - t.k - 1 + 7)) FROM t JOIN u ON t.id + 0 = u.t_id",
            "SELECT count(*) FROM t JOIN (SELECT 1 / (g - 9000) AS v FROM generate_series(1, 9999) g) AS own ON v = k",
        ] {
            assert_eq!(run(&mut far, query).await.expect_err(query).code, "22012");
            assert_eq!(spread(&mut far, JOIN).await, "2");
        }
    });
}

#[test]
fn a_transaction_sees_its_own_writes_and_definitions() {
    with_sessions(async |_nodes, mut far, _| {
        run(&mut far, "BEGIN; UPDATE t SET k = 1000 WHERE id = 7").await.expect("written");
        // The gateway reads the table that it has writes buffered for.
        agrees(&mut far, "always", JOIN).await;
        let spill = "CREATE TABLE big (s text); INSERT INTO big VALUES (''); UPDATE big SET s = repeat('x', 5000000)";
        run(&mut far, spill).await.expect("the buffer becomes intents");
        agrees(&mut far, "always", JOIN).await;
        run(&mut far, "ROLLBACK; BEGIN; ALTER TABLE t ADD late int DEFAULT 2").await.expect("added");
        let query = "SELECT sum(late) FROM t JOIN u ON t.id + 0 = u.t_id";
        assert_eq!(spread(&mut far, query).await, "node 1: the table has other columns here");
    });
}

#[test]
fn what_flows_have_read_counts_and_the_gateway_waits_for_locks() {
    with_sessions(async |_nodes, mut far, mut near| {
        run(&mut far, "BEGIN").await.expect("begun");
        assert_eq!(spread(&mut far, JOIN).await, "2");
        run(&mut near, "UPDATE t SET k = (SELECT min(k) FROM small) WHERE id = 21000").await.expect("written");
        let error = run(&mut far, "UPDATE small SET k = 1 WHERE k = 0; COMMIT").await.expect_err("write skew");
        assert_eq!(error.code, "40001");

        run(&mut near, "CREATE TABLE big (s text)").await.expect("created");
        let write = "BEGIN; UPDATE t SET k = 777 WHERE id = 7; INSERT INTO big VALUES (repeat('x', 5000000))";
        run(&mut near, write).await.expect("the buffer becomes intents");
        let commit = async {
            tokio::time::sleep(Duration::from_secs(2)).await;
            run(&mut near, "COMMIT").await.expect("committed");
        };
        let query = "ROLLBACK; BEGIN; SELECT max(k) FROM t JOIN u ON t.id + 0 = u.t_id";
        let (rows, ()) = tokio::join!(run(&mut far, query), commit);
        assert_eq!(rows.expect("read")[0][0].as_i64(), Some(777));
    });
}

#[test]
fn the_flows_of_a_cancelled_query_stop_and_give_their_workers_back() {
    with_sessions(async |_nodes, mut far, _| {
        let endless = "SELECT count(*) FROM t a JOIN t b ON a.s = b.s JOIN t c ON b.s = c.s";
        let cancelled = run(&mut far, &format!("SET distsql = always; SET statement_timeout = 1500; {endless}")).await;
        assert_eq!(cancelled.expect_err("it takes too long").code, "57014");
        run(&mut far, "RESET statement_timeout").await.expect("reset");
        // Sooner than a flow expires. The test's runtime would not end before their threads.
        assert_eq!(spread(&mut far, JOIN).await, "2");
    });
}

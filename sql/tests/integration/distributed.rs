//! What is computed at the leaseholder is what the gateway would have computed, in the same transaction.

use std::time::Duration;

use sql::{Session, SqlSettings};
use tokio::runtime::Handle;

use crate::support;

use crate::support::{in_runtime, run, session};

/// Two pages.
const TABLE: &str = "
    CREATE TABLE t (id int PRIMARY KEY, k int, n numeric, s char(4), at timestamptz);
    INSERT INTO t SELECT g, nullif(g % 50, 7), nullif(g % 9, 2) / 4.0, g % 3, '2026-01-01 23:00Z' FROM generate_series(1, 17000) g";

/// With a session of another node than the leaseholder, and one there.
fn with_sessions(test: impl AsyncFnOnce(Session, Session)) {
    in_runtime(async {
        let (inline, threads) = (clock::Tasks::deterministic(Handle::current()), clock::Tasks::on(Handle::current()));
        let nodes = support::nodes_on(2, 31, SqlSettings::default(), inline, threads).await;
        let (mut near, mut far) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut near, TABLE).await.expect("loaded");
        run(&mut far, "ANALYZE t; SET min_parallel_table_scan_size = 0; SET vectorize = always").await.expect("set");
        test(far, near).await;
    });
}

#[test]
fn padding_survives_vectorized_and_distributed_execution() {
    with_sessions(async |mut far, _near| {
        // A tab sorts below the blanks of the padding, but above the end of a string.
        run(&mut far, r"UPDATE t SET s = E'2\t' WHERE id = 1").await.expect("updated");
        for query in [
            "SELECT to_json(min(s)), to_json(max(s)) FROM t",
            "SELECT to_json(s), count(*) FROM t GROUP BY s ORDER BY s",
            "SELECT to_json(s::char(3)), count(*) FROM t GROUP BY s::char(3) ORDER BY s::char(3)",
            "SELECT count(*) FROM t GROUP BY CASE WHEN k > 9 THEN s ELSE s::char(6) END ORDER BY 1",
            "SELECT count(*) FROM t a JOIN t b ON a.s = b.id::char(6)",
        ] {
            let expected =
                run(&mut far, &format!("SET vectorize = off; SET distsql = off; {query}")).await.expect(query);
            for distsql in ["off", "always"] {
                let found = run(&mut far, &format!("SET vectorize = always; SET distsql = {distsql}; {query}")).await;
                assert_eq!(found.expect(query), expected, "{query}");
            }
        }
    });
}

/// Holds a query's answer to that of the gateway alone. Returns what the other node has done for it.
async fn pushed_down(session: &mut Session, query: &str) -> String {
    let expected = run(session, &format!("SET distsql = off; {query}")).await.expect(query);
    assert_eq!(run(session, &format!("SET distsql = auto; {query}")).await.expect(query), expected, "{query}");
    let plan = run(session, &format!("EXPLAIN ANALYZE {query}")).await.expect(query);
    let detail = |label| plan.iter().find_map(|row| row[0].as_str()?.trim().strip_prefix(label));
    detail("Pushed Down: ").filter(|_| detail("Remote Fragments: ") != Some("0")).unwrap_or_default().to_owned()
}

#[test]
fn what_leaves_few_rows_runs_at_the_leaseholder_unless_it_depends_on_the_session() {
    with_sessions(async |mut far, _| {
        run(&mut far, "SET TimeZone = 'Asia/Tokyo'").await.expect("set");
        for (query, expected) in [
            ("SELECT count(*) FROM t", "Partial Aggregate"),
            ("SELECT count(k), sum(k), avg(k), avg(n), sum(id::int8), min(s), max(at) FROM t", "Partial Aggregate"),
            ("SELECT count(*), sum(k), avg(k), avg(n), min(k) FROM t WHERE k > 99", "Partial Aggregate"),
            (
                "SELECT s, k, avg(k), sum(n * (1 - n)) FROM t WHERE id > 9 GROUP BY s, k ORDER BY 1, 2",
                "Partial Aggregate",
            ),
            ("SELECT k % 3, count(*) FROM t WHERE at < now() GROUP BY 1 ORDER BY 1", "Partial Aggregate"),
            ("SELECT DISTINCT k FROM t ORDER BY k", "Partial Aggregate"),
            ("SELECT id, n FROM t ORDER BY k DESC, -n NULLS FIRST, id % 977, id LIMIT 7 OFFSET 3", "Top-N Sort"),
            ("SELECT * FROM t WHERE k IN (3, 4) AND upper(s) LIKE '1%' ORDER BY id", "Filter"),
            ("SELECT id FROM t WHERE k = 3 ORDER BY id LIMIT 335", "Filter"),
            ("SELECT count(DISTINCT n) FROM t WHERE k = 3", "Filter"),
            (
                "SELECT count(*) FROM t a JOIN t b ON a.id % 99 = b.k AND a.at::date <= b.at::date WHERE b.k = 3 AND b.s = '1'",
                "Filter",
            ),
            ("SELECT id FROM t WHERE k > 3", ""),
            ("SELECT count(*) FROM t WHERE at::date = '2026-01-02'", ""),
            ("SELECT max(extract(hour FROM at)::int) FROM t", ""),
        ] {
            assert_eq!(pushed_down(&mut far, query).await, expected, "{query}");
        }
    });
}

#[test]
fn an_aggregate_over_a_whole_table_takes_one_round() {
    with_sessions(async |mut far, _| {
        let plan = run(&mut far, "RESET vectorize; EXPLAIN ANALYZE SELECT sum(k) FROM t").await.expect("explained");
        assert!(plan.iter().any(|row| row[0].as_str() == Some("Rounds: 1")), "{plan:?}");
    });
}

#[test]
fn only_rows_that_are_reached_fail_a_query() {
    with_sessions(async |mut far, _| {
        let from = "FROM t WHERE k = 0 AND 1 / (id - 16900) = 0";
        assert_eq!(pushed_down(&mut far, &format!("SELECT id {from} LIMIT 337")).await, "Filter");
        for query in [format!("SELECT id {from} LIMIT 338"), format!("SELECT count(*) {from}")] {
            assert_eq!(run(&mut far, &query).await.expect_err(&query).code, "22012");
        }
    });
}

#[test]
fn a_transaction_sees_its_own_writes_and_definitions() {
    with_sessions(async |mut far, _| {
        run(&mut far, "BEGIN; UPDATE t SET k = 1000 WHERE id = 5").await.expect("written");
        assert_eq!(pushed_down(&mut far, "SELECT sum(k) FROM t").await, "");
        assert_eq!(pushed_down(&mut far, "SELECT sum(k) FROM t WHERE id > 5").await, "Partial Aggregate");
        let spill = "CREATE TABLE big (s text); INSERT INTO big VALUES (''); UPDATE big SET s = repeat('x', 5000000)";
        run(&mut far, spill).await.expect("the buffer becomes intents");
        assert_eq!(pushed_down(&mut far, "SELECT sum(k) FROM t").await, "Partial Aggregate");
        run(&mut far, "ROLLBACK; BEGIN; ALTER TABLE t ADD late int DEFAULT 2").await.expect("added");
        assert_eq!(pushed_down(&mut far, "SELECT sum(late) FROM t").await, "");
    });
}

#[test]
fn leaf_reads_count_and_the_root_waits_for_locks() {
    with_sessions(async |mut far, mut near| {
        run(&mut far, "BEGIN; SELECT sum(k) FROM t").await.expect("read");
        run(&mut near, "UPDATE t SET k = (SELECT k FROM t WHERE id = 1) WHERE id = 16999").await.expect("written");
        let error = run(&mut far, "UPDATE t SET k = 0 WHERE id = 1; COMMIT").await.expect_err("write skew");
        assert_eq!(error.code, "40001");

        run(&mut near, "CREATE TABLE big (s text)").await.expect("created");
        let write = "BEGIN; UPDATE t SET k = 777 WHERE id = 9; INSERT INTO big VALUES (repeat('x', 5000000))";
        run(&mut near, write).await.expect("the buffer becomes intents");
        let commit = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            run(&mut near, "COMMIT").await.expect("committed");
        };
        let (rows, ()) = tokio::join!(run(&mut far, "ROLLBACK; BEGIN; SELECT max(k), count(*) FROM t"), commit);
        assert_eq!(Vec::from_iter(rows.expect("read")[0].iter().flat_map(|value| value.as_i64())), [777, 17_000]);
    });
}

#[test]
fn explain_shows_the_exchange_that_runs() {
    with_sessions(async |mut far, _| {
        run(&mut far, "RESET vectorize").await.expect("reset");
        for (query, exchange, evidence) in [
            ("SELECT sum(k) FROM t", "Distributed: Gather", "Network Rounds: 1"),
            ("SELECT id FROM t WHERE k = 3", "Distributed: Ordered Gather", "Remote Fragments: 2"),
            ("SELECT count(*) FROM t a JOIN t b ON a.id + 0 = b.id + 0", "Distributed: Shuffle", "Nodes: 2"),
        ] {
            assert_plan_has(&mut far, &format!("EXPLAIN {query}"), &[exchange, "Nodes Planned: 2"]).await;
            assert_plan_has(&mut far, &format!("EXPLAIN ANALYZE {query}"), &[exchange, evidence]).await;
        }
    });
}

#[test]
fn a_large_result_spills_instead_of_running_again() {
    with_sessions(async |mut far, _| {
        let query = format!("SELECT s::text || '{}', id FROM t ORDER BY 1, 2", "x".repeat(1200));
        let expected = run(&mut far, &format!("SET distsql = off; {query}")).await.expect("it runs");
        assert!(run(&mut far, &format!("SET distsql = always; {query}")).await.expect("it runs") == expected);
        assert_plan_has(&mut far, &format!("EXPLAIN ANALYZE {query}"), &["Nodes: 2"]).await;
    });
}

#[test]
fn a_plan_stays_distributed_after_a_long_lock_wait() {
    with_sessions(async |mut far, mut near| {
        run(&mut near, "CREATE TABLE big (s text)").await.expect("created");
        let write = "BEGIN; UPDATE t SET k = 777 WHERE id = 9; INSERT INTO big VALUES (repeat('x', 5000000))";
        run(&mut near, write).await.expect("the buffer becomes intents");

        // Longer than a leaf transaction waits.
        let commit = run(&mut near, "SELECT pg_sleep(1); COMMIT");
        let read = assert_plan_has(&mut far, "BEGIN; EXPLAIN ANALYZE SELECT max(k) FROM t", &["Nodes: 2"]);
        tokio::join!(read, commit).1.expect("committed");
    });
}

async fn assert_plan_has(session: &mut Session, statement: &str, lines: &[&str]) {
    let plan = run(session, statement).await.expect(statement);
    for line in lines {
        assert!(plan.iter().any(|row| row[0].as_str().map(str::trim) == Some(line)), "no {line} in {plan:?}");
    }
}

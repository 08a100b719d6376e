//! The plans of writes: what EXPLAIN ANALYZE shows, and what a join must not change about row order and locks.

use std::pin::pin;

use sql::Session;
use sql_types::Datum;

use crate::support::{ROUND_TRIP, in_runtime, near_and_far, run, session};

const SCHEMA: &str = "
    CREATE TABLE stock (id int PRIMARY KEY, n int);
    CREATE TABLE moves (seq int PRIMARY KEY, stock int);
    CREATE SEQUENCE turns;
    CREATE VIEW moved AS SELECT * FROM stock WHERE n < (SELECT max(stock) FROM moves) WITH CHECK OPTION;
    INSERT INTO stock SELECT g, g FROM generate_series(1, 1500) g;
    CREATE TABLE parted (LIKE stock INCLUDING ALL) PARTITION BY RANGE (id);
    CREATE TABLE high PARTITION OF parted FOR VALUES FROM (25) TO (MAXVALUE);
    CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (25);
    INSERT INTO parted SELECT * FROM stock WHERE id < 500;
    CREATE TABLE owners (id int PRIMARY KEY);
    CREATE TABLE pets (id int PRIMARY KEY REFERENCES owners ON DELETE CASCADE) PARTITION BY LIST (id);
    CREATE TABLE cats PARTITION OF pets FOR VALUES IN (1);
    CREATE TABLE dogs PARTITION OF pets DEFAULT;
    INSERT INTO owners VALUES (1), (2), (3);
    INSERT INTO pets TABLE owners;
    INSERT INTO moves VALUES (1, 30), (2, 10), (3, 20), (4, 10)";

/// A statement, parts of its analyzed plan, and the most rows that it may read.
const PLANS: &[(&str, &[&str], u64)] = &[
    (
        "DELETE FROM stock WHERE id = 7 AND n = 8",
        &["Rows Written: 0", "stock_pkey on stock (actual rows=0 loops=1)"],
        1,
    ),
    (
        "UPDATE stock SET n = 0 WHERE n < 3 RETURNING (SELECT count(*) FROM moves)",
        &["Update on stock (actual rows=2", "Seq Scan on stock (actual rows=2 loops=1)", "on moves (actual rows=4"],
        1504,
    ),
    ("UPDATE stock SET n = (SELECT sum(stock) FROM moves) WHERE id = 1", &["on moves (actual rows=4 loops=1)"], 5),
    (
        "INSERT INTO stock VALUES (1, 0), (2, 0) ON CONFLICT (id) DO UPDATE SET n = (SELECT sum(seq) FROM moves) WHERE stock.n > 0",
        &["Conflict Arbiter Indexes: stock_pkey", "Conflict Filter: (stock.n > 0)", "on moves (actual rows=4 loops=1)"],
        4,
    ),
    ("INSERT INTO moved VALUES (-1, 0), (-2, 0)", &["Rows Written: 2", "on moves (actual rows=4 loops=1)"], 4),
    (
        "WITH gone AS (DELETE FROM moves RETURNING stock) UPDATE stock SET n = 0 FROM gone WHERE id = gone.stock",
        &["Rows Written: 3", "CTE Scan on gone (actual rows=4", "Delete on moves (actual rows=4", "Lookups: Batched"],
        20,
    ),
    ("WITH unread AS (DELETE FROM moves) SELECT 1", &["CTE unread", "Rows Written: 4"], 4),
    ("DELETE FROM stock WHERE EXISTS (SELECT FROM moves WHERE stock = id)", &["Rows Written: 3"], 20),
    ("INSERT INTO moves SELECT -seq, n FROM moves JOIN stock ON id = stock", &["Lookups: Batched"], 20),
    (
        "MERGE INTO stock USING moves ON id = seq WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (seq)",
        &["Rows Written: 4", "Lookups: Batched"],
        20,
    ),
    ("DELETE FROM owners", &["Delete on pets", "Append (actual rows=3 loops=1)", "on cats", "on dogs"], 6),
    (
        "INSERT INTO owners SELECT -rank() OVER (ORDER BY n) FROM (VALUES (1), (2) UNION ALL SELECT -seq FROM moves) v (n) ORDER BY 1",
        &["rank() OVER (?)", "Sort Key: \"*VALUES*\".column1"],
        4,
    ),
    ("CREATE TABLE copied AS TABLE moves", &["Insert on copied", "on moves (actual rows=4 loops=1)"], 4),
];

/// Each selects the rows 10, 20 and 30 of `stock`, starting from `moves`.
const SEMI_JOINS: [&str; 2] = ["EXISTS (SELECT FROM moves WHERE stock = id)", "id IN (SELECT stock FROM moves)"];

async fn ok(session: &mut Session, text: &str) -> Vec<Vec<Datum>> {
    run(session, text).await.unwrap_or_else(|error| panic!("{text}: {error}"))
}

async fn numbers(session: &mut Session, text: &str) -> Vec<i64> {
    ok(session, text).await.concat().iter().filter_map(Datum::as_i64).collect()
}

#[test]
fn writes_are_planned_like_queries() {
    in_runtime(async {
        let [near, _far] = near_and_far().await;
        let (mut client, mut rival) = (session(&near).await, session(&near).await);
        ok(&mut client, SCHEMA).await;
        ok(&mut client, "ANALYZE").await;

        Box::pin(explain_shows_the_whole_tree(&mut client)).await;
        for condition in SEMI_JOINS {
            Box::pin(rows_change_once_in_key_order(&mut client, condition)).await;
            Box::pin(a_changed_row_is_tested_again(&mut client, &mut rival, condition)).await;
        }
    });
}

async fn explain_shows_the_whole_tree(client: &mut Session) {
    for (statement, parts, rows_max) in PLANS {
        ok(client, "BEGIN").await;
        let lines = ok(client, &format!("EXPLAIN (ANALYZE, COSTS OFF, TIMING OFF) {statement}")).await.concat();
        ok(client, "ROLLBACK").await;

        let plan = Vec::from_iter(lines.iter().filter_map(Datum::as_str)).join("\n");
        let counts = plan.lines().filter_map(|line| line.trim().strip_prefix("Rows Read: ")?.parse::<u64>().ok());
        assert!((1..=*rows_max).contains(&counts.sum()), "{statement}\n{plan}");
        assert!(parts.iter().all(|part| plan.contains(part)), "{statement}\n{plan}");
    }
}

async fn rows_change_once_in_key_order(client: &mut Session, condition: &str) {
    for (rest, expected) in [("", [10, 1, 20, 2, 30, 3]), ("AND n <> 5 * nextval('turns') + 1", [10, 2, 20, 4, 30, 6])]
    {
        ok(client, "SELECT setval('turns', 1, false)").await;
        let update = format!("UPDATE stock SET n = nextval('turns') WHERE {condition} {rest} RETURNING id, n");
        assert_eq!(numbers(client, &update).await, expected, "{update}");
    }

    for write in ["UPDATE parted SET n = 0", "UPDATE stock SET n = x FROM (VALUES (0)) v (x)"] {
        let write = format!("{write} WHERE {condition} RETURNING id");
        assert_eq!(numbers(client, &write).await, [10, 20, 30], "{write}");
    }
}

/// At READ COMMITTED, the update waits for its own rows only, and applies its condition to their new versions.
async fn a_changed_row_is_tested_again(client: &mut Session, rival: &mut Session, condition: &str) {
    ok(client, "UPDATE stock SET n = id WHERE id <= 30").await;
    ok(rival, "BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE stock SET n = n - 15 WHERE id IN (10, 20)").await;
    ok(client, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    {
        let text = format!("UPDATE stock SET n = n + 1 WHERE n > 0 AND {condition} RETURNING n");
        let mut update = pin!(numbers(client, &text));
        assert!(tokio::time::timeout(ROUND_TRIP, &mut update).await.is_err(), "{text} waits");
        ok(rival, "COMMIT").await;
        assert_eq!(update.await, [6, 31], "{text}");
    }

    ok(rival, "BEGIN ISOLATION LEVEL READ COMMITTED").await;
    ok(rival, "SELECT FROM moves, stock WHERE id = 15 FOR UPDATE NOWAIT").await;
    ok(rival, "ROLLBACK").await;
    ok(client, "COMMIT").await;
}

//! Cursors that lock rows as they fetch them.

use sql::{Session, SqlSettings};

use crate::support::{self, in_runtime, run, session, two_nodes};

const TABLES: [&str; 3] = [
    "CREATE TABLE jobs (id int PRIMARY KEY, state text, n int); CREATE INDEX ON jobs (state, id)",
    "CREATE TABLE jobs (id int, state text, n int)",
    "CREATE TABLE jobs (id int PRIMARY KEY, state text, n int) PARTITION BY RANGE (id);
     CREATE TABLE low PARTITION OF jobs FOR VALUES FROM (0) TO (3); CREATE TABLE high PARTITION OF jobs DEFAULT",
];

const ROWS: &str = "DELETE FROM jobs; INSERT INTO jobs SELECT i, 'new', i FROM generate_series(1, 6) i";

const QUERIES: [(&str, &[i64]); 4] = [
    ("SELECT n FROM jobs WHERE state = 'new' AND pg_try_advisory_xact_lock(id) ORDER BY id FOR UPDATE", &[40, 5, 6]),
    (
        "SELECT n FROM jobs WHERE state = 'new' AND pg_try_advisory_xact_lock(id) ORDER BY id LIMIT 3 FOR SHARE",
        &[40, 5],
    ),
    ("WITH j AS (SELECT n FROM jobs WHERE state = 'new' ORDER BY id FOR UPDATE SKIP LOCKED) TABLE j", &[40, 5, 6]),
    (
        "SELECT n FROM jobs JOIN unnest('{1,2,4,4}'::int[]) i ON i = id WHERE state = 'new' AND pg_try_advisory_xact_lock(id) ORDER BY id FOR UPDATE OF jobs",
        &[40, 40],
    ),
];

async fn numbers(session: &mut Session, text: &str) -> Vec<i64> {
    run(session, text).await.expect(text).iter().filter_map(|row| row[0].as_i64()).collect()
}

#[test]
fn a_fetch_returns_the_current_rows_that_still_qualify() {
    for table in TABLES {
        in_runtime(async {
            let nodes = two_nodes().await;
            let (mut worker, mut other) = (session(&nodes[0]).await, session(&nodes[1]).await);
            run(&mut worker, table).await.expect(table);

            for (query, expected) in QUERIES {
                if table.contains("PARTITION") && !query.contains("SKIP LOCKED") {
                    continue;
                }
                run(&mut worker, ROWS).await.expect(ROWS);
                let open = format!("BEGIN ISOLATION LEVEL READ COMMITTED; DECLARE c CURSOR FOR {query}; FETCH c");
                assert_eq!(numbers(&mut worker, &open).await, [1]);

                let free = numbers(&mut other, "SELECT id FROM jobs ORDER BY id FOR UPDATE SKIP LOCKED").await;
                assert_eq!(free, [2, 3, 4, 5, 6], "{table}: {query}");
                let changes = "SET lock_timeout = '30s'; SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
                    UPDATE jobs SET state = 'done' WHERE id = 2; DELETE FROM jobs WHERE id = 3;
                    UPDATE jobs SET n = 40 WHERE id = 4";
                run(&mut other, changes).await.expect(query);

                assert_eq!(numbers(&mut worker, "FETCH ALL c").await, expected, "{table}: {query}");
                run(&mut worker, "COMMIT").await.expect(query);
            }
        });
    }
}

#[test]
fn cursors_that_skip_locked_rows_share_a_queue() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let mut workers = [session(&nodes[0]).await, session(&nodes[1]).await];
        run(&mut workers[0], &format!("{}; {ROWS}", TABLES[0])).await.expect("created");
        for worker in &mut workers {
            let open = "BEGIN; DECLARE c CURSOR FOR SELECT id FROM jobs ORDER BY id FOR UPDATE SKIP LOCKED";
            run(worker, open).await.expect(open);
        }

        for (worker, expected) in [(0, [1, 2]), (1, [3, 4]), (0, [5, 6])] {
            assert_eq!(numbers(&mut workers[worker], "FETCH 2 c").await, expected);
        }
    });
}

#[test]
fn other_cursors_lock_all_rows_at_once() {
    for (table, condition) in [(TABLES[0], "true"), (TABLES[0], "n IN (SELECT id FROM jobs)"), (TABLES[2], "true")] {
        in_runtime(async {
            let nodes = two_nodes().await;
            let (mut worker, mut other) = (session(&nodes[0]).await, session(&nodes[1]).await);
            run(&mut worker, &format!("{table}; {ROWS}")).await.expect(table);

            let open = format!(
                "BEGIN ISOLATION LEVEL READ COMMITTED; DECLARE c CURSOR FOR SELECT FROM jobs WHERE {condition} FOR UPDATE"
            );
            run(&mut worker, &open).await.expect(&open);
            assert!(numbers(&mut other, "SELECT id FROM jobs FOR UPDATE SKIP LOCKED").await.is_empty(), "{open}");
        });
    }
}

#[test]
fn a_row_whose_key_changes_is_not_lost() {
    let moves: [(&str, &[i64]); 3] = [
        ("UPDATE jobs SET id = 9 WHERE id = 2", &[3, 4, 5, 2]),
        ("UPDATE jobs SET id = 9 WHERE id = 2; INSERT INTO jobs VALUES (2, 'new', 20)", &[20, 3, 4, 5, 2]),
        ("DELETE FROM jobs WHERE id = 6; UPDATE jobs SET id = 6 WHERE id = 2", &[3, 4, 5, 2]),
    ];
    let open = "BEGIN ISOLATION LEVEL READ COMMITTED;
        DECLARE c CURSOR FOR SELECT n FROM jobs WHERE n <> 6 AND pg_try_advisory_xact_lock(n) ORDER BY id FOR UPDATE;
        FETCH c; INSERT INTO jobs VALUES (8, 'own', 8)";

    for table in [TABLES[0], TABLES[2]] {
        for (change, expected) in moves {
            in_runtime(async {
                let nodes = two_nodes().await;
                let (mut worker, mut other) = (session(&nodes[0]).await, session(&nodes[1]).await);
                run(&mut worker, &format!("{table}; {ROWS}")).await.expect(table);

                run(&mut worker, open).await.expect(open);
                run(&mut other, &format!("SET lock_timeout = '30s'; {change}")).await.expect(change);
                assert_eq!(numbers(&mut worker, "FETCH ALL c").await, expected, "{table}: {change}");
            });
        }
    }
}

#[test]
fn rejected_rows_do_not_keep_a_cursor_searching() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let (mut worker, mut other) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut worker, &format!("{}; {ROWS}", TABLES[0])).await.expect("created");

        let open = "BEGIN ISOLATION LEVEL READ COMMITTED;
            DECLARE c CURSOR FOR SELECT n FROM jobs WHERE pg_try_advisory_xact_lock(n) = (n <> 7) ORDER BY id FOR UPDATE;
            FETCH c";
        run(&mut worker, open).await.expect(open);
        let change =
            "SET lock_timeout = '30s'; INSERT INTO jobs VALUES (7, 'new', 7); UPDATE jobs SET id = 8 WHERE id = 2";
        run(&mut other, change).await.expect(change);
        assert_eq!(numbers(&mut worker, "FETCH 5 c").await, [3, 4, 5, 6, 2]);

        run(&mut other, "INSERT INTO jobs VALUES (9, 'new', 9)").await.expect("inserted");
        assert!(numbers(&mut worker, "FETCH ALL c").await.is_empty());
    });
}

#[test]
fn the_search_for_moved_rows_spills_to_disk() {
    in_runtime(async {
        let nodes = support::nodes(2, 23, SqlSettings { query_memory_bytes: 1 << 20, ..SqlSettings::default() }).await;
        let (mut worker, mut other) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut worker, &format!("{}; DROP INDEX jobs_state_id_idx", TABLES[0])).await.expect("created");

        let open = "BEGIN ISOLATION LEVEL READ COMMITTED;
            DECLARE c CURSOR FOR SELECT n, state FROM jobs WHERE pg_try_advisory_xact_lock(1) = (n > 0) FOR UPDATE; FETCH c";
        let change = "UPDATE jobs SET id = 9 WHERE id = 2;
            INSERT INTO jobs SELECT i, repeat('x', 10000), i FROM generate_series(10, 49) i";
        for (limit, expected) in [(-1, Ok(45)), (0, Err("53400"))] {
            run(&mut worker, &format!("{ROWS}; SET temp_file_limit = {limit}")).await.expect(ROWS);
            run(&mut worker, open).await.expect(open);
            run(&mut other, change).await.expect(change);

            let fetched = run(&mut worker, "FETCH ALL c").await;
            assert_eq!(fetched.map(|rows| rows.len()).map_err(|error| error.code), expected);
            run(&mut worker, "ROLLBACK").await.expect("rolled back");
        }
    });
}

/// PostgreSQL refuses the DDL, but release 0.3 allowed it.
#[test]
fn a_cursor_keeps_its_rows_when_its_table_is_replaced() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let mut worker = session(&nodes[0]).await;
        run(&mut worker, &format!("{}; {ROWS}", TABLES[0])).await.expect("created");

        for ddl in ["ALTER TABLE jobs ALTER id TYPE int USING 7 - id", "TRUNCATE jobs"] {
            for wait in ["", "SKIP LOCKED"] {
                let open = format!("BEGIN; DECLARE c CURSOR FOR SELECT id FROM jobs ORDER BY id FOR UPDATE {wait}");
                assert_eq!(numbers(&mut worker, &format!("{open}; FETCH c; {ddl}; FETCH 2 c")).await, [2, 3]);

                let error = run(&mut worker, "DELETE FROM jobs WHERE CURRENT OF c").await.expect_err(ddl);
                assert_eq!(error.code, "24000");
                run(&mut worker, "ROLLBACK").await.expect("rolled back");
            }
        }
    });
}

//! A snapshot never moves past a change to rows that the client gets.

use sql::Session;

use crate::support::{in_runtime, run, session, two_nodes};

const LEVELS: [&str; 2] = ["REPEATABLE READ", "SERIALIZABLE"];

/// The cursor reaches the table only when a later statement makes it buffer its rows.
const LONG_CURSOR: &str =
    "DECLARE c CURSOR FOR SELECT 0 FROM generate_series(1, 20000) UNION ALL SELECT n FROM jobs WHERE id = 1; FETCH c";

#[test]
fn an_update_of_a_row_that_has_changed_since_it_was_read_fails() {
    with_jobs(async |mut reader, mut writer| {
        for level in LEVELS {
            for read in [
                LONG_CURSOR,
                "SELECT n FROM jobs FOR KEY SHARE SKIP LOCKED",
                "SAVEPOINT s; SELECT n FROM jobs FOR UPDATE SKIP LOCKED; ROLLBACK TO s",
            ] {
                let update = "UPDATE jobs SET n = n + 1 WHERE id = 1";
                run(&mut reader, &format!("BEGIN ISOLATION LEVEL {level}; {read}")).await.expect(read);
                run(&mut writer, update).await.expect(read);

                assert_eq!(run(&mut reader, update).await.expect_err(read).code, "40001", "{level}: {read}");
                run(&mut reader, "ROLLBACK").await.expect("rolled back");
            }
        }
    });
}

#[test]
fn an_update_runs_again_if_a_cursor_has_not_read_its_row() {
    with_jobs(async |mut reader, mut writer| {
        let update = "UPDATE jobs SET n = n + 1 WHERE id = 2 RETURNING n";
        run(&mut reader, &format!("BEGIN; {LONG_CURSOR}")).await.expect("declared");
        run(&mut writer, update).await.expect("updated");
        assert_eq!(run(&mut reader, update).await.expect("updated")[0][0].as_i64(), Some(2));
    });
}

#[test]
fn skip_locked_keeps_a_repeatable_read_snapshot() {
    with_jobs(async |mut reader, mut writer| {
        let take = "SELECT id FROM jobs WHERE id > 2 FOR UPDATE SKIP LOCKED";
        run(&mut reader, &format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {take}")).await.expect("begun");
        run(&mut writer, "INSERT INTO jobs VALUES (3, 0); UPDATE jobs SET n = 1 WHERE id = 1").await.expect("written");

        let error = run(&mut reader, "UPDATE jobs SET n = 2 WHERE id = 1").await.expect_err("job 3 would appear");
        assert_eq!(error.code, "40001");
    });
}

#[test]
fn the_workers_of_a_queue_do_not_conflict() {
    with_jobs(async |first, second| {
        let mut workers = [first, second];
        for level in LEVELS {
            let take = "SELECT id FROM jobs ORDER BY n, id LIMIT 1 FOR UPDATE SKIP LOCKED";
            for (id, worker) in (1..).zip(&mut workers) {
                let taken = run(worker, &format!("BEGIN ISOLATION LEVEL {level}; SAVEPOINT s; {take}")).await;
                assert_eq!(taken.expect(level)[0][0].as_i64(), Some(id));
            }
            for (id, worker) in (1..).zip(&mut workers) {
                run(worker, &format!("UPDATE jobs SET n = n + 1 WHERE id = {id}; COMMIT")).await.expect(level);
            }
        }
    });
}

#[test]
fn a_read_committed_cursor_keeps_its_snapshot_to_itself() {
    with_jobs(async |mut reader, mut writer| {
        run(&mut reader, "CREATE TEMP TABLE extra AS SELECT 100 AS n").await.expect("created");
        let total = "SELECT sum(n) FROM (SELECT n FROM jobs UNION ALL TABLE extra) every_row";
        let open = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO jobs VALUES (3, 10);
            DECLARE c CURSOR FOR SELECT 0 FROM generate_series(1, 20000) UNION ALL {total}; FETCH c"
        );
        run(&mut reader, &open).await.expect("declared");
        run(&mut writer, "UPDATE jobs SET n = 1 WHERE id = 1").await.expect("updated");

        for (query, expected) in [(total, 111), ("MOVE 19999 c; FETCH c", 110)] {
            assert_eq!(run(&mut reader, query).await.expect(query)[0][0].as_i64(), Some(expected), "{query}");
        }
        run(&mut reader, "COMMIT").await.expect("committed");
    });
}

fn with_jobs(test: impl AsyncFnOnce(Session, Session)) {
    in_runtime(async {
        let nodes = two_nodes().await;
        let (mut one, other) = (session(&nodes[0]).await, session(&nodes[1]).await);
        let table = "CREATE TABLE jobs (id int PRIMARY KEY, n int); INSERT INTO jobs VALUES (1, 0), (2, 0)";
        run(&mut one, table).await.expect("created");
        test(one, other).await;
    });
}

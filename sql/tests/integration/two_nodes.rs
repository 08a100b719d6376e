//! Two gateways on one range: what one of them alters, the other never uses as it was; and their sessions reach each other.

use std::time::Duration;

use sql::SqlError;
use sql::types::Datum;

mod access;
mod conditional_commits;
mod conflicts;
mod gained_access;
mod jobs;
mod notifications;
mod priorities;
mod round_trips;
mod sessions;
mod statistics;
mod table_locks;
mod transaction_ids;

use crate::support::{in_runtime, run, session, two_nodes};

#[test]
fn what_one_node_creates_alters_and_drops_the_other_sees() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int)").await.expect("created");
        run(&mut b, "INSERT INTO t VALUES (1, 1), (2, 2)").await.expect("the table is known at once");
        run(&mut a, "ALTER TABLE t ADD COLUMN m int DEFAULT 5").await.expect("altered");
        run(&mut b, "INSERT INTO t (id, n) VALUES (3, 3)").await.expect("inserted");
        let rows = run(&mut a, "SELECT id, m FROM t").await.expect("read");
        assert_eq!(rows.len(), 3);
        assert!(rows.iter().all(|row| row[1] == Datum::Int4(5)), "no row misses the default: {rows:?}");
        run(&mut b, "CREATE UNIQUE INDEX t_n ON t (n)").await.expect("indexed");
        let error = run(&mut a, "INSERT INTO t VALUES (4, 3)").await.expect_err("the index is kept");
        assert_eq!(error.code, "23505");
        run(&mut a, "DROP TABLE t").await.expect("dropped");
        let error = run(&mut b, "SELECT * FROM t").await.expect_err("it is gone");
        assert_eq!(error.code, "42P01");
    });
}

#[test]
fn a_table_in_use_is_not_altered_under_its_user() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, n int)").await.expect("created");
        run(&mut b, "BEGIN; INSERT INTO t VALUES (1, 1)").await.expect("inserted");
        let alter = async {
            run(&mut a, "TRUNCATE t").await.expect("truncated, once it may be");
            a
        };
        let use_it = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            run(&mut b, "INSERT INTO t VALUES (2, 2); COMMIT").await.expect("the user goes on unharmed");
            b
        };
        let (mut a, mut b) = tokio::join!(alter, use_it);
        assert_eq!(run(&mut a, "SELECT * FROM t").await.expect("read").len(), 0);
        assert_eq!(run(&mut b, "SELECT * FROM t").await.expect("read").len(), 0);
    });
}

#[test]
fn a_change_within_a_transaction_sees_the_rows_of_those_it_waited_for() {
    for (change, code) in [
        ("CREATE UNIQUE INDEX ON t (n)", "23505"),
        ("ALTER TABLE t ADD CHECK (id < 2)", "23514"),
        ("ALTER TABLE t ALTER COLUMN m SET NOT NULL", "23502"),
    ] {
        in_runtime(async {
            let [one, two] = two_nodes().await;
            let (mut a, mut b, mut c) = (session(&one).await, session(&two).await, session(&two).await);
            let tables =
                "CREATE TABLE t (id int PRIMARY KEY, n int, m int); CREATE TABLE u (id int PRIMARY KEY, n int)";
            run(&mut a, tables).await.expect("created");
            run(&mut b, "INSERT INTO t VALUES (1, 1, 1); INSERT INTO u VALUES (1, 1)").await.expect("inserted");
            run(&mut b, "BEGIN; INSERT INTO t VALUES (2, 1, NULL)").await.expect("inserted");
            run(&mut a, "BEGIN; SELECT 1").await.expect("begun");
            let commit_above_the_lock = async {
                tokio::time::sleep(Duration::from_millis(200)).await;
                run(&mut c, "UPDATE u SET n = 2 WHERE id = 1").await.expect("updated");
                run(&mut b, "UPDATE u SET n = 3 WHERE id = 1; COMMIT").await.expect("committed");
            };
            let (changed, ()) = tokio::join!(run(&mut a, change), commit_above_the_lock);
            assert_eq!(changed.expect_err(change).code, code);
        });
    }
}

#[test]
fn a_dead_node_blocks_nobody_for_long() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY)").await.expect("created");
        run(&mut b, "INSERT INTO t VALUES (1)").await.expect("inserted");
        b.close().await;
        drop(two);
        run(&mut a, "ALTER TABLE t ADD COLUMN n int").await.expect("its lease runs out");
    });
}

#[test]
fn a_definition_knows_the_table_that_another_node_has_just_created() {
    in_runtime(async {
        let texts = [
            "CREATE INDEX ON t (n); DROP TABLE t",
            "DROP TABLE IF EXISTS t",
            "BEGIN; SELECT 1; ALTER TABLE IF EXISTS t RENAME TO u; DROP TABLE u; COMMIT",
            "BEGIN; SELECT 1; TRUNCATE t; DROP TABLE t; COMMIT",
            "VACUUM t; DROP TABLE t",
            "SHOW COLUMNS FROM t",
        ];
        for text in texts {
            // Anew each time: clearing a dropped table takes the past of the one range away from running transactions.
            let [one, two] = two_nodes().await;
            let (mut a, mut b) = (session(&one).await, session(&two).await);
            run(&mut a, "CREATE TABLE t (n int)").await.expect("there is none yet");
            run(&mut b, text).await.expect(text);
            // Nothing was skipped.
            assert_eq!(run(&mut a, "DROP TABLE t").await.is_ok(), text.starts_with("SHOW"), "{text}");
        }
    });
}

#[test]
fn two_nodes_do_not_create_one_name_twice() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        let text = "CREATE TABLE t (id int PRIMARY KEY)";
        let (left, right) = tokio::join!(run(&mut a, text), run(&mut b, text));
        let errors: Vec<SqlError> = [left, right].into_iter().filter_map(Result::err).collect();
        assert_eq!(errors.len(), 1, "exactly one of them wins: {errors:?}");
        assert_eq!(errors[0].code, "42P07");
    });
}

#[test]
fn a_table_whose_past_is_read_is_not_cleared_under_its_reader() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b, mut c) = (session(&one).await, session(&two).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)").await.expect("made");
        tokio::time::sleep(Duration::from_millis(50)).await;
        for reader in [&mut b, &mut c] {
            run(reader, "BEGIN AS OF SYSTEM TIME '-10ms'").await.expect("begun");
        }
        assert_eq!(run(&mut b, "SELECT id FROM t").await.expect("read").len(), 2);
        let truncate = async { run(&mut a, "TRUNCATE t").await.expect("truncated, once it may be") };
        let read_on = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            let rows = run(&mut b, "SELECT id FROM t").await.expect("read again");
            run(&mut b, "COMMIT").await.expect("ended");
            rows
        };
        let (_, rows) = tokio::join!(truncate, read_on);
        assert_eq!(rows.len(), 2, "the rows are there for as long as they are read");
        // Here their time is over at once. Until they are gone they are read whole.
        let mut looks = 0..10_000;
        let error = loop {
            looks.next().expect("the rows are cleared in the end");
            match run(&mut c, "SELECT id FROM t").await {
                Ok(rows) => assert_eq!(rows.len(), 2),
                Err(error) => break error,
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        };
        assert_eq!(error.code, "55000");
    });
}

#[test]
fn a_temporary_table_is_its_sessions_alone_and_goes_with_it() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b, mut c) = (session(&one).await, session(&two).await, session(&one).await);
        run(&mut a, "CREATE TEMP TABLE t AS SELECT 1").await.expect("created");
        run(&mut b, "CREATE TEMP TABLE t AS SELECT 2").await.expect("the name is free");
        assert_eq!(run(&mut a, "TABLE t").await.expect("read")[0][0], Datum::Int4(1));
        assert_eq!(run(&mut b, "TABLE t").await.expect("read")[0][0], Datum::Int4(2));
        assert_eq!(run(&mut c, "TABLE t").await.expect_err("it has none").code, "42P01");
        run(&mut a, "CREATE TABLE u (); CREATE TEMP VIEW v AS TABLE u").await.expect("created");
        assert_eq!(run(&mut c, "DROP TABLE u").await.expect_err("the view needs it").code, "2BP01");
        drop(a);
        let mut looks = 0..1_000;
        while run(&mut c, "DROP TABLE u").await.is_err() {
            looks.next().expect("the view goes in the end");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(run(&mut b, "TABLE t").await.expect("the other stays")[0][0], Datum::Int4(2));
    });
}

#[test]
fn a_temporary_table_is_not_stored_in_a_dropped_schema() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TYPE e AS ENUM (); CREATE TEMP TABLE stored (e e); CREATE TEMP TABLE w (v text)")
            .await
            .expect("created");
        let schema =
            run(&mut a, "SELECT nspname::text FROM pg_namespace WHERE oid = pg_my_temp_schema()").await.expect("found");

        run(&mut a, "BEGIN; INSERT INTO w SELECT repeat('x', 1000000) FROM generate_series(1, 5)")
            .await
            .expect("inserted");
        run(&mut b, &format!("DROP SCHEMA {} CASCADE", schema[0][0].as_str().expect("text"))).await.expect("dropped");
        assert_eq!(run(&mut a, "SELECT 1; COMMIT").await.expect_err("the schema is gone").code, "3F000");
    });
}

#[test]
fn a_node_follows_names_that_are_swapped_and_changes_of_any_size() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TYPE x AS ENUM ('x'); CREATE TYPE y AS ENUM ('y')").await.expect("created");
        run(&mut b, "SELECT 'x'::x, 'y'::y").await.expect("known");
        run(&mut a, "ALTER TYPE x RENAME TO z; ALTER TYPE y RENAME TO x; ALTER TYPE z RENAME TO y")
            .await
            .expect("swapped");
        run(&mut b, "SELECT 'y'::x, 'x'::y").await.expect("both names are there");
        // Every slot of the changes has been used when one comes that is too large for a slot.
        for (round, count) in [1; 20].into_iter().chain([50, 1]).enumerate() {
            let of_each =
                |text: &str| (0..count).map(|n| text.replace('?', &format!("t{round}_{n}"))).collect::<String>();
            run(&mut a, &of_each("CREATE TABLE ? (n int);")).await.expect("created");
            run(&mut b, &of_each("TABLE ?;")).await.expect("known");
        }
    });
}

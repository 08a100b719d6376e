//! A transaction's only statement leaves its uniqueness checks to the commit.

use std::pin::pin;

use sql::{Session, SqlError};

use crate::support::{ROUND_TRIP, counting_trips, in_runtime, near_and_far, run, session};

const SCHEMA: &str = "
    CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, v int CHECK (v > 0));
    CREATE INDEX ON t (v);
    CREATE TABLE child (id serial PRIMARY KEY, parent int REFERENCES t);
    INSERT INTO t VALUES (1, 1, 1), (2, 2, 2);
    INSERT INTO child (parent) VALUES (1)";

/// Runs a test at each isolation level, with a session beside the range and one in another region.
fn at_each_level(test: impl AsyncFn(&mut Session, &mut Session)) {
    for level in ["serializable", "repeatable read", "read committed"] {
        in_runtime(async {
            let [near, far] = near_and_far().await;
            let (mut beside, mut client) = (session(&near).await, session(&far).await);
            ok(&mut client, SCHEMA).await;
            ok(&mut client, &format!("SET default_transaction_isolation = '{level}'")).await;
            ok(&mut client, "INSERT INTO t VALUES (3, 3, 3)").await;
            ok(&mut beside, "TABLE t").await;
            test(&mut beside, &mut client).await;
        });
    }
}

async fn ok(session: &mut Session, text: &str) {
    run(session, text).await.expect(text);
}

async fn error_of(session: &mut Session, text: &str) -> SqlError {
    run(session, text).await.expect_err(text)
}

#[test]
fn an_insert_takes_one_round_trip() {
    at_each_level(async |_, client| {
        ok(client, "PREPARE add AS INSERT INTO t VALUES ($1, $1, 1)").await;
        ok(client, "DELETE FROM t WHERE id = 2").await;

        for (text, expected) in [
            ("INSERT INTO t VALUES (10, 10, 1)", 1),
            ("INSERT INTO t VALUES (11, 11, 1), (12, 12, 1) RETURNING id", 1),
            ("INSERT INTO t VALUES (2, 2, 1)", 1),
            ("EXECUTE add (13)", 1),
            ("EXPLAIN ANALYZE INSERT INTO t VALUES (14, 14, 1)", 1),
        ] {
            let ((), trips) = counting_trips(ok(client, text)).await;
            assert_eq!(trips, expected, "{text}");
        }
    });
}

#[test]
fn a_duplicate_has_the_same_error_as_in_a_block() {
    at_each_level(async |_, client| {
        for text in [
            "INSERT INTO t VALUES (1, 10, 1)",
            "INSERT INTO t VALUES (10, 1, 1)",
            "INSERT INTO t VALUES (10, 2, 1), (1, 11, 1)",
            "INSERT INTO t VALUES (1, 10, 1), (11, 11, -1)",
            "INSERT INTO t VALUES (1, 10, 1) RETURNING 1 / (v - 1)",
            "INSERT INTO child VALUES (1, 99)",
            "UPDATE t SET code = 1 WHERE id = 2",
            "EXPLAIN ANALYZE INSERT INTO t VALUES (1, 10, 1)",
        ] {
            let alone = error_of(client, text).await;
            ok(client, "BEGIN").await;
            let in_block = error_of(client, text).await;
            ok(client, "ROLLBACK").await;

            assert_eq!(alone.code, "23505", "{text}");
            assert_eq!(alone, in_block, "{text}");
        }

        error_of(client, "INSERT INTO t VALUES (1, set_config('my.code', '10', false)::int, 1)").await;
        assert!(run(client, "SELECT WHERE current_setting('my.code', true) = '10'").await.expect("read").is_empty());
        assert_eq!(run(client, "TABLE t").await.expect("read").len(), 3);
    });
}

#[test]
fn an_insert_waits_for_the_writer_of_its_key() {
    at_each_level(async |beside, client| {
        for (write, end, row, expected) in [
            ("INSERT INTO t VALUES (10, 10, 1)", "COMMIT", "10, 20, 1", Some("23505")),
            ("INSERT INTO t VALUES (11, 11, 1)", "ROLLBACK", "11, 21, 1", None),
            ("DELETE FROM t WHERE id = 2", "COMMIT", "2, 22, 1", None),
            ("UPDATE t SET code = 33 WHERE id = 3", "COMMIT", "23, 3, 1", None),
        ] {
            ok(beside, &format!("BEGIN ISOLATION LEVEL READ COMMITTED; {write}")).await;
            let text = format!("INSERT INTO t VALUES ({row})");
            let mut insert = pin!(run(client, &text));
            assert!(tokio::time::timeout(ROUND_TRIP * 6, &mut insert).await.is_err(), "it waits for {write}");

            ok(beside, end).await;
            assert_eq!(insert.await.err().map(|error| error.code), expected, "{write}");
        }
    });
}

#[test]
fn a_statement_timeout_ends_that_wait() {
    at_each_level(async |beside, client| {
        ok(beside, "BEGIN ISOLATION LEVEL READ COMMITTED; DELETE FROM t WHERE id = 2").await;
        ok(client, "SET statement_timeout = '500ms'").await;

        let (error, trips) = counting_trips(error_of(client, "INSERT INTO t VALUES (2, 22, 1)")).await;
        assert_eq!(error.code, "57014");
        assert!(trips < 16, "{trips} round trips");
    });
}

#[test]
fn a_duplicate_undoes_the_settings_of_its_implicit_transaction() {
    at_each_level(async |_, client| {
        assert_eq!(error_of(client, "SET app.tenant = 'other'; INSERT INTO t VALUES (1, 10, 1)").await.code, "23505");
        ok(client, "DO $$ BEGIN ASSERT coalesce(current_setting('app.tenant', true), '') = ''; END $$").await;
    });
}

#[test]
fn a_statement_that_has_read_runs_again_when_another_takes_its_key() {
    at_each_level(async |beside, client| {
        let text = "INSERT INTO t SELECT 20, 20, 1 WHERE NOT EXISTS (SELECT FROM t WHERE id = 20)";
        let rival = async {
            // After the far statement's first read, and before its next request.
            tokio::time::sleep(ROUND_TRIP).await;
            ok(beside, "INSERT INTO t VALUES (20, 21, 2)").await;
        };
        tokio::join!(Box::pin(ok(client, text)), Box::pin(rival));
    });
}

//! An online change has the effects of a blocking one, and a failed change has none.

use std::time::Duration;

use sql::Row;

use super::{Cluster, TABLE};
use crate::support::{in_runtime, run, session};

const OBJECTS: &str = "
    CREATE TABLE p (n int PRIMARY KEY); INSERT INTO p SELECT generate_series(0, 4);
    CREATE TABLE tags (name text);
    CREATE SEQUENCE counter;
    CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * $1';
    CREATE FUNCTION opaque(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
    CREATE FUNCTION mislabelled(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + max(n) FROM p';
    CREATE FUNCTION tag(text) RETURNS int LANGUAGE plpgsql AS
        'BEGIN INSERT INTO tags VALUES ($1); RETURN 1; EXCEPTION WHEN OTHERS THEN RETURN NULL; END';
    CREATE DOMAIN doubled AS int CHECK (twice(VALUE) < 99);
    CREATE DOMAIN personal AS int CHECK (VALUE <> -pg_backend_pid());
    CREATE FUNCTION to_day(int) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT make_date(2000, 1, 1) + $1';
    CREATE CAST (int AS date) WITH FUNCTION to_day(int) AS ASSIGNMENT";

#[test]
fn only_changes_that_a_job_can_reproduce_run_online() {
    for (change, is_job) in [
        ("ALTER TABLE @ ALTER s TYPE int USING tag(s)", false),
        ("ALTER TABLE @ ALTER n TYPE int USING twice(n)", false),
        ("ALTER TABLE @ ALTER n TYPE int USING mislabelled(n)", false),
        ("ALTER TABLE @ ALTER n TYPE int USING pg_backend_pid()", false),
        ("ALTER TABLE @ ALTER n TYPE text USING current_setting('statement_timeout')", false),
        ("ALTER TABLE @ ALTER n TYPE text USING (n + 20)::oid::regtype::text", false),
        ("ALTER TABLE @ ALTER n TYPE doubled", false),
        ("ALTER TABLE @ ALTER n TYPE personal", false),
        ("ALTER TABLE @ ALTER n TYPE date", false),
        ("ALTER TABLE @ ADD c float DEFAULT random()", false),
        ("ALTER TABLE @ ADD c int DEFAULT nextval('counter')", false),
        ("ALTER TABLE @ ADD c int GENERATED ALWAYS AS (twice(n)) STORED", false),
        ("ALTER TABLE @ ADD CHECK (tag(s) IS NOT NULL)", false),
        ("ALTER TABLE @ ADD CHECK (to_timestamp(n) < now())", false),
        ("ALTER TABLE @ ADD FOREIGN KEY (n) REFERENCES p ON DELETE CASCADE", false),
        ("ALTER TABLE @ ADD FOREIGN KEY (n) REFERENCES p ON UPDATE SET NULL", false),
        ("CREATE INDEX ON @ (opaque(n))", false),
        ("CREATE INDEX CONCURRENTLY ON @ (opaque(n))", true),
        ("CREATE INDEX ON @ (twice(n))", true),
        ("ALTER TABLE @ ADD FOREIGN KEY (n) REFERENCES p ON DELETE RESTRICT", true),
        ("ALTER TABLE @ ALTER n TYPE text USING to_timestamp(n) || s", true),
        ("ALTER TABLE @ ADD c tsvector GENERATED ALWAYS AS (to_tsvector('english', s)) STORED", true),
        ("ALTER TABLE @ ADD c serial", true),
    ] {
        in_runtime(async {
            let mut cluster = Cluster::start().await;
            cluster.ok(OBJECTS).await;
            cluster.ok(&TABLE.replace('@', "expected")).await;

            let mut results = Vec::new();
            for (table, text) in [("expected", format!("BEGIN; {change}; COMMIT")), ("t", change.to_owned())] {
                let reset = "SET timezone = 'Asia/Tokyo'; SET statement_timeout = '1h';
                    SELECT setseed(0.5), setval('counter', 1), nextval('counter')";
                run(&mut cluster.ddl, reset).await.expect(reset);
                run(&mut cluster.ddl, &text.replace('@', table)).await.expect(change);

                let query = format!("SELECT *, lastval() FROM {table} ORDER BY id");
                results.push(run(&mut cluster.ddl, &query).await.expect(change));
            }
            assert_eq!(results[0], results[1], "{change}");
            assert_eq!(cluster.ok("SHOW JOBS").await.len(), usize::from(is_job), "{change}");
        });
    }
}

#[test]
fn a_job_fails_like_a_blocking_change() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE DOMAIN small AS int CHECK (VALUE < 2)").await;

        for change in [
            "ALTER TABLE t ALTER n TYPE small",
            "ALTER TABLE t ADD EXCLUDE ((1 / n) WITH =), ADD CHECK (n > 0)",
            "ALTER TABLE t ADD UNIQUE (n), ADD FOREIGN KEY (n) REFERENCES t",
        ] {
            let blocking = run(&mut cluster.client, change).await.expect_err(change);
            let online = run(&mut cluster.ddl, change).await.expect_err(change);
            assert_eq!((&online.message, &online.data_type), (&blocking.message, &blocking.data_type));
        }
        assert_eq!(cluster.ok("SHOW JOBS").await.len(), 3);
    });
}

#[test]
fn a_write_is_skipped_only_for_a_constraint_that_takes_effect() {
    const HANDLED: &str = "DO 'BEGIN INSERT INTO t VALUES (51, 50, 9); EXCEPTION WHEN OTHERS THEN NULL; END'";
    const IGNORED: &str = "INSERT INTO t VALUES (51, 50, 9) ON CONFLICT DO NOTHING";

    for (constraint, write) in [
        ("UNIQUE (u)", HANDLED),
        ("UNIQUE (u)", IGNORED),
        ("EXCLUDE (u WITH =)", HANDLED),
        ("EXCLUDE (u WITH =)", IGNORED),
        ("CHECK (n < 9)", HANDLED),
        ("FOREIGN KEY (n) REFERENCES p", HANDLED),
    ] {
        for (unique, fails) in [("s", false), ("n", true)] {
            in_runtime(async {
                let mut cluster = Cluster::start().await;
                cluster.ok(OBJECTS).await;

                let change = format!("ALTER TABLE t ADD {constraint}, ADD UNIQUE ({unique})");
                let succeeded = beside_waiter(&mut cluster, &change, "INSERT INTO t VALUES (50, 50)", write).await;
                assert_eq!(succeeded, !fails, "{change}");
                assert_eq!(
                    cluster.ok("SELECT FROM t WHERE id = 51").await.len(),
                    usize::from(fails),
                    "{change}: {write}"
                );
            });
        }
    }
}

#[test]
fn a_write_that_cannot_wait_for_the_job_is_not_skipped() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        let closed = cluster.gate.open.lock().await;

        let writes = Box::pin(async {
            cluster.gate.reached.notified().await;
            for level in ["READ COMMITTED", "SERIALIZABLE"] {
                for write in [
                    "INSERT INTO t VALUES (51, 50) ON CONFLICT DO NOTHING",
                    "DO 'BEGIN INSERT INTO t VALUES (51, 50); EXCEPTION WHEN OTHERS THEN NULL; END'",
                ] {
                    let begin = format!("BEGIN ISOLATION LEVEL {level}; INSERT INTO t VALUES (50, 50)");
                    run(&mut cluster.client, &begin).await.expect("begun");
                    assert_eq!(run(&mut cluster.client, write).await.expect_err(write).code, "40001", "{write}");
                    run(&mut cluster.client, "ROLLBACK").await.expect("rolled back");
                }
            }
            drop(closed);
        });
        let (changed, ()) = tokio::join!(Box::pin(run(&mut cluster.ddl, "ALTER TABLE t ADD UNIQUE (u)")), writes);
        changed.expect("added");
    });
}

#[test]
fn a_write_outlasts_the_constraint_of_a_job_that_fails() {
    for constraint in ["UNIQUE (u)", "EXCLUDE (u WITH =)", "CHECK (n < 9)", "FOREIGN KEY (n) REFERENCES p"] {
        for begin in ["BEGIN", "BEGIN; SELECT 1", "BEGIN ISOLATION LEVEL READ COMMITTED; SAVEPOINT s"] {
            in_runtime(async {
                let mut cluster = Cluster::start().await;
                cluster.ok(OBJECTS).await;

                let change = format!("ALTER TABLE t ADD {constraint}, ADD UNIQUE (n)");
                let write = format!("{begin}; INSERT INTO t VALUES (51, 50, 9); COMMIT");
                assert!(!beside_waiter(&mut cluster, &change, "INSERT INTO t VALUES (50, 50)", &write).await);
                assert_eq!(cluster.ok("SELECT FROM t WHERE id = 51").await.len(), 1, "{change}: {write}");
            });
        }
    }
}

#[test]
fn redefinitions_wait_for_the_jobs_that_evaluate_them() {
    const MAPPING: &str = "ALTER TEXT SEARCH CONFIGURATION words DROP MAPPING FOR asciiword";

    for (change, redefinition) in [
        ("CREATE INDEX ON t USING gin (to_tsvector('words', s))", MAPPING),
        (
            "CREATE INDEX ON t USING gin (to_tsvector('words', s))",
            "ALTER TEXT SEARCH DICTIONARY plain (accept = false)",
        ),
        ("ALTER TABLE t ALTER s TYPE tsvector USING to_tsvector('words', s)", MAPPING),
        (
            "CREATE INDEX ON t (twice(n))",
            "CREATE OR REPLACE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 3 * $1'",
        ),
    ] {
        in_runtime(async {
            let mut cluster = Cluster::start().await;
            let words = "CREATE TEXT SEARCH DICTIONARY plain (TEMPLATE = simple);
                CREATE TEXT SEARCH CONFIGURATION words (COPY = english);
                ALTER TEXT SEARCH CONFIGURATION words ALTER MAPPING FOR asciiword WITH plain";
            cluster.ok(OBJECTS).await;
            cluster.ok(words).await;

            assert!(beside_waiter(&mut cluster, change, "UPDATE t SET u = 0 WHERE id = 1", redefinition).await);
            assert_eq!(cluster.ok("SELECT FROM t WHERE s::text LIKE '%row%'").await.len(), 30, "{change}");
        });
    }
}

/// Runs two statements during a change's backfill, of which the second must wait. Returns whether the change succeeded.
async fn beside_waiter(cluster: &mut Cluster, change: &str, first: &str, waiting: &str) -> bool {
    const WAITS: &str = "SELECT FROM pg_locks JOIN pg_stat_activity USING (pid)
        WHERE NOT granted AND application_name = 'waiter'";

    let mut watcher = session(&cluster.nodes[1]).await;
    cluster.ok("SET application_name = 'waiter'").await;

    let closed = cluster.gate.open.lock().await;
    let concurrent = Box::pin(async {
        cluster.gate.reached.notified().await;
        run(&mut cluster.client, first).await.expect(first);
        run(&mut cluster.client, waiting).await.expect(waiting);
    });
    let release = Box::pin(async {
        let mut polls = tokio::time::interval(Duration::from_millis(10));
        while run(&mut watcher, WAITS).await.expect(WAITS).is_empty() {
            polls.tick().await;
        }
        drop(closed);
    });

    let all = async { tokio::join!(Box::pin(run(&mut cluster.ddl, change)), concurrent, release) };
    let (result, (), ()) = tokio::time::timeout(Duration::from_secs(120), all).await.expect(waiting);
    assert_eq!(cluster.ok("CHECK TABLE t").await, Vec::<Row>::new(), "{change}");
    result.is_ok()
}

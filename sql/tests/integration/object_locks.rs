//! DDL beside other transactions, on two nodes and in virtual time: who waits, and what each sees afterwards.

mod detach;
mod foreign_keys;
mod queue;
mod utility;

use std::time::Duration;

use sql::types::Datum;
use sql::{Session, SqlNode, SqlSettings};
use tokio::time::{sleep, timeout};

use crate::support::{nodes, run, session};

const LEVELS: [&str; 3] = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

const SCHEMA: &str = "CREATE TABLE t (id int PRIMARY KEY, a int, b int);
    INSERT INTO t SELECT i, i, i FROM generate_series(1, 50) i;
    ALTER TABLE t ADD CONSTRAINT positive CHECK (a > 0) NOT VALID;
    CREATE TABLE other (id int PRIMARY KEY, n int); INSERT INTO other VALUES (1, 0);
    CREATE SCHEMA s; CREATE TYPE mood AS ENUM ('sad'); CREATE ROLE ann; CREATE ROLE bob;
    CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'";

/// Three sessions, of which the second is on another node.
async fn cluster() -> (Vec<SqlNode>, Box<Session>, Box<Session>, Box<Session>) {
    let nodes = Box::pin(nodes(2, 5, SqlSettings::default())).await;
    let open = async |node: usize| Box::new(Box::pin(session(&nodes[node])).await);
    let (mut a, b, c) = (open(0).await, open(1).await, open(0).await);
    ok(&mut a, SCHEMA).await;
    (nodes, a, b, c)
}

/// The SQLSTATE of an error, or `ok`.
async fn outcome(session: &mut Session, sql: &str) -> &'static str {
    let result = timeout(Duration::from_secs(60), Box::pin(run(session, sql))).await;
    result.unwrap_or_else(|_| panic!("{sql} hangs")).map_or_else(|error| error.code, |_| "ok")
}

async fn ok(session: &mut Session, sql: &str) -> Vec<sql::Row> {
    let result = timeout(Duration::from_secs(60), Box::pin(run(session, sql))).await;
    result.unwrap_or_else(|_| panic!("{sql} hangs")).unwrap_or_else(|error| panic!("{sql}: {error:?}"))
}

async fn count(session: &mut Session, from: &str) -> i64 {
    ok(session, &format!("SELECT count(*) FROM {from}")).await[0][0].as_i64().expect("a count")
}

/// Runs a statement that must wait until `holder` commits.
async fn behind(holder: &mut Session, waiter: &mut Session, sql: &str) -> &'static str {
    let mut waiting = Box::pin(outcome(waiter, sql));
    assert!(timeout(Duration::from_secs(12), &mut waiting).await.is_err(), "{sql} did not wait");
    tokio::join!(waiting, ok(holder, "COMMIT")).0
}

#[tokio::test(start_paused = true)]
async fn unrelated_ddl_neither_waits_nor_fails() {
    for level in LEVELS {
        let (_nodes, mut a, mut b, _) = cluster().await;
        ok(&mut a, &format!("BEGIN ISOLATION LEVEL {level}; CREATE TABLE s.x (m mood); CREATE ROLE x; TRUNCATE t"))
            .await;
        ok(&mut b, "CREATE TABLE s.y (m mood); CREATE ROLE y; ALTER TABLE other ADD c int; GRANT ALL ON SCHEMA s TO y")
            .await;
        ok(&mut a, "ALTER TABLE s.y ADD c int").await;
        ok(&mut b, "DROP TABLE other").await;
        ok(&mut a, "COMMIT").await;
        assert_eq!(count(&mut b, "pg_tables WHERE schemaname = 's'").await, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn catalog_is_consistent() {
    let function = "CREATE FUNCTION f(int) RETURNS int LANGUAGE sql AS 'SELECT 1'";
    let trigger = "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION pass()";
    let races = [
        ("CREATE TABLE x ()", "CREATE SEQUENCE x", "42P07"),
        ("CREATE TABLE x ()", "CREATE TABLE IF NOT EXISTS x ()", "ok"),
        ("CREATE INDEX x ON t (a)", "ALTER TABLE other RENAME TO x", "42P07"),
        ("CREATE ROLE x", "CREATE ROLE x", "42710"),
        (function, function, "42723"),
        ("CREATE TABLE s.x ()", "DROP SCHEMA s", "2BP01"),
        ("DROP SCHEMA s", "CREATE TABLE s.x ()", "3F000"),
        ("CREATE TABLE x (m mood)", "DROP TYPE mood", "2BP01"),
        ("DROP TYPE mood", "CREATE TABLE x (m mood)", "42704"),
        ("CREATE TABLE x (m mood)", "ALTER TYPE mood ADD VALUE 'ok'; INSERT INTO x VALUES ('ok'); TABLE x", "ok"),
        ("CREATE VIEW x AS SELECT b FROM t", "ALTER TABLE t DROP b", "2BP01"),
        ("ALTER TABLE t DROP b", "CREATE VIEW x AS SELECT b FROM t", "42703"),
        ("CREATE TABLE x (id int REFERENCES t)", "TRUNCATE t", "0A000"),
        (trigger, "DROP FUNCTION pass", "2BP01"),
        ("GRANT SELECT ON t TO ann", "DROP ROLE ann", "2BP01"),
        ("GRANT SELECT ON t TO ann", "GRANT SELECT ON t TO bob; SET ROLE ann; TABLE t", "ok"),
        ("GRANT ann TO bob", "GRANT bob TO ann", "0LP01"),
        ("ALTER TABLE t RENAME TO x", "DROP TABLE IF EXISTS other, t; TABLE x", "ok"),
    ];
    for (first, second, expected) in races {
        let (_nodes, mut a, mut b, _) = cluster().await;
        ok(&mut a, &format!("BEGIN; {first}")).await;
        ok(&mut b, "BEGIN; SELECT 1").await;
        assert_eq!(behind(&mut a, &mut b, second).await, expected, "{second} after {first}");
        ok(&mut b, "COMMIT").await;
    }
}

#[tokio::test(start_paused = true)]
async fn statements_take_the_lock_modes_of_postgresql() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut b, "SET lock_timeout = '1s'").await;

    let statements = [
        ("GRANT SELECT ON t TO ann", "AccessShare", ["ok", "ok"]),
        ("COMMENT ON TABLE t IS 'x'", "ShareUpdateExclusive", ["ok", "ok"]),
        ("ALTER TABLE t VALIDATE CONSTRAINT positive, SET (fillfactor = 50)", "ShareUpdateExclusive", ["ok", "ok"]),
        ("CREATE INDEX ON t (a)", "Share", ["ok", "55P03"]),
        ("CREATE TABLE x (id int REFERENCES t)", "ShareRowExclusive", ["ok", "55P03"]),
        ("CREATE TRIGGER g BEFORE INSERT ON t EXECUTE FUNCTION pass()", "ShareRowExclusive", ["ok", "55P03"]),
        ("ALTER TABLE t ADD c int", "AccessExclusive", ["55P03", "55P03"]),
    ];
    for (statement, mode, expected) in statements {
        ok(&mut a, &format!("BEGIN; {statement}")).await;
        let modes = ok(&mut b, "SELECT mode FROM pg_locks WHERE relation = 't'::regclass").await;
        assert_eq!(modes, [[Datum::Text(format!("{mode}Lock"))]], "{statement}");

        let traffic = [outcome(&mut b, "TABLE t").await, outcome(&mut b, "UPDATE t SET b = b").await];
        assert_eq!(traffic, expected, "{statement}");
        ok(&mut a, "COMMIT").await;
    }
}

#[tokio::test(start_paused = true)]
async fn open_blocks_index_one_table_side_by_side() {
    let (_nodes, mut a, mut b, mut c) = cluster().await;
    ok(&mut a, "BEGIN; CREATE INDEX i ON t ((a + 1))").await;
    ok(&mut b, "BEGIN; CREATE INDEX j ON t ((b * 2)) WHERE a > 5").await;
    ok(&mut c, "BEGIN; CREATE UNIQUE INDEX k ON t ((-a))").await;
    ok(&mut a, "COMMIT").await;
    ok(&mut b, "COMMIT").await;
    ok(&mut c, "INSERT INTO t VALUES (51, 51, 10); COMMIT").await;

    assert_eq!(count(&mut b, "pg_indexes WHERE tablename = 't'").await, 4);
    assert_eq!(count(&mut b, "t WHERE b * 2 = 20 AND a > 5").await, 2);
    assert!(ok(&mut b, "CHECK TABLE t").await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_block_waits_for_a_change_and_goes_on() {
    for level in LEVELS {
        for change in ["CREATE INDEX ON t (a)", "ALTER TABLE t ALTER a TYPE bigint", "ALTER TABLE t ADD c int"] {
            let (_nodes, mut a, mut b, _) = cluster().await;
            ok(&mut b, &format!("BEGIN ISOLATION LEVEL {level}; UPDATE other SET n = 1")).await;
            ok(&mut a, &format!("BEGIN; {change}")).await;
            assert_eq!(behind(&mut a, &mut b, "UPDATE t SET a = 1 WHERE a = 2 RETURNING *").await, "ok");
            ok(&mut b, "COMMIT").await;

            assert_eq!(count(&mut a, "t WHERE a = 1").await, 2, "{change} at {level}");
            assert!(ok(&mut a, "CHECK TABLE t").await.is_empty());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn snapshot_covers_index() {
    for level in &LEVELS[1..] {
        let (_nodes, mut a, mut b, _) = cluster().await;
        ok(&mut b, &format!("BEGIN ISOLATION LEVEL {level}; TABLE t; SAVEPOINT s")).await;
        ok(&mut a, "DELETE FROM t WHERE a = 7").await;
        ok(
            &mut a,
            "BEGIN; CREATE INDEX ON t (a); CREATE TABLE x AS SELECT 1; ALTER TABLE other ALTER n TYPE text; COMMIT",
        )
        .await;

        // The snapshot cannot move, because a row that it has read is gone.
        assert_eq!(count(&mut b, "t WHERE a = 7").await, 1);
        assert_eq!(count(&mut b, "x").await, 0);
        for statement in ["TABLE other", "INSERT INTO t VALUES (99, 1, 1)", "COPY t FROM STDIN"] {
            assert_eq!(outcome(&mut b, statement).await, "40001", "{statement}");
            ok(&mut b, "ROLLBACK TO s").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn ddl_keeps_read_committed() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "BEGIN ISOLATION LEVEL READ COMMITTED; CREATE TABLE x AS TABLE other; CREATE INDEX ON t (a)").await;
    for id in 2..4 {
        assert_eq!(count(&mut a, "other").await, id - 1);
        ok(&mut b, &format!("INSERT INTO other VALUES ({id})")).await;
    }
    ok(&mut a, "COMMIT").await;
}

#[tokio::test(start_paused = true)]
async fn a_queued_lock_yields_to_end_a_deadlock() {
    let (_nodes, mut a, mut b, mut c) = cluster().await;
    ok(&mut a, "BEGIN; TABLE t").await;
    ok(&mut c, "BEGIN; LOCK other").await;

    // b waits for a, which waits for c, which is queued behind b.
    tokio::join!(ok(&mut b, "ALTER TABLE t ADD c int"), async {
        sleep(Duration::from_secs(2)).await;
        tokio::join!(ok(&mut a, "TABLE other; COMMIT"), ok(&mut c, "TABLE t; COMMIT"))
    });
}

#[tokio::test(start_paused = true)]
async fn a_savepoint_releases_the_locks_of_ddl() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "BEGIN; CREATE TABLE kept (); SAVEPOINT s; DROP TABLE t; CREATE TABLE x (); ROLLBACK TO s").await;
    ok(&mut b, "CREATE TABLE x (); ALTER TABLE t ADD c int").await;
    ok(&mut a, "SELECT c FROM t, x; COMMIT").await;
    assert_eq!(count(&mut b, "t LEFT JOIN kept ON true").await, 50);
}

#[tokio::test(start_paused = true)]
async fn a_new_table_follows_a_concurrent_change_of_its_row_type() {
    let create = "CREATE TABLE history (was t_row); INSERT INTO history SELECT t FROM t";
    for alter in ["ALTER TABLE t DROP a", "ALTER TABLE t ADD c int"] {
        for (first, second) in [(create, alter), (alter, create)] {
            let (_nodes, mut a, mut b, _) = cluster().await;
            ok(&mut a, "CREATE DOMAIN t_row AS t").await;

            ok(&mut a, &format!("BEGIN; {first}")).await;
            assert_eq!(behind(&mut a, &mut b, second).await, "ok");
            assert_eq!(count(&mut a, "history JOIN t ON was::text = t::text").await, 50, "{second} after {first}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_routine_waits_for_a_change_without_starting_over() {
    for level in LEVELS {
        for statement in ["ALTER TABLE t ADD d int", "UPDATE t SET a = 1"] {
            let (_nodes, mut a, mut b, _) = cluster().await;
            ok(&mut a, "BEGIN; ALTER TABLE t ADD c int").await;
            ok(&mut b, &format!("BEGIN ISOLATION LEVEL {level}; SELECT 1")).await;

            // A statement that has built an index cannot be repeated.
            let block = format!("DO 'BEGIN CREATE INDEX ON other (n); {statement}; END'; SELECT c FROM t; COMMIT");
            assert_eq!(behind(&mut a, &mut b, &block).await, "ok", "{statement} at {level}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn validating_a_foreign_key_leaves_its_parents_writable() {
    for level in LEVELS {
        let (_nodes, mut a, mut b, _) = cluster().await;
        ok(&mut a, "BEGIN; ALTER TABLE other ADD CONSTRAINT f FOREIGN KEY (id) REFERENCES t NOT VALID; COMMIT").await;
        ok(&mut a, &format!("BEGIN ISOLATION LEVEL {level}; ALTER TABLE other VALIDATE CONSTRAINT f")).await;
        ok(&mut b, "DELETE FROM other; DELETE FROM t").await;
        ok(&mut a, "COMMIT").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_does_not_return_shifted_fields() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, "CREATE FUNCTION all_t() RETURNS SETOF t LANGUAGE plpgsql AS 'BEGIN RETURN QUERY SELECT * FROM t; END'")
        .await;

    ok(&mut a, "BEGIN; ALTER TABLE t DROP a").await;
    assert_eq!(behind(&mut a, &mut b, "SELECT a FROM all_t()").await, "42804");
}

const HIERARCHY: &str =
    "CREATE TABLE p (k int) PARTITION BY LIST (k); CREATE TABLE p0 PARTITION OF p FOR VALUES IN (0);
    CREATE TABLE x (k int); CREATE TABLE y (k int)";

#[tokio::test(start_paused = true)]
async fn waiting_statements_see_the_new_hierarchy() {
    let attach = "ALTER TABLE p ATTACH PARTITION x FOR VALUES IN (1)";
    let races = [
        (attach, "ALTER TABLE p ATTACH PARTITION y FOR VALUES IN (1)", "42P17"),
        (attach, "CREATE TABLE z PARTITION OF p FOR VALUES IN (1)", "42P17"),
        (attach, "INSERT INTO x VALUES (2)", "23514"),
        (attach, "ALTER TABLE p ADD v int; SELECT v FROM x", "ok"),
        (attach, "CREATE UNIQUE INDEX ON p (k); INSERT INTO x VALUES (1), (1)", "23505"),
        (attach, "DROP TABLE p; TABLE x", "42P01"),
        ("INSERT INTO x VALUES (2)", attach, "23514"),
        ("ALTER TABLE p ADD v int", attach, "42804"),
        ("ALTER TABLE p DETACH PARTITION p0", "INSERT INTO p VALUES (0)", "23514"),
        ("DROP TABLE p0", "INSERT INTO p VALUES (0)", "23514"),
        ("CREATE TABLE z PARTITION OF p DEFAULT", "INSERT INTO p VALUES (5)", "ok"),
        ("LOCK p", "TABLE p0", "ok"),
        ("ALTER TABLE x INHERIT y", "ALTER TABLE y INHERIT x", "42P07"),
        ("CREATE TABLE z () INHERITS (x)", "ALTER TABLE x ADD v int; SELECT v FROM z", "ok"),
    ];
    for (first, second, expected) in races {
        let (_nodes, mut a, mut b, _) = cluster().await;
        ok(&mut a, HIERARCHY).await;
        ok(&mut a, &format!("BEGIN; {first}")).await;
        ok(&mut b, "BEGIN; SELECT 1").await;
        assert_eq!(behind(&mut a, &mut b, second).await, expected, "{second} after {first}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_snapshot_is_not_pruned_by_new_bounds() {
    let (_nodes, mut a, mut b, _) = cluster().await;
    ok(&mut a, HIERARCHY).await;
    ok(&mut a, "CREATE TABLE rest PARTITION OF p DEFAULT; INSERT INTO p VALUES (1)").await;
    ok(&mut b, "BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE other").await;

    ok(&mut a, "UPDATE other SET n = 1; DELETE FROM p; CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1); INSERT INTO p VALUES (1)").await;
    assert_eq!(outcome(&mut b, "SELECT * FROM p WHERE k = 1").await, "40001");
}

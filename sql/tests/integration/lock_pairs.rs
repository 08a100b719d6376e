//! Pairs of concurrent statements wait and end as in PostgreSQL 15, at READ COMMITTED.
//!
//! One transaction runs the first statement, and another the second. Then they commit, in that order. A line of a
//! `.postgresql` file tells whether the second waited, its result, the results of both commits, and the rows that are left.
//! `jepsen/drivers/lock_pairs.py` records those files.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures::future::{join_all, maybe_done};
use sql::Session;
use sql::types::Datum;
use tokio::time::timeout;

use crate::support::{counting_trips, in_runtime, near_and_far, run, session};

/// In simulated time, which passes only while every task waits.
const PATIENCE: Duration = Duration::from_millis(200);

#[test]
fn statements_on_one_row() {
    compare("rows");
}

#[test]
fn parents_and_children() {
    compare("children");
}

#[test]
fn exclusion_constraints() {
    compare("exclusions");
}

#[test]
fn absent_keys_and_undone_locks() {
    compare("weak");
}

#[test]
fn rows_that_a_condition_rejects() {
    compare("conditions");
}

/// There are more buyers than a statement has attempts, so each must keep its turn when it runs again.
#[test]
fn a_contended_conditional_update_never_fails() {
    in_runtime(async {
        let [node, _far] = near_and_far().await;
        let mut seller = session(&node).await;
        let mut buyers = join_all((0..80).map(|_| session(&node))).await;
        let table = "CREATE TABLE t (k int PRIMARY KEY, code int UNIQUE, stock int); INSERT INTO t VALUES (1, 1, 0)";
        run(&mut seller, table).await.expect("created");

        for key in ["k", "code"] {
            run(&mut seller, "UPDATE t SET stock = 70").await.expect("stocked");
            let buy = format!("UPDATE t SET stock = stock - 1 WHERE {key} = 1 AND stock > 0 RETURNING stock");
            let buy = buy.as_str();
            let purchases = buyers.iter_mut().map(|buyer| async move {
                // The query rules out a restart of the whole transaction.
                run(buyer, "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT FROM t").await.expect("begun");
                let rows = run(buyer, buy).await.expect("updated");
                run(buyer, "SELECT pg_sleep(0.01); COMMIT").await.expect("committed");
                rows.len()
            });
            assert_eq!(join_all(purchases).await.into_iter().sum::<usize>(), 70, "{key}");
            assert_eq!(outcome(&mut seller, "SELECT stock::text FROM t").await, "0", "{key}");
        }
    });
}

#[test]
fn only_a_condition_beyond_the_key_costs_a_round_trip() {
    in_runtime(async {
        let [_near, far] = near_and_far().await;
        let mut client = session(&far).await;
        let table = "CREATE TABLE t (k int, name varchar(9), v int, PRIMARY KEY (k, name))";
        run(&mut client, table).await.expect("created");
        run(&mut client, "INSERT INTO t SELECT generate_series(0, 3), 'a', 0").await.expect("inserted");

        let update = "UPDATE t SET v = 1 WHERE name = 'a' AND";
        for (level, conditional) in [("READ COMMITTED", 2), ("REPEATABLE READ", 2), ("SERIALIZABLE", 1)] {
            run(&mut client, &format!("BEGIN ISOLATION LEVEL {level}; {update} k = 0")).await.expect("begun");
            for (condition, expected) in [("k = 1", 1), ("k = 2 AND v = 7", 1), ("k = 3 AND v = 0", conditional)] {
                let text = format!("{update} {condition}");
                let (result, trips) = counting_trips(outcome(&mut client, &text)).await;
                assert_eq!((result.as_str(), trips), ("ok", expected), "{level}: {text}");
            }
            run(&mut client, "ROLLBACK").await.expect("rolled back");
        }
    });
}

#[test]
fn large_values_and_user_functions() {
    compare("rechecks");
}

#[test]
fn statements_on_several_rows() {
    compare("thresholds");
}

#[test]
fn a_deletion_between_many_parents_fails_no_commit() {
    with_sessions("thresholds", async |_, mut one, mut other| {
        run(&mut one, "INSERT INTO p SELECT generate_series(1, 800)").await.expect("inserted");
        let children =
            "BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO c SELECT n, n FROM generate_series(2, 800, 2) n";
        run(&mut one, children).await.expect("inserted");

        let delete = "BEGIN ISOLATION LEVEL READ COMMITTED; DELETE FROM p WHERE id IN (51, 151, 301); COMMIT";
        assert_eq!(outcome(&mut other, delete).await, "ok");
        assert_eq!(outcome(&mut one, "SELECT FROM x; COMMIT").await, "ok");
    });
}

/// Shortcuts are selected for a whole process, so this runs the two tests above in another one.
#[test]
fn forced_thresholds_change_no_outcome() {
    let forced = [
        "condensed-checks",
        "condensed-spans",
        "unannounced-values",
        "untracked-locks",
        "late-child-locks",
        "replicated-parent-locks",
    ];
    let output = std::process::Command::new(std::env::current_exe().expect("the test program has a path"))
        .args(["lock_pairs::statements_on_several_rows", "lock_pairs::a_deletion_between_many_parents"])
        .env("MERIDIAN_SHORTCUTS", forced.map(|name| format!("{name}=forced")).join(","))
        .output()
        .expect("the test program starts");

    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 2 passed"), "{report}");
}

#[test]
#[ignore = "slow"]
fn a_cascade_waits_for_the_last_children_of_a_load() {
    with_sessions("weak", async |_, mut one, mut other| {
        let tables = "CREATE TABLE owners (id int PRIMARY KEY, code int UNIQUE);
            INSERT INTO owners SELECT n, n FROM generate_series(1, 35000) n;
            CREATE TABLE pets (id int REFERENCES owners ON DELETE CASCADE, code int REFERENCES owners (code) ON DELETE SET NULL)";
        run(&mut one, tables).await.expect("created");

        for (column, last) in [("id", 35_000), ("code", 34_999)] {
            let load = format!("BEGIN; INSERT INTO pets ({column}) SELECT generate_series(1, {last})");
            run(&mut one, &load).await.expect("loaded");

            let delete = format!("BEGIN ISOLATION LEVEL READ COMMITTED; DELETE FROM owners WHERE id = {last}; COMMIT");
            let mut waiting = pin!(outcome(&mut other, &delete));
            timeout(PATIENCE, &mut waiting).await.expect_err("the load has locked the parent");
            assert_eq!(tokio::join!(outcome(&mut one, "COMMIT"), waiting), ("ok".into(), "ok".into()));
            let highest = outcome(&mut one, &format!("SELECT max({column})::text FROM pets")).await;
            assert_eq!(highest, (last - 1).to_string());
        }
    });
}

#[test]
fn a_repeated_check_calls_the_functions_of_its_index() {
    with_sessions("weak", async |_, mut one, mut other| {
        let function = "CREATE FUNCTION around(k int) RETURNS int4range IMMUTABLE LANGUAGE plpgsql
            AS 'BEGIN RETURN int4range(k, k + 1); END'";
        run(&mut one, function).await.expect("created");
        for rule in ["(around(k) WITH &&)", "(int4range(k, k + 1) WITH &&) WHERE (NOT isempty(around(k)))"] {
            run(&mut one, &format!("CREATE TABLE slots (k int, EXCLUDE USING gist {rule})")).await.expect("created");
            run(&mut one, "BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO slots VALUES (0)").await.expect("begun");
            run(&mut other, "INSERT INTO slots VALUES (1)").await.expect("inserted");
            assert_eq!(outcome(&mut one, "SELECT FROM slots; COMMIT").await, "ok", "{rule}");
            run(&mut one, "DROP TABLE slots").await.expect("dropped");
        }
    });
}

#[test]
fn a_locked_parent_gains_no_child_at_any_level() {
    with_sessions("rows", async |statements, mut one, mut other| {
        for level in ["REPEATABLE READ", "SERIALIZABLE"] {
            for (lock, child) in [("for-update-by-code", "child"), ("for-update", "child-by-code")] {
                for (first, second) in [(lock, child), (child, lock)] {
                    let result = race(statements, level, (&mut one, first), (&mut other, second)).await;
                    assert!(result.starts_with("waits") && result.contains("; ok ok;"), "{level}, {first}: {result}");
                }
            }
        }
    });
}

#[test]
fn an_exception_handler_releases_the_row_locks_of_its_block() {
    with_sessions("weak", async |_, mut one, mut other| {
        let table = "CREATE TABLE jobs (k int PRIMARY KEY, v int); INSERT INTO jobs VALUES (1, 0), (2, 0), (3, 0)";
        run(&mut one, table).await.expect("created");
        let block = "BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE jobs SET v = 1 WHERE k = 1;
            DO 'BEGIN UPDATE jobs SET v = 2; RAISE division_by_zero; EXCEPTION WHEN others THEN NULL; END'";
        run(&mut one, block).await.expect("handled");
        assert_eq!(outcome(&mut other, "SELECT k::text FROM jobs FOR UPDATE SKIP LOCKED").await, "2 3");
        run(&mut one, "UPDATE jobs SET v = 3 WHERE k = 3; COMMIT").await.expect("committed");
        assert_eq!(outcome(&mut other, "SELECT v::text FROM jobs").await, "0 1 3");
    });
}

#[test]
fn an_update_that_waits_to_change_a_key_holds_no_lock() {
    with_sessions("rows", async |statements, mut one, mut other| {
        run(&mut one, statements["reset"]).await.expect("reset");
        run(&mut one, &format!("BEGIN; {}", statements["child"])).await.expect("inserted");

        let mut waiting = pin!(outcome(&mut other, statements["set-code"]));
        timeout(PATIENCE, &mut waiting).await.expect_err("the child has locked the keys");
        let save = format!("{}; COMMIT", statements["set-same-keys"]);
        assert_eq!(tokio::join!(outcome(&mut one, &save), waiting), ("ok".into(), "ok".into()));
        assert_eq!(outcome(&mut one, statements["final"]).await, "(1,) (1,11,1)");
    });
}

#[test]
fn a_deadlock_victim_continues_from_a_savepoint() {
    with_sessions("weak", async |_, mut one, mut other| {
        let table = "CREATE TABLE jobs (k int PRIMARY KEY, v int); INSERT INTO jobs VALUES (1, 0), (2, 0), (3, 0)";
        run(&mut one, table).await.expect("created");
        let begin = "BEGIN ISOLATION LEVEL READ COMMITTED";
        run(&mut one, &format!("{begin}; UPDATE jobs SET v = 1 WHERE k = 1")).await.expect("locked");
        let younger = "UPDATE jobs SET v = 3 WHERE k = 3; SAVEPOINT s; UPDATE jobs SET v = 2 WHERE k = 2";
        run(&mut other, &format!("{begin}; {younger}")).await.expect("locked");

        let victim = async {
            assert_eq!(outcome(&mut other, "UPDATE jobs SET v = 2 WHERE k = 1").await, "40P01");
            outcome(&mut other, "ROLLBACK TO s; INSERT INTO jobs VALUES (4, 4); COMMIT").await
        };
        let ends = tokio::join!(outcome(&mut one, "UPDATE jobs SET v = 1 WHERE k = 2; COMMIT"), victim);
        assert_eq!(ends, ("ok".into(), "ok".into()));
        assert_eq!(outcome(&mut one, "SELECT v::text FROM jobs").await, "1 1 3 4");
    });
}

#[test]
fn a_lock_that_conflicts_with_no_holder_passes_the_waiters() {
    in_runtime(async {
        let [node, _far] = near_and_far().await;
        let (mut holder, mut deleter, mut updater) = (session(&node).await, session(&node).await, session(&node).await);
        run(&mut holder, "CREATE TABLE t AS SELECT 1 AS n").await.expect("created");
        let weakened = "BEGIN; SELECT FROM t FOR KEY SHARE; SAVEPOINT s; SELECT FROM t FOR UPDATE; ROLLBACK TO s";
        run(&mut holder, weakened).await.expect("locked");

        let mut waiting = pin!(outcome(&mut deleter, "DELETE FROM t RETURNING n::text"));
        timeout(PATIENCE, &mut waiting).await.expect_err("the key share lock stays");
        assert_eq!(timeout(PATIENCE, outcome(&mut updater, "UPDATE t SET n = 2")).await.expect("it passes"), "ok");
        assert_eq!(tokio::join!(outcome(&mut holder, "COMMIT"), waiting), ("ok".into(), "2".into()));
    });
}

/// A replica session locks no parents, like a transaction whose locks are lost or whose gateway is older.
#[test]
fn a_child_without_a_lock_fails_the_deletion_of_its_parent() {
    with_sessions("children", async |statements, mut one, mut other| {
        run(&mut other, "SET session_replication_role = replica").await.expect("set");
        for index in ["SELECT", "CREATE INDEX ON owned (p)"] {
            run(&mut one, index).await.expect("created");
            for (parent, expected) in [(1, "40001"), (3, "ok")] {
                run(&mut one, statements["reset"]).await.expect("reset");
                run(&mut one, "BEGIN ISOLATION LEVEL READ COMMITTED; DELETE FROM p WHERE id = 1")
                    .await
                    .expect("deleted");
                run(&mut other, &format!("INSERT INTO owned VALUES (9, {parent}, 0)")).await.expect("inserted");
                assert_eq!(outcome(&mut one, "SELECT FROM p; COMMIT").await, expected, "{index}");
            }
        }
    });
}

#[test]
fn a_commit_reports_a_violation_that_no_lock_has_prevented() {
    with_sessions("children", async |statements, mut one, mut other| {
        run(&mut other, "SET session_replication_role = replica").await.expect("set");
        for (parent, end, expected) in [
            (1, "COMMIT", "23503"),
            (1, "PREPARE TRANSACTION 'p'", "23503"),
            (1, "CREATE TABLE t (); COMMIT", "23503"),
            (1, "ROLLBACK TO s; DELETE FROM p WHERE id = 3; COMMIT", "ok"),
            (3, "COMMIT", "ok"),
            (3, "DROP TABLE owned; COMMIT", "ok"),
        ] {
            run(&mut one, statements["reset"]).await.expect("reset");
            let delete = "BEGIN ISOLATION LEVEL READ COMMITTED; SAVEPOINT s; DELETE FROM p WHERE id = 1";
            run(&mut one, delete).await.expect("deleted");
            run(&mut other, &format!("INSERT INTO kept VALUES ({parent})")).await.expect("inserted");
            assert_eq!(outcome(&mut one, &format!("SELECT FROM p; {end}")).await, expected, "{end}");
        }
    });
}

#[test]
fn an_unrelated_child_fails_no_commit_that_changes_the_foreign_key() {
    with_sessions("children", async |statements, mut one, mut other| {
        let replace = "DROP CONSTRAINT kept_p_fkey, ADD CONSTRAINT kept_p_fkey FOREIGN KEY (p) REFERENCES p (tens)";
        for change in ["ALTER p TYPE bigint", replace, &format!("{replace} NOT VALID")] {
            run(&mut one, statements["reset"]).await.expect("reset");
            run(&mut one, "BEGIN ISOLATION LEVEL READ COMMITTED; DELETE FROM p WHERE id = 1").await.expect("deleted");
            run(&mut other, "INSERT INTO kept VALUES (3)").await.expect("inserted");
            assert_eq!(outcome(&mut one, &format!("ALTER TABLE kept {change}; COMMIT")).await, "ok", "{change}");
        }
    });
}

#[test]
fn a_commit_checks_whole_tables_if_its_keys_exceed_the_disk_limit() {
    with_sessions("children", async |statements, mut one, mut other| {
        let tables = "CREATE TABLE words (word text PRIMARY KEY); INSERT INTO words VALUES (repeat('x', 30000));
            CREATE TABLE uses (word text REFERENCES words, n serial UNIQUE DEFERRABLE); SET temp_file_limit = 0";
        run(&mut one, tables).await.expect("created");
        run(&mut other, "SET session_replication_role = replica").await.expect("set");

        let writes = "BEGIN ISOLATION LEVEL READ COMMITTED;
            INSERT INTO uses SELECT word FROM words, generate_series(1, 40); DELETE FROM p WHERE id = 1";
        for (parent, expected) in [(3, "ok"), (1, "23503")] {
            run(&mut one, statements["reset"]).await.expect("reset");
            run(&mut one, writes).await.expect("written");
            run(&mut other, &format!("INSERT INTO kept VALUES ({parent})")).await.expect("inserted");
            assert_eq!(outcome(&mut one, "SELECT FROM p; COMMIT").await, expected);
        }
    });
}

#[test]
fn rows_that_predate_an_unvalidated_key_fail_no_commit() {
    with_sessions("children", async |statements, mut one, mut other| {
        let tables = "CREATE TABLE words (word text PRIMARY KEY); INSERT INTO words VALUES (repeat('x', 30000));
            CREATE TABLE uses (word text REFERENCES words); SET temp_file_limit = 0;
            CREATE TABLE legacy AS SELECT 99 AS p; ALTER TABLE legacy ADD FOREIGN KEY (p) REFERENCES p NOT VALID;
            CREATE EXTENSION IF NOT EXISTS btree_gist; CREATE TABLE notes (note text, EXCLUDE USING gist (note WITH <>))";
        run(&mut one, tables).await.expect("created");
        run(&mut other, "SET session_replication_role = replica").await.expect("set");

        let loses_keys = "INSERT INTO uses SELECT word FROM words, generate_series(1, 40)";
        let writes_intents = format!("{loses_keys}; INSERT INTO notes VALUES (repeat('x', 3000))");
        for (parent, end, expected) in [
            (3, loses_keys, "ok"),
            (1, loses_keys, "23503"),
            (1, &writes_intents, "23503"),
            (3, "ALTER TABLE legacy ALTER p TYPE bigint", "ok"),
        ] {
            run(&mut one, &format!("DELETE FROM legacy WHERE p < 99; {}", statements["reset"])).await.expect("reset");
            run(&mut one, "BEGIN ISOLATION LEVEL READ COMMITTED; DELETE FROM p WHERE id = 1").await.expect("deleted");
            run(&mut other, &format!("INSERT INTO legacy VALUES ({parent})")).await.expect("inserted");
            assert_eq!(outcome(&mut one, &format!("{end}; SELECT FROM p; COMMIT")).await, expected, "{parent}, {end}");
        }
    });
}

/// The writer's statement is held up, so only its announcement can show the value.
#[test]
fn an_upsert_waits_for_the_writer_of_a_long_value() {
    with_sessions("weak", async |_, mut one, mut other| {
        run(&mut one, "CREATE TABLE notes (note text, EXCLUDE (note WITH =))").await.expect("created");
        let insert = |end: &str| format!("INSERT INTO notes VALUES (repeat('x', 3000) || '{end}')");
        let upsert = |end: &str| format!("{} ON CONFLICT DO NOTHING RETURNING 'inserted'", insert(end));
        run(&mut other, "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT FROM p").await.expect("begun");

        let slow = format!("BEGIN; DO $$BEGIN {}; PERFORM pg_sleep(1); END$$; COMMIT", insert("a"));
        let mut writing = pin!(outcome(&mut one, &slow));
        timeout(PATIENCE, &mut writing).await.expect_err("it has not ended");
        assert_eq!(outcome(&mut other, &upsert("b")).await, "inserted");

        let same = upsert("a");
        assert_eq!(tokio::join!(writing, outcome(&mut other, &same)), ("ok".into(), "ok".into()));
        assert_eq!(outcome(&mut other, "COMMIT; SELECT right(note, 1) FROM notes").await, "a b");
    });
}

#[test]
fn a_deferred_check_accepts_a_parent_that_is_newer_than_the_snapshot() {
    with_sessions("children", async |statements, mut one, mut other| {
        let table = "CREATE TABLE late (id int REFERENCES p INITIALLY DEFERRED, tens int REFERENCES p (tens) INITIALLY DEFERRED)";
        run(&mut one, table).await.expect("created");
        run(&mut one, statements["reset"]).await.expect("reset");
        for (parent, child, expected) in [(4, "4, NULL", "ok"), (5, "NULL, 5", "ok"), (6, "7, NULL", "23503")] {
            run(&mut one, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM p").await.expect("begun");
            run(&mut other, &format!("INSERT INTO p VALUES ({parent}, {parent}0)")).await.expect("inserted");
            assert_eq!(outcome(&mut one, &format!("INSERT INTO late VALUES ({child}); COMMIT")).await, expected);
        }
    });
}

#[test]
fn an_error_releases_the_locks_since_the_savepoint() {
    with_sessions("weak", async |_, mut one, mut other| {
        let table = "CREATE TABLE jobs (k int PRIMARY KEY, v int); INSERT INTO jobs VALUES (1, 0), (2, 0), (3, 0)";
        run(&mut one, table).await.expect("created");
        run(&mut one, "BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE jobs SET v = 1 WHERE k = 1").await.expect("locked");
        assert_eq!(outcome(&mut one, "SAVEPOINT s; UPDATE jobs SET v = 2; SELECT 1 / 0").await, "22012");
        assert_eq!(outcome(&mut other, "SELECT k::text FROM jobs FOR UPDATE SKIP LOCKED").await, "2 3");
        run(&mut one, "ROLLBACK TO s; COMMIT").await.expect("committed");
        assert_eq!(outcome(&mut other, "SELECT v::text FROM jobs").await, "0 0 1");
    });
}

#[test]
fn a_soft_delete_fires_once_for_a_row_that_is_found_twice() {
    with_sessions("weak", async |statements, mut one, _| {
        run(&mut one, statements["reset"]).await.expect("reset");
        let delete = "CREATE FUNCTION soft() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE p SET n = n + 1; RETURN NULL; END';
            CREATE TRIGGER soft BEFORE DELETE ON p FOR EACH ROW EXECUTE FUNCTION soft();
            DELETE FROM p USING (VALUES (1), (1)) v (i) WHERE id = i";
        run(&mut one, delete).await.expect("skipped");
        assert_eq!(outcome(&mut one, statements["final"]).await, "(1,1,1)");
    });
}

type Statements<'a> = BTreeMap<&'a str, &'a str>;

fn compare(name: &str) {
    let recorded = read(&format!("{name}.postgresql"));
    assert!(!recorded.is_empty());

    with_sessions(name, async |statements, mut one, mut other| {
        let mut differences = Vec::new();
        for line in recorded.lines() {
            let (pair, expected) = line.split_once(": ").expect("a pair has an outcome");
            let (first, second) = pair.split_once(", ").expect("a pair has two names");
            let found = race(statements, "READ COMMITTED", (&mut one, first), (&mut other, second)).await;
            differences.extend((found != expected).then(|| format!("{line}, but here: {found}")));
        }
        assert!(differences.is_empty(), "{differences:#?}");
    });
}

fn with_sessions(name: &str, test: impl AsyncFnOnce(&Statements<'_>, Session, Session)) {
    let text = read(&format!("{name}.statements"));
    let statements = Statements::from_iter(text.lines().filter_map(|line| line.split_once(": ")));
    in_runtime(async {
        let [node, _far] = near_and_far().await;
        let (mut one, other) = (session(&node).await, session(&node).await);
        run(&mut one, statements["setup"]).await.expect("created");
        test(&statements, one, other).await;
    });
}

async fn race(
    statements: &Statements<'_>,
    level: &str,
    (one, first): (&mut Session, &str),
    (other, second): (&mut Session, &str),
) -> String {
    let begin = |name: &str| format!("BEGIN ISOLATION LEVEL {level}; {}", statements[name]);
    run(one, statements["reset"]).await.expect("reset");
    run(one, &begin(first)).await.expect(first);

    let ends = {
        let second = begin(second);
        let mut running = Box::pin(maybe_done(outcome(other, &second)));
        let verb = if timeout(PATIENCE, &mut running).await.is_ok() { "runs" } else { "waits" };

        // A deferred check may in turn wait for the second transaction.
        let mut committing = Box::pin(maybe_done(outcome(one, "COMMIT")));
        let _ = tokio::join!(timeout(PATIENCE, &mut committing), &mut running);
        let result = running.as_mut().take_output().expect("it has ended");
        drop(running);

        let ((), second_end) = tokio::join!(&mut committing, outcome(other, "COMMIT"));
        format!("{verb} {result}; {} {second_end}", committing.as_mut().take_output().expect("it has ended"))
    };
    format!("{ends}; {}", outcome(one, statements["final"]).await)
}

/// The sorted rows, `ok` if there are none, or the SQLSTATE.
async fn outcome(session: &mut Session, text: &str) -> String {
    let mut rows = match Box::pin(run(session, text)).await {
        Ok(rows) => Vec::from_iter(rows.iter().flatten().map(text_of)),
        Err(error) => return error.code.to_owned(),
    };
    rows.sort();
    if rows.is_empty() { "ok".to_owned() } else { rows.join(" ") }
}

fn text_of(value: &Datum) -> String {
    let Datum::Text(text) = value else { panic!("{value:?} is not text") };
    text.clone()
}

fn read(file: &str) -> String {
    std::fs::read_to_string(format!("{}/tests/lock-pairs/{file}", env!("CARGO_MANIFEST_DIR"))).expect(file)
}

//! LOCK TABLE keeps out what PostgreSQL's does, and nothing else.

use std::time::Duration;

use sql::Session;
use sql::types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

/// Table 13.2 of PostgreSQL's manual: each mode, and with which of them in this order it conflicts.
const MODES: [(&str, &str); 8] = [
    ("ACCESS SHARE", "-------#"),
    ("ROW SHARE", "------##"),
    ("ROW EXCLUSIVE", "----####"),
    ("SHARE UPDATE EXCLUSIVE", "---#####"),
    ("SHARE", "--##-###"),
    ("SHARE ROW EXCLUSIVE", "--######"),
    ("EXCLUSIVE", "-#######"),
    ("ACCESS EXCLUSIVE", "########"),
];

/// Statements that take the first three.
const STATEMENTS: [&str; 3] = ["TABLE t", "SELECT * FROM t FOR UPDATE", "INSERT INTO t VALUES (1)"];

/// `#` if a statement is kept out, else `-`.
async fn outcome(session: &mut Session, text: &str) -> char {
    let result = run(session, &format!("BEGIN; SET LOCAL lock_timeout = 20; {text}")).await;
    run(session, "ROLLBACK").await.expect("it ends");
    result.map_err(|error| assert_eq!(error.code, "55P03", "{error}")).map_or('#', |_| '-')
}

#[test]
fn modes_conflict_as_in_postgresql() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let mut holder = session(&one).await;
        run(&mut holder, "CREATE TABLE t (n int)").await.expect("created");
        let explicit = MODES.map(|(mode, conflicts)| (format!("LOCK t IN {mode} MODE"), conflicts));
        let implicit = STATEMENTS.iter().zip(MODES).map(|(text, (_, conflicts))| (text.to_string(), conflicts));
        for (held, conflicts) in explicit.into_iter().chain(implicit) {
            run(&mut holder, &format!("BEGIN; {held}")).await.expect("locked");
            for node in [&one, &two] {
                let (mut other, mut found) = (session(node).await, String::new());
                for (mode, _) in MODES {
                    found.push(outcome(&mut other, &format!("LOCK t IN {mode} MODE NOWAIT")).await);
                }
                for text in STATEMENTS.into_iter().chain(["TRUNCATE t"]) {
                    found.push(outcome(&mut other, text).await);
                }
                assert_eq!(found, format!("{conflicts}{}#", &conflicts[..3]), "{held}");
            }
            run(&mut holder, "ROLLBACK").await.expect("it ends");
        }
    });
}

#[test]
fn definitions_go_on_beside_a_lock() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (n int); CREATE TABLE u (n int)").await.expect("created");
        run(&mut a, "BEGIN; LOCK t IN EXCLUSIVE MODE").await.expect("locked");
        run(&mut b, "ALTER TABLE u ADD COLUMN m int").await.expect("it waits for nothing");
        run(&mut a, "INSERT INTO t VALUES (1); ALTER TABLE t ADD COLUMN m int; COMMIT").await.expect("its holder may");
        run(&mut b, "INSERT INTO t VALUES (2, 2)").await.expect("it is free");
    });
}

#[test]
fn each_holder_sees_what_the_last_has_written() {
    in_runtime(async {
        let nodes = two_nodes().await;
        let mut a = session(&nodes[0]).await;
        run(&mut a, "CREATE TABLE t (n bigint)").await.expect("created");
        let count = async |node, level: &str| {
            let mut session = session(node).await;
            for _ in 0..10 {
                let text = "LOCK t IN SHARE ROW EXCLUSIVE MODE; INSERT INTO t SELECT count(*) FROM t; COMMIT";
                run(&mut session, &format!("BEGIN ISOLATION LEVEL {level}; {text}")).await.expect("it only waits");
            }
        };
        tokio::join!(
            count(&nodes[0], "READ COMMITTED"),
            count(&nodes[1], "REPEATABLE READ"),
            count(&nodes[1], "SERIALIZABLE")
        );
        assert_eq!(run(&mut a, "SELECT count(DISTINCT n) FROM t").await.expect("read"), [[Datum::Int8(30)]]);
    });
}

#[test]
fn a_statement_is_planned_by_what_another_node_has_just_made_of_its_table() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (n int)").await.expect("created");
        for (change, statement) in [
            ("ALTER TABLE t ADD COLUMN m int", "INSERT INTO t VALUES (1, 1)"),
            ("CREATE UNIQUE INDEX ON t (n)", "INSERT INTO t VALUES (1, 1) ON CONFLICT (n) DO NOTHING"),
            ("ALTER TABLE t ALTER m TYPE text", "SELECT upper(m) FROM t"),
            ("ALTER TABLE t DROP COLUMN m", "SELECT * FROM t"),
        ] {
            run(&mut a, change).await.expect(change);
            run(&mut b, statement).await.expect(statement);
        }
    });
}

/// Returns the locks on `t` once so many wait for it.
async fn locks_with_waiters(observer: &mut Session, waiters: usize) -> Vec<String> {
    let text = "SELECT format('%s %s', mode, cardinality(pg_blocking_pids(pid))), granted FROM pg_locks
        WHERE locktype = 'relation' AND relation = 't'::regclass";
    let waiting = async {
        loop {
            let rows = run(observer, text).await.expect("shown");
            if rows.iter().filter(|row| row[1] == Datum::Bool(false)).count() == waiters {
                return rows.iter().map(|row| row[0].as_str().expect("text").to_owned()).collect();
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), waiting).await.expect("they wait")
}

#[test]
fn a_definition_is_seen_to_wait_for_a_writer_of_another_node() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b, mut observer) = (session(&one).await, session(&two).await, session(&one).await);
        run(&mut a, "CREATE TABLE t (n int)").await.expect("created");
        run(&mut a, "BEGIN; INSERT INTO t VALUES (1)").await.expect("written");
        let observed = async {
            assert_eq!(locks_with_waiters(&mut observer, 1).await, ["RowExclusiveLock 0", "AccessExclusiveLock 1"]);
            run(&mut a, "COMMIT").await
        };
        let alter = "BEGIN; SET deadlock_timeout = 1; SET lock_timeout = '1min'; ALTER TABLE t ADD COLUMN m int";
        tokio::try_join!(run(&mut b, alter), observed).expect("it is no deadlock");
        assert_eq!(locks_with_waiters(&mut observer, 0).await, ["AccessExclusiveLock 0"]);
        run(&mut b, "COMMIT").await.expect("altered");
        assert!(locks_with_waiters(&mut observer, 0).await.is_empty());
    });
}

#[test]
fn a_deadlock_over_tables_ends_one_transaction() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TABLE t (n int); CREATE TABLE u (n int)").await.expect("created");
        for [a_holds, b_holds, a_wants, b_wants] in [
            ["LOCK t", "LOCK u", "LOCK u", "LOCK t"],
            ["LOCK t IN SHARE MODE", "LOCK t IN SHARE MODE", "INSERT INTO t VALUES (1)", "DELETE FROM t"],
            ["TABLE t", "TABLE t", "LOCK t", "TRUNCATE t"],
        ] {
            for (session, holds, timeout) in [(&mut a, a_holds, "1min"), (&mut b, b_holds, "1s")] {
                let begin = format!("BEGIN; SET deadlock_timeout = '{timeout}'; SET lock_timeout = '1min'; {holds}");
                run(session, &begin).await.expect(holds);
            }
            let (survivor, victim) = tokio::join!(run(&mut a, a_wants), run(&mut b, b_wants));
            survivor.expect(a_wants);
            let error = victim.expect_err(b_wants);
            assert_eq!(error.code, "40P01", "{error}");
            assert!(error.detail.as_ref().is_some_and(|detail| detail.contains(a_wants)), "{error:?}");
            tokio::try_join!(run(&mut a, "ROLLBACK"), run(&mut b, "ROLLBACK")).expect("they end");
        }
    });
}

//! `SHOW CONFLICTS` attributes waits, retries and errors to the statements of their transactions, on any node.

use std::time::Duration;

use sql::Session;
use sql::types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

const SETUP: &str = "CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0); \
                     CREATE ROLE ann; CREATE ROLE watcher IN ROLE pg_monitor";

/// The row of the transactions with these statements.
async fn conflicts_of(session: &mut Session, statements: &str) -> Vec<Datum> {
    let rows = run(session, "SHOW CONFLICTS").await.expect("shown");
    rows.iter().find(|row| row[2].as_str() == Some(statements)).unwrap_or_else(|| panic!("{rows:?}")).clone()
}

#[test]
fn a_failed_commit_counts_for_the_statements_before_it() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, SETUP).await.unwrap();

        for row in [10, 11] {
            run(&mut a, "BEGIN; SELECT v FROM t WHERE k = 1").await.unwrap();
            run(&mut b, &format!("SELECT v FROM t WHERE k = {row}; UPDATE t SET v = v + 1 WHERE k = 1")).await.unwrap();
            run(&mut a, &format!("INSERT INTO t VALUES ({row}, 0)")).await.unwrap();
            assert_eq!(run(&mut a, "COMMIT").await.unwrap_err().code, "40001");
            std::mem::swap(&mut a, &mut b);
        }

        let statements = "SELECT v FROM t WHERE k = $1;\nINSERT INTO t VALUES ($1, $2)";
        let row = conflicts_of(&mut a, statements).await;
        assert_eq!(row[3..5], [Datum::Int8(0), Datum::Int8(2)]);
        assert_eq!(row[7].as_str(), Some("/Table/t/t_pkey/1"));

        run(&mut a, "SET ROLE watcher").await.unwrap();
        assert_eq!(conflicts_of(&mut a, statements).await[7].as_str(), Some("/Table/t/t_pkey/<redacted>"));
        run(&mut a, "SET ROLE ann").await.unwrap();
        for statement in ["SHOW CONFLICTS", "SHOW HOT KEYS"] {
            assert_eq!(run(&mut a, statement).await.unwrap_err().code, "42501");
        }

        run(&mut b, "SELECT pg_statement_statistics_reset()").await.unwrap();
        assert!(run(&mut b, "SHOW CONFLICTS").await.unwrap().is_empty());
    });
}

#[test]
fn a_lock_wait_is_timed_whether_it_succeeds_or_not() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, SETUP).await.unwrap();
        run(&mut a, "BEGIN; SELECT FROM t WHERE k = 2 FOR UPDATE").await.unwrap();

        let lock = "SELECT v FROM t WHERE k = 2 FOR UPDATE";
        run(&mut b, "SET lock_timeout = '200ms'").await.unwrap();
        assert_eq!(run(&mut b, lock).await.unwrap_err().code, "55P03");
        run(&mut b, "RESET lock_timeout").await.unwrap();
        let release = async {
            tokio::time::sleep(Duration::from_millis(800)).await;
            run(&mut a, "UPDATE t SET v = 1 WHERE k = 2; COMMIT").await
        };
        run(&mut b, "BEGIN; SAVEPOINT s; SELECT v FROM t WHERE k = 1").await.unwrap();
        tokio::try_join!(run(&mut b, lock), release).unwrap();
        run(&mut b, "COMMIT").await.unwrap();

        let lock = "SELECT v FROM t WHERE k = $1 FOR UPDATE";
        for (statements, errors) in [(lock, 1), (&format!("SELECT v FROM t WHERE k = $1;\n{lock}"), 0)] {
            let row = conflicts_of(&mut a, statements).await;
            assert_eq!(row[4..6], [Datum::Int8(errors), Datum::Int8(1)]);
            assert!(matches!(row[6], Datum::Interval(waited) if waited.micros >= 150_000), "{row:?}");
        }
    });
}

//! A scan through the column cache sees what any scan sees, and conflicts as any does.
#![allow(missing_docs)]

use sql::types::Datum;
use sql::{Session, SqlSettings};

mod support;

use support::{in_runtime, run, session};

const TABLE: &str = "
    CREATE TABLE t (id int PRIMARY KEY, v int);
    INSERT INTO t SELECT g, 1 FROM generate_series(1, 20000) g";

async fn sum(session: &mut Session, of: &str) -> i64 {
    run(session, &format!("SELECT sum({of}) FROM t")).await.expect("summed")[0][0].as_i64().expect("a number")
}

async fn rows_cached(session: &mut Session) -> u64 {
    let rows = run(session, "EXPLAIN (ANALYZE, FORMAT JSON) SELECT v FROM t").await.expect("explained");
    let Datum::Json(text) = &rows[0][0] else { panic!("{rows:?}") };
    sql::types::json::parse(text).expect("JSON")[0]["Plan"]["Rows From Column Cache"].as_u64().unwrap_or(0)
}

/// With two sessions of a node that has all of the table in its cache, and one of another node.
fn with_sessions(test: impl AsyncFnOnce([Session; 3])) {
    in_runtime(async {
        let nodes = support::nodes(2, 29, SqlSettings::default()).await;
        let mut a = session(&nodes[0]).await;
        run(&mut a, TABLE).await.expect("loaded");
        assert_eq!((sum(&mut a, "v").await, rows_cached(&mut a).await), (20_000, 20_000));
        test([a, session(&nodes[0]).await, session(&nodes[1]).await]).await;
    });
}

#[test]
fn a_write_anywhere_is_seen_and_costs_only_its_page() {
    with_sessions(async |[mut a, _, mut far]| {
        run(&mut far, "UPDATE t SET v = 2 WHERE id = 19000").await.expect("written");
        assert_eq!((rows_cached(&mut a).await, sum(&mut a, "v").await), (16_384, 20_001));
        for (write, expected) in [
            ("INSERT INTO t VALUES (-5, 10)", 20_011),
            ("INSERT INTO t VALUES (99999, 100)", 20_111),
            ("DELETE FROM t WHERE id IN (16384, 16385)", 20_109),
        ] {
            run(&mut far, write).await.expect(write);
            assert_eq!((sum(&mut a, "v").await, sum(&mut a, "v").await), (expected, expected), "{write}");
        }
    });
}

#[test]
fn each_transaction_sees_its_own_snapshot_and_its_own_writes() {
    with_sessions(async |[mut a, mut b, _]| {
        run(&mut a, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM t WHERE id = 1").await.expect("begun");
        run(&mut b, "UPDATE t SET v = 2 WHERE id = 5").await.expect("written");
        assert_eq!([sum(&mut b, "v").await, sum(&mut a, "v").await, sum(&mut b, "v").await], [20_001, 20_000, 20_001]);
        run(&mut a, "DELETE FROM t WHERE id > 19990").await.expect("written");
        assert_eq!([sum(&mut a, "v").await, sum(&mut b, "v").await], [19_990, 20_001]);
        run(&mut a, "ROLLBACK").await.expect("ended");
        for default in [2, 3] {
            run(&mut a, &format!("BEGIN; ALTER TABLE t ADD late int DEFAULT {default}")).await.expect("added");
            assert_eq!(sum(&mut a, "late").await, 20_000 * default);
            run(&mut a, "ROLLBACK").await.expect("ended");
        }
    });
}

#[test]
fn write_skew_over_cached_pages_is_refused() {
    with_sessions(async |[mut a, mut b, _]| {
        run(&mut a, "BEGIN; SELECT sum(v) FROM t; UPDATE t SET v = 0 WHERE id = 19001").await.expect("written");
        run(&mut b, "BEGIN; SELECT sum(v) FROM t; UPDATE t SET v = 0 WHERE id = 19002").await.expect("written");
        let ends = [run(&mut a, "COMMIT").await, run(&mut b, "COMMIT").await];
        assert_eq!(ends.iter().filter_map(|end| end.as_ref().err()).filter(|error| error.code == "40001").count(), 1);
    });
}

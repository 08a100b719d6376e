//! A scan through the column cache sees what any scan sees, and conflicts as any does; and workers change no answer.

use std::time::Duration;

use sql::types::Datum;
use sql::{Session, SqlNode, SqlSettings};
use tokio::runtime::Handle;

use crate::support;

use crate::support::{in_runtime, run, session};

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
        run(&mut a, "ANALYZE t").await.expect("analyzed");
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
fn a_page_that_is_read_again_for_another_column_leaves_all_that_compress_well() {
    with_sessions(async |[mut a, _, _]| {
        let table = "CREATE TABLE w (id int PRIMARY KEY, a int, b numeric, c numeric, d int, long text);
            INSERT INTO w SELECT g, 1, 2, g, g, md5(g::text) FROM generate_series(1, 10000) g";
        run(&mut a, table).await.expect("loaded");
        run(&mut a, "ANALYZE w").await.expect("analyzed");
        for (column, is_cached) in [("a", false), ("d", true), ("b", false), ("c", true), ("a", true), ("long", false)]
        {
            let plan = plan_of(&mut a, &format!("SELECT max({column}) FROM w")).await;
            assert_eq!(plan.contains("Column Cache: 10000"), is_cached, "{plan}");
        }
        let sums = run(&mut a, "SELECT sum(b)::int8, sum(c)::int8 FROM w").await.expect("summed");
        assert_eq!(sums, [[Datum::Int8(20_000), Datum::Int8(50_005_000)]]);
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

const PARALLEL: &str = "ANALYZE; SET min_parallel_table_scan_size = 0; SET max_parallel_workers_per_gather = 3";

async fn plan_of(session: &mut Session, query: &str) -> String {
    format!("{:?}", run(session, &format!("EXPLAIN ANALYZE {query}")).await.expect(query))
}

#[test]
fn workers_and_exact_sums_give_what_one_row_after_the_other_does() {
    with_workers(async |_, mut a| {
        let table = "CREATE TABLE m (id int PRIMARY KEY, k int, big bigint, price numeric(9, 2), wild numeric);
            INSERT INTO m SELECT g, g % 7, 9223372036854775807 - g, nullif(g % 999, 5) / 7.0 - 50, CASE WHEN g = 7 THEN 'NaN'
                WHEN g = 8 THEN 'Infinity' WHEN g = 9 THEN 1e40 WHEN g % 7 < 6 THEN round(g / 3.0, g % 4) END FROM generate_series(1, 12000) g";
        let own_writes = "BEGIN; DELETE FROM m WHERE id % 1000 = 1; INSERT INTO m VALUES (0, 1), (20000, 2)";
        for statements in [table, PARALLEL, own_writes] {
            run(&mut a, statements).await.expect(statements);
        }
        for (query, has_workers) in [
            (
                "SELECT k, count(*), sum(big), avg(id), sum(wild), avg(wild), sum(big * price) FROM m GROUP BY k ORDER BY k",
                true,
            ),
            (
                "SELECT sum(price * (1 - price) + k), avg(wild - 0.5), sum((price * 1.07)::numeric(9, 1)) FROM m WHERE id > 9 AND k < 5",
                true,
            ),
            ("SELECT sum(price), avg(big) FROM m WHERE k > 0 AND 7 / k > 7", true),
            ("SELECT count(*) FILTER (WHERE k = 1), max(price) FROM m WHERE price > 3", true),
            ("SELECT id FROM m WHERE price > 92 ORDER BY price * 2 DESC, id", true),
            ("SELECT count(*), sum(id) FROM m WHERE NOT EXISTS (SELECT FROM m o WHERE o.price = m.wild)", true),
            ("SELECT id FROM m WHERE price > 92 ORDER BY id", false),
            ("SELECT array_agg(id) FROM (SELECT id FROM m WHERE price > 92 ORDER BY id) s", false),
        ] {
            let expected = run(&mut a, &format!("SET vectorize = off; {query}")).await.expect(query);
            assert_eq!(
                run(&mut a, &format!("SET vectorize = always; {query}")).await.expect(query),
                expected,
                "{query}"
            );
            assert_eq!(plan_of(&mut a, query).await.contains("Workers Launched: 3"), has_workers, "{query}");
        }
        let error = run(&mut a, "SELECT count(*) FROM m WHERE 1 / (id - 11000) = 0").await.expect_err("a worker fails");
        assert_eq!(error.code, "22012");
    });
}

#[test]
fn workers_use_the_cached_pages_and_what_they_read_conflicts() {
    with_sessions(async |[mut a, mut b, _]| {
        run(&mut a, &format!("{PARALLEL}; SET max_parallel_workers_per_gather = 8")).await.expect("set");
        let plan = plan_of(&mut a, "SELECT sum(v) FROM t").await;
        assert!(plan.contains("Workers Launched: 2") && plan.contains("Column Cache: 20000"), "{plan}");
        run(&mut a, "BEGIN; SELECT sum(v) FROM t").await.expect("read");
        run(&mut b, "UPDATE t SET v = (SELECT v + 1 FROM t WHERE id = 1) WHERE id = 19999").await.expect("written");
        let error = run(&mut a, "UPDATE t SET v = 0 WHERE id = 1; COMMIT").await.expect_err("write skew");
        assert_eq!(error.code, "40001");
    });
}

/// With a session in which all that can be is parallel, on threads, and tables of which one makes several batches.
fn with_workers(test: impl AsyncFnOnce(&SqlNode, Session)) {
    in_runtime(async {
        let (inline, threads) = (clock::Tasks::deterministic(Handle::current()), clock::Tasks::on(Handle::current()));
        let nodes = support::nodes_on(1, 29, SqlSettings::default(), inline, threads).await;
        let mut a = session(&nodes[0]).await;
        let tables = "CREATE TABLE many (id int PRIMARY KEY, k int, n numeric); CREATE TABLE few (k int, s text);
            INSERT INTO many SELECT g, nullif(g / 20, 7), g % 3 / 4.0 FROM generate_series(1, 20000) g;
            INSERT INTO few SELECT nullif(g, 600), g % 5 FROM generate_series(500, 1500) g";
        for statements in [tables, PARALLEL] {
            run(&mut a, statements).await.expect(statements);
        }
        test(&nodes[0], a).await;
    });
}

/// Whether the topmost operator of a query, which must be DataFusion's, tells of workers.
async fn is_parallel(session: &mut Session, query: &str) -> bool {
    plan_of(session, query).await.split_once("Engine: DataFusion").expect(query).0.contains("Workers Launched")
}

#[test]
fn parallel_joins_and_aggregates_give_each_row_once() {
    with_workers(async |_, mut a| {
        for (query, has_workers) in [
            ("SELECT k, count(*), avg(n), min(id) FROM many GROUP BY k ORDER BY k", true),
            ("SELECT s, count(*), sum(n) FROM many JOIN few USING (k) GROUP BY s ORDER BY s", true),
            ("SELECT count(*), count(s) FROM many LEFT JOIN few USING (k)", true),
            ("SELECT count(*), count(id) FROM few LEFT JOIN many USING (k)", true),
            ("SELECT count(*), sum(k) FROM few WHERE EXISTS (SELECT FROM many WHERE many.k = few.k)", true),
            ("SELECT count(*), sum(k) FROM few WHERE NOT EXISTS (SELECT FROM many WHERE many.k = few.k)", true),
            ("SELECT count(*), avg(n) FROM many JOIN few USING (k) WHERE s || '' <> s", true),
            ("SELECT count(*), sum(o.n) FROM few JOIN many USING (k) JOIN many o ON o.k = many.id % 2000", true),
            ("SELECT id FROM many JOIN few USING (k) ORDER BY s, n DESC, id LIMIT 5", true),
            ("SELECT count(*), sum(k) FROM many", false),
            ("SELECT count(random()) FROM many JOIN few USING (k)", false),
        ] {
            let expected = run(&mut a, &format!("SET vectorize = off; {query}")).await.expect(query);
            let found = run(&mut a, &format!("SET vectorize = always; {query}")).await.expect(query);
            assert_eq!(found, expected, "{query}");
            assert_eq!(is_parallel(&mut a, query).await, has_workers, "{query}");
        }
    });
}

#[test]
fn workers_stop_with_their_statement_and_give_their_memory_back() {
    with_workers(async |node, mut a| {
        let failing = "SELECT sum(1 / (id - 15000)) FROM many JOIN few USING (k)";
        assert_eq!(run(&mut a, failing).await.expect_err("a worker fails").code, "22012");
        run(&mut a, "SET statement_timeout = '2s'").await.expect("set");
        let endless =
            "SELECT count(*) FROM many a JOIN many b USING (n) JOIN (SELECT n FROM many LIMIT 900) c USING (n)";
        assert_eq!(run(&mut a, endless).await.expect_err("it takes hours").code, "57014");
        let given_back = async {
            while node.held_bytes() > 0 {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), given_back).await.expect("the hash tables are gone");
    });
}

#[test]
fn kernels_answer_and_fail_as_one_row_after_the_other_does() {
    with_workers(async |_, mut a| {
        let table = "CREATE TABLE e (id int PRIMARY KEY, s smallint, i int, b bigint, d date);
            INSERT INTO e SELECT g, nullif(g % 9 - 4, 3), nullif(g - 50, 7) * 1000, g * -7, DATE '2020-01-01' + g FROM generate_series(1, 99) g;
            INSERT INTO e VALUES (100, -32768, -2147483648, -9223372036854775808, 'infinity'), (101, -1, 2147483647, NULL, NULL)";
        for statements in [table, PARALLEL] {
            run(&mut a, statements).await.expect(statements);
        }
        let operands = ["s", "i", "b", "(-1)"];
        let pairs = operands[..3].iter().flat_map(|left| std::iter::repeat(left).zip(operands));
        let mut values = Vec::from_iter(
            pairs.flat_map(|(left, right)| ["+", "-", "*", "/", "%"].map(|by| format!("{left} {by} {right}"))),
        );
        values.extend(["i::smallint", "b::int", "s::bigint", "(d + s) - d"].map(String::from));
        let mut codes = std::collections::BTreeSet::new();
        for (value, rows) in values.iter().flat_map(|value| std::iter::repeat(value).zip(["id < 100", "s <> 0"])) {
            for query in [
                format!("SELECT sum({value}) FROM e WHERE {rows}"),
                format!("SELECT sum(id) FROM e WHERE {rows} AND (s = 0 OR NOT {value} >= id OR i IS NULL)"),
            ] {
                let mut answer = async |mode| {
                    run(&mut a, &format!("SET vectorize = {mode}; {query}"))
                        .await
                        .map_err(|error| error.code.to_string())
                };
                let expected = answer("off").await;
                assert_eq!(answer("always").await, expected, "{query}");
                codes.extend(expected.err());
            }
        }
        assert_eq!(Vec::from_iter(codes), ["22003", "22008", "22012"]);
    });
}

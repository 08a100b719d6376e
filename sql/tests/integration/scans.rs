//! Joins through an index ask for many rows at once, and scans give the same rows whichever way they take.

use sql::types::Datum;
use sql::{Session, SqlSettings};

use crate::support;

use crate::support::{in_runtime, run, session};

const TABLES: &str = "
    CREATE TABLE big (id int PRIMARY KEY, s text, c char(4), n numeric, f float8, d date, b bool, a int[]);
    INSERT INTO big SELECT g, nullif('s' || g % 7, 's0'), g % 5, g / 4.0, g / 8.0, date '2020-01-01' + g, g % 2 = 0, ARRAY[g, NULL]
        FROM generate_series(1, 12000) g;
    ALTER TABLE big ADD COLUMN late text DEFAULT 'late';
    CREATE TABLE few (id int PRIMARY KEY, big_id int);
    INSERT INTO few SELECT g, g * 100 FROM generate_series(1, 100) g";

pub(crate) async fn rounds(session: &mut Session, query: &str) -> u64 {
    let rows = run(session, &format!("EXPLAIN (ANALYZE, FORMAT JSON) {query}")).await.expect(query);
    let Datum::Json(text) = &rows[0][0] else { panic!("{rows:?}") };
    sql::types::json::parse(text).expect("JSON")[0]["Rounds"].as_u64().expect("rounds are told")
}

#[test]
fn the_lookups_of_a_join_share_a_round() {
    in_runtime(async {
        let node = support::nodes(1, 23, SqlSettings::default()).await.remove(0);
        let mut a = session(&node).await;
        run(&mut a, TABLES).await.expect("loaded");
        assert_eq!(rounds(&mut a, "SELECT s FROM big WHERE id = 7").await, 1);
        let lookup = "LEFT JOIN LATERAL (SELECT s FROM big WHERE id = big_id LIMIT 1) found ON true WHERE few.id <= 30";
        assert_eq!(rounds(&mut a, &format!("SELECT s FROM few {lookup}")).await, 2, "one for each side");
        // What is volatile is not computed ahead.
        assert_eq!(rounds(&mut a, &format!("SELECT s FROM (SELECT *, random() FROM few) few {lookup}")).await, 31);
    });
}

const LINES: &str = "
    CREATE TABLE lines (few_id int, n int, v int, PRIMARY KEY (few_id, n));
    INSERT INTO lines SELECT f, n, f * n FROM generate_series(1, 100) f, generate_series(1, f % 4) n;
    INSERT INTO lines SELECT 50, n, 0 FROM generate_series(10, 3000) n;
    CREATE INDEX ON lines (v, n)";

#[test]
fn spans_are_read_side_by_side_and_in_their_order() {
    in_runtime(async {
        let node = support::remote_node(23).await;
        let mut a = session(&node).await;
        run(&mut a, &format!("{TABLES}; {LINES}")).await.expect("loaded");
        let list = |last: i32| Vec::from_iter((0..last).map(|value| value.to_string())).join(", ");
        assert_eq!(rounds(&mut a, &format!("SELECT v FROM lines WHERE few_id IN ({})", list(40))).await, 2);
        run(&mut a, "BEGIN; DELETE FROM lines WHERE few_id = 7; INSERT INTO lines VALUES (8, 1, 3)")
            .await
            .expect("written");
        for (column, order) in [("few_id", "few_id, n"), ("few_id", "few_id DESC, n DESC"), ("v", "v, n, few_id")] {
            for limit in ["ALL", "1", "37", "2000"] {
                let query = |of: &str| {
                    format!("SELECT * FROM lines WHERE {of} IN ({}) ORDER BY {order} LIMIT {limit}", list(90))
                };
                let expected = run(&mut a, &query(&format!("{column} + 0"))).await.expect("scanned");
                assert_eq!(run(&mut a, &query(column)).await.expect("looked up"), expected, "{order} {limit}");
            }
        }
    });
}

#[test]
fn the_lookups_of_scalar_subqueries_share_their_rounds() {
    in_runtime(async {
        let node = support::remote_node(23).await;
        let mut a = session(&node).await;
        run(&mut a, &format!("{TABLES}; {LINES}")).await.expect("loaded");
        let of = "FROM lines WHERE few_id = few.id";
        for (output, condition) in [
            (format!("(SELECT count(*) {of})"), String::new()),
            (format!("coalesce((SELECT sum(v) {of}), 0) + (SELECT 1 {of} HAVING count(*) > 2)"), String::new()),
            (format!("(SELECT v {of} ORDER BY n DESC LIMIT 1)"), String::new()),
            ("0".to_owned(), format!("AND id < (SELECT max(v) {of})")),
            // The other condition still keeps it from the row for which it fails.
            ("0".to_owned(), format!("AND big_id <> 500 AND 0 <> (SELECT sum(100 / (few_id - 5)) {of})")),
        ] {
            let query = format!("SELECT id, {output} FROM few WHERE id <= 30 {condition}");
            assert!(rounds(&mut a, &query).await <= 3, "{query}");
            // What is volatile stays a subquery.
            let one_by_one = query.replace(of, &format!("{of} AND random() < 2"));
            assert!(rounds(&mut a, &one_by_one).await >= 30, "{one_by_one}");
            assert_eq!(run(&mut a, &query).await.expect(&query), run(&mut a, &one_by_one).await.expect(&query));
        }
        for repeated in [
            "SELECT (SELECT count(*) FROM lines WHERE few_id = c::int) FROM big WHERE id <= 100",
            "SELECT FROM big WHERE id <= 100 AND f > (SELECT big_id FROM few WHERE id = c::int)",
        ] {
            let plan = format!("{:?}", run(&mut a, &format!("EXPLAIN {repeated}")).await.expect(repeated));
            assert!(plan.contains("SubPlan"), "its answers are kept: {plan}");
        }
        let error = run(&mut a, &format!("SELECT (SELECT v {of} LIMIT 2) FROM few")).await.expect_err("two rows");
        assert_eq!(error.code, "21000");
    });
}

#[test]
fn engines_agree() {
    in_runtime(async {
        let node = support::nodes(1, 23, SqlSettings::default()).await.remove(0);
        let mut a = session(&node).await;
        run(&mut a, TABLES).await.expect("loaded");
        run(&mut a, "ANALYZE").await.expect("analyzed");
        for query in [
            "SELECT * FROM big",
            "SELECT late, a, s, s FROM big WHERE f > 10 AND s <> 's3'",
            "SELECT FROM big",
            "SELECT id FROM big WHERE d > '2021-01-01' AND d < timestamp '2030-01-01' AND c IN ('1', '2') AND s IS NULL",
            "SELECT id FROM big WHERE id BETWEEN 500 AND 600 AND b",
            "SELECT id FROM big o WHERE EXISTS (SELECT FROM big WHERE id = o.id * 2 AND s <> o.s) ORDER BY f",
            "SELECT id FROM big o WHERE NOT EXISTS (SELECT FROM big WHERE id = nullif(o.id, 7) * 2 AND s <> o.s) ORDER BY f",
            "SELECT * FROM big ORDER BY s, n DESC",
            "SELECT c, b, count(*), min(s), max(d) FROM big GROUP BY c, b ORDER BY c, b",
            "SELECT one.id, other.* FROM big one LEFT JOIN big other ON other.n = one.id ORDER BY one.id",
        ] {
            let by_rows = run(&mut a, &format!("SET vectorize = off; {query}")).await.expect(query);
            let by_columns = run(&mut a, &format!("SET vectorize = always; {query}")).await.expect(query);
            assert!(by_rows.len() >= 10 && by_rows == by_columns, "{query}");
        }
    });
}

#[test]
fn a_row_by_its_key_is_what_a_scan_would_find() {
    in_runtime(async {
        let node = support::nodes(1, 24, SqlSettings::default()).await.remove(0);
        let mut a = session(&node).await;
        for key in ["(i, s)", "(s, i) USING HASH"] {
            let table = format!(
                "DROP TABLE IF EXISTS p; CREATE TABLE p (v int, i smallint, s text, PRIMARY KEY {key});
                INSERT INTO p VALUES (10, 1, 'a'), (20, 2, 'a'), (NULL, 2, 'b'); ALTER TABLE p ADD late int DEFAULT 7"
            );
            run(&mut a, &table).await.expect(key);
            for (condition, count) in [
                ("i = 2 AND s = 'a'", 1),
                ("i = 2.0 AND s = 'a' AND v = 20", 1),
                ("i = 2 AND s = 'a' AND v = 10", 0),
                ("i = 2 AND s = 'b' AND v > 0", 0),
                ("i = 1.6 AND s = 'a'", 0),
                ("i = 1e30 AND s = 'a'", 0),
                ("i = 65538 AND s = 'a'", 0),
                ("i = 2 AND s = nullif(current_user::text, current_user::text)", 0),
                (&format!("i = 2 AND s = '{}'", "a".repeat(70_000)), 0),
            ] {
                let expected = vec![vec![Datum::Int4(9)]; count];
                for statement in [
                    format!("SELECT i + late FROM p WHERE {condition}"),
                    format!("SET LOCAL vectorize = always; SELECT i + late FROM p WHERE {condition}"),
                    format!("UPDATE p SET late = i + late WHERE {condition} RETURNING late"),
                    format!("DELETE FROM p WHERE {condition} RETURNING i + late"),
                ] {
                    let found = run(&mut a, &format!("BEGIN; {statement}")).await.expect(&statement);
                    assert_eq!(found, expected, "{statement:.120}");
                    run(&mut a, "ROLLBACK").await.expect("rolled back");
                }
            }
        }
    });
}

//! Transaction IDs where PostgreSQL cannot be compared: during finalization, and beside a row's `xmin`.

use crate::support::{CLOSED_GATE, in_runtime, run, session, two_nodes};

#[test]
fn a_node_whose_gate_opens_late_records_its_commits() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut early, mut late) = (session(&one).await, session(&two).await);
        CLOSED_GATE.set(Some((2, "a snapshot or status of transaction IDs")));
        run(&mut early, "CREATE TABLE t (id bigint)").await.expect("created");
        run(&mut early, "SELECT txid_current()").await.expect("drawn");

        run(&mut late, "INSERT INTO t VALUES (txid_current())").await.expect("inserted");
        let rows = run(&mut early, "SELECT txid_status(id) FROM t").await.expect("read");
        assert_eq!(rows[0][0].as_str(), Some("committed"));
        CLOSED_GATE.set(None);
    });
}

#[test]
fn xmin_is_refused_as_a_transaction_id_wherever_it_comes_from() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut client = session(&one).await;
        let schema = "CREATE TABLE t (x xid); INSERT INTO t VALUES ('3'); CREATE VIEW v AS SELECT xmin AS y FROM t";
        run(&mut client, schema).await.expect("created");

        for query in [
            "SELECT age(y) FROM (SELECT xmin AS y FROM t LIMIT 1) s",
            "WITH c AS MATERIALIZED (SELECT xmin AS y FROM t) SELECT age(y) FROM c",
            "SELECT age(y) FROM v",
            "SELECT txid_visible_in_snapshot(xmin::text::bigint, txid_current_snapshot()) FROM t",
            "SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint < xmin::text::bigint FROM t",
            "SELECT x FROM t WHERE xmin::text::bigint >= 3",
            "SELECT x FROM t WHERE (1::bigint << 32 | xmin::text::bigint) BETWEEN 3 AND 4",
            "SELECT x FROM t WHERE xmin::text = txid_current()::text",
            "SELECT x FROM t WHERE xmin::text::bigint - 3 > 0",
            "SELECT x FROM t WHERE xmin::text::bigint > ALL (ARRAY[3, 4])",
            "SELECT x FROM t WHERE (xmin::text::bigint, 1) > (3, 1)",
            "SELECT x FROM t ORDER BY xmin::text::bigint",
            "SELECT DISTINCT ON (xmin::text) x FROM t ORDER BY xmin::text",
            "SELECT max(n) FROM (SELECT 1 AS n UNION SELECT y::text::bigint FROM v) s",
            "SELECT age((SELECT xmin FROM t))",
            "SELECT age(coalesce(xmin, x)) FROM t",
            "SELECT x FROM t ORDER BY nullif(xmin::text, '3')",
            "SELECT age(b.xmin) FROM t a LEFT JOIN t b ON true",
        ] {
            assert_eq!(run(&mut client, query).await.expect_err(query).code, "0A000", "{query}");
        }

        for query in [
            "SELECT xmin, age(x), pg_current_snapshot() FROM t",
            "SELECT DISTINCT ON (xmin::text) x FROM t WHERE xmin::text = ANY (ARRAY['3']) IS NOT NULL",
            "SELECT xmin::text::bigint > 0, length(xmin::text) > 1 FROM t WHERE xmin::text::bigint <> 3",
            "SELECT x FROM t ORDER BY CASE xmin::text WHEN '3' THEN 1 ELSE 2 END",
            "SELECT max(CASE xmin::text WHEN '3' THEN 'a' ELSE 'b' END) FROM t",
            "SELECT max(xmin::text::bigint) FROM t WHERE x = '4'",
        ] {
            run(&mut client, query).await.expect(query);
        }
    });
}

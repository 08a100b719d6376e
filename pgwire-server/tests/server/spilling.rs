//! Every operator that keeps rows finishes when they take more than the node's query memory.

use anyhow::Result;
use tokio_postgres::error::SqlState;

use crate::support::Node;

/// 24 MB of rows.
const VIEW: &str = "CREATE VIEW w AS SELECT g, repeat('x', 4000) || g AS s FROM generate_series(1, 6000) g OFFSET 0";

const JOINS: &[(&str, i64)] = &[
    ("SELECT count(*) FROM w a JOIN w b USING (s)", 6000),
    ("SELECT count(*) + count(b.g) FROM w a LEFT JOIN w b ON a.s = b.s || '0'", 6600),
    ("SELECT count(*) FROM w a FULL JOIN w b ON a.s = b.s || '0'", 11400),
    ("SELECT count(*) FROM w a WHERE EXISTS (SELECT FROM w b WHERE a.s = b.s || '0')", 600),
    ("SELECT count(*) FROM w a WHERE NOT EXISTS (SELECT FROM w b WHERE a.s = b.s || '0')", 5400),
    ("SELECT count(*) FROM w WHERE s || '0' NOT IN (SELECT s FROM w)", 5400),
];

const AGGREGATES: &[(&str, i64)] = &[
    ("SELECT sum(n)::int8 FROM (SELECT count(*) AS n FROM w GROUP BY s) x", 6000),
    ("SELECT count(DISTINCT s) + count(DISTINCT g % 7) FROM w", 6007),
    ("SELECT count(*) + sum(n)::int8 FROM (SELECT count(*) AS n FROM w GROUP BY ROLLUP (g % 2, s)) x", 24003),
    ("SELECT sum(cardinality(a)) FROM (SELECT array_agg(s) AS a FROM w GROUP BY g % 100) x", 6000),
    ("SELECT count(*) FROM (SELECT s FROM w UNION SELECT s || '0' FROM w) x", 11400),
    ("SELECT count(*) FROM (SELECT s FROM w INTERSECT SELECT s || '0' FROM w) x", 600),
    ("SELECT count(*) FROM (SELECT s FROM w EXCEPT ALL SELECT s || '0' FROM w) x", 5400),
];

const BUFFERS: &[(&str, i64)] = &[
    ("SELECT g::int8 FROM w ORDER BY s OFFSET 5999", 999),
    ("SELECT count(*) FROM (SELECT s, lag(s, 3000) OVER (ORDER BY g) AS l FROM w) x WHERE l <> s", 3000),
    ("WITH m AS MATERIALIZED (TABLE w) SELECT (SELECT count(s) FROM m) + (SELECT sum(g) FROM m)", 18_009_000),
    ("WITH RECURSIVE r AS (TABLE w UNION SELECT g + g % 2, s FROM r) SELECT count(*) FROM r", 9000),
];

async fn assert_all_spill(setup: &str, modes: &[&str], queries: &[(&str, i64)]) -> Result<()> {
    let data = tempfile::tempdir()?;
    let node =
        Node::start_with(data.path(), &["start-single-node", "--insecure", "--max-sql-memory-mib", "24"]).await?;
    let client = node.connect().await?;
    client.batch_execute(VIEW).await?;
    client.batch_execute(setup).await?;

    for mode in modes {
        for &(query, expected) in queries {
            client.batch_execute(&format!("SET vectorize = {mode}; RESET temp_file_limit")).await?;
            assert_eq!(client.query_one(query, &[]).await.expect(query).get::<_, i64>(0), expected, "{mode}: {query}");

            client.batch_execute("SET temp_file_limit = 0").await?;
            let error = client.batch_execute(query).await.expect_err(query);
            assert_eq!(error.code(), Some(&SqlState::CONFIGURATION_LIMIT_EXCEEDED), "{mode}: {query}");
        }
    }
    node.stop().await
}

#[tokio::test]
async fn joins_and_subqueries_spill() -> Result<()> {
    assert_all_spill("", &["off", "always"], JOINS).await
}

#[tokio::test]
async fn aggregates_and_set_operations_spill() -> Result<()> {
    assert_all_spill("", &["off", "always"], AGGREGATES).await
}

#[tokio::test]
async fn sorts_windows_and_with_queries_spill() -> Result<()> {
    assert_all_spill("", &["off", "always"], BUFFERS).await
}

#[tokio::test]
async fn skewed_joins_spill() -> Result<()> {
    let table = "CREATE TABLE t (g int PRIMARY KEY, k int, s text); CREATE INDEX ON t (k); COMMIT;
        INSERT INTO t SELECT g, CASE WHEN g % 20 = 0 THEN g END, s FROM w WHERE g <= 2500; COMMIT; ANALYZE t";
    let queries = [
        ("SELECT count(*) FROM t a WHERE EXISTS (SELECT FROM t WHERE a.k = k AND a.s <= s AND g > 100)", 120),
        ("SELECT count(*) FROM t a WHERE NOT EXISTS (SELECT FROM t WHERE a.k = k AND a.s <= s AND g > 100)", 2380),
        ("SELECT count(*) FROM t a WHERE g > 100 AND NOT EXISTS (SELECT FROM t WHERE a.k = k AND a.s <= s)", 2280),
        // Most keys of both sides are NULL, and so fall into one partition.
        (
            "SELECT count(a.s) + count(b.s) FROM w a LEFT JOIN w b ON nullif(a.g / 5999, 0) = nullif(b.g / 5999, 0) AND a.s <= b.s",
            6004,
        ),
    ];
    assert_all_spill(table, &["always"], &queries).await
}

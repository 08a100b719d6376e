//! Statistics come by themselves, reach every node, and change the plans of prepared statements.

use std::time::Duration;

use sql::SqlSettings;
use sql::types::Datum;

use crate::support;

use crate::support::{in_runtime, run, session};

#[test]
fn a_table_that_was_filled_is_analyzed_and_another_node_plans_anew() {
    in_runtime(async {
        let nodes = support::nodes(2, 31, SqlSettings { dropped_poll_ms: 100, ..SqlSettings::default() }).await;
        let (mut a, mut b) = (session(&nodes[0]).await, session(&nodes[1]).await);
        let tables = "CREATE TABLE manual (id int) WITH (autovacuum_enabled = 'f');
            CREATE TABLE t (kind int, owner int); CREATE INDEX by_kind ON t (kind); CREATE INDEX by_owner ON t (owner)";
        run(&mut a, tables).await.expect("made");
        run(&mut b, "PREPARE q (int, int) AS SELECT * FROM t WHERE kind = $1 AND owner = $2").await.expect("prepared");
        let mut plan = async || format!("{:?}", run(&mut b, "EXPLAIN EXECUTE q(1, 1)").await.expect("explained"));
        assert!(plan().await.contains("by_kind"));
        let fill = "INSERT INTO manual SELECT generate_series(1, 1000); INSERT INTO t SELECT id % 2, id FROM manual";
        run(&mut a, fill).await.expect("filled");
        let replanned = async {
            while !plan().await.contains("by_owner") {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), replanned).await.expect("the plan changes");
        let counted =
            run(&mut b, "SELECT reltuples FROM pg_class WHERE relname IN ('manual', 't') ORDER BY relname").await;
        assert_eq!(counted.expect("read"), [[Datum::Float4(-1.0)], [Datum::Float4(1_000.0)]]);
    });
}

#[test]
fn a_disjunction_over_two_tables_restricts_each_by_what_cannot_fail() {
    in_runtime(async {
        let nodes = support::nodes(1, 32, SqlSettings::default()).await;
        let mut a = session(&nodes[0]).await;
        let tables = "CREATE TABLE p (id int PRIMARY KEY, kind int); CREATE INDEX by_kind ON p (kind); CREATE TABLE l (p int, n int);
            INSERT INTO p SELECT g, g FROM generate_series(1, 2000) g; INSERT INTO l VALUES (1, 5), (2, 6), (3, 0); ANALYZE";
        run(&mut a, tables).await.expect("made");
        let restricted = "SELECT count(*) FROM p, l WHERE (kind = 1 AND n = 5) OR (kind = 2 AND n > 0)";
        let plan = format!("{:?}", run(&mut a, &format!("EXPLAIN {restricted}")).await.expect("explained"));
        assert!(plan.contains("by_kind"), "{plan}");
        for (query, count) in [
            (restricted, 3),
            ("SELECT count(*) FROM p JOIN l ON id = l.p WHERE (kind = 1 AND 5 / n = 1) OR (kind = 2 AND n = 6)", 2),
            ("SELECT count(*) FROM p JOIN l ON id = l.p WHERE (kind = 1 AND n = 5) OR n = 0", 2),
            (
                "SELECT count(*) FROM p LEFT JOIN l ON id = l.p WHERE (kind < 5 AND n IS NULL) OR (kind = 1 AND n = 5)",
                2,
            ),
        ] {
            assert_eq!(run(&mut a, query).await.expect(query), [[Datum::Int8(count)]], "{query}");
        }
    });
}

#[test]
fn changes_through_several_nodes_add_up() {
    in_runtime(async {
        let nodes = support::nodes(2, 32, SqlSettings { dropped_poll_ms: 100, ..SqlSettings::default() }).await;
        let (mut a, mut b) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY)").await.expect("made");
        run(&mut a, "INSERT INTO t SELECT generate_series(1, 300)").await.expect("filled");
        run(&mut b, "INSERT INTO t SELECT generate_series(301, 600)").await.expect("filled");

        let analyzed = async {
            for session in [&mut a, &mut b] {
                let counted = "SELECT reltuples FROM pg_class WHERE relname = 't'";
                while run(session, counted).await.expect("read") != [[Datum::Float4(600.0)]] {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(60), analyzed).await.expect("both nodes get statistics");
    });
}

#[test]
fn a_large_table_is_analyzed_from_a_sample_of_its_parts() {
    in_runtime(async {
        let nodes = support::nodes(1, 33, SqlSettings::default()).await;
        let mut a = session(&nodes[0]).await;
        let fill = "CREATE TABLE t (tenant int, id int, note int, body text, PRIMARY KEY (tenant, id))
                WITH (autovacuum_enabled = false);
            INSERT INTO t SELECT CASE WHEN g % 5 > 0 THEN 500 ELSE g END, g, nullif(g % 2, 0), repeat('x', 2000)
                FROM generate_series(1, 15000) g";
        run(&mut a, fill).await.expect("filled");
        run(&mut a, "ALTER TABLE t SPLIT AT VALUES (500, 7000)").await.expect("split");
        run(&mut a, "SET default_statistics_target = 1; ANALYZE t").await.expect("analyzed");

        let found = "SELECT reltuples, (SELECT most_common_freqs[1] FROM pg_stats WHERE attname = 'tenant'),
            (SELECT null_frac FROM pg_stats WHERE attname = 'note') FROM pg_class WHERE relname = 't'";
        let found = run(&mut a, found).await.expect("read");
        let [Datum::Float4(rows), Datum::Float4(tenant), Datum::Float4(nulls)] = found[0][..] else {
            panic!("{found:?}")
        };
        assert!(
            (14_000.0..16_000.0).contains(&rows) && (0.75..0.85).contains(&tenant) && (0.45..0.55).contains(&nulls),
            "{found:?}"
        );
        assert_eq!(rows != 15_000.0, shortcuts::Shortcut::TableSampling.is_enabled(), "only an estimate is inexact");
    });
}

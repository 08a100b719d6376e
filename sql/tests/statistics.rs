//! Statistics come by themselves, reach every node, and change the plans of prepared statements.
#![allow(missing_docs)]

use std::time::Duration;

use sql::SqlSettings;
use sql::types::Datum;

mod support;

use support::{in_runtime, run, session};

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

//! TPC-H's queries go through DataFusion's optimizer.

use anyhow::Result;
use jepsen_bench::tpch;

use crate::support::Node;

#[tokio::test]
async fn tpch_conditions_are_pushed_into_table_scans() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute(tpch::TABLES).await?;

    let queries = tpch::queries(1.0)?;
    assert_eq!(queries.len(), 22);
    for (name, query) in queries {
        let rows = client.query(&format!("EXPLAIN (LOGICAL) {query}"), &[]).await?;
        let plan = Vec::from_iter(rows.iter().map(|row| row.get::<_, &str>(0))).join("\n");

        // Lowering gives a scan no filters: only `push_down_filter` does. Q18's only filter is an IN subquery.
        let expected = if name == "Q18" { "LeftSemi Join" } else { "full_filters=" };
        assert!(plan.contains(expected), "{name}:\n{plan}");
        assert!(!plan.contains("Pinned") && !plan.contains("DependentJoin"), "{name}:\n{plan}");
    }

    drop(client);
    node.stop().await
}

//! Copying rows from the past through the extended protocol.

use anyhow::Result;
use tempfile::TempDir;

use crate::support::Node;

#[tokio::test]
async fn the_time_and_the_query_take_parameters() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute("CREATE TABLE gone AS SELECT generate_series(1, 3) AS id").await?;
    let then: String = client.query_one("SELECT now()::text", &[]).await?.get(0);
    client.batch_execute("DROP TABLE gone").await?;

    assert_eq!(client.execute("CREATE TABLE t AS SELECT * FROM gone AS OF SYSTEM TIME $1", &[&then]).await?, 3);

    let insert = format!("INSERT INTO t SELECT * FROM gone AS OF SYSTEM TIME '{then}' WHERE id = $2 RETURNING id + $1");
    let insert = client.prepare(&insert).await?;
    for id in [1_i32, 2] {
        assert_eq!(client.query_one(&insert, &[&10_i32, &id]).await?.get::<_, i32>(0), 10 + id);
    }
    Ok(())
}

//! The setting that bounds the temporary files of a query.

use anyhow::Result;
use tokio_postgres::error::SqlState;

use crate::support::Node;

#[tokio::test]
async fn a_sort_that_spills_beyond_the_limit_fails() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node =
        Node::start_with(data.path(), &["start-single-node", "--insecure", "--max-sql-memory-mib", "32"]).await?;
    let client = node.connect().await?;
    let sort = "SELECT g FROM generate_series(1, 300000) g ORDER BY repeat('x', 200) || g OFFSET 299999";
    assert_eq!(client.query_one(sort, &[]).await?.get::<_, i32>(0), 99_999);

    client.batch_execute("SET temp_file_limit = '1MB'").await?;
    let error = client.batch_execute(sort).await.expect_err("the sort spills more than that");
    assert_eq!(error.code(), Some(&SqlState::CONFIGURATION_LIMIT_EXCEEDED), "{error:?}");
    node.stop().await
}

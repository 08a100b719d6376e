//! Keys that are within SQL's limit, but twice as long where a transaction record or a range descriptor embeds them.

use anyhow::Result;
use tokio_postgres::error::SqlState;

use crate::support::Node;

const KEY: &str = "decode(repeat('00', 20000), 'hex')";

#[tokio::test]
async fn a_long_key_of_zeros_is_stored_and_never_stops_the_node() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;

    for statement in [
        "CREATE TABLE blobs (body bytea PRIMARY KEY, n int)",
        "ALTER TABLE blobs SPLIT AT VALUES ('m')",
        &format!("INSERT INTO blobs VALUES ({KEY}, 1)"),
        &format!("INSERT INTO blobs VALUES ({KEY} || 'a', 10), ('z', 100)"),
        "UPDATE blobs SET n = n + 1",
        "UPDATE blobs SET n = n + 1",
        "CREATE INDEX ON blobs (n)",
        &format!("DELETE FROM blobs WHERE body > {KEY} AND body < 'm'"),
    ] {
        client.batch_execute(statement).await?;
    }
    for statement in [&format!("ALTER TABLE blobs SPLIT AT VALUES ({KEY})"), "BEGIN; SELECT FROM blobs FOR UPDATE"] {
        let error = client.batch_execute(statement).await.expect_err(statement);
        assert_eq!(error.code(), Some(&SqlState::PROGRAM_LIMIT_EXCEEDED), "{statement}: {error:?}");
    }

    node.kill().await?;
    let node = Node::start(data.path()).await?;
    let sum: i64 = node.connect().await?.query_one("SELECT sum(n) FROM blobs", &[]).await?.get(0);
    assert_eq!(sum, 3 + 102);
    node.stop().await
}

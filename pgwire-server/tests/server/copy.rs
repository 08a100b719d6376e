//! COPY in the extended protocol.

use std::pin::pin;

use anyhow::Result;
use bytes::Bytes;
use futures::SinkExt;
use tempfile::TempDir;
use tokio_postgres::error::SqlState;

use crate::support::Node;

/// This driver reads nothing after the command tag.
#[tokio::test]
async fn a_failed_commit_is_reported_instead_of_the_tag() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start_with(data.path(), &["start-single-node", "--insecure"]).await?;
    let (loader, rival) = (node.connect().await?, node.connect().await?);
    let schema = "CREATE TABLE other (id int PRIMARY KEY);
        CREATE FUNCTION seen() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM other';
        CREATE TABLE t (id int PRIMARY KEY, seen bigint DEFAULT seen())";
    rival.batch_execute(schema).await?;

    // Each writes the table that the other has read.
    let mut sink = pin!(loader.copy_in("COPY t (id) FROM STDIN").await?);
    rival.batch_execute("INSERT INTO other SELECT count(*) FROM t").await?;
    sink.send(Bytes::from("1\n")).await?;

    let error = sink.finish().await.expect_err("they are not serializable");
    assert_eq!(error.code(), Some(&SqlState::T_R_SERIALIZATION_FAILURE));
    Ok(())
}

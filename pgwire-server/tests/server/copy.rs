//! COPY in the extended protocol.

use std::pin::pin;

use anyhow::Result;
use bytes::Bytes;
use futures::{SinkExt, TryStreamExt};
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

/// This driver reads nothing after the end of the data.
#[tokio::test]
async fn copy_to_commits_before_its_data_ends() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start_with(data.path(), &["start-single-node", "--insecure"]).await?;
    let (consumer, rival) = (node.connect().await?, node.connect().await?);
    let schema = "CREATE TABLE other (id int PRIMARY KEY);
        CREATE TABLE queue (id int PRIMARY KEY);
        INSERT INTO queue VALUES (1);
        CREATE FUNCTION seen() RETURNS bigint LANGUAGE plpgsql AS $$
        DECLARE n bigint := count(*) FROM other; BEGIN PERFORM pg_advisory_xact_lock(1); RETURN n; END $$";
    rival.batch_execute(schema).await?;
    rival.batch_execute("SELECT pg_advisory_lock(1)").await?;

    // Each writes the table that the other has read.
    let consume = async {
        let stream = consumer.copy_out("COPY (DELETE FROM queue WHERE seen() = 0 RETURNING id) TO STDOUT").await?;
        stream.try_collect::<Vec<_>>().await
    };
    let interfere = async {
        while rival.query("SELECT FROM pg_locks WHERE NOT granted", &[]).await?.is_empty() {}
        rival.batch_execute("INSERT INTO other SELECT count(*) FROM queue").await?;
        rival.batch_execute("SELECT pg_advisory_unlock(1)").await
    };
    let (consumed, interfered) = tokio::join!(consume, interfere);
    interfered?;

    let left: i64 = rival.query_one("SELECT count(*) FROM queue", &[]).await?.get(0);
    assert_eq!(left, 1, "they are not serializable");
    assert!(consumed.is_err() || consumed?.is_empty(), "a row that stays was reported as deleted");
    Ok(())
}

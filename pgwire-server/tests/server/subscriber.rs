//! One node subscribes to another: the first copy, the stream, conflicts and a crash.

use anyhow::Result;
use tempfile::TempDir;
use tokio_postgres::Client;

use crate::support::{Node, eventually};

const TABLES: &str =
    "CREATE TABLE accounts (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, balance int, tags text[]);
    CREATE TABLE events (kind int, body json); ALTER TABLE events REPLICA IDENTITY FULL";

#[tokio::test]
async fn a_subscription_applies_each_change_once() -> Result<()> {
    let (source_data, target_data) = (TempDir::new()?, TempDir::new()?);
    let (publisher, subscriber) = tokio::try_join!(Node::start(source_data.path()), Node::start(target_data.path()))?;
    let (source, target) = (publisher.connect().await?, subscriber.connect().await?);

    source.batch_execute(TABLES).await?;
    source.batch_execute("INSERT INTO accounts (balance) SELECT 0 FROM generate_series(1, 10)").await?;
    source.batch_execute("CREATE PUBLICATION everything FOR ALL TABLES").await?;
    target.batch_execute(TABLES).await?;
    let connection = format!("host=127.0.0.1 port={} user=postgres dbname=postgres", publisher.sql_port);
    target.batch_execute(&format!("CREATE SUBSCRIPTION s CONNECTION '{connection}' PUBLICATION everything")).await?;

    write(&source).await?;
    catch_up(&source, &target).await?;
    assert_eq!(text(&target, "SELECT string_agg(srsubstate::text, '') FROM pg_subscription_rel").await?, "rr");

    a_conflict_stops_it_until_skipped(&source, &target).await?;

    write(&source).await?;
    subscriber.kill().await?;
    write(&source).await?;
    let subscriber = Node::start(target_data.path()).await?;
    catch_up(&source, &subscriber.connect().await?).await
}

async fn a_conflict_stops_it_until_skipped(source: &Client, target: &Client) -> Result<()> {
    const INSERT: &str = "INSERT INTO accounts OVERRIDING SYSTEM VALUE VALUES (1000, 0)";
    target.batch_execute(INSERT).await?;
    source.batch_execute(INSERT).await?;
    source.batch_execute("UPDATE accounts SET balance = 7 WHERE id = 1000").await?;

    let status = async |column: &str| text(target, &format!("SELECT {column} FROM pg_subscription_status")).await;
    eventually(async || status("state").await.is_ok_and(|state| state == "stopped")).await?;
    assert!(status("error").await?.contains("INSERT of row (id)=(1000) in table \"public.accounts\""));
    assert_eq!(text(target, "SELECT balance::text FROM accounts WHERE id = 1000").await?, "0");

    target.batch_execute(&format!("ALTER SUBSCRIPTION s SKIP (lsn = '{}')", status("error_lsn::text").await?)).await?;
    catch_up(source, target).await
}

/// Changes hot rows, an identity column, and single ones among equal rows.
async fn write(source: &Client) -> Result<()> {
    for _ in 0..10 {
        let transfer = "UPDATE accounts SET balance = balance + 1, tags = '{a,b}' WHERE id < 4;
            INSERT INTO events VALUES (1, '{}'), (1, '{}')";
        source.batch_execute(transfer).await?;
    }
    source.batch_execute("UPDATE accounts SET id = DEFAULT WHERE id = (SELECT min(id) FROM accounts)").await?;
    source.batch_execute("UPDATE events SET kind = NULL WHERE ctid = (SELECT ctid FROM events LIMIT 1)").await?;
    Ok(source.batch_execute("DELETE FROM events WHERE ctid = (SELECT ctid FROM events WHERE kind = 1 LIMIT 1)").await?)
}

/// Waits until all is applied, and compares the tables.
async fn catch_up(source: &Client, target: &Client) -> Result<()> {
    let end = text(source, "SELECT pg_current_wal_lsn()::text").await?;
    let state = format!("SELECT state FROM pg_subscription_status WHERE applied_lsn >= '{end}'");
    eventually(async || text(target, &state).await.is_ok_and(|state| state == "streaming")).await?;

    for table in ["accounts", "events"] {
        let rows = format!("SELECT string_agg(r::text, ' ' ORDER BY r::text) FROM {table} r");
        assert_eq!(text(target, &rows).await?, text(source, &rows).await?);
    }
    Ok(())
}

async fn text(client: &Client, query: &str) -> Result<String> {
    Ok(client.query_one(query, &[]).await?.try_get(0)?)
}

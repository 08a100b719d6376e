//! Backup schedules on a real node.

use anyhow::Result;
use tempfile::TempDir;

use crate::health::metric;
use crate::support::{Node, eventually};

#[tokio::test]
async fn a_schedule_survives_a_restart_and_its_backup_restores() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    assert!(metric(&node, "backup_age_seconds").await.is_err(), "there is no backup yet");

    client.batch_execute("CREATE TABLE t AS SELECT 7 AS v").await?;
    let create = "CREATE SCHEDULE $1 FOR BACKUP TABLE t INTO $2 WITH encryption_passphrase = 'sesame' RECURRING $3";
    client.query_one(create, &[&"nightly", &"nodelocal://1/nightly", &"@daily"]).await?;
    let command: String = client.query_one("SHOW SCHEDULE $1", &[&"nightly"]).await?.get("command");
    assert!(!command.contains("sesame"), "{command}");
    node.kill().await?;

    let node = Node::start(data.path()).await?;
    eventually(async || metric(&node, "backup_age_seconds").await.is_ok()).await?;
    let client = node.connect().await?;
    client.batch_execute("DROP TABLE t").await?;
    client
        .batch_execute("RESTORE TABLE t FROM LATEST IN 'nodelocal://1/nightly' WITH encryption_passphrase = 'sesame'")
        .await?;
    assert_eq!(client.query_one("TABLE t", &[]).await?.get::<_, i32>(0), 7);
    Ok(())
}

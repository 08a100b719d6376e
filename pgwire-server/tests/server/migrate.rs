//! `meridian migrate` without a PostgreSQL server. `jepsen/drivers/migration.py` tests whole migrations.

use anyhow::Result;

use crate::support::{Node, meridian};

#[tokio::test]
async fn mistakes_are_named_without_the_password() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let server = format!("postgresql://postgres:hush@127.0.0.1:{}", node.sql_port);
    let to = format!("{server}/postgres");

    for (from, expected) in [
        (server.clone(), "--from must name a database"),
        (format!("{to}?sslmode=hush"), "invalid --from"),
        (format!("{to}?sslmode=require"), "SSL was required"),
        (format!("{server}/missing"), "does not exist"),
        (to.clone(), "--from must name the PostgreSQL database"),
    ] {
        let output = meridian().args(["migrate", "--from", &from, "--to", &to]).output().await?;
        let error = String::from_utf8(output.stderr)?;
        assert!(!output.status.success() && error.contains(expected) && !error.contains("hush"), "{error}");
    }
    node.stop().await
}

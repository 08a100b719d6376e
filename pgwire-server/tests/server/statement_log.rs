//! The settings that write statements to the log.

use anyhow::Result;

use crate::support::Node;

#[tokio::test]
async fn statements_are_logged_by_kind_and_without_passwords() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    let statements = [
        ("SET log_statement = ddl", false),
        ("CREATE TABLE t (n int)", true),
        ("INSERT INTO t VALUES (1)", false),
        ("SET log_statement = mod", false),
        ("INSERT INTO t VALUES (2)", true),
        ("SELECT 3 FROM t", false),
        ("CREATE ROLE ann PASSWORD 'hidden'", false),
        ("SET log_min_duration_statement = 0", false),
        ("SELECT 4 FROM t", true),
    ];
    for (sql, _) in statements {
        client.batch_execute(sql).await?;
    }

    let log = node.log();
    for (sql, is_logged) in statements {
        assert_eq!(log.contains(sql), is_logged, "{sql} in:\n{log}");
    }
    assert!(log.contains("CREATE ROLE ann ..."), "{log}");
    node.stop().await
}

//! The statement log, the audit log, and the statistics that depend on the protocol.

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
    node.logged("SELECT 4 FROM t").await?;

    let log: String = node.log().lines().filter(|line| line.contains("statement_log")).collect();
    for (sql, is_logged) in statements {
        assert_eq!(log.contains(sql), is_logged, "{sql} in:\n{log}");
    }
    assert!(log.contains("CREATE ROLE ann PASSWORD '<redacted>'"), "{log}");
    node.stop().await
}

#[tokio::test]
async fn logins_ddl_and_grants_are_audited_with_their_outcomes() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start_with(data.path(), &["start-single-node", "--insecure", "--log-format=json"]).await?;
    let admin = node.connect().await?;
    admin.batch_execute("DO $$ BEGIN CREATE USER ann PASSWORD 'hidden'; END $$").await?;
    admin.batch_execute("BEGIN; CREATE TABLE t (); SAVEPOINT s; GRANT ALL ON t TO ann; ROLLBACK TO s; COMMIT").await?;
    assert!(node.log_in("ann", "postgres").await?.batch_execute("DROP TABLE t").await.is_err());
    assert!(node.log_in("nobody", "postgres").await.is_err());
    node.logged("nobody").await?;

    let log = node.log();
    let audited = log.lines().filter(|line| line.contains(r#""target":"audit""#));
    let events = Vec::from_iter(audited.skip_while(|line| !line.contains("CREATE USER")));
    let expected = [
        ("statement", "PASSWORD '<redacted>'"),
        ("committed", "[1]"),
        ("statement", "CREATE TABLE t ()"),
        ("statement", "GRANT ALL ON t TO ann"),
        ("rolled back", "[3]"),
        ("committed", "[2]"),
        ("login", r#""client":"127.0.0.1""#),
        ("statement", r#""user":"ann""#),
        ("failed", "42501"),
        ("rolled back", "[1]"),
        ("login failed", "28000"),
    ];
    assert_eq!(events.len(), expected.len(), "{log}");
    for (event, (message, detail)) in events.into_iter().zip(expected) {
        assert!(event.contains(&format!(r#""message":"{message}""#)) && event.contains(detail), "{event}");
    }
    assert!(!log.contains("hidden"), "{log}");
    node.stop().await
}

#[tokio::test]
async fn a_portal_is_one_call_however_it_is_fetched() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let mut client = node.connect().await?;
    for fetches in [1, 3] {
        let transaction = client.transaction().await?;
        let portal = transaction.bind("SELECT generate_series(1, 5)", &[]).await?;
        for _ in 0..fetches {
            transaction.query_portal(&portal, 2).await?;
        }
        transaction.commit().await?;
    }

    let query = "SELECT calls, rows FROM pg_statement_statistics WHERE query = 'SELECT generate_series($1, $2)'";
    let row = client.query_one(query, &[]).await?;
    assert_eq!((row.get::<_, i64>(0), row.get::<_, i64>(1)), (2, 2 + 5));
    node.stop().await
}

//! Changefeeds to a webhook that fails, and to a directory.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use axum::http::{HeaderMap, StatusCode};
use serde_json::Value;
use tempfile::TempDir;
use tokio_postgres::Client;

use crate::support::{Node, eventually};

#[derive(Default)]
struct Receiver {
    is_down: AtomicBool,
    messages: Mutex<Vec<String>>,
}

impl Receiver {
    /// Returns it with its URL. It accepts only the authorization `sesame`.
    async fn start() -> Result<(Arc<Receiver>, String)> {
        let receiver = Arc::new(Receiver::default());
        let served = receiver.clone();
        let handler = move |headers: HeaderMap, body: String| std::future::ready(served.receive(&headers, &body));

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("webhook-http://{}/in", listener.local_addr()?);
        let router = axum::Router::new().route("/in", axum::routing::post(handler));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok((receiver, url))
    }

    fn receive(&self, headers: &HeaderMap, body: &str) -> StatusCode {
        if self.is_down.load(Ordering::SeqCst) || headers.get("authorization").is_none_or(|value| value != "sesame") {
            return StatusCode::SERVICE_UNAVAILABLE;
        }

        let body: Value = body.parse().expect("the body is JSON");
        let mut messages = self.messages.lock().expect("no handler has panicked");
        for summary in body["payload"].as_array().into_iter().flatten().map(summary) {
            if !messages.contains(&summary) {
                messages.push(summary);
            }
        }
        StatusCode::OK
    }

    /// The first deliveries.
    fn messages(&self) -> Vec<String> {
        self.messages.lock().expect("no handler has panicked").clone()
    }
}

fn summary(message: &Value) -> String {
    format!("{} {} {}", message["op"].as_str().unwrap_or_default(), message["key"], message["after"]["v"])
}

/// Waits until the newest changefeed has this status, and an error that contains this text.
async fn await_error(client: &Client, status: &str, text: &str) -> Result<()> {
    let is_shown = async || {
        let rows = client.query("SHOW CHANGEFEED JOBS", &[]).await.unwrap_or_default();
        rows.iter().max_by_key(|row| row.get::<_, i64>("job_id")).is_some_and(|row| {
            let error: Option<&str> = row.get("error");
            row.get::<_, &str>("status") == status && error.is_some_and(|error| error.contains(text))
        })
    };
    eventually(is_shown).await.context(text.to_owned())
}

fn messages_in(directory: &Path) -> Result<Vec<String>> {
    Ok(values_in(directory)?.iter().map(summary).collect())
}

fn values_in(directory: &Path) -> Result<Vec<Value>> {
    let files = std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let mut files = files.collect::<Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "ndjson"));
    files.sort();

    let text = files.iter().map(std::fs::read_to_string).collect::<Result<String, _>>()?;
    text.lines().map(|line| Ok(line.parse()?)).collect()
}

#[tokio::test]
async fn a_webhook_gets_every_change_in_order_across_an_outage_and_a_crash() -> Result<()> {
    let (data, (receiver, url)) = (TempDir::new()?, Receiver::start().await?);
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute("CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a'), (2, 'b')").await?;
    let create = "CREATE CHANGEFEED FOR t INTO $1 WITH webhook_auth_header = 'sesame', batch_messages = '1'";
    client.query_one(create, &[&url]).await?;
    eventually(async || receiver.messages().len() == 2).await?;

    receiver.is_down.store(true, Ordering::SeqCst);
    client.batch_execute("UPDATE t SET v = 'c' WHERE k = 1; UPDATE t SET k = 3 WHERE k = 2").await?;
    client.batch_execute("TRUNCATE t").await?;
    await_error(&client, "running", "503").await?;
    node.kill().await?;

    receiver.is_down.store(false, Ordering::SeqCst);
    let _node = Node::start(data.path()).await?;
    let expected = [
        r#"r {"k":1} "a""#,
        r#"r {"k":2} "b""#,
        r#"u {"k":1} "c""#,
        r#"d {"k":2} null"#,
        r#"c {"k":3} "b""#,
        "t null null",
    ];
    eventually(async || receiver.messages().len() >= expected.len()).await?;
    assert_eq!(receiver.messages(), expected);
    Ok(())
}

#[tokio::test]
async fn a_changefeed_sends_only_what_its_owner_may_read() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let admin = node.connect().await?;
    let setup =
        "CREATE ROLE ann LOGIN; CREATE TABLE t (k int PRIMARY KEY, v text); CREATE TABLE secret (k int PRIMARY KEY);
                 GRANT SELECT ON t TO ann; CREATE EXTERNAL CONNECTION files AS 'nodelocal://1/ann';
                 GRANT USAGE ON EXTERNAL CONNECTION files TO ann";
    admin.batch_execute(setup).await?;
    admin.batch_execute("CREATE CHANGEFEED FOR secret INTO 'nodelocal://1/secret'").await?;

    let ann = node.log_in("ann", "postgres").await?;
    for (rest, sqlstate) in [
        ("secret INTO 'external://files'", "42501"),
        ("t INTO 'nodelocal://1/ann'", "42501"),
        ("t INTO 'webhook-http://127.0.0.1:1/'", "42501"),
        ("t INTO 'kafka://broker'", "0A000"),
        ("t INTO 'external://files' WITH resolved", "0A000"),
        ("t INTO 'external://files' WITH batch_interval = 'soon'", "22023"),
    ] {
        let error = ann.batch_execute(&format!("CREATE CHANGEFEED FOR {rest}")).await.err().context(rest)?;
        assert_eq!(error.code().map(|code| code.code()), Some(sqlstate), "{rest}");
    }

    ann.batch_execute("CREATE CHANGEFEED FOR t INTO 'external://files' WITH batch_interval = '0s'").await?;
    admin.batch_execute("INSERT INTO secret VALUES (7); INSERT INTO t VALUES (1, 'a')").await?;
    let directory = data.path().join("extern/ann");
    eventually(async || messages_in(&directory).is_ok_and(|messages| !messages.is_empty())).await?;

    admin.batch_execute("REVOKE SELECT ON t FROM ann").await?;
    admin.batch_execute("INSERT INTO t VALUES (2, 'b')").await?;
    await_error(&ann, "failed", "permission denied").await?;
    assert_eq!(messages_in(&directory)?, [r#"c {"k":1} "a""#]);
    assert_eq!(admin.query("SELECT slot_name FROM pg_replication_slots", &[]).await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_deferrable_primary_key_is_no_key() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    let setup = "CREATE TABLE t (k int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, v text);
                 ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1, 'old')";
    client.batch_execute(setup).await?;
    client.batch_execute("CREATE CHANGEFEED FOR t INTO 'nodelocal://1/t' WITH batch_interval = '0s'").await?;

    // A consumer that went by `k` would end up without the new row.
    client.batch_execute("INSERT INTO t VALUES (1, 'new'); DELETE FROM t WHERE v = 'old'").await?;
    let directory = data.path().join("extern/t");
    eventually(async || messages_in(&directory).is_ok_and(|messages| messages.len() == 3)).await?;
    assert_eq!(messages_in(&directory)?, [r#"r null "old""#, r#"c null "new""#, "d null null"]);
    Ok(())
}

#[tokio::test]
async fn a_row_without_a_key_is_identified_by_all_its_values() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute("CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')").await?;
    let create = "CREATE CHANGEFEED FOR t INTO 'nodelocal://1/t' WITH no_initial_scan, batch_interval = '0s'";
    client.batch_execute(create).await?;

    client.batch_execute("ALTER TABLE t DROP CONSTRAINT t_pkey").await?;
    client.batch_execute("UPDATE t SET v = 'b'; DELETE FROM t").await?;
    let directory = data.path().join("extern/t");
    eventually(async || messages_in(&directory).is_ok_and(|messages| messages.len() == 2)).await?;
    let old_rows = Vec::from_iter(values_in(&directory)?.iter().map(|message| message["before"].to_string()));
    assert_eq!(old_rows, [r#"{"k":1,"v":"a"}"#, r#"{"k":1,"v":"b"}"#]);
    Ok(())
}

#[tokio::test]
async fn a_streamed_table_gets_no_unlogged_partition() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    let setup =
        "CREATE TABLE t (k int PRIMARY KEY) PARTITION BY LIST (k); CREATE UNLOGGED TABLE loose (k int NOT NULL);
                 CREATE TABLE one PARTITION OF t FOR VALUES IN (1)";
    client.batch_execute(setup).await?;
    client.batch_execute("CREATE CHANGEFEED FOR t INTO 'nodelocal://1/t'").await?;

    for statement in [
        "CREATE UNLOGGED TABLE rest PARTITION OF t DEFAULT",
        "ALTER TABLE t ATTACH PARTITION loose DEFAULT",
        "ALTER TABLE one SET UNLOGGED",
    ] {
        let error = client.batch_execute(statement).await.err().context(statement)?;
        assert_eq!(error.code().map(|code| code.code()), Some("55000"), "{statement}");
    }
    Ok(())
}

#[tokio::test]
async fn the_path_of_a_webhook_is_a_credential() -> Result<()> {
    let (data, (receiver, url)) = (TempDir::new()?, Receiver::start().await?);
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute("CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')").await?;
    client.batch_execute(&format!("CREATE EXTERNAL CONNECTION hook AS '{url}/revoked'")).await?;
    client.batch_execute("CREATE CHANGEFEED FOR t INTO 'external://hook' WITH webhook_auth_header = 'sesame'").await?;
    await_error(&client, "running", "404").await?;

    let shown = client.query_one("SHOW EXTERNAL CONNECTIONS", &[]).await?;
    assert_eq!(Some(shown.get::<_, &str>("connection_uri")), url.strip_suffix("/in"));

    client.batch_execute(&format!("ALTER EXTERNAL CONNECTION hook AS '{url}'")).await?;
    eventually(async || receiver.messages() == [r#"r {"k":1} "a""#]).await?;
    Ok(())
}

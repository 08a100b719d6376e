//! The console's API applies the rules and privileges of SQL. `console/tests/browser` tests its pages and TLS.

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::{Node, eventually};

/// The status and the whole response. A node's SQL, RPC and HTTP ports are consecutive.
async fn http(node: &Node, request: &str, token: &str, body: &str) -> Result<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", node.sql_port + 2)).await?;
    let headers = format!("Host: localhost\r\nContent-Type: application/json\r\nAuthorization: Bearer {token}");
    let request = format!("{request} HTTP/1.0\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok((response.split(' ').nth(1).context("no status")?.parse()?, response))
}

/// Returns the token. The error is the response.
pub async fn log_in(node: &Node, user: &str, password: &str) -> Result<String> {
    let body = format!(r#"{{"user":"{user}","database":"postgres","password":"{password}"}}"#);
    let (_, response) = http(node, "POST /api/login", "", &body).await?;
    let (_, token) = response.split_once(r#"{"token":""#).with_context(|| response.clone())?;
    Ok(token.trim_end_matches("\"}").to_owned())
}

pub async fn query(node: &Node, token: &str, name: &str, argument: &str) -> Result<(u16, String)> {
    http(node, "POST /api/query", token, &format!(r#"{{"name":"{name}","argument":"{argument}"}}"#)).await
}

#[tokio::test]
async fn pages_and_queries_are_served() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;

    let (_, page) = http(&node, "GET /", "", "").await?;
    assert!(page.contains("default-src 'none'") && page.contains("console/main.js"), "{page}");
    assert!(http(&node, "GET /console/main.js", "", "").await?.1.contains("text/javascript"));
    assert_eq!(http(&node, "GET /console/missing.js", "", "").await?.0, 404);

    let token = log_in(&node, "postgres", "").await?;
    let plain = ["hot-ranges", "ranges", "unavailable-ranges", "sessions", "locks", "jobs"].map(|name| (name, ""));
    let more = [
        ("hot-keys", ""),
        ("conflicts", ""),
        ("tables", ""),
        ("table", "1"),
        ("table-indexes", "1"),
        ("table-size", "1"),
    ];
    for (name, argument) in plain.into_iter().chain(more).chain([("range-decisions", "1"), ("statements", "calls")]) {
        let (status, response) = query(&node, &token, name, argument).await?;
        assert_eq!(status, 200, "{name}: {response}");
    }
    for (name, argument) in [("SELECT 1", ""), ("cancel-job", "1; SELECT 1"), ("statements", "query")] {
        assert_eq!(query(&node, &token, name, argument).await?.0, 400, "{name}");
    }

    // Ties the charts to the names of the node's metrics.
    let client = node.connect().await?;
    eventually(async || {
        assert!(client.batch_execute("SELECT 1; SELECT 1 / 0").await.is_err());
        let history = http(&node, "POST /api/history", &token, r#"{"seconds":60}"#).await;
        history.is_ok_and(|(_, text)| text.contains("\"22012\":") && text.contains("\"p50\":0."))
    })
    .await?;

    http(&node, "POST /api/logout", &token, "{}").await?;
    assert_eq!(query(&node, &token, "sessions", "").await?.0, 401);
    node.stop().await
}

#[tokio::test]
#[ignore = "slow"]
async fn charts_and_events_survive_a_kill() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let call = async |node: &Node, name: &str| -> Result<serde_json::Value> {
        let token = log_in(node, "postgres", "").await?;
        let (_, response) = http(node, &format!("POST /api/{name}"), &token, r#"{"seconds":3600}"#).await?;
        Ok(serde_json::from_str(response.split_once("\r\n\r\n").context("no body")?.1)?)
    };

    // Ties the vitals to the names of the node's metrics: each has a value at some time.
    let client = node.connect().await?;
    let has_all = |point: &serde_json::Value| {
        point["nodes"]["1"].as_array().is_some_and(|values| values.iter().all(serde_json::Value::is_number))
    };
    eventually(async || {
        client.batch_execute("CREATE TEMP TABLE busy (); DROP TABLE busy").await.unwrap();
        call(&node, "vitals").await.unwrap()["points"].as_array().unwrap().iter().any(has_all)
    })
    .await?;
    let first_point = call(&node, "vitals").await?["points"][0].take();

    client.batch_execute("CREATE TABLE remembered (id int)").await?;
    let is_saved = || std::fs::read(data.path().join("console/history")).unwrap_or_default().escape_ascii().to_string();
    eventually(async || is_saved().contains("remembered")).await?;
    node.kill().await?;

    let node = Node::start(data.path()).await?;
    eventually(async || call(&node, "events").await.unwrap().to_string().contains("Table postgres.public.remembered"))
        .await?;
    eventually(async || call(&node, "vitals").await.unwrap()["points"][0] == first_point).await?;
    node.stop().await
}

#[tokio::test]
async fn sessions_follow_rules_roles_and_privileges() -> Result<()> {
    let home = TempDir::new()?;
    let rules = home.path().join("hba");
    std::fs::write(&rules, "host all postgres all trust\nhost all +banned all reject\nhost all all all scram-sha-256")?;
    let flag = format!("--hba-file={}", rules.display());
    let node = Node::start_with(&home.path().join("data"), &["start-single-node", "--insecure", &flag]).await?;
    let admin = node.connect().await?;
    admin.batch_execute("CREATE ROLE banned; CREATE USER ann PASSWORD 'right'").await?;

    for (user, password) in [("ann", "wrong"), ("ann", ""), ("nobody", "right")] {
        let error = log_in(&node, user, password).await.expect_err("the password is wrong");
        assert!(error.to_string().contains("password authentication failed"), "{error}");
    }

    let token = log_in(&node, "ann", "right").await?;
    for (change, expected) in [("GRANT pg_monitor TO ann", 200), ("REVOKE pg_monitor FROM ann", 403)] {
        admin.batch_execute(change).await?;
        for request in ["POST /api/cluster", "POST /api/history"] {
            assert_eq!(http(&node, request, &token, r#"{"seconds":60}"#).await?.0, expected, "{change}");
            assert_eq!(http(&node, request, "", r#"{"seconds":60}"#).await?.0, 401);
        }
    }

    for change in [
        "ALTER USER ann PASSWORD 'new'",
        "ALTER USER ann NOLOGIN",
        "ALTER USER ann VALID UNTIL '2000-01-01'",
        "GRANT banned TO ann",
        "DROP USER ann",
    ] {
        admin.batch_execute("DROP USER ann; CREATE USER ann PASSWORD 'right'").await?;
        let token = log_in(&node, "ann", "right").await?;
        admin.batch_execute(change).await?;
        assert_eq!(query(&node, &token, "sessions", "").await?.0, 401, "{change}");
        assert!(log_in(&node, "ann", "right").await.is_err(), "{change}");
    }
    Ok(())
}

//! Statement traces: their spans across nodes, who may see them, and their export.

use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use axum::Router;
use axum::http::HeaderMap;
use axum::routing::post;
use jepsen_harness::cluster::connect_to_database;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::support::{Node, eventually, free_ports};

#[derive(Debug)]
struct Span {
    node_id: i64,
    duration_ms: f64,
    operation: String,
    details: String,
}

async fn spans(client: &Client, statement: &str) -> Result<Vec<Span>> {
    let span = |row: tokio_postgres::Row| Span {
        node_id: row.get("node_id"),
        duration_ms: row.get("duration_ms"),
        operation: row.get::<_, &str>("operation").trim().to_owned(),
        details: row.get("details"),
    };
    Ok(client.query(statement, &[]).await?.into_iter().map(span).collect())
}

async fn column(client: &Client, statement: &str, name: &str) -> Result<Vec<String>> {
    let value = |message| match message {
        SimpleQueryMessage::Row(row) => Some(row.get(name).unwrap_or("NULL").to_owned()),
        _ => None,
    };
    Ok(client.simple_query(statement).await?.into_iter().filter_map(value).collect())
}

#[tokio::test]
async fn a_trace_follows_a_blocked_update_to_its_leaseholder_and_holds_no_values() -> Result<()> {
    let data = tempfile::tempdir()?;
    let demo = Node::demo(data.path(), &[]).await?;
    let holder = demo.connect().await?;
    holder.batch_execute("CREATE TABLE vault (name text PRIMARY KEY, note text)").await?;
    holder.batch_execute("SET CLUSTER SETTING kv.allocator.lease_rebalancing.enabled = false").await?;
    holder.batch_execute("INSERT INTO vault VALUES ('secret key', 'secret note')").await?;
    let leaseholder: i64 = column(&holder, "SHOW RANGES FROM TABLE vault", "leaseholder").await?[0].parse()?;
    let (mut gateway, mut client) = (leaseholder, demo.connect().await?);
    for port in demo.sql_port..demo.sql_port + 3 {
        let other = connect_to_database(([127, 0, 0, 1], port).into(), "postgres").await?;
        other.batch_execute("SET statement_trace.enabled = on; SELECT").await?;
        let node_id = spans(&other, "SHOW TRACE").await?[0].node_id;
        if node_id != leaseholder {
            (gateway, client) = (node_id, other);
        }
    }

    holder.batch_execute("BEGIN; SELECT FROM vault FOR UPDATE").await?;
    let release = async {
        eventually(async || column(&holder, "SHOW LOCKS", "granted").await.is_ok_and(|all| all.contains(&"f".into())))
            .await?;
        let id = column(&holder, "SHOW LOCKS", "transaction_id").await?;
        holder.batch_execute("SELECT pg_sleep(0.2); ROLLBACK").await?;
        anyhow::Ok(id)
    };
    let update = client.batch_execute("UPDATE vault SET note = 'secret too' WHERE name = 'secret key' -- secret");
    let (lockers, updated) = tokio::join!(release, update);
    updated?;

    let trace = spans(&client, "SHOW TRACE").await?;
    let find = |operation: &str| trace.iter().find(|span| span.operation == operation).context(format!("{trace:#?}"));
    for operation in ["statement", "parse", "plan", "execute", "range request", "commit"] {
        assert_eq!(find(operation)?.node_id, gateway);
    }
    for operation in ["lock wait", "evaluate", "Raft replication"] {
        assert!(trace.iter().any(|span| span.operation == operation && span.node_id == leaseholder), "{trace:#?}");
    }
    let waits = || trace.iter().filter(|span| span.operation == "lock wait");
    assert!(waits().map(|span| span.duration_ms).sum::<f64>() >= 200.0, "{trace:#?}");
    assert!(lockers?.iter().any(|id| waits().any(|span| span.details == format!("holder={id}"))), "{trace:#?}");
    assert!(trace.iter().any(|span| span.details.contains("table=vault")), "{trace:#?}");
    assert!(!format!("{trace:?}").contains("secret"));

    // Another node finds the same trace.
    assert_eq!(
        column(&holder, "SHOW TRACES", "statement").await?[0].trim(),
        "UPDATE vault SET note = $1 WHERE name = $2"
    );
    let id = &column(&holder, "SHOW TRACES", "trace_id").await?[0];
    assert_eq!(spans(&holder, &format!("SHOW TRACE '{id}'")).await?.len(), trace.len());
    demo.stop().await
}

#[tokio::test]
async fn settings_and_privileges_select_the_traces() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let admin = node.connect().await?;
    admin.batch_execute("CREATE TABLE t AS SELECT generate_series(1, 20000) n; CREATE USER ann").await?;
    admin.batch_execute("ALTER ROLE ann SET statement_trace.enabled = on").await?;
    let code = |result: Result<(), tokio_postgres::Error>| result.err().and_then(|error| error.code().cloned());
    assert_eq!(code(admin.batch_execute("SHOW TRACE").await), Some(SqlState::UNDEFINED_OBJECT));
    assert_eq!(code(admin.batch_execute("SHOW TRACE '12'").await), Some(SqlState::INVALID_PARAMETER_VALUE));

    // A query's own threads continue the trace.
    admin.batch_execute("SET statement_trace.enabled = on; SELECT n % 7, count(*) FROM t GROUP BY 1").await?;
    admin.batch_execute("RESET statement_trace.enabled").await?;
    assert!(spans(&admin, "SHOW TRACE").await?.iter().any(|span| span.details.contains("table=t requests=Scan")));

    let ann = node.log_in("ann", "postgres").await?;
    ann.batch_execute("SELECT 1; SELECT 2 AS two").await?;
    assert!(ann.batch_execute("SELECT 1 / 0").await.is_err());
    ann.batch_execute("SET statement_trace.min_duration = '1h'; SELECT 'quick'; SET statement_trace.sample_rate = 0")
        .await?;
    ann.batch_execute("RESET statement_trace.min_duration; SELECT 'not sampled'").await?;
    assert_eq!(column(&ann, "SHOW TRACES", "statement").await?, ["SELECT $1 / $2", "SELECT $1 AS two", "SELECT $1"]);
    assert_eq!(column(&ann, "SHOW TRACES", "error_code").await?, ["22012", "NULL", "NULL"]);

    let all = column(&admin, "SHOW TRACES", "trace_id").await?;
    assert_eq!(all.len(), 4);
    ann.batch_execute(&format!("SHOW TRACE '{}'", all[0])).await?;
    assert_eq!(code(ann.batch_execute(&format!("SHOW TRACE '{}'", all[3])).await), Some(SqlState::UNDEFINED_OBJECT));

    // The settings at the start of a statement count.
    admin
        .batch_execute(
            "BEGIN; SET LOCAL statement_trace.enabled = on; SET app.tenant = acme; DELETE FROM t WHERE n = 1; COMMIT",
        )
        .await?;
    assert_eq!(
        column(&admin, "SHOW TRACES", "statement").await?[..3],
        ["COMMIT", "DELETE FROM t WHERE n = $1", "SELECT $1 / $2"]
    );

    admin.batch_execute("SET statement_trace.enabled = on; ALTER ROLE ann SET app.tenant=acme").await?;
    assert_eq!(column(&admin, "SHOW TRACES", "statement").await?[0], "ALTER ROLE ann SET ...");

    // DDL waits for a reader, and its failure is still the latest trace after the rollback.
    admin.batch_execute("GRANT SELECT ON t TO ann").await?;
    ann.batch_execute("BEGIN; SELECT FROM t LIMIT 1").await?;
    assert!(admin.batch_execute("BEGIN; SET LOCAL lock_timeout = 300; TRUNCATE t").await.is_err());
    admin.batch_execute("ROLLBACK").await?;
    let trace = spans(&admin, "SHOW TRACE").await?;
    assert!(trace.iter().any(|span| span.operation == "table lock wait" && span.details == "table=t"), "{trace:#?}");
    ann.batch_execute("COMMIT").await?;
    node.stop().await
}

#[tokio::test]
async fn traces_are_exported_once_the_collector_is_up() -> Result<()> {
    let (data, [port]) = (tempfile::tempdir()?, free_ports());
    let endpoint = format!("--otlp-endpoint=http://127.0.0.1:{port}/otlp/");
    let flags = ["start-single-node", "--insecure", &endpoint, "--otlp-headers=x-token=secret"];
    let node = Node::start_with(data.path(), &flags).await?;
    let client = node.connect().await?;
    client.batch_execute("SET statement_trace.enabled = on; SELECT 1").await?;
    node.logged("failed to export statement traces").await?;
    assert!(!node.log().contains("secret"));

    let received = Arc::new(Mutex::new(Vec::new()));
    let sink = received.clone();
    let collect = move |headers: HeaderMap, body: String| {
        assert_eq!(
            (headers["x-token"].as_bytes(), headers["content-type"].as_bytes()),
            (&b"secret"[..], &b"application/json"[..])
        );
        let request: Value = serde_json::from_str(&body).unwrap();
        sink.lock().unwrap().extend(request["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().unwrap().clone());
        std::future::ready("{}")
    };
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/otlp/v1/traces", post(collect))).await });

    assert!(client.batch_execute("SELECT 'secret'::int").await.is_err());
    eventually(async || !received.lock().unwrap().is_empty()).await?;
    let id = column(&client, "SHOW TRACES", "trace_id").await?.remove(0);
    let spans = received.lock().unwrap().clone();
    assert!(spans.len() > 1 && spans.iter().all(|span| span["traceId"] == id), "{spans:#?}");
    assert_eq!((&spans[0]["status"]["code"], &spans[1]["parentSpanId"]), (&Value::from(2), &spans[0]["spanId"]));
    let root = spans[0].to_string();
    assert!(
        root.contains("SELECT $1::int") && root.contains("22P02") && !format!("{spans:?}").contains("secret"),
        "{root}"
    );
    node.stop().await?;

    let refused =
        Node::start_with(data.path(), &["start-single-node", "--insecure", "--otlp-endpoint=localhost:4318"]).await;
    assert!(refused.is_err_and(|error| format!("{error:#}").contains("must be an http or https URL")));
    Ok(())
}

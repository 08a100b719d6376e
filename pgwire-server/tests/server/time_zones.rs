//! Built-in and supplied time zone rules. They are not in the corpus, because PostgreSQL's answers depend on its tzdata package.

use std::fs;
use std::time::Duration;

use anyhow::Result;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_postgres::Client;

use crate::support::Node;

/// The local hour at noon UTC.
async fn hour(client: &Client, date: &str, zone: &str) -> Result<i32> {
    let query = format!("SELECT extract(hour FROM timestamptz '{date} 12:00Z' AT TIME ZONE '{zone}')::int");
    Ok(client.query_one(&query, &[]).await?.get(0))
}

/// A TZif file of version 1, without transitions.
fn fixed_zone(hours_east: i32) -> Vec<u8> {
    let mut file = b"TZif".to_vec();
    file.resize(36, 0);
    // One local time type, four bytes of abbreviations, and the type's offset.
    file.extend([1, 4, hours_east * 3600].into_iter().flat_map(i32::to_be_bytes));
    file.extend(b"\0\0NEW\0");
    file
}

#[tokio::test]
async fn the_built_in_rules_are_current() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;

    for (date, zone, expected) in [
        ("2026-12-31", "America/Vancouver", 5),
        ("2026-12-31", "America/Edmonton", 6),
        ("2026-12-31", "America/Winnipeg", 7),
        ("2026-12-31", "America/Havana", 8),
        ("2026-12-31", "Africa/Casablanca", 12),
        ("2025-12-31", "America/Vancouver", 4),
        ("20000-07-01", "Europe/Berlin", 14),
    ] {
        assert_eq!(hour(&client, date, zone).await?, expected, "{zone} on {date}");
    }
    // This parses every zone.
    assert!(client.query("SELECT abbrev FROM pg_timezone_names", &[]).await?.len() > 500);
    Ok(())
}

#[tokio::test]
async fn supplied_rules_are_used_and_a_mismatch_is_reported() -> Result<()> {
    let (first_data, second_data, zones) = (TempDir::new()?, TempDir::new()?, TempDir::new()?);
    fs::create_dir(zones.path().join("Asia"))?;
    fs::write(zones.path().join("Asia/Tokyo"), fixed_zone(3))?;
    fs::write(zones.path().join("tzdata.zi"), "# version 2999a\nL Asia/Tokyo Japan\n")?;

    // A node's RPC and HTTP ports follow its SQL port.
    let first = Node::start(first_data.path()).await?;
    let join = format!("--join=127.0.0.1:{}", first.sql_port + 1);
    let flag = format!("--time-zone-dir={}", zones.path().display());
    let second = Node::start_with(second_data.path(), &["start", "--insecure", &join, &flag]).await?;
    let client = second.connect().await?;
    for (zone, expected) in [("asia/tokyo", 15), ("Japan", 15), ("Asia/Seoul", 21)] {
        assert_eq!(hour(&client, "2020-01-01", zone).await?, expected, "{zone}");
    }

    let warned = async {
        while !second.log().contains("a node uses different time zone rules") {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), warned).await?;

    let rows = client.query("SHOW TIME ZONE RULES", &[]).await?;
    assert_eq!(rows.iter().map(|row| row.get("agrees")).collect::<Vec<bool>>(), [false, true]);
    assert_eq!(rows[0].get::<_, &str>("source"), "built-in");
    assert_eq!(rows[1].get::<_, &str>("version"), "2999a");

    let mut http = tokio::net::TcpStream::connect(("127.0.0.1", second.sql_port + 2)).await?;
    http.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
    let mut metrics = String::new();
    http.read_to_string(&mut metrics).await?;
    assert!(metrics.contains("meridian_time_zone_rules_mismatches 1\n"), "{metrics}");
    Ok(())
}

#[tokio::test]
async fn unusable_rules_stop_the_node() -> Result<()> {
    let (data, zones) = (TempDir::new()?, TempDir::new()?);
    let flag = format!("--time-zone-dir={}", zones.path().display());

    for (file, content, expected) in [
        ("README", "", "no version found"),
        ("+VERSION", "2999a", "no compiled time zone"),
        ("Japan", "TZif2", "invalid time zone file Japan"),
    ] {
        fs::write(zones.path().join(file), content)?;
        let started = Node::start_with(data.path(), &["start-single-node", "--insecure", &flag]).await;
        let Err(error) = started else { panic!("the node started despite {file}") };
        assert!(error.to_string().contains(expected), "{error}");
    }
    Ok(())
}

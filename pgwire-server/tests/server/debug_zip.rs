//! `meridian debug zip` collects from every node, and names what it could not get.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::Result;
use tempfile::TempDir;

use crate::support::{Node, run};

async fn collect(node: &Node, path: &Path, user: &str) -> Result<BTreeMap<String, String>> {
    run(&["debug", "zip", &path.to_string_lossy(), "--port", &node.sql_port.to_string(), "--user", user]).await?;
    assert_eq!(path.metadata()?.permissions().mode() & 0o077, 0);

    let mut archive = zip::ZipArchive::new(std::fs::File::open(path)?)?;
    let mut files = BTreeMap::new();
    for index in 0..archive.len() {
        let file = archive.by_index(index)?;
        let name = file.enclosed_name().expect("a relative path").display().to_string();
        files.insert(name, std::io::read_to_string(file)?);
    }
    Ok(files)
}

#[tokio::test]
async fn the_archive_covers_all_nodes_and_names_missing_ones() -> Result<()> {
    let home = TempDir::new()?;
    let path = |name: &str| home.path().join(name);
    let first = Node::start(&path("1")).await?;
    let second = Node::start_with(&path("2"), &["start", "--insecure", "--join", &first.rpc_address()]).await?;
    let session = first.connect().await?;
    session.batch_execute("CREATE TABLE pets (id int PRIMARY KEY); CREATE USER ann IN ROLE pg_monitor").await?;

    let files = collect(&second, &path("all.zip"), "postgres").await?;
    assert_eq!(files["problems.txt"], "");
    assert!(files["cluster/indexes.json"].contains("pets_pkey"));
    for (id, node) in [(1, &first), (2, &second)] {
        assert!(files[&format!("nodes/{id}/log.txt")].contains(&format!("-p {}", node.sql_port)));
        assert!(files[&format!("nodes/{id}/metrics.txt")].contains("meridian_ready"));
    }
    assert!(
        collect(&first, &path("all.zip"), "postgres").await.is_err_and(|error| error.to_string().contains("exists"))
    );

    let files = collect(&first, &path("monitor.zip"), "ann").await?;
    assert!(files["problems.txt"].contains("must be superuser") && !files.contains_key("nodes/1/log.txt"));

    second.kill().await?;
    let files = collect(&first, &path("partial.zip"), "postgres").await?;
    assert!(files["problems.txt"].contains("nodes/2/log.txt") && files.contains_key("nodes/1/log.txt"));
    Ok(())
}

#[tokio::test]
async fn only_the_end_of_a_long_log_is_kept() -> Result<()> {
    let home = TempDir::new()?;
    let node = Node::start(&home.path().join("data")).await?;
    let session = node.connect().await?;
    session.batch_execute("SET log_statement = 'all'").await?;
    for number in 0..100 {
        session.batch_execute(&format!("SELECT 'line {number}.{}'", "é".repeat(10_000))).await?;
    }

    let log = &collect(&node, &home.path().join("log.zip"), "postgres").await?["nodes/1/log.txt"];
    assert!(log.len() <= 1 << 20 && log.contains("line 99.") && !log.contains("line 0."), "{} bytes", log.len());
    Ok(())
}

//! How long definitions take: single ones on an empty table, in a catalog of few tables and of many; and whole schemas.

use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{connect, connect_to_database};
use tokio_postgres::Client;

/// One table's life.
const STATEMENTS: [(&str, &str); 5] = [
    ("CREATE TABLE", "CREATE TABLE brief (id int PRIMARY KEY, n int)"),
    ("CREATE INDEX", "CREATE INDEX ON brief (n)"),
    ("ALTER TABLE", "ALTER TABLE brief ADD COLUMN m int"),
    ("TRUNCATE", "TRUNCATE brief"),
    ("DROP TABLE", "DROP TABLE brief"),
];
const LIVES: usize = 31;
pub(super) const MANY_TABLES: usize = 5_000;
const TABLES_A_TRANSACTION: usize = 500;

/// Prints the times of single statements, before and after it has made many tables.
pub(super) async fn measure(system: &str, port: u16) -> Result<()> {
    connect(port).await?.batch_execute("CREATE DATABASE definitions").await?;
    let client = connect_to_database(([127, 0, 0, 1], port).into(), "definitions").await?;
    println!("{system}: medians on an empty table: {}", medians(&client).await?);
    let begun = Instant::now();
    create_many_tables(&client).await?;
    println!("{system}: {MANY_TABLES} tables, {TABLES_A_TRANSACTION} a transaction, took {:.1?}", begun.elapsed());
    println!("{system}: medians beside them: {}", medians(&client).await?);
    Ok(())
}

/// Creates [`MANY_TABLES`] empty tables.
pub(super) async fn create_many_tables(client: &Client) -> Result<()> {
    for first in (0..MANY_TABLES).step_by(TABLES_A_TRANSACTION) {
        let create = |number| format!("CREATE TABLE t{number} (id int PRIMARY KEY, name text);");
        client.batch_execute(&(first..first + TABLES_A_TRANSACTION).map(create).collect::<String>()).await?;
    }
    Ok(())
}

async fn medians(client: &Client) -> Result<String> {
    let mut times = STATEMENTS.map(|(name, statement)| (name, statement, Vec::new()));
    for _ in 0..LIVES {
        for (_, statement, times) in &mut times {
            let begun = Instant::now();
            client.batch_execute(statement).await?;
            times.push(begun.elapsed());
        }
    }
    Ok(times.map(|(name, _, mut times)| format!("{name} {:.1?}", times.select_nth_unstable(LIVES / 2).1)).join(", "))
}

/// Has psql run each file in a new database, and prints how long that took.
pub(super) async fn load_schemas(system: &str, port: u16, files: &[impl AsRef<Path>]) -> Result<()> {
    for (number, file) in files.iter().map(AsRef::as_ref).enumerate() {
        let database = format!("schema_{number}");
        connect(port).await?.batch_execute(&format!("CREATE DATABASE {database}")).await?;
        let (mut psql, begun) = (tokio::process::Command::new("psql"), Instant::now());
        psql.args([
            "-X",
            "-v",
            "ON_ERROR_STOP=1",
            "-h",
            "127.0.0.1",
            "-U",
            "postgres",
            "-p",
            &port.to_string(),
            "-d",
            &database,
            "-f",
        ]);
        let output =
            psql.arg(file).stdin(Stdio::null()).kill_on_drop(true).output().await.context("psql cannot be run")?;
        ensure!(output.status.success(), "{system}: {}", String::from_utf8_lossy(&output.stderr));
        println!("{system}: {} took {:.2?}", file.display(), begun.elapsed());
    }
    Ok(())
}

//! BACKUP and RESTORE beside `pg_dump -Fd -j2` and `pg_restore -j2`, once each.
//!
//! The data is TPC-H's `lineitem`, cut into tables of equal size because PostgreSQL's tools use one process per table.
//! Each has a primary key. All backups go to the local disk.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::SinkExt;
use jepsen_harness::cluster::{Cluster, connect, connect_to_database};
use jepsen_harness::postgres;
use tokio::process::Command;
use tokio_postgres::Client;
use tpchgen::generators::LineItemGenerator;

use super::report::{Report, System};
use super::subject::Subject;

const TABLES: usize = 4;
const COLUMNS: &str = "id bigint PRIMARY KEY, orderkey bigint, partkey int, suppkey int, linenumber int,
    quantity numeric(15, 2), price numeric(15, 2), discount numeric(15, 2), tax numeric(15, 2), returnflag char(1),
    linestatus char(1), shipdate date, commitdate date, receiptdate date, instructions text, shipmode text, comment text";

const COLLECTION: &str = "'nodelocal://1/bench'";
const SIZE: &str = "size of the full backup, MB";
const MEMORY_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn measure(subjects: &[&Subject], mebibytes: usize, report: &mut Report) -> Result<()> {
    // A baseline build may have no BACKUP.
    for subject in subjects.iter().filter(|subject| !System::BASELINE.contains(&subject.system())) {
        let admin = connect(subject.port()).await?;
        admin.batch_execute("CREATE DATABASE original").await?;
        load(&open(subject, "original").await?, mebibytes).await?;
        subject.wait_until_idle().await?;

        match subject.cluster() {
            Some(cluster) => back_up_and_restore(subject, cluster, report).await?,
            None => dump_and_restore(subject, report).await?,
        }

        let original = fingerprints(&open(subject, "original").await?).await?;
        ensure!(fingerprints(&open(subject, "restored").await?).await? == original, "the restored rows differ");
        let rows: i64 = original.iter().map(|(rows, _)| rows).sum();
        println!("  {}: all {rows} rows ({mebibytes} MiB of CSV) were restored", subject.system().name());

        for database in ["original", "restored"] {
            admin.batch_execute(&format!("DROP DATABASE {database} WITH (FORCE)")).await?;
        }
        subject.wait_until_idle().await?;
    }
    Ok(())
}

async fn back_up_and_restore(subject: &Subject, cluster: &Cluster, report: &mut Report) -> Result<()> {
    let client = open(subject, "original").await?;
    let stored_bytes = || -> Result<u64> {
        (0..cluster.len()).map(|index| directory_bytes(&cluster.node(index).data().join("extern"))).sum()
    };
    let mut timed = async |what: &str, statement: String| {
        subject.wait_until_idle().await?;
        subject.print_resident(&format!("before the {what}"));

        let begun = Instant::now();
        let peak = peak_memory(cluster, &client, &statement).await?;
        report.add_time(what, subject.system(), begun);
        println!("    highest resident memory of a node: {} MiB", peak >> 20);
        report.add_single(format!("{what}, peak MiB of a node"), subject.system(), (peak >> 20) as f64);
        anyhow::Ok(())
    };

    timed("full backup", format!("BACKUP DATABASE original INTO {COLLECTION}")).await?;
    let full = stored_bytes()?;

    for table in 0..TABLES {
        client.batch_execute(&format!("UPDATE t{table} SET quantity = quantity + 1 WHERE id % 100 = 0")).await?;
    }
    timed("incremental backup", format!("BACKUP DATABASE original INTO LATEST IN {COLLECTION}")).await?;
    let percent = 100.0 * (stored_bytes()? - full) as f64 / full as f64;
    println!("    the full backup has {full} bytes; updating 1 % of the rows adds {percent:.2} %");

    timed("restore", format!("RESTORE DATABASE original FROM LATEST IN {COLLECTION} WITH new_db_name = 'restored'"))
        .await?;

    report.add_single(SIZE.to_owned(), subject.system(), full as f64 / 1e6);
    report.add_single("size of the incremental backup, % of the full one".to_owned(), subject.system(), percent);
    Ok(())
}

async fn dump_and_restore(subject: &Subject, report: &mut Report) -> Result<()> {
    let programs = postgres::find().context("PostgreSQL is not installed")?;
    let directory = tempfile::TempDir::with_prefix("meridian-bench-")?;
    connect(subject.port()).await?.batch_execute("CREATE DATABASE restored").await?;

    for (what, program, arguments) in
        [("full backup", "pg_dump", &["-d", "original", "-f"][..]), ("restore", "pg_restore", &["-d", "restored"][..])]
    {
        let mut command = Command::new(programs.join(program));
        command.args(["-h", "127.0.0.1", "-U", "postgres", "-p", &subject.port().to_string(), "-Fd", "-j2"]);
        command.args(arguments).arg(directory.path()).kill_on_drop(true);

        subject.wait_until_idle().await?;
        let begun = Instant::now();
        let output = command.output().await?;
        ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        report.add_time(what, subject.system(), begun);
    }

    let bytes = directory_bytes(directory.path())?;
    println!("    the dump has {bytes} bytes");
    report.add_single(SIZE.to_owned(), subject.system(), bytes as f64 / 1e6);
    Ok(())
}

/// Runs a statement, and returns the highest sampled resident memory of any node, in bytes.
async fn peak_memory(cluster: &Cluster, client: &Client, statement: &str) -> Result<u64> {
    let mut running = std::pin::pin!(client.batch_execute(statement));
    let mut peak = 0;
    loop {
        let result = tokio::time::timeout(MEMORY_SAMPLE_INTERVAL, &mut running).await;
        peak = (0..cluster.len()).filter_map(|index| cluster.node(index).resident_bytes()).fold(peak, u64::max);
        if let Ok(result) = result {
            return result.map(|()| peak).context(statement.to_owned());
        }
    }
}

async fn load(client: &Client, mebibytes: usize) -> Result<()> {
    // Scale factor 1 has more than 700 MiB.
    let generator = LineItemGenerator::new((mebibytes as f64 / 500.0).max(1.0), 1, 1);
    let mut items = generator.iter().enumerate();

    for table in 0..TABLES {
        client.batch_execute(&format!("CREATE TABLE t{table} ({COLUMNS})")).await?;
        let sink = client.copy_in(&format!("COPY t{table} FROM STDIN (FORMAT csv, DELIMITER '|')")).await?;
        tokio::pin!(sink);
        for _ in 0..16 * mebibytes / TABLES {
            let mut text = String::new();
            while text.len() < 64 << 10 {
                let (id, item) = items.next().context("the generator has too few rows")?;
                text.push_str(format!("{id}|{item}").trim_end_matches('|'));
                text.push('\n');
            }
            sink.send(Bytes::from(text)).await?;
        }
        sink.finish().await?;

        // Otherwise pg_dump would pay for setting hint bits.
        client.batch_execute(&format!("VACUUM ANALYZE t{table}")).await?;
    }
    Ok(())
}

/// The number of rows of each table, and the sum of their hashes.
async fn fingerprints(client: &Client) -> Result<Vec<(i64, Option<i64>)>> {
    let mut all = Vec::new();
    for table in 0..TABLES {
        let query = format!("SELECT count(*), sum(('x' || left(md5(t::text), 8))::bit(32)::int) FROM t{table} t");
        let row = client.query_one(&query, &[]).await?;
        all.push((row.get(0), row.get(1)));
    }
    Ok(all)
}

async fn open(subject: &Subject, database: &str) -> Result<Client> {
    connect_to_database(([127, 0, 0, 1], subject.port()).into(), database).await
}

fn directory_bytes(path: &Path) -> Result<u64> {
    match path.metadata() {
        Ok(metadata) if metadata.is_dir() => path.read_dir()?.map(|entry| directory_bytes(&entry?.path())).sum(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(0),
        file => Ok(file?.len()),
    }
}

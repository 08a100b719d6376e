//! The choice of a store's engine, and `meridian store convert`. Without RocksDB, stores are converted to compressed fjall files.

#[cfg(feature = "rocksdb")]
mod encryption;

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, BufReader};

use super::*;
use crate::support::{meridian, run};

const HAS_ROCKSDB: bool = cfg!(feature = "rocksdb");

/// The contents of all files below a directory, apart from the ballast.
fn files(directory: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in directory.read_dir()? {
        let path = entry?.path();
        if path.is_dir() {
            found.append(&mut files(&path)?);
        } else if !path.ends_with("ballast") {
            found.insert(path.clone(), fs::read(path)?);
        }
    }
    Ok(found)
}

fn uses_rocksdb(data: &Path) -> bool {
    data.join("engine/rocksdb").is_dir()
}

fn text(path: &Path) -> &str {
    path.to_str().expect("temporary paths are UTF-8")
}

async fn convert(data: &Path, flags: &[&str]) -> Result<()> {
    run(&[&["store", "convert", "--data", text(data)], flags].concat()).await
}

async fn start(data: &Path, flags: &[&str]) -> Result<Node> {
    Node::start_with(data, &[&["start-single-node", "--insecure"], flags].concat()).await
}

/// A node with these flags is refused with this message, and changes no file.
async fn check_refused(data: &Path, flags: &[&str], message: &str) -> Result<()> {
    let before = files(data)?;
    let error = start(data, flags).await.err().context("the node has started")?.to_string();
    ensure!(error.contains(message), "{flags:?}: {error}");
    ensure!(files(data)? == before, "{flags:?} changed the store");
    Ok(())
}

/// A node of format 5 whose upgrade is not finalized.
async fn held_at_version_5(root: &Path) -> Result<Node> {
    tar(root, "-xf", &fixtures().join("format-5.tar.xz"), &[])?;
    let node = Node::start(&root.join("data")).await?;
    node.connect().await?.batch_execute("set cluster setting cluster.preserve_downgrade_option = '5'").await?;
    Ok(node)
}

#[tokio::test]
#[ignore = "slow"]
async fn stores_of_every_format_convert() -> Result<()> {
    let check = async |format: u32| -> Result<()> {
        let directory = tempfile::tempdir()?;
        let data = directory.path().join("data");
        tar(directory.path(), "-xf", &fixtures().join(format!("format-{format}.tar.xz")), &[])?;

        let node = Node::start(&data).await?;
        await_format(&node.connect().await?, 6).await?;
        let before = read_everything(&node).await?;
        node.kill().await?;
        ensure!(!uses_rocksdb(&data), "the store changed its engine by itself");

        convert(&data, &[]).await?;
        ensure!(uses_rocksdb(&data) == HAS_ROCKSDB);
        let node = Node::start(&data).await?;
        ensure!(read_everything(&node).await? == before, "the conversion changed format {format}");
        node.stop().await
    };
    futures::future::try_join_all([1, 4, 5, 6].map(check)).await.map(drop)
}

#[cfg(feature = "rocksdb")]
#[tokio::test]
#[ignore = "slow"]
async fn rocksdb_stores_of_every_format_open() -> Result<()> {
    let current = current_format().await?;
    let archive = |format: u32| fixtures().join(format!("format-{format}{ROCKSDB_SUFFIX}"));

    record_if_missing(&archive(current), "rocksdb").await?;
    for format in 6..=current {
        check(&archive(format), current).await.with_context(|| archive(format).display().to_string())?;
    }
    Ok(())
}

#[tokio::test]
async fn new_formats_wait_for_finalization() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path();
    let node = held_at_version_5(root).await?;
    let join = ["start", "--insecure", "--join", &node.rpc_address()];

    let joined = Node::start_with(&root.join("joined"), &join).await?;
    ensure!(!uses_rocksdb(&root.join("joined")));
    if HAS_ROCKSDB {
        let asking = [&join[..], &["--storage-engine", "rocksdb"]].concat();
        let error = Node::start_with(&root.join("asking"), &asking).await.err().context("the node has started")?;
        ensure!(error.to_string().contains("require cluster version 6"), "{error}");
    }
    joined.kill().await?;
    node.kill().await?;

    let error = convert(&root.join("data"), &[]).await.err().context("the store was converted")?;
    ensure!(error.to_string().contains("finalize the upgrade first"), "{error}");
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_conversion_can_be_killed_at_every_step() -> Result<()> {
    const CONTENTS: &str = "select count(*), sum(hashtext(t::text)) from t";

    let directory = tempfile::tempdir()?;
    let data = directory.path();
    let node = start(data, &["--storage-engine", "fjall"]).await?;
    let client = node.connect().await?;
    let create = "create table t (id int primary key, v text unique)";
    client.batch_execute(create).await?;
    client.batch_execute("insert into t select g, repeat(md5(g::text), 5) from generate_series(1, 20000) g").await?;

    let error = convert(data, &[]).await.err().context("a running node's store was converted")?;
    ensure!(error.to_string().contains("stop its node first"), "{error}");
    let mut expected = rows(&client, CONTENTS).await?;
    node.kill().await?;

    for step in ["Copying", "Copied", "Comparing", "Switching", "The store is converted"] {
        let engine = if uses_rocksdb(data) || !HAS_ROCKSDB { "fjall" } else { "rocksdb" };
        let arguments = ["store", "convert", "--storage-engine", engine, "--data", text(data)];
        let mut process = meridian().args(arguments).stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(process.stdout.take().context("it is piped")?).lines();
        while !lines.next_line().await?.with_context(|| format!("no step {step:?}"))?.starts_with(step) {}
        process.kill().await?;

        let node = Node::start(data).await?;
        let client = node.connect().await?;
        ensure!(rows(&client, CONTENTS).await? == expected, "killed at {step:?}");
        client.batch_execute("update t set v = v || 'x' where id % 100 = 0").await?;
        expected = rows(&client, CONTENTS).await?;
        node.kill().await?;
    }
    ensure!(files(data)?.keys().all(|path| !text(path).contains("conversion-")));
    Ok(())
}

#[cfg(not(feature = "rocksdb"))]
#[tokio::test]
async fn a_build_without_rocksdb_refuses_its_stores_by_name() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (data, key) = (directory.path().join("data"), directory.path().join("key"));
    fs::create_dir_all(data.join("engine"))?;
    fs::write(data.join("LOCK"), "")?;
    run(&["store", "create-key", text(&key)]).await?;

    check_refused(&data, &["--storage-engine", "rocksdb"], "this build lacks RocksDB").await?;
    check_refused(&data, &["--encryption-key-file", text(&key)], "encryption needs RocksDB").await?;

    fs::create_dir(data.join("engine/rocksdb"))?;
    fs::write(data.join("engine/rocksdb/CURRENT"), "MANIFEST-000005\n")?;
    check_refused(&data, &[], "its store uses RocksDB, which this build lacks").await
}

#[cfg(feature = "rocksdb")]
#[tokio::test]
async fn a_new_store_uses_rocksdb_and_keeps_it() -> Result<()> {
    let data = tempfile::tempdir()?;
    Node::start(data.path()).await?.stop().await?;
    ensure!(uses_rocksdb(data.path()));
    check_refused(data.path(), &["--storage-engine", "fjall"], "its store uses RocksDB, not fjall").await
}

#[cfg(feature = "rocksdb")]
#[tokio::test]
#[ignore = "slow"]
async fn deleted_and_dropped_rows_return_their_space() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute("alter range default configure zone using gc.ttlseconds = 1").await?;
    client.batch_execute("create extension pgcrypto").await?;
    for table in ["deleted", "dropped"] {
        client.batch_execute(&format!("create table {table} (id int primary key, v bytea)")).await?;
        let load = format!("insert into {table} select g, gen_random_bytes(1000) from generate_series(1, 20000) g");
        client.batch_execute(&load).await?;
    }

    let table_bytes = || -> u64 {
        let entries = data.path().join("engine/rocksdb").read_dir().into_iter().flatten().flatten();
        let tables = entries.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "sst"));
        tables.filter_map(|entry| Some(entry.metadata().ok()?.len())).sum()
    };
    crate::support::eventually(async || table_bytes() > 20 << 20).await?;
    client.batch_execute("delete from deleted").await?;
    client.batch_execute("drop table dropped").await?;
    crate::support::eventually(async || table_bytes() < 4 << 20).await.with_context(|| table_bytes().to_string())?;
    node.stop().await
}

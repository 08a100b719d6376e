//! Opens data directories written by earlier releases.
//!
//! Each archive in `tests/stores` contains:
//!
//! - `data`: the data directory of a node that ran `<part>.sql` for each part and was then killed;
//! - `parts`: the names of those parts;
//! - `answers`: that release's output for each `<part>-read.sql` after a restart, formatted as by `psql -qAt`.

mod backups;
mod role_names;
mod storage;
mod taken_names;
mod text_rules;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio_postgres::{Client, SimpleQueryMessage, SimpleQueryRow};

use crate::support::Node;

/// The parts of a new fixture. Existing fixtures depend on these scripts, so add a part instead of editing one.
const PARTS: [&str; 6] = ["types", "objects", "basic", "large", "rich", "text-rules"];
/// Starts the line of a script that switches to another database, as in psql.
const CONNECT: &str = "\\c ";
/// Formats that no release wrote.
const UNRELEASED_FORMATS: [u32; 2] = [2, 3];
/// Ends the name of a fixture that only a build with RocksDB can open.
const ROCKSDB_SUFFIX: &str = "-rocksdb.tar.xz";
const FINALIZATION_TIMEOUT: Duration = Duration::from_secs(120);

/// The sorted rows of each relation, by database and name.
type Contents = BTreeMap<String, Vec<String>>;

#[tokio::test]
#[ignore = "slow"]
async fn stores_of_every_format_open() -> Result<()> {
    let current = current_format().await?;
    let archive = |format: u32| fixtures().join(format!("format-{format}.tar.xz"));

    record_if_missing(&archive(current), "fjall").await?;
    for format in (1..=current).filter(|format| !UNRELEASED_FORMATS.contains(format)) {
        ensure!(
            archive(format).exists(),
            "store format {format} has no fixture: see docs/internals/storage-formats.md"
        );
    }

    let mut checks = Vec::new();
    for entry in fixtures().read_dir()? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "xz")
            && !path.to_string_lossy().ends_with(ROCKSDB_SUFFIX)
        {
            checks.push(async move { check(&path, current).await.with_context(|| path.display().to_string()) });
        }
    }
    futures::future::try_join_all(checks).await.map(drop)
}

#[tokio::test]
async fn a_sequence_keeps_its_counter_until_finalization() -> Result<()> {
    let directory = tempfile::tempdir()?;
    tar(directory.path(), "-xf", &fixtures().join("format-4-lenient.tar.xz"), &[])?;
    let node = Node::start(&directory.path().join("data")).await?;
    let client = node.connect().await?;
    client.batch_execute("set cluster setting cluster.preserve_downgrade_option = '4'").await?;

    client.batch_execute("create sequence ticket cache 1").await?;
    assert_eq!(rows(&client, "select nextval('ticket')").await?, ["1"]);
    client.batch_execute("alter sequence ticket increment 5").await?;
    assert_eq!(rows(&client, "select nextval('ticket')").await?, ["6"]);

    let reverse = "alter sequence ticket increment -1";
    let error = client.batch_execute(reverse).await.expect_err("this needs a new counter");
    assert_eq!(error.code().map(|state| state.code()), Some("0A000"));

    client.batch_execute("reset cluster setting cluster.preserve_downgrade_option").await?;
    client.batch_execute("set cluster setting version = '6'").await?;
    client.batch_execute(reverse).await?;
    assert_eq!(rows(&client, "select nextval('ticket')").await?, ["5"]);
    drop(client);
    node.stop().await
}

#[tokio::test]
async fn cluster_records_no_index_until_finalization() -> Result<()> {
    let directory = tempfile::tempdir()?;
    tar(directory.path(), "-xf", &fixtures().join("format-4-lenient.tar.xz"), &[])?;
    let node = Node::start(&directory.path().join("data")).await?;
    let client = node.connect().await?;
    client.batch_execute("set cluster setting cluster.preserve_downgrade_option = '4'").await?;
    client.batch_execute("create table sorted (id int primary key)").await?;

    let is_marked = "select indisclustered from pg_index where indrelid = 'sorted'::regclass";
    client.batch_execute("cluster sorted using sorted_pkey").await?;
    assert_eq!(rows(&client, is_marked).await?, ["f"]);

    client.batch_execute("reset cluster setting cluster.preserve_downgrade_option").await?;
    client.batch_execute("set cluster setting version = '6'").await?;
    client.batch_execute("cluster sorted using sorted_pkey").await?;
    assert_eq!(rows(&client, is_marked).await?, ["t"]);
    drop(client);
    node.stop().await
}

#[tokio::test]
async fn definitions_follow_renames_before_finalization() -> Result<()> {
    check_renames(false).await
}

#[tokio::test]
async fn definitions_follow_renames_after_migration() -> Result<()> {
    check_renames(true).await
}

#[tokio::test]
async fn deep_jsonb_in_old_indexes_is_found() -> Result<()> {
    let directory = tempfile::tempdir()?;
    tar(directory.path(), "-xf", &fixtures().join("format-4-deep-jsonb.tar.xz"), &[])?;
    let node = Node::start(&directory.path().join("data")).await?;
    let client = node.connect().await?;
    let prepared = client.prepare("select id from searched where j ? 'b'").await?;
    client.query(&prepared, &[]).await?;
    migrate(&client).await?;
    assert_eq!(client.query(&prepared, &[]).await?.len(), 2);

    for table in ["searched", "sorted", "keyed"] {
        for condition in [r#"j @> '{"a": 1}'"#, r#"j < '{"a": 0, "b": 0, "c": 0}'"#] {
            let query = format!("select id from {table} where {condition} order by id");
            assert_eq!(rows(&client, &query).await?, ["1", "3"], "{query}");
        }
        let sorted = rows(&client, &format!("select id from {table} order by j desc limit 1")).await;
        assert_eq!(sorted.expect_err(table).code().map(|state| state.code()), Some("54001"));

        let deep = format!("where j = (select j from {table} where id = 3) returning id");
        assert_eq!(rows(&client, &format!("update {table} set n = 1 {deep}")).await?, ["3"]);
        assert_eq!(rows(&client, &format!("update {table} set id = 4 {deep}")).await?, ["4"]);
        assert_eq!(rows(&client, &format!("delete from {table} where id = 4 returning n")).await?, ["1"]);
    }

    client.batch_execute("reindex table searched").await?;
    for table in ["searched", "shallow"] {
        let plan = rows(&client, &format!("explain select id from {table} where j ? 'b'")).await?.concat();
        assert!(plan.contains(&format!("{table}_j")), "{plan}");
    }
    read_everything(&node).await?;
    drop(client);
    node.stop().await
}

#[tokio::test]
async fn a_deep_jsonb_default_needs_no_finalization() -> Result<()> {
    let directory = tempfile::tempdir()?;
    tar(directory.path(), "-xf", &fixtures().join("format-4-deep-jsonb.tar.xz"), &[])?;
    let node = Node::start(&directory.path().join("data")).await?;
    let client = node.connect().await?;
    client.batch_execute("set cluster setting cluster.preserve_downgrade_option = '4'").await?;

    let deep = "jsonb_build_array((repeat('[', 127) || repeat(']', 127))::jsonb)";
    client.batch_execute("create table widened (id int); insert into widened values (1)").await?;
    client.batch_execute(&format!("alter table widened add column j jsonb default {deep}")).await?;
    assert_eq!(rows(&client, "select length(j::text) from widened").await?, ["256"]);
    let in_descriptor = "select attname from pg_attribute where attrelid = 'widened'::regclass and atthasmissing";
    assert!(rows(&client, in_descriptor).await?.is_empty());
    drop(client);
    node.stop().await
}

/// Renames everything that the text definitions of a fixture use. Its answers must stay the same.
async fn check_renames(migrates_first: bool) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path();
    tar(root, "-xf", &fixtures().join("format-4-definitions.tar.xz"), &[])?;
    let expected = fs::read_to_string(root.join("answers"))?;

    let node = Node::start(&root.join("data")).await?;
    let client = node.connect().await?;
    client.batch_execute("set cluster setting cluster.preserve_downgrade_option = '4'").await?;
    if migrates_first {
        migrate(&client).await?;
    }

    for statement in statements("definitions-rename.sql")? {
        client.batch_execute(&statement).await.context(statement)?;
    }
    assert_eq!(answers(&node, "definitions").await?, expected);

    if !migrates_first {
        migrate(&client).await?;
        assert_eq!(answers(&node, "definitions").await?, expected);
    }
    read_everything(&node).await?;

    let unresolved = "select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'broken'::regclass";
    assert_eq!(rows(&client, unresolved).await?, ["'gone'"]);
    client.batch_execute("alter table broken alter target drop default; insert into broken (n) values (1)").await?;
    drop(client);
    node.stop().await
}

/// Finalizes the upgrade and waits for the migration of text definitions.
async fn migrate(client: &Client) -> Result<()> {
    client.batch_execute("reset cluster setting cluster.preserve_downgrade_option").await?;
    client.batch_execute("set cluster setting version = '6'").await?;

    let migrated = async {
        while rows(client, "select status from pg_catalog.pg_jobs where job_type = 'MIGRATION'").await? != ["succeeded"]
        {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    };
    tokio::time::timeout(FINALIZATION_TIMEOUT, migrated).await.context("the definitions were not migrated")?
}

async fn check(archive: &Path, current_format: u32) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path();
    tar(root, "-xf", archive, &[])?;

    let node = Node::start(&root.join("data")).await?;
    read_everything(&node).await.context("after opening")?;
    let expected = fs::read_to_string(root.join("answers"))?;
    let actual = answers(&node, &fs::read_to_string(root.join("parts"))?).await?;
    for (index, (expected, actual)) in expected.lines().zip(actual.lines()).enumerate() {
        ensure!(expected == actual, "line {} of the answers is\n{actual}\ninstead of\n{expected}", index + 1);
    }
    ensure!(
        expected == actual,
        "the answers have {} lines instead of {}",
        actual.lines().count(),
        expected.lines().count()
    );

    let client = node.connect().await?;
    await_format(&client, current_format).await?;
    client.batch_execute("create table upgraded (n int primary key, square int unique)").await?;
    client.batch_execute("insert into upgraded values (2, 4), (3, 9)").await?;
    drop(client);
    let before = read_everything(&node).await.context("after writing")?;
    ensure!(before["postgres.public.upgraded"] == ["2|4", "3|9"], "the new rows are missing");
    node.stop().await?;

    let node = Node::start(&root.join("data")).await?;
    let after = read_everything(&node).await.context("after restarting")?;
    for relation in before.keys().chain(after.keys()) {
        ensure!(before.get(relation) == after.get(relation), "the restart changed {relation}");
    }
    node.stop().await
}

async fn record_if_missing(archive: &Path, engine: &str) -> Result<()> {
    if archive.exists() || !std::env::var("MERIDIAN_UPDATE_GOLDEN").is_ok_and(|value| value == "1") {
        return Ok(());
    }

    let directory = tempfile::tempdir()?;
    let root = directory.path();
    let parts = PARTS.join(" ");

    for part in PARTS {
        let flags = ["start-single-node", "--insecure", "--storage-engine", engine];
        let node = Node::start_with(&root.join("data"), &flags).await?;
        let mut client = node.connect().await?;
        for statement in statements(&format!("{part}.sql"))? {
            match statement.strip_prefix(CONNECT) {
                Some(database) => client = node.connect_to(database).await?,
                None => client.batch_execute(&statement).await.context(statement)?,
            }
        }
        // Recovery makes table files of each part but the last, which opening the fixture must replay.
        node.kill().await?;
    }

    // The read scripts also write, so they run on a copy.
    let copy = tempfile::tempdir()?;
    tar(root, "-cf", &root.join("data.tar"), &["data"])?;
    tar(copy.path(), "-xf", &root.join("data.tar"), &[])?;
    let node = Node::start(&copy.path().join("data")).await?;
    fs::write(root.join("answers"), answers(&node, &parts).await?)?;
    node.stop().await?;

    fs::write(root.join("parts"), parts)?;
    tar(root, "-cJf", archive, &["data", "parts", "answers"])
}

/// Reads all tables and views of all databases, and fails if `CHECK TABLE` finds a problem.
async fn read_everything(node: &Node) -> Result<Contents> {
    const RELATIONS: &str = "select format('%I.%I', nspname, relname), relkind <> 'v'
        from pg_class join pg_namespace n on n.oid = relnamespace
        where relkind in ('r', 'm', 'v') and nspname not in ('pg_catalog', 'information_schema') and pg_class.oid >= 16384";

    let mut contents = Contents::new();
    for database in rows(&node.connect().await?, "select datname from pg_database where not datistemplate").await? {
        let client = node.connect_to(&database).await?;
        for relation in client.query(RELATIONS, &[]).await? {
            let (name, is_stored): (String, bool) = (relation.get(0), relation.get(1));
            if is_stored {
                let problems = rows(&client, &format!("check table {name}")).await.context(name.clone())?;
                ensure!(problems.is_empty(), "CHECK TABLE {name}: {problems:?}");
            }

            let mut all = rows(&client, &format!("select * from {name}")).await.context(name.clone())?;
            all.sort();
            contents.insert(format!("{database}.{name}"), all);
        }
    }
    Ok(contents)
}

/// Runs the read script of each part in a session of its own.
async fn answers(node: &Node, parts: &str) -> Result<String> {
    let mut lines = Vec::new();
    for part in parts.split_whitespace() {
        let mut client = node.connect().await?;
        for statement in statements(&format!("{part}-read.sql"))? {
            if let Some(database) = statement.strip_prefix(CONNECT) {
                client = node.connect_to(database).await?;
                continue;
            }
            match rows(&client, &statement).await {
                Ok(rows) => lines.extend(rows),
                Err(error) => {
                    let state = error.code().with_context(|| format!("{statement}: {error}"))?;
                    lines.push(format!("ERROR:  {}", state.code()));
                }
            }
        }
    }
    Ok(lines.join("\n") + "\n")
}

/// The format of a new store.
async fn current_format() -> Result<u32> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let format = cluster_version(&node.connect().await?).await?;
    node.kill().await?;
    Ok(format)
}

/// Waits for automatic finalization.
async fn await_format(client: &Client, format: u32) -> Result<()> {
    let finalized = async {
        while cluster_version(client).await? != format {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    };
    tokio::time::timeout(FINALIZATION_TIMEOUT, finalized).await.context("the upgrade was not finalized")?
}

async fn cluster_version(client: &Client) -> Result<u32> {
    Ok(rows(client, "show cluster setting version").await?.concat().parse()?)
}

async fn rows(client: &Client, statement: &str) -> Result<Vec<String>, tokio_postgres::Error> {
    let line = |row: SimpleQueryRow| Vec::from_iter((0..row.len()).map(|index| row.get(index).unwrap_or(""))).join("|");
    let lines = client.simple_query(statement).await?.into_iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(line(row)),
        _ => None,
    });
    Ok(lines.collect())
}

/// A statement ends with a semicolon at the end of a line.
fn statements(script: &str) -> Result<Vec<String>> {
    let text = fs::read_to_string(fixtures().join(script)).context(script.to_owned())?;
    Ok(text.split_terminator(";\n").map(str::to_owned).collect())
}

/// Leaves out the ballast file, which only reserves disk space.
fn tar(directory: &Path, operation: &str, archive: &Path, members: &[&str]) -> Result<()> {
    let mut command = Command::new("tar");
    command.current_dir(directory).arg(operation).arg(archive).arg("--exclude=ballast").args(members);

    let output = command.output().context("this test needs tar and xz")?;
    ensure!(output.status.success(), "tar failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stores")
}

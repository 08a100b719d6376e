//! Drivers, frameworks and tools of other people, each in a file of `jepsen/clients`, on Meridian and on PostgreSQL.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use jepsen_harness::cluster::{Cluster, child_command, connect};
use tokio::process::Command;

use super::differential::start_postgres;
use super::drivers;

/// How long one client may take.
const PATIENCE: Duration = Duration::from_secs(240);

/// The clients that read the catalogs, which run once more under `postgresql_version = 18`.
const CATALOG_READERS: [&str; 7] = ["alembic", "django", "knex", "pgcli", "sequelize", "sqlalchemy", "typeorm"];

/// Runs all of them, or the one that is named.
pub(super) async fn check(cluster: &mut Cluster, only: Option<&str>) -> Result<String> {
    let postgres = start_postgres(cluster, "clients").await?;
    let (ours, theirs) = (cluster.node(1).ports().sql, postgres.port());
    let (mut passed, mut failed) = (Vec::new(), Vec::new());
    for (name, file) in files()?.into_iter().filter(|(name, _)| only.is_none_or(|only| only == name)) {
        run(&name, &file, theirs, theirs, None).await.with_context(|| format!("{name} fails on PostgreSQL"))?;
        match run(&name, &file, ours, theirs, None).await {
            Ok(version) => passed.push(format!("{name} {version}")),
            Err(error) => failed.push(format!("{name}: {error:#}")),
        }
        if CATALOG_READERS.contains(&name.as_str())
            && let Err(error) = run(&name, &file, ours, theirs, Some(18)).await
        {
            failed.push(format!("{name} under version 18: {error:#}"));
        }
    }
    postgres.stop().await;
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    ensure!(!passed.is_empty(), "there is no such client");
    Ok(passed.join(", "))
}

/// Fails with the list of clients unless `name` is one of them.
pub(super) fn validate_name(name: &str) -> Result<()> {
    let files = files()?;
    let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
    jepsen_harness::require_known("client", &[name], &names)
}

/// The clients by name, each with its file.
fn files() -> Result<Vec<(String, PathBuf)>> {
    let mut files = Vec::new();
    for entry in crate::data_path("clients").read_dir()? {
        let file = entry?.path();
        let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        files.extend((name != "README").then_some((name, file)));
    }
    files.sort();
    Ok(files)
}

/// Runs a client in a new database of the server at a port. Answers the last line that it prints.
async fn run(name: &str, file: &Path, port: u16, postgres_port: u16, reported_version: Option<u32>) -> Result<String> {
    let suffix = reported_version.map(|version| format!("_{version}")).unwrap_or_default();
    let (database, directory) = (format!("client_{}{suffix}", name.replace('-', "_")), tempfile::tempdir()?);
    let admin = connect(port).await?;
    admin.batch_execute(&format!("CREATE DATABASE {database}")).await?;
    if let Some(version) = reported_version {
        admin.batch_execute(&format!("ALTER DATABASE {database} SET postgresql_version = {version}")).await?;
    }

    let mut command = interpreter(file)?;
    command.arg(file).current_dir(&directory).stdin(Stdio::null());
    command.envs([("PGHOST", "127.0.0.1"), ("PGUSER", "postgres"), ("PGDATABASE", &database), ("LC_ALL", "C.UTF-8")]);
    command.envs([("PGPORT", port.to_string()), ("POSTGRES_PORT", postgres_port.to_string())]);
    let output = tokio::time::timeout(PATIENCE, command.output()).await.context("it did not end")?;
    let output = output.context("it cannot be run; .ci/tools installs what it needs")?;
    let said = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr));
    Ok(said.lines().last().unwrap_or_default().to_owned())
}

/// The command that runs a file, if that is given as its last argument.
fn interpreter(file: &Path) -> Result<Command> {
    let (program, arguments): (PathBuf, &[&str]) = match file.extension().and_then(|extension| extension.to_str()) {
        // Isolated: the file is called as the module that it imports.
        Some("py") => (drivers::python(), &["-I", "-B"]),
        Some("cjs") => ("node".into(), &[]),
        Some("java") => ("java".into(), &["--class-path", "/usr/share/java/postgresql.jar"]),
        Some("rb") => ("ruby".into(), &[]),
        Some("pl") => ("perl".into(), &[]),
        Some("php") => ("php".into(), &[]),
        Some("go") => ("go".into(), &["run"]),
        Some("sh") => ("bash".into(), &["-eu", "-o", "pipefail"]),
        _ => bail!("no program is known that runs {}", file.display()),
    };
    let mut command = child_command(program);
    command.args(arguments).envs([("GO111MODULE", "off"), ("GOPATH", "/usr/share/gocode"), ("CGO_ENABLED", "0")]);
    command.envs(drivers::directory().map(|directory| ("NODE_PATH", directory.join("node_modules"))));
    Ok(command)
}

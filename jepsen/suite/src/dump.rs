//! pg_dump and its restore, within Meridian and both ways between it and PostgreSQL.
//!
//! ```text
//!   schema ─▶ Meridian ─▶ Meridian                  the two dumps are equal
//!                 └─────▶ PostgreSQL                its dump is equal to …
//!   schema ─▶ PostgreSQL                            … this one, and so is
//!                 └─────▶ Meridian ─▶ PostgreSQL    this one
//! ```
//!
//! Only dumps of one kind of server are compared: Meridian keeps expressions as they were written, PostgreSQL writes them anew.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{Cluster, child_command, connect};

use super::differential::start_postgres;

pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    let postgres = start_postgres(cluster, "dump").await?;
    postgres.enable_logical_decoding()?;
    let (ours, theirs, folder) = (cluster.node(1).ports().sql, postgres.port(), &cluster.config().directory);
    let schema = crate::data_path("dump/schema.sql");
    let own = load_and_dump(ours, "dump_own", &schema, folder).await?;
    same(&own, &load_and_dump(ours, "dump_own_again", &own, folder).await?)?;
    let expected = load_and_dump(theirs, "dump_expected", &schema, folder).await?;
    same(&expected, &load_and_dump(theirs, "dump_exported", &own, folder).await?)?;
    let imported = load_and_dump(ours, "dump_imported", &expected, folder).await?;
    let lines = same(&expected, &load_and_dump(theirs, "dump_returned", &imported, folder).await?)?;

    let extended = load_and_dump(ours, "dump_extended", &crate::data_path("dump/meridian-only.sql"), folder).await?;
    let stand_ins = std::fs::read(crate::data_path("../scripts/postgresql-compat.sql"))?;
    std::fs::write(&extended, [stand_ins, std::fs::read(&extended)?].concat())?;
    load_and_dump(theirs, "dump_portable", &extended, folder).await?;

    check_meaning(ours, theirs, folder).await?;

    postgres.stop().await;
    Ok(format!("{lines} lines are equal after each way"))
}

/// Copies of a database give the answers that the original gives in PostgreSQL, even where its own dump would not.
async fn check_meaning(ours: u16, theirs: u16, folder: &Path) -> Result<()> {
    let script = crate::data_path("dump/meaning.sql");
    let own = load_and_dump(ours, "meaning_own", &script, folder).await?;
    let foreign = load_and_dump(theirs, "meaning_expected", &script, folder).await?;
    let expected = answers(theirs, "meaning_expected").await?;

    for (port, database, dump) in
        [(ours, "meaning_again", &own), (theirs, "meaning_exported", &own), (ours, "meaning_imported", &foreign)]
    {
        load_and_dump(port, database, dump, folder).await?;
        let found = answers(port, database).await?;
        ensure!(found == expected, "{database} answers\n{found}\ninstead of\n{expected}");
    }
    Ok(())
}

async fn answers(port: u16, database: &str) -> Result<String> {
    let mut command = child_command("psql");
    command.args(["-XAt", "-h", "127.0.0.1", "-U", "postgres", "-p", &port.to_string(), "-d", database]);
    let output = command.args(["-c", "SELECT line FROM answers ORDER BY line COLLATE ucs_basic"]).output().await?;
    ensure!(output.status.success(), "psql on {database}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs a script in a new database, and dumps that into a file of its name.
async fn load_and_dump(port: u16, database: &str, script: &Path, folder: &Path) -> Result<PathBuf> {
    connect(port).await?.batch_execute(&format!("CREATE DATABASE {database}")).await?;
    let dump = folder.join(database).with_extension("sql");
    for (program, options, file) in [("psql", &["-X", "-v", "ON_ERROR_STOP=1"][..], script), ("pg_dump", &[], &dump)] {
        let warnings = run_tool(program, options, port, database, file).await?;
        ensure!(warnings.is_empty(), "{program} on {database}: {warnings}");
    }
    Ok(dump)
}

/// Runs `psql` from a file, or `pg_dump` into one. Returns its warnings.
pub(crate) async fn run_tool(
    program: &str,
    options: &[&str],
    port: u16,
    database: &str,
    file: &Path,
) -> Result<String> {
    let mut command = child_command(program);
    command.args(["-h", "127.0.0.1", "-U", "postgres", "-p", &port.to_string(), "-d", database]);
    let output = command.args(options).arg("-f").arg(file).output().await;
    let output = output.with_context(|| format!("{program} cannot be run; .ci/tools installs it"))?;

    let complaints = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} on {database}: {complaints}");
    Ok(complaints.into_owned())
}

/// Fails unless two dumps have the same lines, but for the key that each gets at random. Answers how many.
fn same(one: &Path, other: &Path) -> Result<usize> {
    let read = |file: &Path| -> Result<Vec<String>> {
        let text = std::fs::read_to_string(file)?;
        let is_key = |line: &str| line.starts_with("\\restrict") || line.starts_with("\\unrestrict");
        Ok(text.lines().filter(|line| !is_key(line)).map(str::to_owned).collect())
    };
    let (expected, found) = (read(one)?, read(other)?);
    let first = expected.iter().zip(&found).find(|(expected, found)| expected != found);
    ensure!(expected == found, "{} and {} differ, first in {first:?}", one.display(), other.display());
    Ok(expected.len())
}

//! The ways to replace a database with a copy of the same name. Each drops the original.

use std::fmt;

use anyhow::Result;
use clap::ValueEnum;
use clock::Random;

use super::inspect::{column, connect, execute};
use crate::differential::programs::{DATABASE, Server};
use crate::dump::run_tool;

/// A second database, for copies that exist beside the original.
pub(super) const SCRATCH: &str = "jepsen_copy";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Method {
    /// Restore a full backup, which has passed verify_restore.
    Backup,
    /// Restore an incremental backup, whose base was taken at an earlier step.
    Incremental,
    /// Drop everything, take an incremental backup, and restore the time before the drop.
    PointInTime,
    /// CREATE DATABASE with TEMPLATE.
    Template,
    /// pg_dump into Meridian.
    Dump,
    /// pg_dump into PostgreSQL.
    Postgres,
    /// Restore each table alone: into an empty database, and after dropping it.
    Tables,
}

impl Method {
    pub fn is_dump(self) -> bool {
        matches!(self, Method::Dump | Method::Postgres)
    }
}

impl fmt::Display for Method {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// The quoted URL of an unused backup collection.
pub(super) fn new_collection() -> String {
    format!("'nodelocal://1/copies/{:x}'", Random::from_entropy().next_u64())
}

/// Takes the full backup, if the method adds an incremental one later.
pub(super) async fn back_up_base(server: &Server, method: Method, collection: &str) -> Result<()> {
    if !matches!(method, Method::Incremental | Method::PointInTime) {
        return Ok(());
    }
    administer(server, &format!("BACKUP DATABASE {DATABASE} INTO {collection}")).await
}

/// `damage` is a query for the statements that a restore to a point in time must undo.
pub(super) async fn by_backup(server: &Server, method: Method, collection: &str, damage: &str) -> Result<()> {
    let into = if method == Method::Backup { "INTO" } else { "INTO LATEST IN" };
    let mut backup = format!("BACKUP DATABASE {DATABASE} {into} {collection}");
    let mut restore = format!("RESTORE DATABASE {DATABASE} FROM LATEST IN {collection}");

    if method == Method::Backup {
        backup += " WITH verify_restore";
    } else if method == Method::PointInTime {
        let client = connect(server, DATABASE).await?;
        backup += " WITH revision_history";
        restore += &format!(" AS OF SYSTEM TIME '{}'", column(&client, "SELECT now()").await?.concat());
        for statement in column(&client, damage).await? {
            execute(&client, &statement).await?;
        }
    }

    administer(server, &backup).await?;
    administer(server, &format!("SHOW BACKUP FROM LATEST IN {collection} WITH check_files")).await?;
    drop_database(server, DATABASE).await?;
    administer(server, &restore).await
}

pub(super) async fn by_template(server: &Server) -> Result<()> {
    let admin = connect(server, "postgres").await?;
    let sessions = format!("SELECT pid FROM pg_stat_activity WHERE datname = '{DATABASE}'");
    crate::until("the template's sessions end", async || Ok(column(&admin, &sessions).await?.is_empty())).await?;

    execute(&admin, &format!("CREATE DATABASE {SCRATCH} TEMPLATE {DATABASE}")).await?;

    // As in PostgreSQL, the privileges on the template itself are not copied.
    let grants = format!(
        "SELECT format('GRANT %s ON DATABASE {SCRATCH} TO %s', privilege_type, grantee::regrole)
         FROM pg_database, aclexplode(datacl) WHERE datname = '{DATABASE}' AND grantee <> 0"
    );
    for grant in column(&admin, &grants).await? {
        execute(&admin, &grant).await?;
    }

    drop_database(server, DATABASE).await?;
    execute(&admin, &format!("ALTER DATABASE {SCRATCH} RENAME TO {DATABASE}")).await
}

/// Replaces the database of `target`, which must have the roles of `source`.
pub(super) async fn by_dump(source: &Server, target: &Server) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    run_tool("pg_dump", &["--no-sync"], source.ports[0], DATABASE, file.path()).await?;

    drop_database(target, DATABASE).await?;
    administer(target, &format!("CREATE DATABASE {DATABASE}")).await?;
    run_tool("psql", &["-X", "--echo-errors", "-v", "ON_ERROR_STOP=1"], target.ports[0], DATABASE, file.path()).await?;
    Ok(())
}

pub(super) async fn drop_database(server: &Server, name: &str) -> Result<()> {
    administer(server, &format!("DROP DATABASE IF EXISTS {name} WITH (FORCE)")).await
}

async fn administer(server: &Server, sql: &str) -> Result<()> {
    execute(&connect(server, "postgres").await?, sql).await
}

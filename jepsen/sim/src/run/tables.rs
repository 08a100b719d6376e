//! Checks every table's indexes and constraints once the faults are over.

use anyhow::{Result, ensure};
use jepsen_workloads::client::{Database, STORED_TABLES, run_anywhere};

/// Fails with the first problem that `CHECK TABLE` reports.
pub(super) async fn check(database: &dyn Database) -> Result<()> {
    for table in run_anywhere(database, STORED_TABLES).await?.into_iter().flatten().flatten() {
        let problems = run_anywhere(database, &format!("CHECK TABLE {table}")).await?;
        ensure!(problems.is_empty(), "CHECK TABLE {table} found {:?}", problems[0]);
    }
    Ok(())
}

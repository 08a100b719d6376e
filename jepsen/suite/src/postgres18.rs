//! PostgreSQL 18, and the round trip of a database that uses its features.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use jepsen_harness::cluster::{Cluster, child_command};
use jepsen_harness::postgres::Server;

use super::{Skipped, data_path, drivers, on_own_cluster};

pub(super) const MISSING: &str = "PostgreSQL 18 is not installed; `.ci/tools postgres18` needs micromamba";

/// The directory of its programs, in one of the places where `.ci/tools` installs it.
pub(super) fn find() -> Option<PathBuf> {
    let named = std::env::var_os("MERIDIAN_POSTGRES18").map(PathBuf::from);
    let own = drivers::directory().map(|directory| directory.join("postgres18"));
    let prefixes = [named, Some("/opt/meridian-postgres18".into()), own].into_iter().flatten();
    prefixes.map(|prefix| prefix.join("bin")).find(|bin| bin.join("postgres").is_file())
}

/// Roles belong to a whole server, so each of the three copies has its own.
pub(super) async fn round_trip() -> Result<String> {
    let bin = find().ok_or_else(|| Skipped(MISSING.to_owned()))?;
    on_own_cluster("postgres18", Cluster::start, async |cluster| {
        let directory = &cluster.config().directory;
        let source = Server::start(&bin, &directory.join("source"), 0).await?;
        let target = Server::start(&bin, &directory.join("target"), 0).await?;

        let ports = [source.port(), cluster.node(1).ports().sql, target.port()].map(|port| port.to_string());
        let mut command = child_command("bash");
        command.arg(data_path("dump/postgres18/round-trip.sh")).arg(&bin).args(ports).current_dir(directory);
        let output = command.output().await?;

        let said = String::from_utf8_lossy(&output.stdout);
        ensure!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr));
        Ok(said.trim().to_owned())
    })
    .await
}

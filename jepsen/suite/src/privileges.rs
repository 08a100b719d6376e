//! Compares the privilege matrix of Meridian with PostgreSQL's. The driver `privileges.py` describes the method.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use clap::Args;
use jepsen_harness::cluster::{Cluster, ClusterConfig};

use super::differential::start_postgres;
use super::{drivers, on_own_cluster};

/// `jepsen privileges`
#[derive(Clone, Debug, Args)]
pub struct PrivilegesArguments {
    /// Run only the statements that match this regular expression.
    #[arg(long)]
    only: Option<String>,
    /// SQL port of the first node; a free one if it is not given.
    #[arg(long)]
    sql_port: Option<u16>,
}

/// Prints each cell of the matrix that differs.
///
/// # Errors
/// If there is one, or a server does not start.
pub async fn run(arguments: &PrivilegesArguments) -> Result<()> {
    let mut command = drivers::command("privileges.py");
    command.args(arguments.only.iter().map(|only| format!("--only={only}")));

    let start = async |mut config: ClusterConfig| {
        config.first_sql_port = arguments.sql_port;
        Cluster::start(config).await
    };
    let status = on_own_cluster("privileges", start, async |cluster| {
        let postgres = start_postgres(cluster, "postgresql").await?;
        postgres.enable_logical_decoding()?;
        command.arg(format!("--postgres={}", postgres.port()));
        command.arg(format!("--meridian={}", cluster.node(0).ports().sql));
        command.stdout(Stdio::inherit()).stderr(Stdio::inherit()).status().await.with_context(drivers::cannot_run)
    });
    ensure!(status.await?.success(), "the privilege matrix failed; the reason is printed above");
    Ok(())
}

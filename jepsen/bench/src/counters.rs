//! What `/proc` does not tell of a load: a node's own metrics, and system calls.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use jepsen_harness::cluster::usage::with_descendants;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The values of some of a node's metrics, named without their common prefix.
pub(super) async fn metrics<const N: usize>(http_port: u16, names: [&str; N]) -> Result<[u64; N]> {
    let (mut socket, mut text) = (TcpStream::connect(("127.0.0.1", http_port)).await?, String::new());
    socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await?;
    socket.read_to_string(&mut text).await?;
    let mut values = [0; N];
    for (value, name) in values.iter_mut().zip(names.map(|name| format!("meridian_{name} "))) {
        *value = text
            .lines()
            .find_map(|line| line.strip_prefix(&name))
            .with_context(|| format!("{name}is missing"))?
            .parse()?;
    }
    Ok(values)
}

/// The syncs of these nodes' Raft logs so far, and the entries in them; `None` where a node does not tell.
pub(super) async fn log_writes(http_ports: &[u16]) -> Option<[u64; 2]> {
    let mut all = [0; 2];
    for port in http_ports {
        let [syncs, entries] = metrics(*port, ["raft_log_syncs_total", "raft_log_entries_total"]).await.ok()?;
        all = [all[0] + syncs, all[1] + entries];
    }
    Some(all)
}

/// Counts the system calls of some processes, and of all that they have started, for a time from now.
pub(super) async fn system_calls(processes: &[u32], time: Duration) -> Result<f64> {
    const EVENT: &str = "raw_syscalls:sys_enter";
    let processes = Vec::from_iter(with_descendants(processes).map(|id| id.to_string())).join(",");
    let mut perf = tokio::process::Command::new("perf");
    perf.args(["stat", "-x,", "-e", EVENT, "-p", &processes, "--", "sleep", &time.as_secs_f64().to_string()]);
    let output = perf.stdin(Stdio::null()).kill_on_drop(true).output().await.context("perf cannot be started")?;
    let said = String::from_utf8_lossy(&output.stderr);
    let count = said.lines().find(|line| line.contains(EVENT)).and_then(|line| line.split(',').next()?.parse().ok());
    count.with_context(|| format!("perf has not counted system calls: {said}"))
}

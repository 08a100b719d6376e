//! The steps of a script that break and repair nodes and links.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use tokio::time::{Instant, sleep};

use super::script::first_word;
use crate::cluster::{SimCluster, Standing};
use crate::links::Direction;
use crate::nemesis;
use crate::strike::Death;

/// How long restarted nodes may take to accept sessions.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The nodes that a target names; at least one.
pub(super) fn nodes_of(cluster: &SimCluster, target: &str) -> Result<Vec<usize>> {
    let nodes = cluster.topology().nodes_in(target);
    ensure!(!nodes.is_empty(), "no node, zone or region is named `{target}`");
    Ok(nodes)
}

pub(super) async fn apply(cluster: &SimCluster, command: &str, arguments: &str) -> Result<()> {
    let nodes = || nodes_of(cluster, arguments);
    let cut = |direction: Direction| {
        let cuts = direction.cuts(&nodes()?, cluster.len());
        cluster.change_links(|links| links.add(cuts));
        anyhow::Ok(())
    };

    match command {
        "kill" => nodes()?.into_iter().for_each(|node| cluster.crash(node, Death::Kill)),
        "power-off" => nodes()?.into_iter().for_each(|node| cluster.crash(node, Death::PowerLoss)),
        "freeze" => nodes()?.into_iter().for_each(|node| cluster.pause(node)),
        "thaw" => nodes()?.into_iter().for_each(|node| cluster.resume(node)),
        "stall" => nodes()?.into_iter().for_each(|node| cluster.set_engine_stalled(node, true)),
        "restart" => start(cluster, &nodes()?).await?,
        "cut" => cut(Direction::Both)?,
        "cut-out" => cut(Direction::Outgoing)?,
        "cut-in" => cut(Direction::Incoming)?,
        "heal" => {
            ensure!(arguments.is_empty(), "heal takes no arguments");
            nemesis::heal(cluster);
            start(cluster, &nodes_of(cluster, "all")?).await?;
        }
        "skew" => {
            let (target, percent) = first_word(arguments);
            let offset_ns = cluster.clock_error_ns() / 100 * i64::from(percent.parse::<i8>()?);
            nodes_of(cluster, target)?.into_iter().for_each(|node| cluster.set_clock(node, offset_ns, 0));
        }
        _ => bail!("unknown step {command}"),
    }
    Ok(())
}

async fn start(cluster: &SimCluster, nodes: &[usize]) -> Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    while let Some(late) = nodes.iter().find(|node| cluster.standing(**node) != Standing::Up) {
        ensure!(Instant::now() < deadline, "node {} did not start within {START_TIMEOUT:?}", late + 1);
        nodes.iter().for_each(|node| nemesis::restart(cluster, *node));
        sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

//! Checks of where replicas are and have been. They read what the nodes have stored, and share no logic with the allocator.

use anyhow::{Context, Result, bail, ensure};
use raft_groups::disk::Dir;

use crate::cluster::SimCluster;
use crate::scenario::faults::nodes_of;
use crate::scenario::script::first_word;

/// Given `TARGET TEXT`, searches every write to the engines, and the Raft logs, which also hold what was never applied.
pub(super) fn never_stored(cluster: &SimCluster, arguments: &str) -> Result<()> {
    let (target, text) = first_word(arguments);
    ensure!(!text.is_empty(), "expected a target and a text");
    // Statistics store values as JSON lists of bytes.
    let listed = Vec::from_iter(text.bytes().map(|byte| byte.to_string())).join(",");
    let has_text = |bytes: &[u8]| {
        let content = String::from_utf8_lossy(bytes);
        content.contains(text) || content.contains(&listed)
    };

    for node in nodes_of(cluster, target)? {
        let history = cluster.write_history(node).context("the cluster keeps no history of writes")?;
        if let Some(op) =
            history.lock().iter().find(|op| has_text(&op.key) || op.value.as_deref().is_some_and(has_text))
        {
            bail!("domicile_holds: the text was stored on node {} at key {}", node + 1, op.key.escape_ascii());
        }

        let disk = cluster.log_disk(node);
        for name in disk.list()? {
            let file = disk.open(&name)?;
            let mut bytes = vec![0; file.len()?.try_into()?];
            file.read_at(0, &mut bytes)?;
            ensure!(!has_text(&bytes), "domicile_holds: the text is in the log of node {}, file {name}", node + 1);
        }
    }
    Ok(())
}

/// Every range that holds rows or system data has a majority of its voters outside the target.
pub(super) fn survives(cluster: &SimCluster, target: &str) -> Result<()> {
    let (sample, lost) = (cluster.sample(), nodes_of(cluster, target)?);
    let others = sample.nodes.iter().filter(|node| !lost.contains(&node.index));
    let others = Vec::from_iter(others.filter_map(|node| node.node_id));

    for state in sample.newest_states().into_iter().filter(|state| state.stats.live_count > 0) {
        let range = &state.descriptor;
        let left = range.voters().filter(|voter| others.contains(&voter.node_id)).count();
        ensure!(left > range.voters().count() / 2, "survival_is_true: no quorum is left of {range:?}");
    }
    Ok(())
}

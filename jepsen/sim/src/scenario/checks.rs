//! The `check` steps of a script, which look inside the nodes.

mod failover;
mod placement;

use anyhow::{Result, bail, ensure};
use kv::engine::Engine;

use super::faults::nodes_of;
use super::script::first_word;
use crate::cluster::SimCluster;

/// The check that needs a history of each engine's writes.
pub(super) const NEVER_STORED: &str = "never-stored";

/// Runs `check NAME ARGUMENTS`.
pub(super) async fn run(cluster: &SimCluster, name: &str, arguments: &str) -> Result<()> {
    match name {
        "stored" => {
            ensure!(find_stored(cluster, arguments)?.is_some(), "none of these nodes stores the text");
            Ok(())
        }
        NEVER_STORED => placement::never_stored(cluster, arguments),
        "elected-at-once" => failover::elected_at_once(cluster),
        "short-leases" => failover::short_leases(cluster),
        "survives" => placement::survives(cluster, arguments),
        "not-stored" => match find_stored(cluster, arguments)? {
            Some(place) => bail!("the text is stored {place}"),
            None => Ok(()),
        },
        "replicas" => {
            cluster.wait_for_replicas().await.map_err(anyhow::Error::msg)?;
            cluster.monitor().look_back(&cluster.sample());
            Ok(())
        }
        "global-reads-local" => global_reads_stay_local(cluster),
        _ => bail!("unknown check {name}"),
    }
}

fn global_reads_stay_local(cluster: &SimCluster) -> Result<()> {
    let nodes = (0..cluster.len()).filter_map(|index| cluster.node(index));
    let counts = Vec::from_iter(nodes.map(|node| node.store().request_counts()));
    let served: u64 = counts.iter().map(|counts| counts.global_reads).sum();
    let redirected: u64 = counts.iter().map(|counts| counts.global_redirects).sum();

    ensure!(served > 99 * redirected, "global_reads_stay_local: {served} reads were served, {redirected} redirected");
    Ok(())
}

/// Searches keys and values, given `TARGET TEXT`, and describes the first match.
fn find_stored(cluster: &SimCluster, arguments: &str) -> Result<Option<String>> {
    let (target, text) = first_word(arguments);
    ensure!(!text.is_empty(), "expected a target and a text");
    let has_text = |bytes: &[u8]| bytes.windows(text.len()).any(|window| window == text.as_bytes());

    let engines = cluster.engines();
    for node in nodes_of(cluster, target)? {
        let reader = engines[node].2.snapshot();
        let mut cursor = reader.cursor(&[kv::keys::LOCAL], &[], false);
        while cursor.advance()? {
            if has_text(cursor.key()) || has_text(cursor.value()) {
                return Ok(Some(format!("on node {} at key {}", node + 1, cursor.key().escape_ascii())));
            }
        }
    }
    Ok(None)
}

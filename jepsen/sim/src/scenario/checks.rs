//! The `check` steps of a script, which look inside the nodes.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use kv::engine::Engine;
use tokio::time::{Instant, sleep};

use super::faults::nodes_of;
use super::script::first_word;
use crate::cluster::SimCluster;

/// How long replicas may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `check NAME ARGUMENTS`.
pub(super) async fn run(cluster: &SimCluster, name: &str, arguments: &str) -> Result<()> {
    match name {
        "stored" => {
            ensure!(find_stored(cluster, arguments)?.is_some(), "none of these nodes stores the text");
            Ok(())
        }
        "not-stored" => match find_stored(cluster, arguments)? {
            Some(place) => bail!("the text is stored {place}"),
            None => Ok(()),
        },
        "replicas" => replicas(cluster).await,
        _ => bail!("unknown check {name}"),
    }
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

async fn replicas(cluster: &SimCluster) -> Result<()> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let target = cluster.sample();
    while let Some(lagging) = cluster.sample().replica_behind(&target) {
        ensure!(Instant::now() < deadline, "replicas do not catch up: {lagging}");
        sleep(Duration::from_millis(50)).await;
    }

    cluster.monitor().look_back(&cluster.sample());
    Ok(())
}

//! Which errors end a node, and which ones a starting node waits out.

use std::fmt::Display;
use std::time::Duration;

use anyhow::Result;
use kv::liveness::Membership;
use kv::node::Node;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The cluster has removed the node for good. Its process ends with success, so that no supervisor restarts it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Decommissioned(String);

/// Returns once the node cannot go on, with [`Decommissioned`] or the fault.
pub(super) async fn wait(kv: &Node) -> anyhow::Error {
    let reason = kv.failed().await;
    let own = kv.admin().nodes().into_iter().find(|node| node.descriptor.node_id == kv.node_id());
    if own.is_some_and(|node| node.membership == Membership::Decommissioned) {
        Decommissioned(reason).into()
    } else {
        anyhow::anyhow!("this node cannot go on: {reason}")
    }
}

/// Repeats a step of the startup while the cluster is unavailable: after an outage, nodes come back minutes apart.
pub(super) async fn until_available<T, E, F>(step: impl Fn() -> F, is_unavailable: impl Fn(&E) -> bool) -> Result<T, E>
where
    E: Display,
    F: Future<Output = Result<T, E>>,
{
    loop {
        match step().await {
            Err(error) if is_unavailable(&error) => tracing::warn!(
                %error,
                "waiting for a quorum: check that the other nodes run, are reachable and have matching certificates"
            ),
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

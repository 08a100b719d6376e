//! Which errors end a node, and which ones a starting node waits out.

use std::fmt::Display;
use std::time::Duration;

use anyhow::Result;
use kv::liveness::Membership;
use kv::node::Node;
use sql::{SqlError, code};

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

/// Whether an error of the SQL layer's start may pass: an outage, or a conflict with other nodes' transactions.
pub(super) fn is_transient(error: &SqlError) -> bool {
    matches!(error.code, code::SYSTEM_ERROR | code::STATEMENT_COMPLETION_UNKNOWN | code::SERIALIZATION_FAILURE)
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

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_start_is_repeated_after_a_conflict_but_not_after_damage() {
        let codes = RefCell::new([code::SERIALIZATION_FAILURE, code::SYSTEM_ERROR, code::DATA_CORRUPTED].into_iter());
        let start = || std::future::ready(Err::<(), _>(SqlError::new(codes.borrow_mut().next().unwrap(), "failed")));
        assert_eq!(until_available(start, is_transient).await.unwrap_err().code, code::DATA_CORRUPTED);
    }
}

//! Connects this node's backup destinations to those of the other nodes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kv_types::version::Feature;
use sql_destination::{CallNode, Destinations};
use sql_error::{SqlError, code};
use sql_peers::{Peers, Service};
use sql_schema::cluster::ClusterView;

use super::SqlSettings;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a call checks that its node is still live.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(2);

pub(super) fn start(
    node_id: u64,
    settings: &SqlSettings,
    peers: &Arc<Peers>,
    cluster: Arc<dyn ClusterView>,
    tasks: clock::Tasks,
) -> Arc<Destinations> {
    let caller = peers.clone();
    let call_node: CallNode =
        Arc::new(move |node, message| Box::pin(call(caller.clone(), cluster.clone(), node, message)));
    let mut destinations = Destinations::new(node_id, settings.external_io.clone(), tasks, call_node);
    if settings.is_encrypted {
        destinations = destinations.refusing_plaintext(sql_backup::has_plaintext);
    }
    let destinations = Arc::new(destinations);

    let served = Arc::downgrade(&destinations);
    peers.serve(
        Service::Files,
        Box::new(move |message| {
            let served = served.upgrade();
            Box::pin(async move { Ok(served.ok_or("it has stopped")?.answer(message).await) })
        }),
    );
    destinations
}

async fn call(
    peers: Arc<Peers>,
    cluster: Arc<dyn ClusterView>,
    node_id: u64,
    message: Bytes,
) -> Result<Bytes, SqlError> {
    cluster.require(Feature::BACKUP)?;
    let peer = || cluster.peers().into_iter().find(|peer| peer.node_id == node_id);

    let mut answer = std::pin::pin!(peers.call(node_id, Service::Files, message, CALL_TIMEOUT));
    let reason = loop {
        match tokio::time::timeout(LIVENESS_INTERVAL, &mut answer).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(reason)) => break reason,
            Err(_) if peer().is_some_and(|peer| peer.is_live) => {}
            Err(_) => break "it is not live".to_owned(),
        }
    };

    Err(match peer() {
        Some(_) => SqlError::new(code::SYSTEM_ERROR, format!("node {node_id} does not answer: {reason}")),
        None => SqlError::new(code::INVALID_PARAMETER_VALUE, format!("node {node_id} is not a member of the cluster")),
    })
}

//! How a node comes to know who it is: from its store, by founding a cluster, or by joining one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use raft_groups::{Class, NetworkError};

use super::founding::{self, FOUNDER};
use super::{Begin, NodeConfig, NodeError};
use crate::engine::WriteBatch;
use crate::liveness::Registry;
use crate::message::{Join, Joined, Known, NodeAnswer, NodeAnswerKind, NodeRequest, NodeRequestKind};
use crate::router::Router;
use crate::store::{Hints, StoreIdentity};
use crate::version::{ClusterVersion, VersionRecord};

/// How long one attempt to join may take.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait between rounds of attempts to join.
const JOIN_PAUSE: Duration = Duration::from_millis(100);

/// Finds out who the node is, from now on for good, and what it knows of others.
pub(super) async fn establish(
    config: &mut NodeConfig,
    registry: &Arc<Registry>,
    router: &Arc<Router>,
) -> Result<StoreIdentity, NodeError> {
    let identity = match StoreIdentity::load(&*config.engine.snapshot())? {
        Some(identity) => identity,
        None => begin(config).await?,
    };
    let own_ns = u64::try_from(config.hlc.max_clock_error().as_nanos()).unwrap_or(u64::MAX);
    let cluster_ns = identity.max_clock_error_ns;
    if own_ns != cluster_ns {
        return Err(NodeError::ClockError {
            cluster: Duration::from_nanos(cluster_ns),
            own: Duration::from_nanos(own_ns),
        });
    }
    let identity = upgrade(config, identity)?;
    super::upgrade::enforce(&identity, &config.settings, &*config.transport, registry.gates());
    let hints = Hints::load(&*config.engine.snapshot())?;
    for node in &hints.nodes {
        registry.learn(node);
        config.transport.set_address(node.node_id.into(), node.address.clone());
    }
    hints.first_range.iter().for_each(|first| router.learn(first));
    if !hints.settings.is_empty() {
        registry.cluster().learn(hints.settings);
    }
    let (cluster, own) = (registry.cluster().get().replication_factor, config.settings.replication_target);
    if cluster != own {
        tracing::warn!(cluster, own, "ignoring --replication-factor, which differs from the cluster's");
    }
    Ok(identity)
}

/// Raises a store to the oldest format that this binary writes. Any later format waits for finalization, so that the
/// previous release can still open the store.
fn upgrade(config: &NodeConfig, former: StoreIdentity) -> Result<StoreIdentity, NodeError> {
    let identity = StoreIdentity { format_version: former.format_version.max(ClusterVersion::OLDEST.0), ..former };
    if identity == former { Ok(former) } else { persist(config, identity, WriteBatch::new()) }
}

/// Makes an identity durable, together with a batch.
fn persist(config: &NodeConfig, identity: StoreIdentity, mut batch: WriteBatch) -> Result<StoreIdentity, NodeError> {
    identity.save(&mut batch);
    config.engine.write(batch)?;
    config.engine.sync()?;
    Ok(identity)
}

async fn begin(config: &mut NodeConfig) -> Result<StoreIdentity, NodeError> {
    match std::mem::replace(&mut config.begin, Begin::Bootstrap) {
        Begin::Bootstrap => bootstrap(config),
        Begin::Join(addresses) => {
            let joined = join(config, &addresses).await;
            adopt(config, joined)
        }
        Begin::JoinOrBootstrap { join: addresses, bootstrap: told } => {
            let joined = tokio::select! {
                biased;
                Ok(defaults) = told => Err(defaults),
                joined = join(config, &addresses) => Ok(joined),
            };
            match joined {
                Ok(joined) => adopt(config, joined),
                Err(defaults) => {
                    config.settings.cluster_defaults = defaults;
                    bootstrap(config)
                }
            }
        }
    }
}

/// Founds a cluster, whose first node this one is.
fn bootstrap(config: &NodeConfig) -> Result<StoreIdentity, NodeError> {
    let max_clock_error_ns = u64::try_from(config.hlc.max_clock_error().as_nanos()).unwrap_or(u64::MAX);
    let cluster_id = config.random.fork("cluster").next_u128().max(1);
    let identity = StoreIdentity::new(cluster_id, FOUNDER, max_clock_error_ns)
        .with_versions(VersionRecord::at(config.settings.newest_version));
    create_store(config, &identity)?;
    founding::found(&*config.engine, &identity, &config.settings)?;
    Ok(identity)
}

fn create_store(config: &NodeConfig, identity: &StoreIdentity) -> Result<(), NodeError> {
    let version = ClusterVersion(identity.format_version);
    Ok(config.create_store.as_ref().map_or(Ok(()), |create| create(version))?)
}

/// Asks the addresses in turn until one of them lets this node in.
async fn join(config: &NodeConfig, addresses: &[String]) -> Joined {
    let ask = Join {
        address: config.address.clone(),
        locality: config.locality.clone(),
        format_version: ClusterVersion::OLDEST.0,
        newest_version: config.settings.newest_version.0,
    };
    let body = NodeRequest::encode_kind(NodeRequestKind::Join(ask));
    let mut rounds = 0_u32;
    loop {
        for address in addresses.iter().filter(|address| **address != config.address) {
            let answer = config.transport.call_address(address, Class::Kv, body.clone(), JOIN_TIMEOUT).await;
            if let Err(NetworkError::Clock { reason, .. }) = &answer
                && rounds % 50 == 10
            {
                tracing::error!(address, reason, "cannot join the cluster");
                continue;
            }
            match answer.map_err(|error| error.to_string()).and_then(read_joined) {
                Ok(joined) => return joined,
                Err(reason) if rounds % 50 == 10 => tracing::info!(address, reason, "waiting to join the cluster"),
                Err(reason) => tracing::debug!(address, reason, "waiting to join the cluster"),
            }
        }
        rounds += 1;
        tokio::time::sleep(JOIN_PAUSE).await;
    }
}

fn read_joined(answer: Bytes) -> Result<Joined, String> {
    match NodeAnswer::decode(answer).map_err(|error| error.to_string())?.kind {
        Some(NodeAnswerKind::Joined(joined)) => Ok(joined),
        Some(NodeAnswerKind::Error(error)) => {
            Err(error.kind.map_or_else(|| "refused".to_owned(), |error| error.to_string()))
        }
        _ => Err("answered with something else".to_owned()),
    }
}

/// Becomes who the cluster says.
fn adopt(config: &NodeConfig, joined: Joined) -> Result<StoreIdentity, NodeError> {
    let identity = StoreIdentity::new(joined.cluster_id(), joined.node_id, joined.max_clock_error_ns)
        .with_versions(joined.versions.unwrap_or_default());
    create_store(config, &identity)?;
    let Known { first_range, nodes, settings } = joined.known;
    let hints = Hints { first_range, nodes, settings };
    let mut batch = WriteBatch::new();
    hints.save(&mut batch);
    persist(config, identity, batch)
}

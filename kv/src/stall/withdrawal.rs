//! Cuts a stalled node off from its peers and its clients.
//!
//! Only new requests are refused, because a refusal promises that the request had no effect. A peer that is already
//! waiting gives up when its pings are refused, and treats the outcome as unknown.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use raft_groups::{Class, Handler, NetworkError, NodeId, Transport, WireVersions};

use super::monitor::StallMonitor;
use crate::api::{BatchRequest, BatchResponse, GlobalRange, KvError, Sender};

/// How long a local request waits for the stall to end. This also paces callers that retry immediately.
const RECOVERY_WAIT: Duration = Duration::from_secs(1);

/// A transport, handler or sender that refuses requests while the node is withdrawn.
pub(crate) struct Gated<T: ?Sized> {
    inner: Arc<T>,
    monitor: Arc<StallMonitor>,
}

impl<T: ?Sized> Gated<T> {
    pub fn new(inner: Arc<T>, monitor: &Arc<StallMonitor>) -> Arc<Self> {
        Arc::new(Gated { inner, monitor: Arc::clone(monitor) })
    }
}

#[async_methods]
#[deny(clippy::missing_trait_methods, reason = "a default would hide what the transport does")]
impl<T: Transport + ?Sized> Transport for Gated<T> {
    async fn call(&self, to: NodeId, class: Class, body: Bytes, timeout: Duration) -> Result<Bytes, NetworkError> {
        self.monitor.check().map_err(|reason| NetworkError::Unreachable { node: to, reason })?;
        self.inner.call(to, class, body, timeout).await
    }

    async fn call_address(
        &self,
        address: &str,
        class: Class,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        self.monitor.check().map_err(|reason| NetworkError::Unreachable { node: NodeId(0), reason })?;
        self.inner.call_address(address, class, body, timeout).await
    }

    fn register(&self, class: Class, handler: Arc<dyn Handler>) {
        let gated = Gated::new(handler, &self.monitor);
        self.inner.register(class, gated);
    }

    fn set_address(&self, node: NodeId, address: String) {
        self.inner.set_address(node, address);
    }

    fn set_identity(&self, cluster_id: u128, node: NodeId) {
        self.inner.set_identity(cluster_id, node);
    }

    fn set_wire_versions(&self, versions: WireVersions) {
        self.inner.set_wire_versions(versions);
    }

    fn node_id(&self) -> NodeId {
        self.inner.node_id()
    }
}

#[async_methods]
impl<T: Handler + ?Sized> Handler for Gated<T> {
    async fn handle(&self, from: NodeId, class: Class, body: Bytes) -> Result<Bytes, String> {
        self.monitor.check()?;
        self.inner.handle(from, class, body).await
    }
}

#[async_methods]
impl<T: Sender + ?Sized> Sender for Gated<T> {
    fn global_range(&self, key: &[u8]) -> Option<GlobalRange> {
        self.inner.global_range(key)
    }

    fn supports(&self, feature: crate::version::Feature) -> bool {
        self.inner.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        if self.monitor.check().is_err() {
            tokio::time::sleep(RECOVERY_WAIT).await;
            let unavailable =
                |reason: String| KvError::unavailable(0, format!("{reason}; connect to another node"), Vec::new());
            self.monitor.check().map_err(unavailable)?;
        }
        self.inner.send(batch).await
    }
}

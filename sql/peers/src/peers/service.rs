//! What a node does for the queries of others. Such a message begins with the service that it is for; a question, being JSON, never does.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use txn::TxnId;

use super::{PeerHandler, Peers};

/// Tells the flows of one distributed query from all others: by its transaction, and a number that its gateway has given out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FlowId([u8; 24]);

/// Whom a message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Service {
    /// The fragments and flows of cluster version 4, whose batches have other types. They are refused, after which
    /// their gateway reads the rows itself.
    Retired,
    /// Reads and writes the files of `nodelocal://` destinations.
    Files,
    /// Runs the tasks of BACKUP jobs.
    Backup,
    /// Runs the tasks of RESTORE jobs.
    Restore,
    /// Reports and resets cumulative statistics.
    Statistics,
    /// Answers the name of a diagnostic file with its text. Nodes of cluster version 4 refuse this.
    Diagnostics,
    /// Sets flows up.
    FlowSetup,
    /// A flow that is under way.
    Flow(FlowId),
    /// Receives the reports that nodes send to each other's web console.
    Console,
    /// Reports the largest backlog of a listener. Nodes of cluster version 5 refuse this.
    NotificationUsage,
    /// Answers with the console reports that a node keeps. Nodes of cluster version 5 refuse this.
    ConsoleBacklog,
    /// Reports the keys with the most requests and lock waits. Nodes of cluster version 5 refuse this.
    HotKeys,
    /// Reads chunks of tables for schema change jobs. Nodes of cluster version 5 refuse this.
    SchemaChange,
    /// Reports the IDs of running transactions. Nodes of cluster version 5 refuse this.
    TransactionIds,
}

impl Service {
    fn address(self, request: &[u8]) -> Bytes {
        match self {
            Service::Retired => [&[0], request].concat(),
            Service::Files => [&[12], request].concat(),
            Service::Backup => [&[16], request].concat(),
            Service::Restore => [&[17], request].concat(),
            Service::Statistics => [&[4], request].concat(),
            Service::Diagnostics => [&[14], request].concat(),
            Service::FlowSetup => [&[3], request].concat(),
            Service::Flow(FlowId(id)) => [&[2], &id[..], request].concat(),
            Service::Console => [&[9], request].concat(),
            Service::NotificationUsage => [&[21], request].concat(),
            Service::ConsoleBacklog => [&[22], request].concat(),
            Service::HotKeys => [&[23], request].concat(),
            Service::SchemaChange => [&[24], request].concat(),
            Service::TransactionIds => [&[29], request].concat(),
        }
        .into()
    }

    /// The service that a message is for, and the request.
    pub(super) fn of(message: &Bytes) -> Option<(Service, Bytes)> {
        let (service, request) = match message.split_first()? {
            (0 | 1, request) => (Service::Retired, request),
            (12, request) => (Service::Files, request),
            (16, request) => (Service::Backup, request),
            (17, request) => (Service::Restore, request),
            (4, request) => (Service::Statistics, request),
            (14, request) => (Service::Diagnostics, request),
            (3, request) => (Service::FlowSetup, request),
            (2, rest) => rest.split_first_chunk().map(|(id, request)| (Service::Flow(FlowId(*id)), request))?,
            (9, request) => (Service::Console, request),
            (21, request) => (Service::NotificationUsage, request),
            (22, request) => (Service::ConsoleBacklog, request),
            (23, request) => (Service::HotKeys, request),
            (24, request) => (Service::SchemaChange, request),
            (29, request) => (Service::TransactionIds, request),
            _ => return None,
        };
        Some((service, message.slice_ref(request)))
    }
}

/// Those of one node.
#[derive(Default)]
pub(super) struct Services {
    handlers: BTreeMap<Service, Arc<PeerHandler>>,
    numbers: u64,
}

impl Peers {
    /// Says who answers for a service from now on; `false` if somebody does already, who stays.
    pub fn serve(&self, service: Service, handler: PeerHandler) -> bool {
        let mut services = self.services.lock();
        let Entry::Vacant(entry) = services.handlers.entry(service) else { return false };
        entry.insert(Arc::new(handler));
        true
    }

    /// Nobody answers for a service any more.
    pub fn withdraw(&self, service: Service) {
        // It is dropped without the lock.
        let _handler = self.services.lock().handlers.remove(&service);
    }

    /// One that this process has not given out before.
    pub fn new_number(&self) -> u64 {
        let mut services = self.services.lock();
        services.numbers += 1;
        services.numbers
    }

    /// Identifies a new distributed query of a transaction.
    pub fn new_flow_id(&self, transaction: TxnId) -> FlowId {
        let mut id = [0; 24];
        id[..16].copy_from_slice(&transaction.to_bytes());
        id[16..].copy_from_slice(&self.new_number().to_be_bytes());
        FlowId(id)
    }

    /// Asks a service of a node, which may be this one, once.
    pub async fn call(
        &self,
        node_id: u64,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, String> {
        match node_id == self.node_id {
            true => self.answer_call(service, request).await,
            false => self.network.ask_peer(node_id, service.address(&request), timeout).await,
        }
    }

    pub(super) async fn answer_call(&self, service: Service, request: Bytes) -> Result<Bytes, String> {
        let handler = self.services.lock().handlers.get(&service).cloned();
        let absence = match service {
            Service::Retired => "it runs a newer version",
            Service::Files => "it serves no files yet",
            Service::Backup | Service::Restore | Service::SchemaChange => "it runs no jobs yet",
            Service::FlowSetup | Service::Statistics | Service::NotificationUsage => "it runs no queries yet",
            Service::Diagnostics | Service::HotKeys | Service::TransactionIds => "it is still starting",
            Service::Flow(_) => "its flow has ended",
            Service::Console | Service::ConsoleBacklog => "its console has not started",
        };
        handler.ok_or(absence)?(request).await
    }
}

#[cfg(test)]
mod formats;

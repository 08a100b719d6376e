//! What the flows of distributed queries run in: no client's session, but the settings that one begins with, and the node's catalog as it is.
//! Their gateway has checked the privileges, and holds the table's definition in place.

use std::sync::Arc;

use sql_context::memory::ClientMemory;
use sql_coordination::SessionSequences;
use sql_execute::Running;
use sql_execute::executor::set_up_flow;
use sql_peers::{PeerHandler, Service};
use txn::Transaction;

use super::Session;
use super::settings::Settings;
use crate::shared::Shared;

impl Session {
    /// Runs the flows that the node is sent, for as long as it lives.
    pub fn serve_flows(shared: &Arc<Shared>) {
        let node = Arc::downgrade(shared);
        let handler: PeerHandler = Box::new(move |request| {
            let shared = node.upgrade();
            Box::pin(async move {
                let shared = shared.ok_or("it has stopped")?;
                set_up_flow(request, &shared.resources, |leaf, role| running(leaf, role, &shared)).await
            })
        });
        shared.resources.peers.serve(Service::FlowSetup, handler);
    }
}

fn running(transaction: Arc<Transaction>, role: u32, shared: &Shared) -> Running {
    let catalog = shared.manager.current();
    let pool = match role {
        0 => shared.resources.memory.clone(),
        _ => shared.resources.memory.for_share(catalog.share_of(role, &shared.resources.shares)),
    };
    Running {
        transaction,
        view: Arc::new(Settings::new("", &Arc::default(), shared).view(0, &catalog)),
        catalog,
        params: Arc::default(),
        sequences: SessionSequences::new(&shared.sequences),
        deferred: Arc::default(),
        outbox: Arc::default(),
        pin: None,
        advisory_locks: Arc::default(),
        cursors: Vec::new(),
        is_read_only: true,
        is_one_of_several: false,
        is_outermost: true,
        may_load: false,
        steps: Vec::new(),
        profile: None,
        transition: None,
        routines: None,
        resources: shared.resources.clone(),
        memory: ClientMemory::new(&pool),
        levels: 0,
    }
}

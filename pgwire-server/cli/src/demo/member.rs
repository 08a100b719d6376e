//! One node of the demo, which can be stopped and started again.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use pgwire_server::node::RunningNode;
use tokio::sync::watch;

use super::load::Load;

/// How long a command waits for a start. A node that lacks a quorum keeps trying after that.
const START_WAIT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    Stopping,
    Stopped,
    Starting,
}

pub(super) struct Member {
    pub id: u64,
    pub region: String,
    pub sql_addr: SocketAddr,
    pub http_addr: SocketAddr,
    pub rpc_address: String,
    pub load: Load,
    state: watch::Sender<State>,
    node: RefCell<Option<Rc<RunningNode>>>,
    start_error: Cell<Option<anyhow::Error>>,
}

impl Member {
    pub fn new(node: RunningNode, region: String) -> Member {
        Member {
            id: node.node_id(),
            region,
            sql_addr: node.sql_addr(),
            http_addr: node.http_addr(),
            rpc_address: node.rpc_address().to_owned(),
            load: Load::default(),
            state: watch::Sender::new(State::Running),
            node: RefCell::new(Some(Rc::new(node))),
            start_error: Cell::default(),
        }
    }

    /// Its node, while that runs.
    pub fn node(&self) -> Option<Rc<RunningNode>> {
        self.node.borrow().clone()
    }

    /// Takes its node, unless [`Member::supervise`] is watching it.
    pub fn take_node(&self) -> Option<RunningNode> {
        self.node.take().and_then(Rc::into_inner)
    }

    pub async fn stop(&self) {
        if *self.state.borrow() == State::Running {
            self.state.send_replace(State::Stopping);
            self.wait_while(State::Stopping).await;
        }
    }

    pub async fn start(&self) {
        if *self.state.borrow() == State::Stopped {
            self.state.send_replace(State::Starting);
        }
        let _ = tokio::time::timeout(START_WAIT, self.wait_while(State::Starting)).await;
    }

    /// Carries out stops and starts. It returns only when the node fails by itself, with the reason.
    pub async fn supervise(&self, reopen: impl AsyncFn() -> Result<RunningNode>) -> String {
        loop {
            if let Some(node) = self.node() {
                self.state.send_replace(State::Running);
                tokio::select! {
                    () = self.wait_while(State::Running) => {}
                    fault = node.fenced() => return format!("the clock must not be relied on: {fault}"),
                    failure = node.failed() => return format!("node {}: {failure}", self.id),
                }
            }
            if let Some(node) = self.take_node() {
                node.abandon().await;
            }

            self.state.send_replace(State::Stopped);
            self.wait_while(State::Stopped).await;
            match reopen().await {
                Ok(node) => *self.node.borrow_mut() = Some(Rc::new(node)),
                Err(error) => self.start_error.set(Some(error)),
            }
        }
    }

    /// Its line in `\demo ls`.
    pub fn status(&self) -> String {
        let state = match *self.state.borrow() {
            State::Running => "running",
            State::Stopping | State::Stopped => "stopped",
            State::Starting => "waiting for a quorum",
        };
        let Member { id, region, sql_addr, http_addr, load, .. } = self;
        let mut line =
            format!("  node {id} in {region:<10} SQL port {}  http://{http_addr}/  {state}", sql_addr.port());
        if load.succeeded.get() + load.failed.get() > 0 {
            line += &format!("  load: {} ok, {} failed", load.succeeded.get(), load.failed.get());
        }
        line.extend(self.start_error.take().map(|error| format!("  cannot start: {error:#}")));
        line
    }

    async fn wait_while(&self, state: State) {
        // This member holds the sender, so the channel stays open.
        let _ = self.state.subscribe().wait_for(|now| *now != state).await;
    }
}

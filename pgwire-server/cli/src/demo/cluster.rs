//! Starts the demo's nodes, and puts their regions apart.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use kv::locality::Locality;
use pgwire_server::access::Access;
use pgwire_server::faults::LinkFault;
use pgwire_server::node::{
    Beginning, FileBudget, MemoryBudget, NodeOptions, NodeTime, OpenRocksDb, RunningNode, Runtimes, SecurityMode,
    StartingNode, StoreOptions, machine_bytes,
};
use raft_groups::NodeId;
use topology::{Latency, Topology};

use super::member::Member;
use crate::args::Demo;

/// Names of regions, until there are more of them than names.
const REGIONS: [&str; 5] = ["amsterdam", "frankfurt", "dublin", "paris", "milan"];

/// What the nodes are started with.
#[derive(Clone, Copy)]
pub(super) struct Cluster<'a> {
    pub demo: &'a Demo,
    pub topology: &'a Topology,
    pub path: &'a Path,
    pub files: FileBudget,
    pub rocksdb: Option<OpenRocksDb>,
    pub runtimes: &'a Runtimes,
}

impl Cluster<'_> {
    pub async fn start(self) -> Result<Vec<Member>> {
        let first = StartingNode::open(self.options(0, Beginning::Bootstrap)?, self.runtimes).await?;
        let address = first.rpc_address().to_owned();
        let others = (1..self.topology.nodes).map(async |index| {
            let options = self.options(index, Beginning::Join(vec![address.clone()]))?;
            StartingNode::open(options, self.runtimes).await?.serve().await
        });
        let (first, others) = tokio::join!(first.serve(), futures::future::try_join_all(others));

        let nodes = [first?].into_iter().chain(others?).enumerate();
        Ok(nodes.map(|(index, node)| Member::new(node, region(self.topology, index))).collect())
    }

    /// Starts a stopped node on its old ports.
    pub async fn reopen(self, members: &[Member], index: usize) -> Result<RunningNode> {
        let join = Beginning::Join(members.iter().map(|member| member.rpc_address.clone()).collect());
        let options = NodeOptions { rpc_addr: members[index].rpc_address.parse()?, ..self.options(index, join)? };
        let node = StartingNode::open(options, self.runtimes).await?.serve().await?;
        self.set_latency(members, index, &node);
        Ok(node)
    }

    pub fn set_latency(self, members: &[Member], index: usize, node: &RunningNode) {
        let (Some(faults), Topology { latency, regions, .. }) = (node.faults(), self.topology) else { return };
        for (to, peer) in members.iter().enumerate() {
            let delay = latency.round_trip(index % regions, to % regions) / 2;
            faults.set(NodeId(peer.id), LinkFault { delay, cut: false });
        }
    }

    fn options(self, index: usize, beginning: Beginning) -> Result<NodeOptions> {
        let Cluster { demo, topology, path, files, .. } = self;
        let local = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let locality: Locality =
            topology::locality(&region(topology, index), index / topology.regions, topology.zones).parse()?;
        let data = path.join(format!("n{}", index + 1));
        crate::permissions::protect_store(&data);

        Ok(NodeOptions {
            data,
            store: StoreOptions { rocksdb: self.rocksdb, ..StoreOptions::default() },
            external_io_dir: None,
            trace_collector: None,
            sql_addr: local(demo.sql_port + index as u16),
            rpc_addr: local(0),
            advertise_addr: None,
            http_addr: local(demo.http_port + index as u16),
            security: SecurityMode::Insecure,
            access: Arc::new(Access::load(None, None)?),
            reload_requests: Arc::default(),
            files,
            locality,
            time: Arc::new(NodeTime::configured(topology.clock_error)),
            settings: kv::Settings { cluster_defaults: demo.defaults.settings(), ..kv::Settings::default() },
            memory: MemoryBudget::of(machine_bytes() / topology.nodes),
            stalls: Arc::default(),
            drain_grace: Duration::ZERO,
            faulty: topology.latency != Latency::NONE,
            fault_hooks: false,
            fault_hooks_token: None,
            beginning,
        })
    }
}

fn region(topology: &Topology, index: usize) -> String {
    let number = index % topology.regions;
    let name = topology.latency.regions().get(number).map(String::as_str).or(REGIONS.get(number).copied());
    name.map_or_else(|| format!("region-{}", number + 1), str::to_owned)
}

//! How a cluster is deployed: where its nodes run, how they are reached, and who cuts the links between them.
//!
//! | confinement | a node is | reached at | a link is cut by |
//! |---|---|---|---|
//! | none | a process | loopback | the sender's own fault hook |
//! | namespaces | a process in a network namespace | an address of its own | the receiver's packet filter |
//! | containers | a container | ports published on loopback | taking the sender off the receiver's network |

use std::net::Ipv4Addr;

use anyhow::Result;

use super::containers::Containers;
use super::node::{Place, Site};
use super::{ClusterConfig, Namespaces, Ports, ports};

/// What nodes are confined to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Confinement {
    /// Nothing: all share this machine's loopback.
    #[default]
    None,
    /// Each has a network namespace of its own, so that the kernel can cut links.
    Namespaces,
    /// Each has a container of its own, one network for each region.
    Containers,
}

/// What a cluster stands on.
#[derive(Debug)]
pub(super) enum Deployment {
    Loopback(Vec<Ports>),
    Namespaces(Namespaces),
    Containers(Box<Containers>, Vec<Ports>),
}

impl Deployment {
    pub async fn prepare(config: &ClusterConfig) -> Result<Deployment> {
        let loopback = || ports::assign(config.nodes, config.first_sql_port);
        Ok(match config.confinement {
            Confinement::None => Deployment::Loopback(loopback()?),
            Confinement::Namespaces => Deployment::Namespaces(Namespaces::create(config.nodes)?),
            Confinement::Containers => {
                let regions = config.regions.min(config.nodes).max(1);
                let containers = Containers::create(&config.binary, config.nodes, regions).await?;
                Deployment::Containers(Box::new(containers), loopback()?)
            }
        })
    }

    /// Where a node runs, counted from 0.
    pub fn site(&self, index: usize) -> Site {
        let of = |place: Place, ports: Ports| Site { place, ports, listen: ports, address: (ports.host, ports.rpc) };
        match self {
            Deployment::Loopback(ports) => of(Place::Here, ports[index]),
            Deployment::Namespaces(namespaces) => {
                let namespace = namespaces.node(index).clone();
                let ports = ports::alone_on(namespace.address);
                of(Place::Namespace(namespace), ports)
            }
            Deployment::Containers(containers, published) => {
                let listen = ports::alone_on(Ipv4Addr::UNSPECIFIED);
                Site {
                    place: Place::Container(Box::new(containers.node(index, published[index]))),
                    ports: published[index],
                    listen,
                    address: (containers.address(index), listen.rpc),
                }
            }
        }
    }

    /// Whether it cuts links, so that nodes need not.
    pub fn cuts_links(&self) -> bool {
        !matches!(self, Deployment::Loopback(_))
    }

    /// Cuts or heals one direction of a link. REQUIRES: it cuts links, and this one is not so already.
    pub async fn set_cut(&self, from: usize, to: usize, cut: bool) -> Result<()> {
        match self {
            Deployment::Loopback(_) => unreachable!("loopback cuts no links"),
            Deployment::Namespaces(namespaces) => namespaces.set_cut(from, to, cut),
            Deployment::Containers(containers, _) => containers.set_cut(from, to, cut).await,
        }
    }

    /// How links are cut here, in words.
    pub fn cutter(&self) -> &'static str {
        match self {
            Deployment::Loopback(_) => "the transport's fault hook",
            Deployment::Namespaces(_) => "iptables in network namespaces",
            Deployment::Containers(..) => "taking containers off networks",
        }
    }
}

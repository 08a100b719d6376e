//! One node: what it is started as, what runs it, and what it is asked and told while it runs.
//!
//! ```text
//!   Node ─▶ Process      a process on this machine, maybe in a network namespace
//!        └▶ Container    the same binary in a container
//! ```
//!
//! Whoever breaks a node or works on it need not know which: both are started, killed, stopped and asked alike, keep their data across
//! that, and leave their log in the node's directory.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::container::Container;
use super::containers::ContainerSpec;
use super::launch::{Launch, Signal};
use super::namespaces::Namespace;
use super::process::Process;
use super::{Ports, Volume};

/// Where a node runs, and how it is reached.
#[derive(Clone, Debug)]
pub(super) struct Site {
    pub place: Place,
    /// Where this program reaches it.
    pub ports: Ports,
    /// Where it listens, as seen from its place.
    pub listen: Ports,
    /// Where other nodes reach it: address and RPC port.
    pub address: (Ipv4Addr, u16),
}

/// Where a node runs.
#[derive(Clone, Debug)]
pub(super) enum Place {
    /// Beside this process, on loopback.
    Here,
    Namespace(Namespace),
    Container(Box<ContainerSpec>),
}

/// What a node is started as.
#[derive(Clone, Debug)]
pub(super) struct NodeSpec {
    pub binary: PathBuf,
    /// For its log, and its data unless that has a volume. Absolute.
    pub directory: PathBuf,
    pub site: Site,
    pub region: String,
    pub locality: String,
    /// RPC addresses of all nodes.
    pub join: Vec<String>,
    /// More arguments.
    pub more: Vec<String>,
    /// More environment variables.
    pub environment: Vec<(String, String)>,
    /// The secret for its fault hooks.
    pub hooks_token: String,
    /// Size of a disk of its own, in mebibytes.
    pub volume_mib: Option<u64>,
}

/// What runs a node, running or not.
#[derive(Debug)]
enum Body {
    Process(Box<Process>),
    Container(Box<Container>),
}

/// A node, running or not.
#[derive(Debug)]
pub struct Node {
    spec: NodeSpec,
    // What runs it goes before its disk.
    body: Body,
    volume: Option<Volume>,
}

impl Node {
    pub(super) fn new(spec: NodeSpec) -> Result<Self> {
        let directory = &spec.directory;
        let make =
            |path: &Path| std::fs::create_dir_all(path).with_context(|| format!("cannot make {}", path.display()));
        make(directory)?;
        let volume = match spec.volume_mib {
            Some(mebibytes) => {
                let path = directory.join("volume");
                make(&path)?;
                Some(Volume::mount(&path, mebibytes)?)
            }
            None => None,
        };
        let body = match &spec.site.place {
            Place::Here => Body::Process(Box::new(Process::new(None))),
            Place::Namespace(namespace) => Body::Process(Box::new(Process::new(Some(namespace.clone())))),
            Place::Container(spec) => Body::Container(Box::new(Container::new(spec.as_ref().clone()))),
        };
        Ok(Node { spec, body, volume })
    }

    /// Where its data lies.
    pub fn data(&self) -> PathBuf {
        self.volume.as_ref().map_or(self.spec.directory.as_path(), Volume::path).join("data")
    }

    fn arguments(&self) -> Vec<String> {
        let NodeSpec { site, join, locality, more, .. } = &self.spec;
        let listen = |port: u16| format!("{}:{port}", site.listen.host);
        let mut arguments: Vec<String> = [
            "start",
            "--data",
            &self.data().to_string_lossy(),
            "--sql-addr",
            &listen(site.listen.sql),
            "--rpc-addr",
            &listen(site.listen.rpc),
            "--advertise-addr",
            &format!("{}:{}", site.address.0, site.address.1),
            "--http-addr",
            &listen(site.listen.http),
            "--join",
            &join.join(","),
            "--locality",
            locality,
        ]
        .map(str::to_owned)
        .into();
        arguments.extend_from_slice(more);
        arguments
    }

    /// Starts it. Does nothing when it runs.
    ///
    /// # Errors
    /// When the binary cannot be run.
    pub async fn start(&mut self) -> Result<()> {
        // The memory is fixed, so that a node behaves alike on every machine.
        let own = [("MERIDIAN_MEMORY_MIB", "4096"), ("MERIDIAN_FAULT_HOOKS_TOKEN", &self.spec.hooks_token)];
        let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let launch = Launch {
            binary: self.spec.binary.clone(),
            arguments: self.arguments(),
            environment: [&own, &self.spec.environment[..]].concat(),
            directory: self.spec.directory.clone(),
            log: self.log_path(),
        };
        match &mut self.body {
            Body::Process(process) => process.start(&launch),
            Body::Container(container) => container.start(&launch).await,
        }
    }

    /// Sends a signal. `Kill` and `Terminate` wait until the node has ended.
    ///
    /// # Errors
    /// When the node does not run.
    pub async fn signal(&mut self, signal: Signal) -> Result<()> {
        let sent = match &mut self.body {
            Body::Process(process) => process.signal(signal).await,
            Body::Container(container) => container.signal(signal).await,
        };
        sent.with_context(|| format!("the node on port {}", self.spec.site.ports.sql))
    }

    /// Where it is reached.
    pub fn ports(&self) -> Ports {
        self.spec.site.ports
    }

    /// Its region.
    pub fn region(&self) -> &str {
        &self.spec.region
    }

    /// The process's ID, while it runs as a process of ours.
    pub fn id(&self) -> Option<u32> {
        match &self.body {
            Body::Process(process) => process.id(),
            Body::Container(_) => None,
        }
    }

    /// Removes its data, as if its disk had been replaced. REQUIRES: it was killed, or never started.
    ///
    /// # Errors
    /// The disk's.
    pub fn wipe(&self) -> Result<()> {
        let has_ended = match &self.body {
            Body::Process(process) => process.has_ended(),
            Body::Container(container) => container.has_ended(),
        };
        assert!(has_ended, "a running node keeps its data");
        std::fs::remove_dir_all(self.data()).context("the node's data was not removed")
    }

    /// Its disk, if that is limited.
    pub fn volume(&self) -> Option<&Volume> {
        self.volume.as_ref()
    }

    /// Whether it runs, as far as is known: one that ended by itself does not.
    pub async fn is_running(&mut self) -> bool {
        match &mut self.body {
            Body::Process(process) => process.is_running(),
            Body::Container(container) => container.is_running().await,
        }
    }

    /// Sets the binary that the node runs from its next start on. The former one may have refused to run.
    pub fn set_binary(&mut self, binary: &Path) {
        self.spec.binary = binary.to_owned();
        if let Body::Process(process) = &mut self.body {
            process.forget_exit();
        }
    }

    /// Whether it has exited by itself with status 0.
    pub(super) async fn has_succeeded(&mut self) -> bool {
        match &mut self.body {
            Body::Process(process) => process.has_succeeded(),
            Body::Container(container) => container.has_succeeded().await,
        }
    }

    /// Lets it be started again. REQUIRES: it has exited by itself.
    pub(super) fn forget_exit(&mut self) {
        match &mut self.body {
            Body::Process(process) => process.forget_exit(),
            Body::Container(container) => container.forget_exit(),
        }
    }

    /// Where its log is written.
    pub fn log_path(&self) -> PathBuf {
        self.spec.directory.join("log")
    }

    /// Whether a line of its log contains this.
    pub fn log_contains(&self, text: &str) -> bool {
        std::fs::read_to_string(self.log_path()).unwrap_or_default().contains(text)
    }

    /// The last lines of its log.
    pub fn log_tail(&self) -> String {
        super::tail(&self.log_path(), 30)
    }

    /// The processor time that its process has used, while it runs.
    pub fn processor_time(&self) -> Option<Duration> {
        super::usage::processor_time(self.id()?)
    }

    /// Resident memory in bytes, while it runs as a process of ours.
    pub fn resident_bytes(&self) -> Option<u64> {
        super::usage::resident_bytes(self.id()?)
    }

    /// Bytes in the files of a part of its data (`log`, `engine`).
    ///
    /// # Errors
    /// When there is no such part.
    pub fn data_bytes(&self, part: &str) -> Result<u64> {
        let path = self.data().join(part);
        bytes_under(&path).with_context(|| format!("cannot read {}", path.display()))
    }

    /// The ID the node was given when it joined.
    ///
    /// # Errors
    /// When the node does not say.
    pub async fn node_id(&self) -> Result<u64> {
        let health: serde_json::Value = serde_json::from_str(&self.http("GET", "/health").await?)?;
        health["node_id"].as_u64().context("/health names no node")
    }

    /// Sets the delay and bandwidth of the link from this node to another (by node ID), or cuts it.
    ///
    /// # Errors
    /// When the node does not take the order.
    pub async fn set_link(
        &self,
        node_id: u64,
        delay: Duration,
        cut: bool,
        bytes_per_second: Option<u64>,
    ) -> Result<()> {
        let limit = bytes_per_second.map_or_else(String::new, |bytes| format!("&bytes_per_second={bytes}"));
        let target = format!("/faults/link?node={node_id}&delay_us={}&cut={cut}{limit}", delay.as_micros());
        self.http("POST", &target).await.map(|_| ())
    }

    /// Sets by how much its clock reads more than it should, in microseconds.
    ///
    /// # Errors
    /// When the node does not take the order.
    pub async fn set_clock_offset(&self, offset_us: i64) -> Result<()> {
        self.http("POST", &format!("/faults/clock?offset_us={offset_us}")).await.map(|_| ())
    }

    /// Sets by how much each sync of its log takes longer.
    ///
    /// # Errors
    /// When the node does not take the order.
    pub async fn set_sync_delay(&self, delay: Duration) -> Result<()> {
        self.http("POST", &format!("/faults/disk?sync_delay_us={}", delay.as_micros())).await.map(|_| ())
    }

    /// Asks the node's HTTP port; returns the body of a 200.
    ///
    /// # Errors
    /// When it answers something else, or not at all.
    pub async fn http(&self, method: &str, target: &str) -> Result<String> {
        let ask = async {
            let mut socket =
                tokio::net::TcpStream::connect((self.spec.site.ports.host, self.spec.site.ports.http)).await?;
            let token = match target.starts_with("/faults/") {
                true => format!("Authorization: Bearer {}\r\n", self.spec.hooks_token),
                false => String::new(),
            };
            let request = format!(
                "{method} {target} HTTP/1.1\r\nHost: localhost\r\n{token}Content-Length: 0\r\nConnection: close\r\n\r\n"
            );
            socket.write_all(request.as_bytes()).await?;
            let mut answer = String::new();
            socket.read_to_string(&mut answer).await?;
            anyhow::Ok(answer)
        };
        let answer = tokio::time::timeout(Duration::from_secs(5), ask).await.context("no answer within 5 s")??;
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
        if !head.starts_with("HTTP/1.1 200") {
            bail!("{method} {target}: {}: {}", head.lines().next().unwrap_or_default(), body.trim());
        }
        Ok(body.to_owned())
    }
}

/// Of all files in a directory, at any depth. One that is removed meanwhile takes nothing.
fn bytes_under(directory: &Path) -> std::io::Result<u64> {
    let bytes_of = |entry: std::fs::DirEntry| match entry.metadata()? {
        metadata if metadata.is_dir() => bytes_under(&entry.path()),
        metadata => Ok(metadata.len()),
    };
    Ok(std::fs::read_dir(directory)?.flatten().flat_map(bytes_of).sum())
}

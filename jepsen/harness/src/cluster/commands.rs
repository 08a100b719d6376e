//! The commands with which an operator prepares and changes a cluster.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::{Cluster, ClusterConfig, child_command};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

impl ClusterConfig {
    /// The directory of its certificates, if it is secure.
    pub fn certs_dir(&self) -> Option<PathBuf> {
        self.is_secure.then(|| self.directory.join("certs"))
    }

    /// Runs `meridian`, and returns its output.
    ///
    /// # Errors
    /// When it fails, or takes two minutes.
    pub async fn meridian(&self, arguments: &[&str]) -> Result<String> {
        let command = child_command(&self.binary).args(arguments).stdin(Stdio::null()).output();
        let ended = tokio::time::timeout(COMMAND_TIMEOUT, command).await;
        let output = ended.with_context(|| format!("meridian {arguments:?} does not end"))??;

        let (printed, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success(), "meridian {arguments:?}: {printed}{errors}");
        Ok(printed.into_owned())
    }

    /// The flag that nodes and their administrators need to talk to each other.
    pub(super) fn security_flag(&self) -> String {
        self.certs_dir().map_or_else(|| "--insecure".to_owned(), |certs| format!("--certs-dir={}", certs.display()))
    }

    /// Creates the certificates and the store key of a secure cluster. Returns the security flags of its nodes.
    pub(super) async fn create_secrets(&self, hosts: &[Ipv4Addr]) -> Result<Vec<String>> {
        let security = self.security_flag();
        if !self.is_secure {
            return Ok(vec![security]);
        }
        std::fs::create_dir_all(&self.directory)?;

        let authority = format!("--ca-key={}", self.directory.join("ca.key").display());
        let hosts = Vec::from_iter(hosts.iter().map(Ipv4Addr::to_string));
        let node = Vec::from_iter(["create-node"].into_iter().chain(hosts.iter().map(String::as_str)));
        for command in [&["create-ca"][..], &node, &["create-client", "postgres"]] {
            self.meridian(&[&["cert"], command, &[&security, &authority]].concat()).await?;
        }

        let key = self.directory.join("store.key").display().to_string();
        self.meridian(&["store", "create-key", &key]).await?;
        Ok(vec![security, format!("--encryption-key-file={key}")])
    }
}

impl Cluster {
    /// Runs `meridian node …` against a node, and returns its output.
    ///
    /// # Errors
    /// As [`ClusterConfig::meridian`].
    pub async fn node_command(&self, asked: usize, arguments: &[&str]) -> Result<String> {
        self.administer(asked, &[&["node"], arguments].concat()).await
    }

    /// Runs a command that connects to a node's RPC port.
    pub(super) async fn administer(&self, asked: usize, arguments: &[&str]) -> Result<String> {
        let ports = self.nodes[asked].ports();
        let host = format!("--host={}:{}", ports.host, ports.rpc);
        // Commands default to no TLS, and those of release 0.2 have no flag for that.
        let security = self.config.is_secure.then(|| self.config.security_flag());
        let flags = Vec::from_iter([&host].into_iter().chain(&security).map(String::as_str));
        self.config.meridian(&[arguments, &flags].concat()).await
    }

    /// Decommissions a live node, waits for its process to end, and starts a new node in its place.
    ///
    /// # Errors
    /// When the command fails, or the process goes on or fails.
    pub async fn decommission_and_replace(&mut self, index: usize) -> Result<()> {
        let id = self.node_id(index).to_string();
        self.node_command((index + 1) % self.len(), &["decommission", &id]).await?;

        let node = &mut self.nodes[index];
        let exit = async {
            while node.is_running().await {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(COMMAND_TIMEOUT, exit)
            .await
            .with_context(|| format!("n{id} goes on after it has left"))?;
        ensure!(node.has_succeeded().await, "n{id} has failed while it left:\n{}", node.log_tail());
        node.forget_exit();
        self.replace(index).await
    }
}

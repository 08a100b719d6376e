//! What SQL functions and views tell about the session's node.

use std::sync::Arc;

/// The facts about a node. Times are in microseconds since the Unix epoch.
#[derive(Clone, Debug, Default)]
pub struct NodeInfo {
    /// When it started.
    pub started_micros: i64,
    /// When it last reloaded its certificates and access rules, or else when it started.
    pub loaded_micros: i64,
    /// The ID of its cluster.
    pub cluster_id: u128,
    /// Its access rules, in order.
    pub access_rules: Arc<[AccessRule]>,
}

impl NodeInfo {
    /// The cluster's ID as PostgreSQL's tools expect it: a non-negative 64-bit number.
    pub fn system_identifier(&self) -> i64 {
        self.cluster_id as i64 & i64::MAX
    }
}

/// A row of `pg_hba_file_rules`.
#[derive(Clone, Debug)]
pub struct AccessRule {
    /// The file and the line that it is from; `None` for the default rule.
    pub source: Option<(String, usize)>,
    /// The connection type, such as `hostssl`.
    pub kind: String,
    /// Names and keywords.
    pub databases: Vec<String>,
    /// Names and keywords.
    pub users: Vec<String>,
    /// An IP address or a keyword.
    pub address: String,
    /// The mask of an IP address.
    pub netmask: Option<String>,
    /// The authentication method.
    pub method: String,
    /// Each as `name=value`.
    pub options: Vec<String>,
}

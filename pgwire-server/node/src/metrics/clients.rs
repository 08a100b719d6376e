//! Metrics of connection limits, file descriptors and configuration reloads.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::ErrorLabel;

/// Shows whether clients can connect.
#[derive(Default)]
pub struct ClientMetrics {
    max_connections: Gauge,
    refused: Family<ErrorLabel, Counter>,
    open_files: Gauge,
    max_open_files: Gauge,
    reloads: Counter,
    reload_failed: Gauge,
}

impl ClientMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("sql_connections_max", "The node's max_connections", self.max_connections.clone());
        registry.register("sql_connections_refused", "Refused SQL connections, by SQLSTATE", self.refused.clone());
        registry.register("open_files", "Open file descriptors of the process", self.open_files.clone());
        registry.register("open_files_max", "File descriptor limit of the process", self.max_open_files.clone());
        registry.register("config_reloads", "Attempts to reload certificates and access rules", self.reloads.clone());
        registry.register(
            "config_reload_failed",
            "1 if the last reload rejected a file, otherwise 0",
            self.reload_failed.clone(),
        );
    }

    /// Records the limits that the node started with.
    pub fn set_limits(&self, connections: usize, open_files: usize) {
        self.max_connections.set(connections as i64);
        self.max_open_files.set(open_files as i64);
    }

    /// Counts a connection that was refused with this SQLSTATE.
    pub fn refused(&self, code: &str) {
        self.refused.get_or_create(&ErrorLabel { code: code.to_owned() }).inc();
    }

    /// Records the outcome of a reload.
    pub fn reloaded(&self, has_failed: bool) {
        self.reload_failed.set(i64::from(has_failed));
        self.reloads.inc();
    }

    pub(super) fn count_open_files(&self) {
        if let Ok(descriptors) = std::fs::read_dir("/dev/fd") {
            self.open_files.set(descriptors.count() as i64);
        }
    }
}

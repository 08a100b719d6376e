//! Collects each node's health, metrics and recent log lines. It needs no range, so it works without a quorum.

use std::time::Duration;

use futures::future::join_all;
use sql_context::Row;
use sql_types::Datum;

use super::{Peers, Service};

const FILES: [&str; 4] = ["health.json", "metrics.txt", "process.txt", "log.txt"];
const TIMEOUT: Duration = Duration::from_secs(5);

impl Peers {
    /// The rows of `SHOW DIAGNOSTICS`: node, file, and either contents or error.
    pub async fn diagnostics(&self) -> Vec<Row> {
        let mut calls = Vec::new();
        // Without a quorum no node counts as live, so all are asked.
        for peer in self.all() {
            calls.extend(FILES.map(|file| self.diagnostic_file(peer.node_id, file)));
        }
        join_all(calls).await
    }

    async fn diagnostic_file(&self, node_id: u64, file: &'static str) -> Row {
        let (contents, error) = match self.call(node_id, Service::Diagnostics, file.into(), TIMEOUT).await {
            Ok(text) => (Datum::from(&*String::from_utf8_lossy(&text)), Datum::Null),
            Err(reason) => (Datum::Null, Datum::from(reason.as_str())),
        };
        vec![Datum::Int8(node_id as i64), Datum::from(file), contents, error]
    }
}

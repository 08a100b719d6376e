//! The payload of a changefeed's job.

use serde::{Deserialize, Serialize};

/// What a changefeed sends, and where. It holds secrets, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Definition {
    #[serde(rename = "database")]
    pub database: u32,
    #[serde(rename = "database_name")]
    pub database_name: String,
    /// The OIDs of the tables, and their names at creation.
    #[serde(rename = "tables")]
    pub tables: Vec<(u32, String)>,
    #[serde(rename = "sink")]
    pub sink: String,
    /// Set if the sink is a webhook.
    #[serde(rename = "webhook")]
    pub webhook: Option<WebhookOptions>,
    #[serde(rename = "has_initial_scan")]
    pub has_initial_scan: bool,
    /// A batch is sent once it has this many messages,
    #[serde(rename = "batch_messages")]
    pub batch_messages: u64,
    /// or this many bytes,
    #[serde(rename = "batch_bytes")]
    pub batch_bytes: u64,
    /// or is this old.
    #[serde(rename = "batch_interval_ms")]
    pub batch_interval_ms: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WebhookOptions {
    #[serde(rename = "auth_header")]
    pub auth_header: Option<String>,
    #[serde(rename = "timeout_ms")]
    pub timeout_ms: u64,
}

impl Definition {
    pub fn table_ids(&self) -> Vec<u32> {
        self.tables.iter().map(|(id, _)| *id).collect()
    }
}

//! Sends one batch to a webhook, or writes it as a file.

use std::time::Duration;

use bytes::Bytes;
use sql_backup::Node;
use sql_destination::{Patience, Webhook};
use sql_error::SqlError;
use sql_jobs::Job;

use crate::definition::{Definition, WebhookOptions};
use crate::state::Start;

/// Consecutive messages.
#[derive(Clone)]
pub(crate) struct Batch {
    /// Counts from 0 in each attempt of the job.
    pub number: u64,
    /// Each message ends with a newline, and contains no other.
    pub lines: Bytes,
}

/// The sink of one attempt of a job.
pub(crate) struct Sink<'a> {
    node: &'a Node,
    definition: &'a Definition,
    /// Files sort by changefeed, attempt and batch. An attempt begins at or before the end of what its predecessors
    /// have delivered, so even the late files of a replaced worker leave no gap and hold nothing out of order.
    file_prefix: String,
    /// With its URL, which changes when an external connection gets new credentials.
    webhook: Option<(String, Webhook)>,
}

impl<'a> Sink<'a> {
    pub fn new(node: &'a Node, definition: &'a Definition, job: &Job, start: &Start) -> Result<Self, SqlError> {
        // The time separates the files of clusters whose jobs have the same ID.
        let time = jiff::Timestamp::from_nanosecond(start.wall_ns.into()).map_err(SqlError::internal)?;
        let file_prefix = format!("{}-{}-{:010}", time.strftime("%Y%m%dT%H%M%S%6fZ"), job.id(), job.epoch());
        Ok(Sink { node, definition, file_prefix, webhook: None })
    }

    /// Returns once the sink has acknowledged the batch. After an error, it may or may not have it.
    pub async fn send(&mut self, batch: &Batch) -> Result<(), SqlError> {
        let Some(options) = &self.definition.webhook else {
            let name = format!("{}-{:012}.ndjson", self.file_prefix, batch.number);
            return self.node.destinations.open(&self.definition.sink)?.put(&name, batch.lines.clone()).await;
        };

        let url = self.node.destinations.webhook_url(&self.definition.sink).await?;
        let webhook = match self.webhook.take() {
            Some((opened, webhook)) if opened == url => webhook,
            _ => open_webhook(&url, options)?,
        };
        self.webhook.insert((url, webhook)).1.post(request_body(&batch.lines)).await
    }
}

/// Reports mistakes in a sink's URL to the statement, since the job would retry them forever.
pub(crate) async fn probe(node: &Node, definition: &Definition) -> Result<(), SqlError> {
    let url = &definition.sink;
    if let Some(options) = &definition.webhook {
        return open_webhook(&node.destinations.webhook_url(url).await?, options).map(drop);
    }

    let refusal = |_| SqlError::denied("a node with an encrypted store does not accept the files of changefeeds");
    node.destinations.check_plaintext_allowed(url).await.map_err(refusal)?;

    // The directory itself may have any number of files.
    let destination = node.destinations.open(url)?;
    Patience::Statement.scope(destination.children("probe")).await.map(drop)
}

fn open_webhook(url: &str, options: &WebhookOptions) -> Result<Webhook, SqlError> {
    Webhook::new(url, options.auth_header.as_deref(), Duration::from_millis(options.timeout_ms))
}

/// `{"payload":[message, …],"length":count}`.
fn request_body(lines: &[u8]) -> Bytes {
    let messages = Vec::from_iter(lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()));
    let end = format!("],\"length\":{}}}", messages.len());
    [&b"{\"payload\":["[..], &messages.join(&b',')[..], end.as_bytes()].concat().into()
}

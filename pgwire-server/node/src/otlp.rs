//! Exports statement traces to an OpenTelemetry collector, by OTLP over HTTP with JSON.
//!
//! Statements never wait for the collector: traces that it cannot take are dropped, with a warning in the log.

mod encoding;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use clock::Tasks;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, Url, redirect};
use sql::{SqlNode, StatementTrace};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;

const QUEUED_SPANS_MAX: usize = 50_000;
/// Keeps a request at a few megabytes, which collectors accept by default.
const BATCH_SPANS: usize = 4_000;
/// How long a trace waits for others to share its request.
const BATCH_DELAY: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A trace, and its room in the queue.
type Queued = (Arc<StatementTrace>, OwnedSemaphorePermit);

/// A collector.
#[derive(Clone, Debug)]
pub struct Collector {
    client: Client,
    url: Url,
}

impl Collector {
    /// A collector at a base URL. `headers` is a list of `name=value`, separated by commas.
    ///
    /// # Errors
    /// When either is invalid. The message does not quote them, because they may hold credentials.
    pub fn new(endpoint: &str, headers: Option<&str>) -> Result<Collector> {
        let invalid = || anyhow!("--otlp-endpoint must be an http or https URL, such as http://localhost:4318");
        let mut url =
            Url::parse(endpoint).ok().filter(|url| matches!(url.scheme(), "http" | "https")).ok_or_else(invalid)?;
        if !url.path().ends_with("/v1/traces") {
            url.path_segments_mut().map_err(|()| invalid())?.pop_if_empty().extend(["v1", "traces"]);
        }

        let mut map = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        for pair in headers.unwrap_or_default().split(',').filter(|pair| !pair.trim().is_empty()) {
            let (name, value) =
                header(pair).context("--otlp-headers must be a list of name=value, separated by commas")?;
            map.append(name, value);
        }

        let builder = Client::builder().user_agent("meridian").redirect(redirect::Policy::none()).no_proxy();
        Ok(Collector { client: builder.default_headers(map).timeout(REQUEST_TIMEOUT).build()?, url })
    }

    /// Exports the node's traces from now on.
    pub(crate) fn export(self, sql: &SqlNode, tasks: &Tasks) {
        let ((sender, queue), room) = (mpsc::unbounded_channel(), Arc::new(Semaphore::new(QUEUED_SPANS_MAX)));
        let dropped = Arc::new(AtomicU64::new(0));
        drop(tasks.spawn("export traces", self.run(queue, dropped.clone())));
        sql.export_traces(move |trace| {
            let permit = room.clone().try_acquire_many_owned(trace.spans.len() as u32);
            if !permit.is_ok_and(|permit| sender.send((trace, permit)).is_ok()) {
                dropped.fetch_add(1, Ordering::Relaxed);
            }
        });
    }

    async fn run(self, mut queue: mpsc::UnboundedReceiver<Queued>, dropped: Arc<AtomicU64>) {
        let mut next_warning = Instant::now();
        while let Some((first, _)) = queue.recv().await {
            if queue.is_empty() {
                tokio::time::sleep(BATCH_DELAY).await;
            }
            let (mut spans, mut batch) = (first.spans.len(), vec![first]);
            while spans < BATCH_SPANS
                && let Ok((trace, _)) = queue.try_recv()
            {
                spans += trace.spans.len();
                batch.push(trace);
            }

            let failure = self.send(&batch).await.err();
            dropped.fetch_add(if failure.is_some() { batch.len() as u64 } else { 0 }, Ordering::Relaxed);
            if Instant::now() >= next_warning
                && let traces @ 1.. = dropped.swap(0, Ordering::Relaxed)
            {
                let cause = failure.map_or("the collector was slow or failed".to_owned(), |error| format!("{error:#}"));
                tracing::warn!(traces, cause, "failed to export statement traces");
                next_warning = Instant::now() + WARNING_INTERVAL;
            }
        }
    }

    async fn send(&self, batch: &[Arc<StatementTrace>]) -> Result<()> {
        let request = self.client.post(self.url.clone()).body(encoding::request(batch).to_string());
        let status = request.send().await.map_err(reqwest::Error::without_url)?.status();
        ensure!(status.is_success(), "the collector answered {status}");
        Ok(())
    }
}

fn header(pair: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = pair.split_once('=')?;
    let mut value = HeaderValue::from_str(value.trim()).ok()?;
    value.set_sensitive(true);
    Some((name.trim().parse().ok()?, value))
}

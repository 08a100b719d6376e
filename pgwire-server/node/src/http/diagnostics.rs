//! This node's files for `SHOW DIAGNOSTICS`. Logs can contain users' data, so they are not served over HTTP.

use axum::extract::State;
use bytes::Bytes;
use sql::PeerHandler;

use super::{HttpState, health, metrics};

/// Answers the name of a file with its contents.
pub(crate) fn handler(state: HttpState) -> PeerHandler {
    Box::new(move |name| Box::pin(file(state.clone(), name)))
}

async fn file(state: HttpState, name: Bytes) -> Result<Bytes, String> {
    let response = match &name[..] {
        b"health.json" => health(State(state)).await,
        b"metrics.txt" => metrics(State(state)).await,
        b"process.txt" => return Ok(process().into()),
        b"log.txt" => return Ok(crate::logging::recent::text().into()),
        other => return Err(format!("unknown diagnostic file {}", other.escape_ascii())),
    };
    axum::body::to_bytes(response.into_body(), usize::MAX).await.map_err(|error| error.to_string())
}

/// Leaves out the environment, which may hold credentials.
fn process() -> String {
    let arguments = Vec::from_iter(std::env::args_os());
    let mut text = format!("version: {}\narguments: {arguments:?}\n", crate::version::BUILD);
    for path in ["/proc/version", "/proc/loadavg", "/proc/self/status", "/proc/self/limits", "/proc/self/io"] {
        if let Ok(contents) = std::fs::read_to_string(path) {
            text.push_str(&format!("\n{path}:\n{contents}"));
        }
    }
    text
}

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
    let arguments = without_key_commands(std::env::args_os().map(|argument| argument.to_string_lossy().into_owned()));
    let mut text = format!("version: {}\narguments: {arguments:?}\n", crate::version::BUILD);
    for path in ["/proc/version", "/proc/loadavg", "/proc/self/status", "/proc/self/limits", "/proc/self/io"] {
        if let Ok(contents) = std::fs::read_to_string(path) {
            text.push_str(&format!("\n{path}:\n{contents}"));
        }
    }
    text
}

/// A command that prints an encryption key may contain that key, or a token for it. A collector's URL and headers
/// may hold credentials.
fn without_key_commands(arguments: impl Iterator<Item = String>) -> Vec<String> {
    let is_secret =
        |flag: &str| flag.starts_with("--otlp-") || (flag.starts_with("--") && flag.ends_with("-key-command"));
    let mut shown: Vec<String> = Vec::new();
    for argument in arguments {
        shown.push(match argument.split_once('=') {
            _ if shown.last().is_some_and(|flag| is_secret(flag)) => "<redacted>".to_owned(),
            Some((flag, _)) if is_secret(flag) => format!("{flag}=<redacted>"),
            _ => argument,
        });
    }
    shown
}

#[cfg(test)]
mod tests {
    #[test]
    fn key_commands_are_redacted() {
        let given = ["--encryption-key-command", "echo a=b", "--previous-encryption-key-command=echo c", "--data=d"];
        let shown = super::without_key_commands(given.into_iter().map(str::to_owned));
        assert_eq!(shown, [given[0], "<redacted>", "--previous-encryption-key-command=<redacted>", given[3]]);
        assert_eq!(
            super::without_key_commands(["--otlp-headers=a=b".to_owned()].into_iter()),
            ["--otlp-headers=<redacted>"]
        );
    }
}

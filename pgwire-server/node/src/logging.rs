//! Structured logs on standard error.
//!
//! Every event is exactly one line. Events quote user names, statements and values, so the writer escapes every character that could
//! start another line or control a terminal.

mod output;
pub(crate) mod recent;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal, Write};
use std::panic::PanicHookInfo;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use clap::ValueEnum;
use tracing_subscriber::EnvFilter;

use output::Output;

/// How long an exiting process waits for buffered log lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static STDERR: LazyLock<Arc<Output>> = LazyLock::new(|| Output::start(io::stderr()));

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Libraries that report routine events, such as a peer that has not started yet, as warnings or errors.
const QUIET_LIBRARIES: [(&str, &str); 3] = [
    (
        "openraft",
        "openraft=error,openraft::raft::raft_inner=off,openraft::raft::api::management=off,openraft::core::heartbeat=off",
    ),
    ("fjall", "fjall=warn"),
    ("lsm_tree", "lsm_tree=warn"),
];

/// Extends a filter whose general level is `warn` or `info`, to silence the routine messages of libraries it does not name.
pub fn with_quiet_libraries(filter: &str) -> String {
    let is_for_operators =
        filter.split(',').any(|directive| matches!(&*directive.to_ascii_lowercase(), "warn" | "info"));
    let quiet = QUIET_LIBRARIES.iter().filter(|(library, _)| is_for_operators && !filter.contains(*library));
    quiet.fold(filter.to_owned(), |all, (_, directives)| format!("{all},{directives}"))
}

/// Starts logging. A second start in one process changes nothing.
pub fn start(format: LogFormat, directives: &str) {
    let filter = EnvFilter::try_new(directives).unwrap_or_else(|error| {
        eprintln!("meridian: --log {directives}: {error}; logging at info");
        EnvFilter::new("info")
    });
    // Colours are for terminals: a file, or whatever collects logs, gets plain text.
    let colours = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(move || EventWriter { colours })
        .with_ansi(colours);
    std::panic::set_hook(Box::new(log_panic));
    let started = match format {
        LogFormat::Text => builder.try_init(),
        LogFormat::Json => builder.json().try_init(),
    };
    if let Err(error) = started {
        tracing::debug!(%error, "logging was started before");
    }
}

/// Waits briefly for buffered log lines before the process exits.
pub fn flush() {
    STDERR.flush(FLUSH_TIMEOUT);
}

/// Like the default hook, with the message escaped. It does not depend on the log filter.
fn log_panic(panic: &PanicHookInfo<'_>) {
    let thread = std::thread::current();
    let mut report = one_line(&format!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>")), false);
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        report.push_str(&backtrace.to_string());
    }
    recent::record(&report);
    let _ = io::stderr().write_all(report.as_bytes());
}

/// Writes to standard error. The formatter passes it one whole event per call.
struct EventWriter {
    colours: bool,
}

impl Write for EventWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = one_line(&String::from_utf8_lossy(event), self.colours);
        recent::record(&line);
        STDERR.write(&line);
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Escapes an event and ends it with a newline. The escapes are JSON's, so an event in that format keeps its meaning.
fn one_line(event: &str, keeps_colours: bool) -> String {
    let event = event.strip_suffix('\n').unwrap_or(event);
    let mut line = String::with_capacity(event.len() + 1);
    for (at, character) in event.char_indices() {
        match character {
            '\n' => line.push_str("\\n"),
            '\r' => line.push_str("\\r"),
            '\x1b' if keeps_colours && starts_with_colour(&event[at..]) => line.push(character),
            // Control characters, Unicode's line separators, and bidirectional overrides.
            '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                line.push_str(&format!("\\u{:04x}", u32::from(character)));
            }
            _ => line.push(character),
        }
    }
    line.push('\n');
    line
}

/// Whether text starts with an escape sequence that only sets a colour or style.
fn starts_with_colour(text: &str) -> bool {
    let is_parameter = |character: char| character.is_ascii_digit() || character == ';';
    text.strip_prefix("\x1b[").is_some_and(|rest| rest.trim_start_matches(is_parameter).starts_with('m'))
}

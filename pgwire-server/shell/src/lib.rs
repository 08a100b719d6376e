//! `meridian sql`: a SQL shell that follows psql's conventions.
//!
//! ```text
//!   editor, file or pipe ─▶ splitter ─┬▶ statement ─▶ session ─▶ output
//!                                     └▶ \command ─▶ catalog queries, or the demo's extension
//! ```

#![allow(clippy::disallowed_methods, reason = "the shell never runs in the simulator")]

mod commands;
mod completion;
mod describe;
mod editor;
mod external_editor;
mod help;
mod lines;
mod output;
mod pattern;
mod report;
mod session;
mod shell;
mod splitter;
mod watch;

use std::io::{IsTerminal, stdin};
use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use meridian_client::ConnectionFlags;

pub use output::Format;
pub use shell::Extension;
use shell::{Quit, Shell};

/// `meridian sql`
#[derive(Debug, Default, Args)]
pub struct SqlArguments {
    /// Run this SQL as one request, or this backslash command, and exit. Can be repeated.
    #[arg(long, short, value_name = "SQL", alias = "execute", short_alias = 'e', allow_hyphen_values = true)]
    pub command: Vec<String>,
    /// Run this script, and exit. It stops at the first error.
    #[arg(long, short, value_name = "FILE", conflicts_with = "command")]
    pub file: Option<PathBuf>,
    /// How rows are printed.
    #[arg(long, value_name = "FORMAT", value_enum, default_value = "table")]
    pub format: Format,
    /// Print how long each statement takes.
    #[arg(long)]
    pub timing: bool,
    /// The server.
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

/// Runs the shell on this thread until its input ends.
///
/// # Errors
/// When it cannot connect, or a statement that was not typed at a terminal fails.
pub fn run(arguments: &SqlArguments, extension: Option<Box<dyn Extension>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(async {
        let mut shell = Shell::connect(arguments.connection.clone(), extension).await?;
        (shell.format, shell.is_timing) = (arguments.format, arguments.timing);
        let outcome = read_input(&mut shell, arguments).await;
        shell.session.close().await;
        outcome
    });
    outcome.or_else(|error| error.downcast::<Quit>().map(drop))
}

async fn read_input(shell: &mut Shell, arguments: &SqlArguments) -> Result<()> {
    if let Some(path) = &arguments.file {
        commands::run_file(shell, path).await
    } else if !arguments.command.is_empty() {
        for text in &arguments.command {
            commands::run_argument(shell, text, &mut stdin().lock()).await?;
        }
        Ok(())
    } else if stdin().is_terminal() {
        editor::run(shell).await
    } else {
        commands::run_script(shell, "standard input", &mut stdin().lock()).await
    }
}

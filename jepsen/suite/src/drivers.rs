//! The Python scripts of `jepsen/drivers`, which drive both servers side by side.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jepsen_harness::cluster::child_command;
use tokio::process::Command;

/// Where `.ci/tools` puts the packages of Python and Node.
pub(super) fn directory() -> Option<PathBuf> {
    std::env::var_os("MERIDIAN_DRIVERS").map(PathBuf::from).or_else(|| {
        let home = std::env::var_os("HOME")?;
        Some(Path::new(&home).join(".cache/meridian/drivers"))
    })
}

/// The Python that has those.
pub(super) fn python() -> PathBuf {
    directory().map_or_else(|| "python3".into(), |path| path.join("bin/python"))
}

/// Where a script is.
pub(super) fn path(script: &str) -> PathBuf {
    crate::data_path("drivers").join(script)
}

/// The command that runs a script, and leaves no compiled modules beside it.
pub(super) fn command(script: &str) -> Command {
    let mut command = child_command(python());
    command.arg("-B").arg(path(script));
    command
}

/// What to say when that does not start.
pub(super) fn cannot_run() -> String {
    format!("cannot run {}; .ci/tools installs the drivers", python().display())
}

/// Runs a script with these arguments; what it says.
///
/// # Errors
/// When it fails, and when it does not end in time.
pub(super) async fn run(script: &str, arguments: impl IntoIterator<Item = String>, bound: Duration) -> Result<String> {
    let output = command(script).args(arguments).output();
    let output = tokio::time::timeout(bound, output).await.context("it did not end")?;
    let output = output.with_context(cannot_run)?;
    if !output.status.success() {
        bail!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
